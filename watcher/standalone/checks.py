"""The checks and warnings at the start of `c5c3-orders run`."""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_ROLE_ASSIGNMENT, LEASE, NAMESPACE, STORE_KINDS
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.gates import install_command
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone import role_assignment
from activities.kinds.controlplane.eligibility import is_manageable
from watcher.leader import NAME
from watcher.standalone.lease import beside_external_message
from worker.checks import observe_lease_renewal
from worker.cli import FILES
from worker.cli.cluster.orders import conditions_of
from worker.runtime.installation import Installation
from worker.runtime.startup import CannotStart, ListResult, retry_transient_errors, startup_patience, try_list
from worker.settings import WorkerSettings

# -- checks ------------------------------------------------------------------------------------------------------------
# The first checks of `c5c3-orders run`: the cluster has what the chart would create, and no other installation.

_OTHERS_SECONDS = 10.0

_log = logging.getLogger("run")


async def check_prepared(
    cluster: Cluster, settings: WorkerSettings, registry: DeclaredKinds, cluster_options: Sequence[str]
) -> None:
    """Raises CannotStart if our namespace or a CRD is missing. The message has the command that creates them."""
    await _wait_for_cluster(cluster, settings.operator_namespace)
    check = partial(_check_namespace_and_crds, cluster, settings, registry, cluster_options)
    await retry_transient_errors(check, timeout=startup_patience())


async def _check_namespace_and_crds(
    cluster: Cluster, settings: WorkerSettings, registry: DeclaredKinds, cluster_options: Sequence[str]
) -> None:
    namespace = settings.operator_namespace
    missing = []
    # Skip this check if the request fails, because the operator's role cannot read every namespace.
    with suppress(ClusterError):
        if await cluster.get(NAMESPACE, None, namespace) is None:
            missing.append(f"the namespace {namespace}")
    orders = [kind for kind in registry.definitions() if kind != CONTROL_PLANE]
    # Ignore missing permissions here, because the checks of the worker and the watcher report them.
    if ListResult.UNKNOWN_KIND in [await try_list(cluster, kind, namespace) for kind in orders]:
        missing.append("the order CRDs")
    if await try_list(cluster, CONTROL_PLANE, namespace) is ListResult.UNKNOWN_KIND:
        missing.append("the ControlPlane CRD")
    if missing:
        command = install_command(settings.serve_planes or "NAMESPACE", namespace, cluster_options)
        raise CannotStart(f"the cluster is missing {', '.join(missing)}. Run: {command}")


async def _wait_for_cluster(cluster: Cluster, namespace: str) -> None:
    request = partial(cluster.get, LEASE, namespace, NAME)
    try:
        await retry_transient_errors(request, timeout=startup_patience(), pause=3, longest_pause=3)
    except ClusterError as error:
        if error.status == 403:
            raise CannotStart(
                f"permission denied ({error}): use cluster-admin credentials, or an identity with the roles in"
                f" {FILES}/deploy/rbac"
            ) from None
        raise CannotStart(f"the cluster cannot be used ({error}): check --kubeconfig and --context") from None


class OtherInstallations:
    """Detects other installations of c5c3-orders in this cluster, by a watcher's Lease in another namespace.

    They would serve the same orders as this one.
    """

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._stopped: set[str] = set()
        self._may_list = True

    async def check(self, *, take_over: bool) -> None:
        """Raises CannotStart if another installation is renewing its Lease.

        Without `take_over`, it also raises for an idle Lease of an installation with an external Temporal, because the
        workers of that installation may still be running.
        """
        await retry_transient_errors(partial(self._check, take_over=take_over), timeout=startup_patience())

    async def _check(self, *, take_over: bool) -> None:
        try:
            leases = await self._list_other_leases()
        except ClusterError as error:
            if error.status != 403:
                raise
            _log.warning("no permission to list leases: cannot detect installations in other namespaces")
            self._may_list = False
            return
        for lease in leases:
            namespace = lease["metadata"]["namespace"]
            if not Installation.from_lease(lease).is_run and not take_over:
                raise CannotStart(
                    f"{beside_external_message(lease)}. If that installation was permanently removed, delete its Lease"
                )
            holder, renewed = await observe_lease_renewal(self._cluster, namespace, NAME, until_expired=True)
            if renewed:
                raise CannotStart(
                    f"{holder} is already reconciling the orders and renewing the Lease {namespace}/{NAME}: stop it,"
                    f" or set C5C3_OPERATOR_NAMESPACE={namespace} to stand by until it stops"
                )
            self._stopped.add(lease["metadata"]["resourceVersion"])

    async def started(self) -> str:
        """Waits until another installation writes its Lease, and returns a message that names the Lease.

        The caller must then stop, because the other installation does not look for our Lease.
        """
        while True:
            # Keep looking after a 403 too, because an API server that is restarting can deny a permitted request.
            with suppress(ClusterError):
                for meta in (lease["metadata"] for lease in await self._list_other_leases()):
                    if meta["resourceVersion"] not in self._stopped:
                        return f"another installation has started, with the Lease {meta['namespace']}/{NAME}"
            await asyncio.sleep(_OTHERS_SECONDS)

    async def _list_other_leases(self) -> list[Object]:
        if not self._may_list:
            return []
        leases = (await self._cluster.list(LEASE, name=NAME))["items"]
        return [lease for lease in leases if lease["metadata"]["namespace"] != self._namespace]


# -- warnings ----------------------------------------------------------------------------------------------------------
# Warns at the start of `run` if its settings or the cluster leave orders unserved, and names the remedy.


async def warnings(cluster: Cluster, settings: WorkerSettings) -> list[str]:
    found = []
    # Ignore cluster errors here, because the other startup checks report them.
    with suppress(ClusterError):
        if text := _unserved_planes((await cluster.list(CONTROL_PLANE))["items"], settings):
            found.append(text)
        if settings.backup and not settings.planes_openbao_url and not await _has_store(cluster):
            found.append(
                "passwords and application credentials cannot be delivered, because their backup requires OpenBao and"
                " the cluster has no secret store. Add --no-backup (in the chart: backup.enabled=false), or set up"
                " OpenBao"
            )
    with suppress(ClusterError):
        if await cluster.group_lacks(KORC_ROLE_ASSIGNMENT):
            found.append(f"{role_assignment.NO_LOGINS}. Install {role_assignment.NEEDED_KORC}")
    return found


def _unserved_planes(planes: list[Object], settings: WorkerSettings) -> str:
    if settings.serve_beside_reference:
        return ""
    silent = [plane for plane in planes if is_manageable(plane) and not conditions_of(plane)]
    if namespaces := sorted({plane["metadata"]["namespace"] for plane in silent} - settings.plane_namespaces):
        return (
            f"the operator does not manage the ControlPlanes in {', '.join(namespaces)}, so their orders cannot be"
            f" provisioned. Add --serve {','.join(namespaces)} (in the chart: planes.serve)"
        )
    if not planes and not settings.serve_planes:
        return (
            "orders cannot be provisioned, because no ControlPlane namespace is configured. Add --serve NAMESPACE (in"
            " the chart: planes.serve) with the namespace for your ControlPlane"
        )
    return ""


async def _has_store(cluster: Cluster) -> bool:
    for kind in STORE_KINDS.values():
        try:
            if (await cluster.list(kind, metadata_only=True))["items"]:
                return True
        except NotServed:
            continue
    return False
