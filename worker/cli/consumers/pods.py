"""Reads which running containers have taken a credential from a Secret into their environment.

Mounted Secrets are ignored, because the kubelet updates those files in a running container.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from activities.clients.kube.cluster import Cluster, Object
from workflows.api.kinds import Kind

POD = Kind("", "v1", "pods", "Pod")

CREDENTIAL_KEYS = frozenset(
    {
        *("username", "password", "url", "transport_url"),
        *("clouds.yaml", "cloud.conf", "application_credential_id", "application_credential_secret"),
        *("OS_PASSWORD", "OS_APPLICATION_CREDENTIAL_ID", "OS_APPLICATION_CREDENTIAL_SECRET"),
    }
)
"""The keys of delivered Secrets that a rotation changes. Other keys, such as `host`, keep their values."""


@dataclass(frozen=True)
class Owner:
    """The workload that a pod belongs to, or the pod itself if it has no controller."""

    api_version: str
    kind: str
    name: str


@dataclass(frozen=True)
class Consumer:
    """A running container whose environment has a credential from the Secret `secret`."""

    owner: Owner
    secret: str
    started: datetime


async def consumers_in(cluster: Cluster, namespace: str) -> list[Consumer]:
    """Returns the consumers in a namespace. Raises ClusterError."""
    consumers: list[Consumer] = []
    async for page in cluster.pages(POD, namespace):
        for pod in page["items"]:
            if "deletionTimestamp" not in pod["metadata"]:
                consumers += _consumers(pod)
    return consumers


def _consumers(pod: Object) -> Iterator[Consumer]:
    spec, status = pod["spec"], pod.get("status", {})
    # Init containers count too, because a sidecar is an init container that keeps running.
    statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    started = {each["name"]: each.get("state", {}).get("running", {}).get("startedAt") for each in statuses}
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        if time := started.get(container["name"]):
            for secret in _credential_secret_names(container):
                yield Consumer(_owner(pod["metadata"]), secret, datetime.fromisoformat(time))


def _credential_secret_names(container: Object) -> set[str]:
    whole = {source["secretRef"]["name"] for source in container.get("envFrom", ()) if "secretRef" in source}
    keys = (variable.get("valueFrom", {}).get("secretKeyRef", {}) for variable in container.get("env", ()))
    return whole | {reference["name"] for reference in keys if reference.get("key") in CREDENTIAL_KEYS}


def _owner(meta: Object) -> Owner:
    controller = next((each for each in meta.get("ownerReferences", ()) if each.get("controller")), None)
    if controller is None:
        return Owner(POD.api_version, POD.kind, meta["name"])
    # Derive the Deployment's name from the ReplicaSet's, which is `<deployment>-<pod-template-hash>`.
    deployment, _, suffix = controller["name"].rpartition("-")
    if controller["kind"] == "ReplicaSet" and suffix == meta.get("labels", {}).get("pod-template-hash"):
        return Owner(controller["apiVersion"], "Deployment", deployment)
    return Owner(controller["apiVersion"], controller["kind"], controller["name"])
