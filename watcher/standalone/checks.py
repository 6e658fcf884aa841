"""What `run` checks before the programs' own checks: a cluster without the chart, and a second installation."""

from __future__ import annotations

import asyncio
import logging
import shlex
from contextlib import suppress

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from watcher.leader import NAME
from watcher.standalone.lease import beside_external_message
from worker.checks import CannotStart, renewal
from worker.cli import FILES
from worker.runtime.installation import Installation
from workflows.api.kinds import CONTROL_PLANE, LEASE, NAMESPACE, Kind
from workflows.declaration.kind import Registry

_PATIENCE_SECONDS = 30.0
_OTHERS_SECONDS = 10.0

_log = logging.getLogger("run")


async def check_prepared(cluster: Cluster, namespace: str, registry: Registry) -> None:
    """Raises CannotStart with the commands that create what the chart would have created."""
    await _answers(cluster, namespace)
    crds = FILES / "deploy" / "crds"
    missing, commands = [], []
    with suppress(ClusterError):  # the product's role cannot read every namespace
        if await cluster.get(NAMESPACE, None, namespace) is None:
            missing.append(f"the namespace {namespace}")
            commands.append(f"kubectl create namespace {namespace}")
    orders = [kind for kind in registry.definitions() if kind != CONTROL_PLANE]
    if not all([await _is_served(cluster, kind, namespace) for kind in orders]):
        missing.append("the definitions of the orders")
        files = (crds, FILES / "deploy" / "rbac" / "people.yaml")
        commands.append("kubectl apply --server-side " + " ".join(f"-f {shlex.quote(str(each))}" for each in files))
    # Separately, because this definition must not replace CobaltCore's.
    if not await _is_served(cluster, CONTROL_PLANE, namespace):
        missing.append("the definition of ControlPlane")
        commands.append(f"kubectl apply --server-side -f {shlex.quote(str(crds / 'upstream' / 'controlplanes.yaml'))}")
    if missing:
        raise CannotStart(f"the cluster lacks {', '.join(missing)}. Run: {' && '.join(commands)}")


async def _answers(cluster: Cluster, namespace: str) -> None:
    end = asyncio.get_running_loop().time() + _PATIENCE_SECONDS
    while True:
        try:
            await cluster.get(LEASE, namespace, NAME)
            return
        except ClusterError as error:
            if error.status == 403:
                raise CannotStart(
                    f"this login lacks rights ({error}): use a cluster administrator's, or one with the roles of"
                    f" {FILES}/deploy/rbac"
                ) from None
            if not error.transient or asyncio.get_running_loop().time() >= end:
                raise CannotStart(f"the cluster cannot be used ({error}): check --kubeconfig and --context") from None
            _log.warning("waiting for the cluster: %s", error)
        await asyncio.sleep(3)


async def _is_served(cluster: Cluster, kind: Kind, namespace: str) -> bool:
    """A missing right counts as served. The programs' checks report it."""
    try:
        await cluster.list(kind, namespace, metadata_only=True)
    except NotServed:
        return False
    except ClusterError as error:
        if error.status != 403:
            raise
    return True


class Others:
    """The installations whose Lease is in another namespace than ours. They would serve the same orders."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._stopped: set[str] = set()
        self._may_list = True

    async def check(self, *, take_over: bool) -> None:
        """Raises CannotStart unless each is a stopped `run`, or is stopped and taken over."""
        for lease in await self._leases():
            namespace = lease["metadata"]["namespace"]
            if not Installation.of(lease).is_run and not take_over:
                raise CannotStart(
                    f"{beside_external_message(lease)}. If that installation is gone for good, delete its Lease"
                )
            holder, renewed = await renewal(self._cluster, namespace, NAME)
            if renewed:
                raise CannotStart(
                    f"{holder} serves the orders and renews the Lease {namespace}/{NAME}: stop it, or set"
                    f" C5C3_OPERATOR_NAMESPACE={namespace} to wait for it"
                )
            self._stopped.add(lease["metadata"]["resourceVersion"])

    async def started(self) -> str:
        """Waits until one of them writes its Lease, and describes that. They cannot find ours."""
        while True:
            with suppress(ClusterError):
                for meta in (lease["metadata"] for lease in await self._leases()):
                    if meta["resourceVersion"] not in self._stopped:
                        return f"another installation has started, with the Lease {meta['namespace']}/{NAME}"
            await asyncio.sleep(_OTHERS_SECONDS)

    async def _leases(self) -> list[Object]:
        try:
            leases = (await self._cluster.list(LEASE, name=NAME))["items"] if self._may_list else []
        except ClusterError as error:
            if error.status != 403:
                raise
            _log.warning("without the right to list leases, an installation in another namespace is not noticed")
            self._may_list = False
            return []
        return [lease for lease in leases if lease["metadata"]["namespace"] != self._namespace]
