"""KeystoneProject, the kind to read first. Start with `kind.py`, then `decide.py`."""
