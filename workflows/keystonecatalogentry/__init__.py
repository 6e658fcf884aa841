"""KeystoneCatalogEntry. `kind.py` has the declaration."""
