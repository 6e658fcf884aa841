"""What all Kubernetes objects share: their kinds, their metadata, and the data of Secrets."""
