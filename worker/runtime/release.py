"""The product's version."""

from __future__ import annotations

import importlib.metadata


def version() -> str:
    """The installed package's version, or `source` in a working copy."""
    try:
        return importlib.metadata.version("c5c3-orders")
    except importlib.metadata.PackageNotFoundError:
        return "source"
