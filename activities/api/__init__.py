"""The models and rules that all kinds share. This package does no I/O."""
