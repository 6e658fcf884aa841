"""`c5c3-orders explain`: an order's conditions, remedies, children and run."""
