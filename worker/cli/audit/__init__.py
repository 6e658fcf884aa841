"""`c5c3-orders audit`: compares Keystone and OpenBao with the orders. It writes to neither."""
