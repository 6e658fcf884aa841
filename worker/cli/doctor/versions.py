"""Versions of the systems that the product depends on, compared with the ranges of docs/versions.md.

Kubernetes, Temporal and OpenBao report their own versions. Operators are recognized by the images of their workloads.
No check here fails: an unsupported version may work, and an unknown version may be a supported one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass

from temporalio.api.workflowservice.v1 import GetSystemInfoRequest
from temporalio.client import Client
from temporalio.service import RPCError

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.doctor.check import Check, ok, skip, warn
from workflows.api.kinds import Kind

AREA = "versions"
WORKLOADS = (Kind("apps", "v1", "deployments", "Deployment"), Kind("apps", "v1", "statefulsets", "StatefulSet"))


@dataclass(frozen=True)
class System:
    """A system and its supported versions.

    newest  a minor version, with all its patch releases
    images  the last part of its images' names, which a mirror keeps
    """

    name: str
    oldest: str
    newest: str
    images: tuple[str, ...] = ()

    @property
    def supported(self) -> str:
        return self.oldest if self.oldest == self.newest else f"{self.oldest} to {self.newest}"

    def checks(self, version: str, source: str) -> list[Check]:
        """One check of the version, or no check if the text is not a version."""
        numbers, found = _numbers(version), f"{self.name} {version} ({source})"
        if not numbers:
            return []
        if numbers < _numbers(self.oldest):
            return [warn(AREA, f"{found} is older than supported", f"upgrade it ({self.supported})")]
        if numbers[:2] > _numbers(self.newest):
            remedy = f"use {self.supported}, or try orders on a test cluster first"
            return [warn(AREA, f"{found} is newer than supported", remedy)]
        return [ok(AREA, f"{found} is supported")]


KUBERNETES = System("Kubernetes", "1.30", "1.37")
TEMPORAL = System("Temporal", "1.29.1", "1.32")
OPENBAO = System("OpenBao", "2.6.2", "2.7", ("openbao", "openbao-ubi"))
SYSTEMS = (
    KUBERNETES,
    TEMPORAL,
    System("K-ORC", "2.6", "3.0", ("openstack-resource-controller",)),
    System("External Secrets", "0.16.2", "2.9", ("external-secrets",)),
    OPENBAO,
    System("cert-manager", "1.21", "1.21", ("cert-manager-controller",)),
    System("mariadb-operator", "26.6", "26.6", ("mariadb-operator",)),
    System("RabbitMQ topology operator", "1.20", "1.20", ("messaging-topology-operator",)),
)


async def of_kubernetes(cluster: Cluster) -> list[Check]:
    with suppress(ClusterError):
        return KUBERNETES.checks(await cluster.server_version(), f"cluster {cluster.name or 'management'}")
    return []


async def of_temporal(client: Client) -> list[Check]:
    with suppress(RPCError):
        info = await client.workflow_service.get_system_info(GetSystemInfoRequest())
        return TEMPORAL.checks(info.server_version, "server")
    return []


async def of_workloads(cluster: Cluster) -> list[Check]:
    """One check for each version of a system. An operator often runs one image in several workloads."""
    sources: dict[tuple[System, str], str] = {}
    for kind in WORKLOADS:
        with suppress(ClusterError):
            async for page in cluster.pages(kind):
                for workload in page["items"]:
                    meta = workload["metadata"]
                    for found in _running(workload):
                        sources.setdefault(found, f"{kind.kind} {meta['namespace']}/{meta['name']}")
    return [check for (system, version), source in sources.items() for check in system.checks(version, source)]


async def no_deployments(cluster: Cluster) -> bool:
    """True if the cluster has no Deployment, so that its operators run outside it, as on the local stack."""
    with suppress(ClusterError):
        return not (await cluster.list(WORKLOADS[0], metadata_only=True))["items"]
    return False


def unknown(checks: Sequence[Check], *, outside: bool = False) -> list[Check]:
    """One line for all systems whose version is in none of the checks. No warning if there is no image to read."""
    texts = [each.text for each in checks if each.area == AREA]
    systems = [each for each in SYSTEMS if not any(text.startswith(each.name) for text in texts)]
    if not systems:
        return []
    names = ", ".join(each.name for each in systems)
    if outside and all(each.images for each in systems):
        return [skip(AREA, f"not compared, because they run outside the cluster: {names}")]
    ranges = ", ".join(f"{each.name} {each.supported}" for each in systems)
    remedy = f"supported are {ranges}; images are read only if you may list Deployments and StatefulSets"
    return [warn(AREA, f"unknown versions: {names}", remedy)]


def _running(workload: Object) -> Iterator[tuple[System, str]]:
    """The system in a workload's first container. Sidecars do not count: MariaDB pods have the operator's image."""
    if workload["spec"].get("replicas") == 0:
        return
    image = workload["spec"]["template"]["spec"]["containers"][0].get("image", "")
    name, _, tag = image.partition("@")[0].rpartition("/")[2].partition(":")
    version = tag or workload["metadata"].get("labels", {}).get("app.kubernetes.io/version", "")
    yield from ((system, version) for system in SYSTEMS if name in system.images)


def _numbers(version: str) -> tuple[int, ...]:
    """(1, 30, 2) for `v1.30.2-eks-1`; empty for `latest` or a commit."""
    found = re.match(r"v?(\d{1,9}(\.\d{1,9}){1,2})", version)
    return tuple(map(int, found[1].split("."))) if found else ()
