"""The request that `revoke` records, and its progress. `activities.revoke` carries it out."""
