"""Objects, places and processes for the watcher's tests."""
