"""`c5c3-orders after-restore`."""
