"""The product's version."""

from __future__ import annotations

import hashlib
import importlib.metadata
from pathlib import Path


def version() -> str:
    """Returns the installed package's version, or `source` in a working copy."""
    try:
        return importlib.metadata.version("c5c3-orders")
    except importlib.metadata.PackageNotFoundError:
        return "source"


def code_digest() -> str:
    """Returns a digest of `workflows` and `activities`. Two builds with one version number may differ in it."""
    digest = hashlib.sha256()
    root = Path(__file__).parents[2]
    for package in ("workflows", "activities"):
        for file in sorted((root / package).rglob("*.py")):
            digest.update(file.read_bytes())
    return digest.hexdigest()
