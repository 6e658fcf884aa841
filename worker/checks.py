"""Read-only startup checks of the management cluster. Each failure names its remedy.

A Lease counts as live if it changes while it is polled. Its timestamps are not compared with the local clock, because
the holder's clock may be wrong.
"""

import asyncio
import itertools
import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from activities.api.children.naming import REFERENCE_LEASE, WATCHER_LEASE
from activities.api.kubernetes.kinds import CERTIFICATE, CONTROL_PLANE, KORC_PROJECT, KORC_REGION, LEASE, MARIADB, Kind
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.gates import install_command
from activities.api.steps.concurrency import run_concurrently
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.runtime import installation
from worker.runtime.startup import CannotStart, has_crd, retry_transient_errors, startup_patience
from worker.settings import WorkerSettings

_log = logging.getLogger(__name__)

# CobaltCore renews its Lease every 2 seconds, and gives up leadership after 10 seconds without a renewal.
_RENEWED_WITHIN = 10.0
_POLL_SECONDS = 1.0


async def check_cluster(
    cluster: Cluster, settings: WorkerSettings, registry: DeclaredKinds, *, timeout: float | None = None
) -> None:
    """Raises CannotStart if a required CRD or permission is missing, or if CobaltCore serves the same cluster."""
    if timeout is None:
        timeout = startup_patience()
    await _wait_for_cluster(cluster, settings, timeout)
    await retry_transient_errors(partial(_check_kinds_and_cobaltcore, cluster, settings, registry), timeout=timeout)


async def _check_kinds_and_cobaltcore(cluster: Cluster, settings: WorkerSettings, registry: DeclaredKinds) -> None:
    needed = tuple(dict.fromkeys((*registry.definitions(), CONTROL_PLANE, KORC_PROJECT)))
    if missing := await _describe_missing_crds(cluster, needed, settings.operator_namespace):
        command = install_command(settings.serve_planes or "NAMESPACE", settings.operator_namespace)
        raise CannotStart(
            f"the management cluster has no CRD for {missing}: install the order CRDs from deploy/crds, and K-ORC's"
            " CRDs with K-ORC. To install the ControlPlane CRD, set planes.serve in the Helm chart, or run"
            f" `{command}`"
        )
    # Do not report a missing Region CRD: endpoints are then created without a region.
    known = (*needed, KORC_REGION)
    others = [kind for kind in (*registry.child_kinds, MARIADB, CERTIFICATE) if kind.group and kind not in known]
    if missing := await _describe_missing_crds(cluster, others, settings.operator_namespace):
        _log.info("the management cluster has no CRD for %s: orders that need these kinds will report it", missing)
    if not settings.serve_beside_reference:
        await _check_cobaltcore_stopped(cluster, settings.reference_namespace)


async def _wait_for_cluster(cluster: Cluster, settings: WorkerSettings, timeout: float) -> None:
    """Waits up to `timeout` seconds for an API server that is still starting."""
    request = partial(cluster.get, LEASE, settings.reference_namespace, REFERENCE_LEASE)
    try:
        await retry_transient_errors(request, timeout=timeout, pause=_POLL_SECONDS, longest_pause=_POLL_SECONDS)
    except ClusterError as error:
        where = f"the kubeconfig {settings.kubeconfig}" if settings.kubeconfig else "the pod's ServiceAccount"
        if error.status == 403:
            raise _permission_error(LEASE, error) from None
        if error.status == 401:
            raise CannotStart(
                f"the management cluster rejected the worker's credentials (401): check {where}"
            ) from None
        raise CannotStart(f"the management cluster cannot be used: {error}; check {where}") from None


async def _describe_missing_crds(cluster: Cluster, kinds: Sequence[Kind], namespace: str) -> str:
    """Returns the kinds that are not served, as text for a message."""

    async def is_served(kind: Kind) -> bool:
        try:
            return await has_crd(cluster, kind, namespace)
        except ClusterError as error:
            if error.status == 403:
                raise _permission_error(kind, error) from None
            raise

    # Ask concurrently, because each failing kind takes seconds.
    answers = await run_concurrently(*map(is_served, kinds))
    missing = [kind for kind, served in zip(kinds, answers, strict=True) if not served]
    return ", ".join(f"{kind.kind} ({kind.api_version})" for kind in missing)


def _permission_error(kind: Kind, error: ClusterError) -> CannotStart:
    where = "bind the roles in deploy/rbac to the worker's identity"
    return CannotStart(f"no permission to read {kind.plural}.{kind.group}: {where} ({error})")


async def _check_cobaltcore_stopped(cluster: Cluster, namespace: str) -> None:
    """Raises CannotStart if CobaltCore is renewing its Lease."""
    holder, renewed = await observe_lease_renewal(cluster, namespace, REFERENCE_LEASE)
    if renewed:
        raise CannotStart(
            f"CobaltCore is running: {holder} is renewing the Lease {namespace}/{REFERENCE_LEASE}, and the two"
            " operators would overwrite each other's status updates. Scale CobaltCore to zero, or set"
            " C5C3_SERVE_BESIDE_REFERENCE=true if it only manages other kinds"
        )


async def wait_for_standalone_handover(
    cluster: Cluster, settings: WorkerSettings, on_wait: Callable[[str], None]
) -> None:
    """Waits while the watcher's Lease belongs to a `c5c3-orders run`, and calls `on_wait` with the reason.

    It also waits if that `run` has stopped, because it can start again until our watcher has taken the Lease.
    """
    lease = f"{settings.operator_namespace}/{WATCHER_LEASE}"
    why = (
        f"the Lease {lease} belongs to a `c5c3-orders run` process, which has its own Temporal server: stop that"
        " process so that this installation's watcher can acquire the Lease. If the watcher has"
        " C5C3_LEADER_ELECTION=false, delete the Lease"
    )
    read = partial(installation.read, cluster, settings.operator_namespace)
    for attempt in itertools.count():
        serving = await retry_transient_errors(read, pause=_POLL_SECONDS, longest_pause=_POLL_SECONDS)
        if serving is None or not serving.is_run:
            return
        on_wait(why)
        if attempt % 60 == 0:
            _log.warning("waiting, because %s", why)
        await asyncio.sleep(_POLL_SECONDS)


async def observe_lease_renewal(
    cluster: Cluster, namespace: str, name: str, *, until_expired: bool = False
) -> tuple[str, bool]:
    """Returns the holder of the named Lease, and whether the Lease was renewed while this call polled it.

    The call takes ten seconds if the holder has stopped.

    until_expired  poll for the Lease's whole duration, because a holder without the API server may work for that long
    """
    first = await _lease_spec(cluster, namespace, name)
    holder = str(first.get("holderIdentity") or "")
    if not holder:
        return "", False
    _log.info("checking whether %s is renewing the Lease %s/%s", holder, namespace, name)
    seconds = _RENEWED_WITHIN
    if until_expired:
        seconds = max(seconds, first.get("leaseDurationSeconds") or 0)
    end = asyncio.get_running_loop().time() + seconds
    while asyncio.get_running_loop().time() < end:
        await asyncio.sleep(_POLL_SECONDS)
        latest = await _lease_spec(cluster, namespace, name)
        if latest.get("holderIdentity") and latest != first:
            return str(latest["holderIdentity"]), True
    return holder, False


async def _lease_spec(cluster: Cluster, namespace: str, name: str) -> dict[str, Any]:
    lease = await cluster.get(LEASE, namespace, name)
    spec: dict[str, Any] = (lease or {}).get("spec") or {}
    return spec
