"""Warns at the start of `run` if its settings or the cluster leave orders unserved, and names the remedy."""

from __future__ import annotations

from contextlib import suppress

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.cluster.orders import conditions_of
from worker.settings import WorkerSettings
from workflows.api.kinds import CONTROL_PLANE, KORC_ROLE_ASSIGNMENT, STORE_KINDS
from workflows.controlplane.eligibility import is_manageable
from workflows.keystone import role_assignment


async def warnings(cluster: Cluster, settings: WorkerSettings) -> list[str]:
    found = []
    # Ignore cluster errors here, because the other startup checks report them.
    with suppress(ClusterError):
        if text := _unserved_planes((await cluster.list(CONTROL_PLANE))["items"], settings):
            found.append(text)
        if settings.backup and not settings.planes_openbao_url and not await _has_store(cluster):
            found.append(
                "passwords and application credentials cannot be delivered, because their backup requires OpenBao and"
                " the cluster has no secret store. Add --no-backup (in the chart: backup.enabled=false), or set up"
                " OpenBao"
            )
    with suppress(ClusterError):
        if await cluster.group_lacks(KORC_ROLE_ASSIGNMENT):
            found.append(f"{role_assignment.NO_LOGINS}. Install {role_assignment.NEEDED_KORC}")
    return found


def _unserved_planes(planes: list[Object], settings: WorkerSettings) -> str:
    if settings.serve_beside_reference:
        return ""
    silent = [plane for plane in planes if is_manageable(plane) and not conditions_of(plane)]
    if namespaces := sorted({plane["metadata"]["namespace"] for plane in silent} - settings.plane_namespaces):
        return (
            f"the operator does not manage the ControlPlanes in {', '.join(namespaces)}, so their orders cannot be"
            f" provisioned. Add --serve {','.join(namespaces)} (in the chart: planes.serve)"
        )
    if not planes and not settings.serve_planes:
        return (
            "orders cannot be provisioned, because no ControlPlane namespace is configured. Add --serve NAMESPACE (in"
            " the chart: planes.serve) with the namespace for your ControlPlane"
        )
    return ""


async def _has_store(cluster: Cluster) -> bool:
    for kind in STORE_KINDS.values():
        try:
            if (await cluster.list(kind, metadata_only=True))["items"]:
                return True
        except NotServed:
            continue
    return False
