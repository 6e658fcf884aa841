"""What the watcher remembers of orders and planes."""
