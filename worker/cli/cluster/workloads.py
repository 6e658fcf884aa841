"""The Deployments and StatefulSets of a cluster. An operator is recognised by its image."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from workflows.api.kinds import Kind

KINDS = (Kind("apps", "v1", "deployments", "Deployment"), Kind("apps", "v1", "statefulsets", "StatefulSet"))
KORC_IMAGE = "openstack-resource-controller"


@dataclass(frozen=True)
class Workload:
    """Describes the first container, because a MariaDB server has a sidecar with the image of mariadb-operator.

    image     its name without registry, path and tag, so that it matches in a mirror too
    replicas  the wanted number of pods. `pods` is the present one
    """

    title: str
    image: str
    version: str
    command_line: str
    replicas: int
    pods: int


async def read(cluster: Cluster) -> list[Workload]:
    """Returns the workloads that the caller may list."""
    workloads = []
    for kind in KINDS:
        with suppress(ClusterError):
            async for page in cluster.pages(kind):
                workloads += [_workload(kind, raw) for raw in page["items"]]
    return workloads


def _workload(kind: Kind, raw: Object) -> Workload:
    meta = raw["metadata"]
    container = raw["spec"]["template"]["spec"]["containers"][0]
    image, _, tag = container.get("image", "").partition("@")[0].rpartition("/")[2].partition(":")
    return Workload(
        title=f"{kind.kind} {meta['namespace']}/{meta['name']}",
        image=image,
        version=tag or meta.get("labels", {}).get("app.kubernetes.io/version", ""),
        command_line=" ".join([*container.get("command", ()), *container.get("args", ())]),
        replicas=raw["spec"].get("replicas", 1),
        pods=raw.get("status", {}).get("replicas", 0),
    )
