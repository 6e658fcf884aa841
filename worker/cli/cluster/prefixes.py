"""Tells the platform team what an assignment with a prefix, such as `pr-*`, allows."""

from __future__ import annotations

from contextlib import suppress

from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster, namespaces_of
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import runs_elsewhere
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import NAMESPACE
from workflows.api.prefixes import matching_entry_names

EVERY_NAMESPACE = "install the target-cluster-access chart with everyNamespace, and register the cluster again"
_MOST_LISTED = 100


def access_warning(prefix: str, cluster: str) -> str:
    return (
        f"warning: anyone who can create a namespace that matches"
        f" {qualified_namespace(prefix, cluster)} gets this access"
    )


async def notes(clusters: Clusters, plane: ControlPlane, prefix: str, cluster: str) -> list[str]:
    """Returns the lines to print after a new prefix was assigned."""
    if problem := await registration_problem(clusters, prefix, cluster):
        return [access_warning(prefix, cluster), f"warning: {problem}. To fix this, {EVERY_NAMESPACE}"]
    return [access_warning(prefix, cluster), await _existing_namespaces(clusters, plane, prefix, cluster)]


async def registration_problem(clusters: Clusters, prefix: str, cluster: str) -> str:
    """Returns a message if the operator would not see new namespaces on the cluster, or else an empty string."""
    # Other checks report a registration that is missing or cannot be read.
    with suppress(ClusterError, BadKubeconfig, UnregisteredCluster):
        if cluster and namespaces_of(await clusters.registration(cluster)) is not None:
            return f"{prefix}@{cluster} applies only to the namespaces that the cluster's registration lists"
    return ""


async def _existing_namespaces(clusters: Clusters, plane: ControlPlane, prefix: str, cluster: str) -> str:
    subject = qualified_namespace(prefix, cluster)
    try:
        listed = await (await clusters.get(cluster)).list(NAMESPACE, metadata_only=True)
    except (ClusterError, BadKubeconfig, UnregisteredCluster):
        # This is normal for a target cluster, whose registration has no permission to list namespaces.
        advice = f"To see which existing namespaces match {subject}, run `kubectl get namespaces`"
        return runs_elsewhere(f"{advice} on cluster {cluster}") if cluster else f"{advice} on the management cluster"
    matches = []
    for name in sorted(namespace["metadata"]["name"] for namespace in listed["items"]):
        if prefix in matching_entry_names(name, plane.namespace) and (entry := plane.assignment(name, cluster)):
            matches.append(name if entry.namespace == prefix else f"{name} (keeps the entry {entry.namespace})")
    return f"Existing namespaces that match {subject}: {join_truncated(matches, _MOST_LISTED) or 'none'}"
