"""Finds likely mistakes in namespace assignments and their quotas."""

import json
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress

from activities.api.kubernetes.kinds import NAMESPACE
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.prefixes import matching_entry_names
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster, namespaces_of
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import kubectl

# -- prefixes ----------------------------------------------------------------------------------------------------------
# Tells the platform team what an assignment with a prefix, such as `pr-*`, allows.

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
    except ClusterError, BadKubeconfig, UnregisteredCluster:
        # This is normal for a target cluster, whose registration has no permission to list namespaces.
        program = "kubectl" if cluster else kubectl()
        where = f"cluster {cluster}" if cluster else "the management cluster"
        return f"To see which existing namespaces match {subject}, run `{program} get namespaces` on {where}"
    matches = []
    for name in sorted(namespace["metadata"]["name"] for namespace in listed["items"]):
        if prefix in matching_entry_names(name, plane.namespace) and (entry := plane.assignment(name, cluster)):
            matches.append(name if entry.namespace == prefix else f"{name} (keeps the entry {entry.namespace})")
    return f"Existing namespaces that match {subject}: {join_truncated(matches, _MOST_LISTED) or 'none'}"


# -- quota URLs --------------------------------------------------------------------------------------------------------
# Finds mistakes in the URLs of a ControlPlane's `spec.quotaEndpoints`, and builds the command that sets them.

_PROJECT_ID = re.compile(r"(?<=[^/])(/v[0-9.]+)/[0-9a-f-]+/?$")
_TEMPLATE = re.compile(r"/?([%$]\(\w+\)s|\{\w+\})")
_VERSIONS = {"compute": "/v2.1", "volume": "/v3"}


def mistakes(plane: ControlPlane, services: Sequence[str]) -> list[tuple[str, str]]:
    """Returns a problem and its fix for each URL that is wrong or can stop working."""
    found = []
    for service in services:
        url = getattr(plane.spec.quota_endpoints, service)
        corrected = without_project_id(_TEMPLATE.sub("", url))
        if url and service in _VERSIONS and not re.search("[^/]/v[0-9.]+(/|$)", corrected):
            corrected = corrected.rstrip("/") + _VERSIONS[service]
        if corrected == url:
            continue
        if _TEMPLATE.search(url):
            problem = "contains a template, which only Keystone's catalog fills in"
        elif _PROJECT_ID.search(url):
            problem = "ends with a project ID, so it stops working if the admin's project changes"
        else:
            problem = "has no API version"
        command = patch_command(plane, {service: corrected})
        found.append((f"the URL {url} in spec.quotaEndpoints.{service} {problem}", f"run {command}"))
    return found


def without_project_id(url: str) -> str:
    """Nova and Cinder accept a URL without a project ID, and reject one with any ID but that of the token."""
    return _PROJECT_ID.sub(r"\1", url)


def patch_command(plane: ControlPlane, urls: dict[str, str]) -> str:
    patch = shlex.quote(json.dumps({"spec": {"quotaEndpoints": urls}}, separators=(",", ":")))
    return f"{kubectl()} -n {plane.namespace} patch controlplane {plane.metadata.name} --type merge -p {patch}"
