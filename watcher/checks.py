"""Checks at startup that the management cluster has the CRDs and RBAC permissions that the watcher needs.

An unreachable API server is retried. A missing permission or CRD stops the watcher with a message that explains the
fix.
"""

from __future__ import annotations

import logging
from functools import partial

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import REGISTRATION_LABEL
from watcher.events.sources import sources_of
from watcher.leader import NAME
from watcher.settings import WatcherSettings
from worker.runtime.startup import CannotStart, is_served, until_answered
from workflows.api.kinds import LEASE, SECRET, Kind
from workflows.declaration.kind import Registry
from workflows.reconcile.settings import install_command

_log = logging.getLogger(__name__)

_NOTHING = {"c5c3.io/start-check": "none"}
"""A selector that matches nothing, so the list tests the permission without transferring objects."""


async def check_cluster(cluster: Cluster, settings: WatcherSettings, registry: Registry) -> None:
    """Waits for the management cluster. Raises `CannotStart` if a permission or an order's CRD is missing there."""
    missing: list[str] = []
    install = install_command(settings.serve_planes or "NAMESPACE", settings.operator_namespace)
    for source in sources_of(registry):
        if not await _may_list(cluster, source.kind, None, _NOTHING, install=install if source.is_order else ""):
            missing.append(_name(source.kind))
    if not await _may_list(cluster, SECRET, settings.clusters_namespace, REGISTRATION_LABEL | _NOTHING):
        missing.append(f"secrets in namespace {settings.clusters_namespace}")
    if missing := list(dict.fromkeys(missing)):
        raise CannotStart(
            f"no permission to list {', '.join(missing)} on the management cluster: bind the roles of deploy/rbac to"
            " the watcher's identity (it needs list and watch on each)"
        )
    if settings.leader_election:
        await _check_lease(cluster, settings)


async def _may_list(
    cluster: Cluster, kind: Kind, namespace: str | None, labels: dict[str, str], *, install: str = ""
) -> bool:
    """Returns whether the watcher has the right to list the kind.

    install  for a required kind, the command that creates its CRD. A missing CRD then raises `CannotStart`.
             Otherwise it is logged, and the result is True
    """
    try:
        served = await until_answered(partial(is_served, cluster, kind, namespace, labels))
    except ClusterError as error:
        if error.status == 403:
            return False
        raise _unusable(error) from None
    if served:
        return True
    if install:
        raise CannotStart(
            f"the management cluster does not serve {kind.kind} ({kind.api_version}): install the"
            f" CustomResourceDefinitions of deploy/crds, by the chart or by `{install}`"
        )
    _log.debug("%s is not served here; retrying every minute", _name(kind))
    return True


async def _check_lease(cluster: Cluster, settings: WatcherSettings) -> None:
    try:
        await until_answered(partial(cluster.get, LEASE, settings.operator_namespace, NAME))
    except ClusterError as error:
        if error.status == 403:
            raise CannotStart(
                f"no permission on the Lease {settings.operator_namespace}/{NAME}: bind the roles of deploy/rbac"
                " to the watcher's identity (get, create and update on leases there), set"
                " C5C3_OPERATOR_NAMESPACE to the watcher's namespace, or C5C3_LEADER_ELECTION=false"
            ) from None
        raise _unusable(error) from None


def _unusable(error: ClusterError) -> CannotStart:
    if error.status == 401:
        return CannotStart(
            "the management cluster does not know us (401): check the kubeconfig in C5C3_KUBECONFIG, or the pod's"
            " ServiceAccount"
        )
    return CannotStart(f"the management cluster cannot be used: {error}")


def _name(kind: Kind) -> str:
    return f"{kind.plural}.{kind.group}" if kind.group else kind.plural
