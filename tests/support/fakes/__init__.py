"""One fake of each system that orders depend on, and servers with scripted responses."""
