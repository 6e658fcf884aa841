"""Finds a CRD of KeystoneProject that is older than the programs.

An API server drops the fields that a CRD lacks. An order with `deletionPolicy: Retain` would be accepted from a GitOps
tool, and its project would be deleted with it.
"""

from __future__ import annotations

from contextlib import suppress

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.doctor.check import Check, warn
from workflows.api.kinds import KEYSTONE_PROJECT

_FIELDS = ("deletionPolicy", "existing")


async def checks(area: str, cluster: Cluster, remedy: str) -> list[Check]:
    """Warns if the cluster's CRD lacks a field that keeps a project. Another check reports a CRD that is missing."""
    with suppress(ClusterError, KeyError):
        schema = (await cluster.schemas(KEYSTONE_PROJECT))[f"io.c5c3.{KEYSTONE_PROJECT.version}.KeystoneProject"]
        known = schema["properties"]["spec"]["properties"]
        if missing := [f"spec.{field}" for field in _FIELDS if field not in known]:
            text = (
                f"the CRD of KeystoneProject on cluster {cluster.name or 'management'} lacks {' and '.join(missing)},"
                " so Retain is dropped from new orders, and deleting such an order deletes its project"
            )
            return [warn(area, text, f"{remedy}; then apply the orders again")]
    return []
