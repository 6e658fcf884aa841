"""Builds the manifests of K-ORC children. A child either imports a resource or manages one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.kinds import Kind
from workflows.children.manifests import ChildManifests
from workflows.reconcile.observed import Body


def import_manifest(children: ChildManifests, kind: Kind, suffix: str, filter_: Body) -> dict[str, Any]:
    """Returns a child that finds an existing resource, and never changes or deletes it."""
    spec = {"cloudCredentialsRef": children.plane.cred_ref, "managementPolicy": "unmanaged"}
    return {**children.child(kind, suffix), "spec": {**spec, "import": {"filter": filter_}}}


def managed_manifest(
    children: ChildManifests, kind: Kind, suffix: str, resource: Body, annotations: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Returns a child whose resource K-ORC creates, updates and deletes."""
    spec = {"cloudCredentialsRef": children.plane.managed_cred_ref, "managementPolicy": "managed", "resource": resource}
    return {**children.child(kind, suffix, annotations), "spec": spec}


def with_enabled(manifest: Body, *, enabled: bool) -> dict[str, Any]:
    """Returns a copy of a managed child's manifest with this value of `spec.resource.enabled`."""
    resource = {**manifest["spec"]["resource"], "enabled": enabled}
    return {**manifest, "spec": {**manifest["spec"], "resource": resource}}
