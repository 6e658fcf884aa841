"""Tests of the single conditions in `activities` that guard a write, on an API server in memory."""
