"""Tests of the workflows on a real worker and a time-skipping Temporal server, with a fake world."""
