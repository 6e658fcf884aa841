"""`c5c3-orders wait`."""
