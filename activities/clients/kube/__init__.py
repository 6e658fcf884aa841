"""The client of a Kubernetes API server, and the clusters that it connects to."""
