"""Builds the manifests of an order's children in its plane's namespace."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import Kind
from workflows.reconcile.decision import Write, patch
from workflows.reconcile.naming import child_prefix, ownership_labels
from workflows.reconcile.observed import Body, Key, Seen, reference_to
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks

REQUESTED = "c5c3.io/requested-generation"
"""Annotation of a child by which `rotate` raises the declared generation.

It is not in the spec, because a GitOps tool would report the change and take it back.
"""

REVOKED = "c5c3.io/revoked-generation"
"""Annotation of a child by which `rotate --now` ends the generations up to this one without a grace period."""


def plain_marks(segment: str, order: OrderRef, _uid: str = "") -> Marks:
    """Returns the marks of children that have the order's labels and are named `<name>-<hash>-<segment>-…`."""
    return Marks(labels=ownership_labels(order), prefix=child_prefix(order, segment))


class Manifests(NamedTuple):
    """Every child is named by the order's prefix and a suffix. `owners` are its owner references."""

    marks: Marks
    plane: ControlPlane
    owners: Sequence[Body] = ()

    def name(self, suffix: str) -> str:
        return f"{self.marks.prefix}{suffix}"

    def child(self, kind: Kind, suffix: str, annotations: Mapping[str, str] | None = None) -> dict[str, Any]:
        """A manifest without a spec."""
        meta = {
            "name": self.name(suffix),
            "namespace": self.plane.namespace,
            "labels": dict(self.marks.labels),
            "annotations": annotations,
            "ownerReferences": self.owners,
        }
        return {"kind": kind, "metadata": {field: value for field, value in meta.items() if value}}

    def own(self, kind: Kind, suffix: str, seen: Seen) -> Child | None:
        """The live child, unless it is missing or foreign."""
        live = seen.children.get(Key(kind, self.plane.namespace, self.name(suffix)))
        return live if live is not None and self.marks.own(live.metadata) else None

    def generations(self, kind: Kind, stem: str, seen: Seen) -> dict[int, Child]:
        """The order's children whose suffix is `stem` and a number, by that number."""
        found = {}
        for child in seen.of_kind(kind):
            meta = child.metadata
            number = generation(meta.name.removeprefix(self.name(stem)))
            if number and meta.namespace == self.plane.namespace and self.marks.own(meta):
                found[number] = child
        return found


def generation(text: str) -> int:
    """The number that the text consists of, or 0."""
    return int(text) if re.fullmatch("[0-9]{1,19}", text) else 0


def requested(child: Child | None) -> int:
    """The generation that `rotate` has requested, or 0."""
    return generation(child.metadata.annotations.get(REQUESTED, "")) if child else 0


def revoked(child: Child | None) -> int:
    """The highest generation that gets no grace period, or 0."""
    return generation(child.metadata.annotations.get(REVOKED, "")) if child else 0


def revoking_all(recorder: Child | None, generations: Collection[int]) -> tuple[Write, ...]:
    """Requests the end of these generations as `rotate --now` does, on the child that records such requests."""
    newest = max(generations, default=0)
    if recorder is None or newest <= revoked(recorder):
        return ()
    annotations = {REVOKED: str(newest), REQUESTED: str(max(newest + 1, requested(recorder)))}
    return (patch(reference_to(recorder), {"metadata": {"annotations": annotations}}),)
