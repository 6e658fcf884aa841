"""Everything about a KeystoneCatalogEntry except its workflows."""
