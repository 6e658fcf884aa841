"""The models and rules that all kinds share, in one folder for each subject. This package does no I/O."""
