"""Finds the orders in manifests, as `kubectl apply -f` reads them. Other objects are skipped.

An error never quotes a file, because manifests may contain Secrets.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import click
import yaml

from workflows.api.kinds import Kind

_SUFFIXES = (".yaml", ".yml", ".json")


class Declared(NamedTuple):
    """An order in a manifest. `namespace` is empty if the manifest has none."""

    kind: str
    namespace: str
    name: str


def orders(known: Sequence[Kind], paths: Sequence[str], *, recursive: bool) -> list[Declared]:
    """The orders in these files and folders. `-` is the standard input. Raises UsageError."""
    kinds = [(each.group, each.kind) for each in known]
    found = []
    for source, content in _contents(paths, recursive):
        for each in _objects(source, content):
            if (str(each.get("apiVersion")).partition("/")[0], each.get("kind")) not in kinds:
                continue
            meta = each.get("metadata")
            if not isinstance(meta, dict) or not isinstance(meta.get("name"), str):
                raise click.UsageError(f"{source} has a {each['kind']} without metadata.name.")
            namespace = meta.get("namespace") or ""
            if not isinstance(namespace, str):
                raise click.UsageError(f"{source} has a {each['kind']} whose metadata.namespace is not a text.")
            found.append(Declared(each["kind"], namespace, meta["name"]))
    if not found:
        raise click.UsageError(f"There is no order in {', '.join(map(_title, paths))}.")
    return found


def _title(path: str) -> str:
    return "the standard input" if path == "-" else path


def _contents(paths: Sequence[str], recursive: bool) -> Iterator[tuple[str, bytes]]:
    for given in paths:
        if given == "-":
            yield _title(given), sys.stdin.buffer.read()
            continue
        files = [Path(given)]
        try:
            if files[0].is_dir():
                below = files[0].glob("**/*" if recursive else "*")
                files = sorted(each for each in below if each.suffix in _SUFFIXES and each.is_file())
            for file in files:
                yield str(file), file.read_bytes()
        except OSError as error:
            raise click.UsageError(f"{error.filename} cannot be read: {error.strerror}.") from None


def _objects(source: str, content: bytes) -> Iterator[dict[str, Any]]:
    """The documents, with each List replaced by its items."""
    for document in _documents(source, content):
        if not isinstance(document, dict):
            continue
        items = document.get("items")
        yield from (each for each in (items if isinstance(items, list) else [document]) if isinstance(each, dict))


def _documents(source: str, content: bytes) -> list[Any]:
    try:
        try:
            return [json.loads(content)]  # YAML refuses the tabs that JSON allows
        except ValueError:
            return list(yaml.safe_load_all(content))
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        raise click.UsageError(f"{source} is not valid YAML{f' (line {mark.line + 1})' if mark else ''}.") from None
