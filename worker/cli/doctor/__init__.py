"""`c5c3-orders doctor`: read-only checks, one line each, with a remedy for each failure."""
