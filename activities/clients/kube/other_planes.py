"""Reads the children and claims of all planes' orders, because several planes may share one Keystone."""

from collections.abc import Callable, Mapping
from contextlib import aclosing

from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.clients.kube.cluster import ClusterReader, Object


async def list_in_plane_namespaces(
    management: ClusterReader,
    kind: Kind,
    own_namespace: str,
    *,
    labels: Mapping[str, str | None] | None = None,
    name: str | None = None,
    matches: Callable[[Object], bool] | None = None,
) -> list[Object]:
    """Lists the matching objects in the namespace of the order's plane, and in every other that has a ControlPlane.

    Objects elsewhere are left out, because a tenant can use any name and labels in its own namespace.
    """
    found: list[Object] = []
    trusted: set[str] | None = None
    # Filter each page, so that a tenant's objects cannot make the list too large.
    async with aclosing(management.pages(kind, labels=labels, name=name)) as pages:
        async for page in pages:
            for raw in filter(matches, page["items"]):
                namespace = raw["metadata"]["namespace"]
                if namespace != own_namespace and trusted is None:
                    planes = await management.list(CONTROL_PLANE, metadata_only=True)
                    trusted = {plane["metadata"]["namespace"] for plane in planes["items"]}
                if namespace == own_namespace or namespace in (trusted or ()):
                    found.append(raw)
    return found
