"""Reads the children and claims of all planes' orders, because several planes may share one Keystone."""

from __future__ import annotations

from collections.abc import Mapping

from activities.clients.kube.cluster import ClusterReader, Object
from workflows.api.kinds import CONTROL_PLANE, Kind


async def list_in_plane_namespaces(
    management: ClusterReader,
    kind: Kind,
    own_namespace: str,
    *,
    labels: Mapping[str, str | None] | None = None,
    name: str | None = None,
) -> list[Object]:
    """Lists the matching objects in the namespace of the order's plane, and in every other that has a ControlPlane.

    Objects elsewhere are left out, because a tenant can use any name and labels in its own namespace.
    """
    found = (await management.list(kind, labels=labels, name=name))["items"]
    trusted = {own_namespace}
    if any(raw["metadata"]["namespace"] != own_namespace for raw in found):
        planes = await management.list(CONTROL_PLANE, metadata_only=True)
        trusted.update(plane["metadata"]["namespace"] for plane in planes["items"])
    return [raw for raw in found if raw["metadata"]["namespace"] in trusted]
