"""Parses each clouds.yaml once, because the stories read the same documents after every turn."""

import pickle
from functools import lru_cache
from typing import Any

import yaml


def clouds_in(document: str | bytes) -> dict[str, Any]:
    """Returns the clouds by name, as a copy that the caller may change."""
    return pickle.loads(_parsed(document))


@lru_cache(maxsize=256)
def _parsed(document: str | bytes) -> bytes:
    return pickle.dumps(yaml.load(document, yaml.CSafeLoader)["clouds"])
