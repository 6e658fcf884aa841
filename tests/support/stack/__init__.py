"""Places orders on the whole stack and observes them from outside."""
