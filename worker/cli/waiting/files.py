"""Finds the orders in manifests, as `kubectl apply -f` reads them. Other objects are skipped.

An object that was probably meant as an order is an error, because `wait` would otherwise succeed without it.
An error never quotes a file, because manifests may contain Secrets.
"""

import difflib
import json
import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import click
import yaml

from activities.api.kubernetes.kinds import Kind
from activities.api.text.documents import TOO_DEEP, LimitedComposer, LimitedDecoder, TooComplex, describe_mistake
from activities.clients import text_files
from worker.cli.arguments import SHORT_NAMES
from worker.cli.output.errors import print_stderr

if TYPE_CHECKING:
    _SafeLoader = yaml.SafeLoader
else:
    # Prefer libyaml's loader if it is available, because it is several times faster.
    _SafeLoader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

_SUFFIXES = (".yaml", ".yml", ".json")
_SEPARATOR = re.compile(r"^(?=---(?:\s|$))", re.MULTILINE)
_VALUE = re.compile(r"\S")
_SIMILAR = 0.8


class ManifestOrder(NamedTuple):
    """An order in a manifest. `namespace` is empty if the manifest has none."""

    kind: str
    namespace: str
    name: str


def orders(known_kinds: Sequence[Kind], paths: Sequence[str], *, recursive: bool) -> list[ManifestOrder]:
    """Returns the orders in these files and folders. `-` is the standard input. Raises UsageError."""
    declared: list[ManifestOrder] = []
    for source, content in _read_files(paths, recursive):
        text = _decode(content)
        documents = _parse_documents(source, text)
        try:
            declared += _orders_in(known_kinds, source, documents)
        except click.UsageError:
            # With a no-break space in place of a space, the file can be valid YAML that lacks the expected keys.
            if mistake := describe_mistake(text):
                raise click.UsageError(f"{source} cannot be read: {mistake}.") from None
            raise
    if not declared:
        raise click.UsageError(f"There is no order in {', '.join(map(_source_name, paths))}.")
    return declared


def _orders_in(known_kinds: Sequence[Kind], source: str, documents: list[Any]) -> Iterator[ManifestOrder]:
    for manifest in _flatten_lists(source, documents):
        if not _is_order(known_kinds, source, manifest):
            continue
        meta = manifest.get("metadata")
        if not isinstance(meta, dict) or not isinstance(meta.get("name"), str):
            raise click.UsageError(f"{source} has a {manifest['kind']} without metadata.name.")
        namespace = meta.get("namespace") or ""
        if not isinstance(namespace, str):
            raise click.UsageError(f"{source} has a {manifest['kind']} whose metadata.namespace is not a string.")
        yield ManifestOrder(manifest["kind"], namespace, meta["name"])


def _is_order(known_kinds: Sequence[Kind], source: str, manifest: dict[str, Any]) -> bool:
    """True if the manifest is an order. Raises UsageError if it is one with a misspelt kind, group or version."""
    api_version = str(manifest.get("apiVersion") or "")
    name = str(manifest.get("kind") or "")
    if any((kind.api_version, kind.kind) == (api_version, name) for kind in known_kinds):
        return True

    spellings = {word.lower(): kind for kind in known_kinds for word in (kind.kind, kind.plural)}
    spellings |= {short: spellings[of.lower()] for short, of in SHORT_NAMES.items() if of.lower() in spellings}
    near = difflib.get_close_matches(name.lower(), spellings, 1, _SIMILAR)
    group = api_version.rpartition("/")[0].lower()
    groups = {kind.group for kind in known_kinds}
    in_our_group = bool(difflib.get_close_matches(group, groups, 1, 0.7))
    spec = manifest.get("spec")
    names_plane = isinstance(spec, dict) and "controlPlaneRef" in spec

    subject = f"kind {name!r} and apiVersion {api_version!r}"
    # An apiVersion without a dot, such as `v1` or `v1alpha1`, is treated as having no API group.
    lacks_group = "." not in group
    if near and (in_our_group or names_plane or lacks_group):
        meant = spellings[near[0]]
        raise click.UsageError(f"{source} has {subject}. Did you mean {meant.kind} and {meant.api_version}?")
    lacks_kind = in_our_group and not name
    # Check the API group too, because the resources of other operators also have a controlPlaneRef.
    has_spec_of_order = names_plane and (in_our_group or not group)
    if lacks_kind or has_spec_of_order:
        kinds = ", ".join(kind.kind for kind in known_kinds)
        raise click.UsageError(f"{source} has {subject}, which is not an order. Valid kinds: {kinds}.")
    # Only warn, because CobaltCore has more kinds in our API group, and other operators have kinds with the same names.
    if in_our_group or name.lower() in spellings:
        print_stderr(f"warning: {source} has {subject}, which is not an order and is skipped")
    return False


def _source_name(path: str) -> str:
    return "the standard input" if path == "-" else path


