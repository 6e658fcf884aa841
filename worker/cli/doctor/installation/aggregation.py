"""Warns if tenants may write K-ORC's objects, because a ClusterRole adds that right to `edit` or `admin`.

K-ORC reconciles one object of a kind at a time, and its login has no time limit. One object whose Keystone never
answers therefore stops that kind for every plane.
"""

from __future__ import annotations

from shlex import quote

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.doctor.check import Check, ok, skip, warn
from worker.cli.doctor.installation.permissions import AREA
from workflows.api.kinds import KORC_GROUP, Kind

CLUSTER_ROLE = Kind("rbac.authorization.k8s.io", "v1", "clusterroles", "ClusterRole")
_LABELS = tuple(f"rbac.authorization.k8s.io/aggregate-to-{role}" for role in ("view", "edit", "admin"))
_WRITES = {"create", "update", "patch", "*"}
_BUILT_IN = ("view", "edit")
"""These have the labels too, but only repeat the rules of other ClusterRoles."""


async def checks(cluster: Cluster) -> list[Check]:
    try:
        roles = (await cluster.list(CLUSTER_ROLE))["items"]
    except ClusterError as error:
        if error.status != 403:
            raise
        return [skip(AREA, "tenant access to K-ORC objects was not checked: you are not allowed to list ClusterRoles")]

    warnings = []
    for role in roles:
        name = role["metadata"]["name"]
        if name in _BUILT_IN or not _is_aggregated(role) or not _writes_korc_objects(role):
            continue
        text = (
            f"ClusterRole {name} lets the editors or admins of every namespace write K-ORC objects. A single object"
            " with an unresponsive Keystone URL blocks new orders, rotations and revocations for all tenants"
        )
        labels = " ".join(f"{label}-" for label in _LABELS if label in role["metadata"]["labels"])
        remedy = f"unless tenants use K-ORC directly, run: kubectl label clusterrole {quote(name)} {labels}"
        warnings.append(warn(AREA, text, remedy))
    return warnings or [ok(AREA, "the ClusterRoles edit and admin do not allow writing K-ORC objects")]


def _is_aggregated(role: Object) -> bool:
    labels = role["metadata"].get("labels") or {}
    return any(labels.get(label) == "true" for label in _LABELS)


def _writes_korc_objects(role: Object) -> bool:
    for rule in role.get("rules") or ():
        if {KORC_GROUP, "*"}.intersection(rule.get("apiGroups") or ()) and _WRITES.intersection(rule["verbs"]):
            return True
    return False
