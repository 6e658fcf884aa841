"""Builds the manifests of an order's children in its plane's namespace."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from activities.api.children.model import Child
from activities.api.children.naming import child_prefix, ownership_labels
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.kinds import Kind
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, ObjectKey, Observed, Write, patch, reference_to

REQUESTED = "c5c3.io/requested-generation"
"""Annotation of a child by which `rotate` raises the declared generation.

It is not in the spec, because a GitOps tool would report the change and take it back.
"""

REVOKED = "c5c3.io/revoked-generation"
"""Annotation of a child by which `rotate --now` ends the generations up to this one without a grace period."""


def default_ownership_marks(segment: str, order: OrderRef, _uid: str = "") -> OwnershipMarks:
    """Returns the marks of children that have the order's labels and are named `<name>-<hash>-<segment>-…`."""
    return OwnershipMarks(labels=ownership_labels(order), prefix=child_prefix(order, segment))


class ChildManifests(NamedTuple):
    """Builds and finds the children of one order. Each is named by the order's prefix and a suffix.

    owners  the owner references that every child gets
    """

    marks: OwnershipMarks
    plane: ControlPlane
    owners: Sequence[Body] = ()

    def name(self, suffix: str) -> str:
        return f"{self.marks.prefix}{suffix}"

    def child(self, kind: Kind, suffix: str, annotations: Mapping[str, str] | None = None) -> dict[str, Any]:
        """Returns the child's manifest without a spec."""
        meta = {
            "name": self.name(suffix),
            "namespace": self.plane.namespace,
            "labels": dict(self.marks.labels),
            "annotations": annotations,
            "ownerReferences": self.owners,
        }
        return {"kind": kind, "metadata": {field: value for field, value in meta.items() if value}}

    def find_owned(self, kind: Kind, suffix: str, observed: Observed) -> Child | None:
        """Returns the live child with this suffix. None if it is missing, or if a foreign object has its name."""
        live = observed.children.get(ObjectKey(kind, self.plane.namespace, self.name(suffix)))
        if live is None or not self.marks.owns(live.metadata):
            return None
        return live

    def generations(self, kind: Kind, stem: str, observed: Observed) -> dict[int, Child]:
        """Returns the order's numbered children by their number, such as `{2: <…-user-v2>}` for the stem `user-v`."""
        by_number = {}
        for child in observed.of_kind(kind):
            meta = child.metadata
            number = parse_generation(meta.name.removeprefix(self.name(stem)))
            if number and meta.namespace == self.plane.namespace and self.marks.owns(meta):
                by_number[number] = child
        return by_number


def parse_generation(text: str) -> int:
    """Parses the number of a generation. Returns 0 if the text is not a number.

    It accepts every number that fits into an object's name, because a child without a number would never be removed.
    """
    return int(text) if re.fullmatch("[0-9]{1,253}", text) else 0


def read_requested_generation(child: Child | None) -> int:
    """Returns the generation that `rotate` has requested in an annotation of this child, or 0."""
    return parse_generation(child.metadata.annotations.get(REQUESTED, "")) if child else 0


def read_revoked_generation(child: Child | None) -> int:
    """Returns the highest generation that `rotate --now` has revoked in an annotation of this child, or 0."""
    return parse_generation(child.metadata.annotations.get(REVOKED, "")) if child else 0


def revoke_all_generations(annotated_child: Child | None, generations: Collection[int]) -> tuple[Write, ...]:
    """Returns the patch that revokes these generations and requests the next, as `rotate --now` does.

    annotated_child  the child whose annotations record such requests
    """
    newest = max(generations, default=0)
    if annotated_child is None or newest <= read_revoked_generation(annotated_child):
        return ()
    annotations = {REVOKED: str(newest), REQUESTED: str(max(newest + 1, read_requested_generation(annotated_child)))}
    return (patch(reference_to(annotated_child), {"metadata": {"annotations": annotations}}),)
