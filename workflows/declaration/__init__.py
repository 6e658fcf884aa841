"""The types that declare a kind of order, and the registry of declared kinds."""
