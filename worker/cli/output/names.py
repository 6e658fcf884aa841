"""Formats namespaces and lists of names for messages."""

from collections.abc import Sequence


def qualified_namespace(namespace: str, cluster: str) -> str:
    """Returns NAMESPACE@CLUSTER, or only NAMESPACE on the management cluster, as `plane assign` takes it."""
    return f"{namespace}@{cluster}" if cluster else namespace


def join_truncated(names: Sequence[str], limit: int = 5) -> str:
    """Joins the first names, and counts the others: `a, b and 3 more`."""
    first = ", ".join(names[:limit])
    return f"{first} and {len(names) - limit} more" if len(names) > limit else first
