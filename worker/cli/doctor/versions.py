"""Versions of the systems that the product depends on, compared with the ranges of docs/versions.md.

Kubernetes, Temporal and OpenBao report their own versions. Operators are recognized by the images of their workloads.
No check here fails: an unsupported version may work, and an unknown version may be a supported one.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from temporalio.api.workflowservice.v1 import GetSystemInfoRequest
from temporalio.client import Client
from temporalio.service import RPCError

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.cluster import reads
from worker.cli.doctor.check import Check, ok, skip, warn
from worker.cli.output.suggestions import with_cluster_options

AREA = "versions"

_RESYNC_PERIOD = re.compile(r"-default-resync-period[= ]['\"]?([^\s'\"]+)")
_ZERO = re.compile(r"0[0.a-zµ]*")
_RUN_SELFTEST = (
    "run `c5c3-orders selftest -n NAMESPACE --plane NAMESPACE/NAME` to test your installation. It does not cover"
    " databases, vhosts or services, so test those with an order of your own"
)


@dataclass(frozen=True)
class SupportedSystem:
    """A system and its supported versions.

    newest  the newest supported minor version; all its patch releases count
    images  the names of its images without registry and path, so that they match in a mirror too
    """

    name: str
    oldest: str
    newest: str
    images: tuple[str, ...] = ()

    @property
    def supported(self) -> str:
        return self.oldest if self.oldest == self.newest else f"{self.oldest} to {self.newest}"

    def checks(self, version: str, source: str) -> list[Check]:
        """Returns one result for the version, or none if the text is not a version. `source` is where it was read."""
        numbers = _parse_version(version)
        subject = f"{self.name} {version} ({source})"
        if not numbers:
            return []
        if numbers < _parse_version(self.oldest):
            return [warn(AREA, f"{subject} is older than supported", f"upgrade it ({self.supported})")]
        if numbers[:2] > _parse_version(self.newest):
            # A downgrade is never advised, because some projects maintain only their latest release.
            text = f"{subject} is untested, because it is newer than the supported versions ({self.supported})"
            return [warn(AREA, text, with_cluster_options(_RUN_SELFTEST))]
        return [ok(AREA, f"{subject} is supported")]


KUBERNETES = SupportedSystem("Kubernetes", "1.30", "1.38")
TEMPORAL = SupportedSystem("Temporal", "1.29.1", "1.33")
OPENBAO = SupportedSystem("OpenBao", "2.6.2", "2.7", ("openbao", "openbao-ubi"))
SYSTEMS = (
    KUBERNETES,
    TEMPORAL,
    SupportedSystem("K-ORC", "2.6", "3.0", (reads.KORC_IMAGE,)),
    SupportedSystem("External Secrets", "0.16.2", "3.0", ("external-secrets",)),
    OPENBAO,
    SupportedSystem("cert-manager", "1.21", "1.22", ("cert-manager-controller",)),
    SupportedSystem("mariadb-operator", "26.6", "26.10", ("mariadb-operator",)),
    SupportedSystem("RabbitMQ topology operator", "1.20", "1.20", ("messaging-topology-operator",)),
)


async def check_kubernetes(cluster: Cluster) -> list[Check]:
    with suppress(ClusterError):
        return KUBERNETES.checks(await cluster.server_version(), f"cluster {cluster.name or 'management'}")
    return []


async def check_temporal(client: Client) -> list[Check]:
    with suppress(RPCError):
        info = await client.workflow_service.get_system_info(GetSystemInfoRequest())
        return TEMPORAL.checks(info.server_version, "server")
    return []


async def check_workloads(cluster: Cluster) -> list[Check]:
    """Checks each version that a Deployment or StatefulSet runs. An image that several run is checked once."""
    sources: dict[tuple[SupportedSystem, str], str] = {}
    running = [workload for workload in await reads.read(cluster) if workload.replicas]
    for workload in running:
        for system in SYSTEMS:
            if workload.image in system.images:
                sources.setdefault((system, workload.version), workload.title)
    checks = [check for (system, version), source in sources.items() for check in system.checks(version, source)]
    return checks + [check for workload in running for check in _check_korc_resync_period(workload)]


def _check_korc_resync_period(workload: reads.Workload) -> list[Check]:
    # If the flag is repeated, K-ORC uses its last value.
    periods = _RESYNC_PERIOD.findall(workload.command_line)
    if workload.image != reads.KORC_IMAGE or not periods or _ZERO.fullmatch(periods[-1]):
        return []
    fact = (
        f"{workload.title} has --default-resync-period={periods[-1]}, so K-ORC restores revoked access: it enables"
        " disabled users, and recreates deleted application credentials with their old secrets"
    )
    return [
        warn(AREA, fact, "remove --default-resync-period, and set spec.resyncPeriod on your own K-ORC objects instead")
    ]


async def no_deployments(cluster: Cluster) -> bool:
    """True if the cluster has no Deployment, so that its operators run outside it, as on the local stack."""
    with suppress(ClusterError):
        return not (await cluster.list(reads.KINDS[0], metadata_only=True))["items"]
    return False


def report_unknown_versions(checks: Sequence[Check], *, runs_outside_cluster: bool = False) -> list[Check]:
    """Returns one result for all systems whose version none of the `checks` has found.

    runs_outside_cluster  the operators run outside the cluster, so there is no image to read and no warning
    """
    texts = [check.text for check in checks if check.area == AREA]
    systems = [system for system in SYSTEMS if not any(text.startswith(system.name) for text in texts)]
    if not systems:
        return []
    names = ", ".join(system.name for system in systems)
    if runs_outside_cluster and all(system.images for system in systems):
        return [skip(AREA, f"versions not checked, because these components run outside the cluster: {names}")]
    ranges = ", ".join(f"{system.name} {system.supported}" for system in systems)
    remedy = (
        f"supported versions: {ranges}. Image versions can be read only for components that run in this cluster, and"
        " with permission to list Deployments and StatefulSets"
    )
    return [warn(AREA, f"unknown versions: {names}", remedy)]


def is_older(version: str, other_version: str) -> bool:
    """False also if `version` is not a version."""
    numbers = _parse_version(version)
    return bool(numbers) and numbers < _parse_version(other_version)


def _parse_version(version: str) -> tuple[int, ...]:
    """Returns (1, 30, 2) for `v1.30.2-eks-1`, and nothing for `latest` or a commit."""
    match = re.match(r"v?(\d{1,9}(\.\d{1,9}){1,2})", version)
    return tuple(map(int, match[1].split("."))) if match else ()
