"""Prepares a ControlPlane for the steps of one namespace's orders."""

from __future__ import annotations

from activities.clients.kube.cluster import Cluster, Object
from workflows.api import probed_login
from workflows.api.controlplane import ControlPlane, parse_plane_for_namespace
from workflows.api.kinds import CONTROL_PLANE, LEASE
from workflows.declaration.kind import Registry


async def plane_of_tenant(
    management: Cluster, kinds: Registry, raw: Object, namespace: str, cluster: str
) -> ControlPlane:
    """Parses the plane without the entries about other namespaces, because the history stores each step's input.

    A plane that we serve ourselves gets the login that was probed last, in place of the login in its spec.
    """
    plane = parse_plane_for_namespace(raw, namespace, cluster)
    is_served = CONTROL_PLANE.kind in kinds.resources and kinds.manages(CONTROL_PLANE.kind, raw)
    if not is_served or not plane.external:
        return plane
    # A shared read is safe although this Lease is not watched, because each update of it is followed by a change of the
    # ControlPlane's status, which signals the orders.
    lease = await management.reads.since_scheduled(LEASE, plane.namespace, probed_login.lease_name(plane))
    return probed_login.with_verified_credential(plane, probed_login.record_from_lease(lease))
