"""Checks at startup that the management cluster has the CRDs and RBAC permissions that the watcher needs.

An unreachable API server is retried. A missing permission or CRD stops the watcher with a message that explains the
fix. Any other failure of a single kind is only logged.
"""

import logging
from functools import partial

from activities.api.kubernetes.kinds import LEASE, SECRET, Kind
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.gates import install_command
from activities.api.steps.concurrency import run_concurrently
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import REGISTRATION_LABEL
from watcher.events.sources import sources_of
from watcher.leader import NAME
from watcher.settings import WatcherSettings
from worker.runtime.startup import CannotStart, ListResult, retry_transient_errors, try_list

_log = logging.getLogger(__name__)

_NOTHING = {"c5c3.io/start-check": "none"}
"""A selector that matches nothing, so the list tests the permission without transferring objects."""


async def check_cluster(cluster: Cluster, settings: WatcherSettings, registry: DeclaredKinds) -> None:
    """Waits for the management cluster. Raises `CannotStart` if a permission or an order's CRD is missing there."""
    # This first list waits for the API server. The others run concurrently, because each failing kind takes seconds.
    registrations = await _list_with_retries(
        cluster, SECRET, settings.clusters_namespace, REGISTRATION_LABEL | _NOTHING
    )
    sources = sources_of(registry)
    results = await run_concurrently(*(_list_with_retries(cluster, source.kind, None, _NOTHING) for source in sources))
    missing: list[str] = []
    for source, result in zip(sources, results, strict=True):
        if result is ListResult.UNKNOWN_KIND and source.is_order:
            raise _missing_crd_error(source.kind, settings)
        if result is ListResult.UNKNOWN_KIND:
            _log_missing_kind(source.kind)
        elif result is ListResult.FORBIDDEN:
            missing.append(_resource_name(source.kind))

    if registrations is ListResult.UNKNOWN_KIND:
        _log_missing_kind(SECRET)
    elif registrations is ListResult.FORBIDDEN:
        missing.append(f"secrets in namespace {settings.clusters_namespace}")
    if missing := list(dict.fromkeys(missing)):
        raise CannotStart(
            f"no permission to list {', '.join(missing)} on the management cluster: bind the roles in deploy/rbac to"
            " the watcher's identity (it needs list and watch on each)"
        )
    if settings.leader_election:
        await _check_lease(cluster, settings)


async def _list_with_retries(cluster: Cluster, kind: Kind, namespace: str | None, labels: dict[str, str]) -> ListResult:
    """Repeats `try_list` until the cluster answers. Raises `CannotStart` if the cluster cannot be used."""
    try:
        return await retry_transient_errors(partial(try_list, cluster, kind, namespace, labels))
    except ClusterError as error:
        raise _unusable_cluster_error(error) from None


def _missing_crd_error(kind: Kind, settings: WatcherSettings) -> CannotStart:
    install = install_command(settings.serve_planes or "NAMESPACE", settings.operator_namespace)
    return CannotStart(
        f"the management cluster has no CRD for {kind.kind} ({kind.api_version}): install the"
        f" CustomResourceDefinitions in deploy/crds, with the Helm chart or with `{install}`"
    )


def _log_missing_kind(kind: Kind) -> None:
    _log.debug("the CRD of %s is not installed; retrying every minute", _resource_name(kind))


async def _check_lease(cluster: Cluster, settings: WatcherSettings) -> None:
    try:
        await retry_transient_errors(partial(cluster.get, LEASE, settings.operator_namespace, NAME))
    except ClusterError as error:
        if error.status == 403:
            raise CannotStart(
                f"no permission on the Lease {settings.operator_namespace}/{NAME}: bind the roles in deploy/rbac to"
                " the watcher's identity (get, create and update on leases there), set C5C3_OPERATOR_NAMESPACE to the"
                " watcher's namespace, or set C5C3_LEADER_ELECTION=false"
            ) from None
        raise _unusable_cluster_error(error) from None


def _unusable_cluster_error(error: ClusterError) -> CannotStart:
    if error.status == 401:
        return CannotStart(
            "the management cluster rejected the watcher's credentials (401): check the kubeconfig in"
            " C5C3_KUBECONFIG, or the pod's ServiceAccount"
        )
    return CannotStart(f"the management cluster cannot be used: {error}")


def _resource_name(kind: Kind) -> str:
    return f"{kind.plural}.{kind.group}" if kind.group else kind.plural
