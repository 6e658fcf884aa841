"""Whose object is it: the test before anything is written or deleted (contracts 3.4, 4.8)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pydantic import Field

from workflows.api.meta import Meta, Model
from workflows.reconcile.times import seconds


class Marks(Model):
    """By what an order's children are known: their labels, and how their names begin.

    also    `Kind/name` of children that do not begin so
    owner   the order's uid; being controlled by it counts as the labels do
    beside  the labels of the Secret that is delivered beside the order, if they are others
    """

    labels: dict[str, str]
    prefix: str
    also: tuple[str, ...] = ()
    owner: str = ""
    beside: dict[str, str] = Field(default_factory=dict)

    def own(self, meta: Meta) -> bool:
        """Whether the order created the object: all labels with exactly these values, or its controller reference."""
        delivered = any(each.endswith(f"/{meta.name}") for each in self.also) and self.delivered(meta)
        return _carries(meta, self.labels) or self.controls(meta) or delivered or self._orphaned(meta)

    def delivered(self, meta: Meta) -> bool:
        """Whether an object under the delivered Secret's name is that Secret. A backup has no owner references, so the
        labels tell, unless the object has another controller.
        """
        return self.controls(meta) or (bool(self.beside) and _carries(meta, self.beside) and not _controlled(meta))

    def _orphaned(self, meta: Meta) -> bool:
        """Whether the garbage collector has taken the order's reference off, and its namespace is the only owner left.

        What comes from the reference operator has no labels either.
        """
        bare = not any(key in meta.labels for key in self.labels)
        return bare and not _controlled(meta) and any(each.get("kind") == "Namespace" for each in meta.owner_references)

    def controls(self, meta: Meta) -> bool:
        return bool(self.owner) and any(
            each.get("controller") and each.get("uid") == self.owner for each in meta.owner_references
        )

    def sweeps(self, kind: str, meta: Meta) -> bool:
        """Whether a sweep may delete it: ownership and name must both say that it is the order's child."""
        return self.own(meta) and (meta.name.startswith(self.prefix) or f"{kind}/{meta.name}" in self.also)


def _carries(meta: Meta, labels: Mapping[str, str]) -> bool:
    return all(meta.labels.get(key) == value for key, value in labels.items())


def _controlled(meta: Meta) -> bool:
    return any(each.get("controller") for each in meta.owner_references)


def owners(kind: str, namespace: str, name: str, uid: str, namespace_uid: str) -> list[dict[str, Any]]:
    """The owner references of what lies beside an order: the order as its controller, and their namespace.

    In a foreground deletion the garbage collector deletes at once whatever has no other owner, blocking or not, and so
    would take the delivered Secret of an order that is paused. The finalizer alone orders the teardown.

    namespace_uid  empty where we may not read namespaces: then the order is the only owner
    """
    order = {"apiVersion": "c5c3.io/v1alpha1", "kind": kind, "name": name, "uid": uid}
    both = [{**order, "controller": True, "blockOwnerDeletion": False}]
    if namespace_uid:
        both.append({"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": namespace_uid})
    return both


def refusal(kind: str, namespace: str, name: str) -> str:
    """What is said of an object at a child's name that this order did not create."""
    return (
        f"{kind} {namespace}/{name} exists and was not created by this order, so it is left alone: order under another"
        " name, or delete it if nobody needs what it stands for. If it was this order's, put back its labels."
    )


def includes(live: Mapping[str, Any], wanted: Mapping[str, Any]) -> bool:
    """Whether the live object says everything that is wanted of it, so that an apply would change nothing."""
    return not difference(live, wanted)


def difference(live: Mapping[str, Any], wanted: Mapping[str, Any]) -> str:
    """The first field of which the live object says something else than is wanted, as `resource.roles[1]`, or nothing.

    Items of a list are compared one by one: a server fills in defaults there, too. Whoever writes a whole object back,
    as some versions of External Secrets do, writes its durations in another way; they say the same.
    """
    for key, value in wanted.items():
        if key not in live:
            return key
        below = _differs(live[key], value)
        if below is not None and not (key in _DURATIONS and _lasts(live[key], value)):
            return f"{key}{below}"
    return ""


_DURATIONS = frozenset({"refreshInterval", "duration", "renewBefore"})


def _lasts(have: Any, want: Any) -> bool:
    return seconds(want) is not None and seconds(have) == seconds(want)


def _differs(have: Any, want: Any) -> str | None:
    """Where below this value they differ, empty for the value itself; None when they say the same."""
    if isinstance(want, Mapping):
        inner = difference(have, want) if isinstance(have, Mapping) else None
        return "" if inner is None else f".{inner}" if inner else None
    if isinstance(want, list | tuple):
        if not isinstance(have, list | tuple) or len(have) != len(want):
            return ""
        each = ((number, _differs(*pair)) for number, pair in enumerate(zip(have, want, strict=True)))
        return next((f"[{number}]{below}" for number, below in each if below is not None), None)
    return None if have == want else ""
