"""Tests that need no cluster and no Temporal server."""
