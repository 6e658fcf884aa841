"""Reads which running containers keep the credential that a Secret contained when they started.

That is the case for environment variables and `subPath` mounts. Other mounts are ignored, because the kubelet updates
their files in a running container.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from activities.clients.kube.cluster import Cluster, Object
from worker.cli.consumers import mounts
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
    """A running container with a credential from the Secret `secret`.

    mounted_key  the key in its `subPath` mount, or None if the credential is in its environment
    """

    owner: Owner
    secret: str
    started: datetime
    mounted_key: str | None = None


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
            owner, start = _owner(pod["metadata"]), datetime.fromisoformat(time)
            for secret in _secrets_in_environment(container):
                yield Consumer(owner, secret, start)
            for secret, key in mounts.sub_path_keys(spec, container, CREDENTIAL_KEYS):
                yield Consumer(owner, secret, start, mounted_key=key)


def _secrets_in_environment(container: Object) -> set[str]:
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
