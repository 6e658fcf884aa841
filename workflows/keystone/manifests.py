"""The two forms of a K-ORC child."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.kinds import Kind
from workflows.children.manifests import Manifests
from workflows.reconcile.observed import Body


def imported(children: Manifests, kind: Kind, suffix: str, filter_: Body) -> dict[str, Any]:
    """A child that finds an existing resource, and never changes or deletes it."""
    spec = {"cloudCredentialsRef": children.plane.cred_ref, "managementPolicy": "unmanaged"}
    return {**children.child(kind, suffix), "spec": {**spec, "import": {"filter": filter_}}}


def managed(
    children: Manifests, kind: Kind, suffix: str, resource: Body, annotations: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """A child whose resource K-ORC creates, updates and deletes."""
    spec = {"cloudCredentialsRef": children.plane.managed_cred_ref, "managementPolicy": "managed", "resource": resource}
    return {**children.child(kind, suffix, annotations), "spec": spec}
