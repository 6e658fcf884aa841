"""The watcher: an informer that watches the clusters and signals the workflows of the affected orders."""