def _read_files(paths: Sequence[str], recursive: bool) -> Iterator[tuple[str, bytes]]:
    for given in paths:
        files = [Path(given)]
        try:
            if given == "-":
                yield _source_name(given), text_files.read_stream(sys.stdin.buffer, _source_name(given))
                continue
            if files[0].is_dir():
                below = files[0].glob("**/*" if recursive else "*")
                files = sorted(path for path in below if path.suffix in _SUFFIXES and path.is_file())
            for file in files:
                yield str(file), text_files.read(file)
        except OSError as error:
            raise click.UsageError(f"{error.filename} cannot be read: {error.strerror}.") from None


def _flatten_lists(source: str, documents: list[Any]) -> Iterator[dict[str, Any]]:
    """Yields the documents, with each List replaced by its items. A List's aliases of one item count once."""
    for document in {id(document): document for document in documents}.values():
        if document is None:
            continue
        if not isinstance(document, dict):
            raise click.UsageError(f"{source} has a document that is not an object. Separate objects with ---.")
        if isinstance(document.get("items"), list):
            yield from _flatten_lists(source, document["items"])
        else:
            yield document


def _decode(content: bytes) -> str:
    text = content.decode(json.detect_encoding(content), errors="replace")
    # Remove byte order marks everywhere, because each of several files joined by `cat` may have one.
    return text_files.text(text)


def _parse_documents(source: str, text: str) -> list[Any]:
    """Parses a file. Like kubectl, this splits it at each `---` and parses each part alone."""
    documents = []
    first_line = 1
    for part in _SEPARATOR.split(text):
        try:
            documents += _json_values(part.removeprefix("---")) or _yaml_documents(part)
        except TooComplex as error:
            raise click.UsageError(f"{source} {error}.") from None
        except _MissingSeparator as error:
            line = first_line + error.line
            raise click.UsageError(f"{source} repeats a key of an object (line {line}). Is a --- missing?") from None
        except (yaml.YAMLError, ValueError, LookupError, AttributeError) as error:
            # libyaml reads ahead, so it can reach its own nesting limit first.
            if "nesting depth" in str(getattr(error, "problem", "")):
                raise click.UsageError(f"{source} {TOO_DEEP}.") from None
            if mistake := describe_mistake(part, error, first_line):
                raise click.UsageError(f"{source} is not valid YAML: {mistake}.") from None
            mark = getattr(error, "problem_mark", None)
            place = f" (line {first_line + mark.line})" if mark else ""
            raise click.UsageError(f"{source} is not valid YAML{place}.") from None
        first_line += part.count("\n")
    return documents


def _json_values(text: str) -> list[Any]:
    """Parses JSON values that follow each other, as `jq` prints them. Empty if the text is not JSON."""
    decoder = LimitedDecoder()
    values = []
    position = 0
    while start := _VALUE.search(text, position):
        try:
            value, position = decoder.raw_decode(text, start.start())
        except TooComplex:
            raise
        except ValueError:
            return []
        values.append(value)
    return values


def _yaml_documents(text: str) -> list[Any]:
    # Replace tabs after and between values, which kubectl accepts but PyYAML rejects. Names never contain tabs.
    lines = [re.sub(r"(?<=\S)\s*\t", " ", line.rstrip()) for line in text.split("\n")]
    # Drop `%YAML` directives, because they belong to the document after the next `---`, which is parsed separately.
    lines = ["" if line.startswith("%YAML") else line for line in lines]
    return list(yaml.load_all("\n".join(lines), _LenientLoader))


class _MissingSeparator(Exception):
    """Two objects have no `---` between them, so that a parser would keep only the second."""

    def __init__(self, line: int) -> None:
        self.line = line


class _LenientComposer(LimitedComposer):
    """Accepts a repeated anchor, as kubectl does. It also replaces libyaml's composer, which deep nesting crashes."""

    def compose_node(self: Any, parent: yaml.Node | None, index: Any) -> yaml.Node:
        if not self.check_event(yaml.AliasEvent):
            self.anchors.pop(self.peek_event().anchor, None)
        return super().compose_node(parent, index)


class _LenientLoader(_LenientComposer, _SafeLoader):
    """Also reads what only kubectl's parser accepts: an unknown tag, `=`, and an invalid date."""

    def __init__(self, text: str) -> None:
        _SafeLoader.__init__(self, text)
        _LenientComposer.__init__(self)

    def construct_document(self, node: yaml.Node) -> Any:
        if isinstance(node, yaml.MappingNode):
            for name in ("kind", "metadata"):
                keys = [key for key, _ in node.value if key.value == name]
                if len(keys) > 1:
                    raise _MissingSeparator(keys[1].start_mark.line)
        return super().construct_document(node)

    def construct_untagged(self, node: yaml.Node) -> Any:
        if isinstance(node, yaml.MappingNode):
            return self.construct_mapping(node)
        if isinstance(node, yaml.SequenceNode):
            return self.construct_sequence(node)
        return node.value


_LenientLoader.add_constructor("tag:yaml.org,2002:timestamp", _LenientLoader.construct_untagged)
_LenientLoader.add_constructor(None, _LenientLoader.construct_untagged)
