"""Builds the manifests of an order's children in its plane's namespace."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from workflows.api.child import KorcObject
from workflows.api.controlplane import ControlPlane
from workflows.keystone.child import Body, Seen, key
from workflows.reconcile.ownership import Marks

REQUESTED = "c5c3.io/requested-generation"
"""Annotation of a child by which `rotate` raises the declared generation.

It is not in the spec, because a GitOps tool would report the change and take it back.
"""


class Manifests(NamedTuple):
    """Every child is named by the order's prefix and a suffix. `owners` are its owner references."""

    marks: Marks
    plane: ControlPlane
    owners: Sequence[Body] = ()

    def name(self, suffix: str) -> str:
        return f"{self.marks.prefix}{suffix}"

    def child(self, kind: str, suffix: str, annotations: Mapping[str, str] | None = None) -> dict[str, Any]:
        """A manifest without a spec."""
        meta = {
            "name": self.name(suffix),
            "namespace": self.plane.namespace,
            "labels": dict(self.marks.labels),
            "annotations": annotations,
            "ownerReferences": self.owners,
        }
        return {"kind": kind, "metadata": {field: value for field, value in meta.items() if value}}

    def imported(self, kind: str, suffix: str, filter_: Body) -> dict[str, Any]:
        spec = {"cloudCredentialsRef": self.plane.cred_ref, "managementPolicy": "unmanaged"}
        return {**self.child(kind, suffix), "spec": {**spec, "import": {"filter": filter_}}}

    def managed(
        self, kind: str, suffix: str, resource: Body, annotations: Mapping[str, str] | None = None
    ) -> dict[str, Any]:
        spec = {"cloudCredentialsRef": self.plane.managed_cred_ref, "managementPolicy": "managed", "resource": resource}
        return {**self.child(kind, suffix, annotations), "spec": spec}

    def own(self, kind: str, suffix: str, seen: Seen) -> KorcObject | None:
        """The live child, unless it is missing or foreign."""
        live = seen.children.get(key(kind, self.plane.namespace, self.name(suffix)))
        return live if live is not None and self.marks.own(live.metadata) else None

    def generations(self, kind: str, stem: str, seen: Seen) -> dict[int, KorcObject]:
        """The order's children whose suffix is `stem` and a number, by that number."""
        start = key(kind, self.plane.namespace, self.name(stem))
        return {
            number: child
            for name, child in seen.children.items()
            if (number := generation(name.removeprefix(start))) and self.marks.own(child.metadata)
        }


def generation(text: str) -> int:
    """The number that the text consists of, or 0."""
    return int(text) if re.fullmatch("[0-9]{1,19}", text) else 0


def requested(child: KorcObject | None) -> int:
    """The generation that `rotate` has requested, or 0."""
    return generation(child.metadata.annotations.get(REQUESTED, "")) if child else 0
