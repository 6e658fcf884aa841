"""The workflows of a KeystoneCatalogEntry."""
