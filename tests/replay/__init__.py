"""Histories that running orders may have. Every version of the workflows must replay them."""
