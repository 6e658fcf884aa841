"""The checks of the clusters, the rights and Temporal."""
