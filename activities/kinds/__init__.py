"""The functions that implement each kind's declaration."""
