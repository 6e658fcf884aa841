"""Lists and watches the clusters."""
