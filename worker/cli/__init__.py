"""`c5c3-orders`, the command line for inspecting orders and requesting resyncs and new credentials."""
