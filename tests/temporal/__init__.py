"""Tests that need a Temporal server, and no cluster."""
