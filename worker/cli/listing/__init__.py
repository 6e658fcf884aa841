"""`c5c3-orders list` and `get`."""
