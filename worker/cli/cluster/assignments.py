"""Finds likely mistakes in namespace assignments and their quotas."""

from __future__ import annotations

import difflib
import json
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress

from activities.api.controlplane import ControlPlane, matching_entry_names
from activities.api.kinds import NAMESPACE
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster, namespaces_of
from worker.cli.output.errors import runs_elsewhere
from worker.cli.output.names import join_truncated, qualified_namespace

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
    except (ClusterError, BadKubeconfig, UnregisteredCluster):
        # This is normal for a target cluster, whose registration has no permission to list namespaces.
        advice = f"To see which existing namespaces match {subject}, run `kubectl get namespaces`"
        return runs_elsewhere(f"{advice} on cluster {cluster}") if cluster else f"{advice} on the management cluster"
    matches = []
    for name in sorted(namespace["metadata"]["name"] for namespace in listed["items"]):
        if prefix in matching_entry_names(name, plane.namespace) and (entry := plane.assignment(name, cluster)):
            matches.append(name if entry.namespace == prefix else f"{name} (keeps the entry {entry.namespace})")
    return f"Existing namespaces that match {subject}: {join_truncated(matches, _MOST_LISTED) or 'none'}"


# -- quota keys --------------------------------------------------------------------------------------------------------
# Recognizes misspellings of the common quota keys.
#
# Only a service knows all of its keys, because Cinder's volume types and Neutron's extensions add more. So a key that
# resembles none of the common ones is accepted.

_COMMON = {
    "compute": ("instances", "cores", "ram", "key_pairs", "metadata_items", "server_groups", "server_group_members"),
    "volume": ("volumes", "gigabytes", "snapshots", "backups", "backup_gigabytes", "per_volume_gigabytes", "groups"),
    "network": (
        "network", "subnet", "subnetpool", "port", "router", "router_route", "floatingip", "security_group",
        "security_group_rule", "rbac_policy", "trunk",
    ),
}  # fmt: skip
_SYNONYMS = {
    "compute": {"cpu": "cores", "vcpu": "cores", "memory": "ram", "server": "instances", "propertie": "metadata_items"},
    "volume": {},
    "network": {"secgroup": "security_group", "secgrouprule": "security_group_rule"},
}
"""Other words for a key, such as the options of `openstack quota set`, in the form that `_stem` returns."""
_PER_VOLUME_TYPE = re.compile("(volume|gigabyte|snapshot)(s_|s?[-_])(.+)", re.IGNORECASE | re.DOTALL)
_SIMILARITY = 0.8


def with_correct_case(service: str, key: str) -> str:
    """Returns a common key in lowercase. The name of a volume type keeps its case, and so does any other key."""
    if key.lower() in _COMMON[service]:
        return key.lower()
    if is_per_volume_type(service, key):
        resource, _, volume_type = key.partition("_")
        return f"{resource.lower()}_{volume_type}"
    return key


def is_per_volume_type(service: str, key: str) -> bool:
    """True for a key such as `gigabytes_ssd`, in any case."""
    match = _PER_VOLUME_TYPE.fullmatch(key)
    return service == "volume" and match is not None and match[2].lower() == "s_"


def correction(service: str, key: str) -> str:
    """Returns the `SERVICE.KEY` that was probably meant, or an empty string if the key may be correct."""
    if key in _COMMON[service]:
        return ""
    if service == "volume" and (match := _PER_VOLUME_TYPE.fullmatch(key)):
        meant = f"{match[1].lower()}s_{match[3]}"
        return "" if meant == key else f"volume.{meant}"
    for candidate in (service, *_COMMON):
        stems = {_stem(common): common for common in _COMMON[candidate]} | _SYNONYMS[candidate]
        if _stem(key) in stems:
            return f"{candidate}.{stems[_stem(key)]}"
    similar = difflib.get_close_matches(key.lower(), _COMMON[service], 1, _SIMILARITY)
    return f"{service}.{similar[0]}" if similar else ""


def _stem(key: str) -> str:
    return re.sub("[-_ ]", "", key.lower()).removesuffix("s")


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
    patch = json.dumps({"spec": {"quotaEndpoints": urls}}, separators=(",", ":"))
    return f"kubectl -n {plane.namespace} patch controlplane {plane.metadata.name} --type merge -p {shlex.quote(patch)}"
