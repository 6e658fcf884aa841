"""Reads the values of a Helm chart, with the comments that describe them."""

from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import NamedTuple

import yaml


class Value(NamedTuple):
    """A key in values.yaml. `default` is one line of YAML, or empty if the key only groups other keys."""

    path: str
    default: str
    description: str


def parse_values(source: str) -> list[Value]:
    """Returns the keys of a values.yaml in file order, each described by the comment lines directly above it.

    An inline mapping such as `requests: {cpu: 100m}` counts as a single value.
    """
    root = yaml.compose(source, yaml.SafeLoader)
    if not isinstance(root, yaml.MappingNode):
        raise TypeError("values.yaml must contain a mapping")
    return list(_walk(root, "", source.splitlines()))


def _walk(mapping: yaml.MappingNode, prefix: str, lines: Sequence[str]) -> Iterator[Value]:
    for key, node in mapping.value:
        path = prefix + key.value
        description = _comment_above(lines, key.start_mark.line)
        if isinstance(node, yaml.MappingNode) and not node.flow_style:
            yield Value(path, "", description)
            yield from _walk(node, f"{path}.", lines)
        else:
            yield Value(path, _inline(node), description)


def _comment_above(lines: Sequence[str], number: int) -> str:
    above = (line.strip() for line in reversed(lines[:number]))
    comment = list(takewhile(lambda line: line.startswith("#"), above))
    return " ".join(line.removeprefix("#").strip() for line in reversed(comment))


def _inline(node: yaml.Node) -> str:
    # Inside an inline list, PyYAML writes every nested node inline too.
    wrapper = yaml.SequenceNode("tag:yaml.org,2002:seq", [node], flow_style=True)
    return str(yaml.serialize(wrapper, width=float("inf"))).strip()[1:-1]
