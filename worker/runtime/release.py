"""The product's version."""

import hashlib
import importlib.metadata
from functools import cache
from pathlib import Path


def version() -> str:
    """Returns the installed package's version, or `source` in a working copy."""
    try:
        return importlib.metadata.version("c5c3-orders")
    except importlib.metadata.PackageNotFoundError:
        return "source"


@cache
def build_id() -> str:
    """Returns the version and a digest of `workflows` and `activities`, in which two builds of a version may differ."""
    digest = hashlib.sha256()
    root = Path(__file__).parents[2]
    for package in ("workflows", "activities"):
        for file in sorted((root / package).rglob("*.py")):
            digest.update(file.read_bytes())
    return f"{version()}+{digest.hexdigest()[:12]}"
