"""Start checks of the management cluster.

An unreachable server is retried. A missing right or CRD stops the start with one sentence that gives the remedy.
"""

from __future__ import annotations

import asyncio
import logging

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import REGISTRATION_LABEL
from watcher.events.sources import sources_of
from watcher.leader import NAME
from watcher.settings import WatcherSettings
from workflows.api.kinds import LEASE, SECRET, Kind
from workflows.declaration.kind import Registry

_log = logging.getLogger(__name__)

_NONE = {"c5c3.io/start-check": "none"}
"""A selector that matches nothing, so the list tests the permission without transferring objects."""
_LONGEST_PAUSE = 10.0


class CannotStart(Exception):
    """The watcher cannot start; one sentence with the remedy."""


async def check_cluster(cluster: Cluster, settings: WatcherSettings, registry: Registry) -> None:
    """Waits until the management cluster responds. Raises `CannotStart` if a check fails."""
    missing: list[str] = []
    for source in sources_of(registry):
        if not await _may_list(cluster, source.kind, None, _NONE, required=source.is_order):
            missing.append(_name(source.kind))
    if not await _may_list(cluster, SECRET, settings.clusters_namespace, REGISTRATION_LABEL | _NONE):
        missing.append(f"secrets in namespace {settings.clusters_namespace}")
    if missing := list(dict.fromkeys(missing)):
        raise CannotStart(
            f"no permission to list {', '.join(missing)} on the management cluster: bind the roles of deploy/rbac to"
            " the watcher's identity (it needs list and watch on each)"
        )
    if settings.leader_election:
        await _check_lease(cluster, settings)


async def _may_list(
    cluster: Cluster, kind: Kind, namespace: str | None, labels: dict[str, str], *, required: bool = False
) -> bool:
    pause = 0.5
    while True:
        try:
            await cluster.list(kind, namespace, labels=labels, metadata_only=True)
            return True
        except NotServed:
            if required:
                raise CannotStart(
                    f"the management cluster does not serve {kind.kind} ({kind.api_version}): install the"
                    " CustomResourceDefinitions of deploy/crds (kubectl apply --server-side -f deploy/crds)"
                ) from None
            _log.info("%s is not served here; retrying every minute", _name(kind))
            return True
        except ClusterError as error:
            if error.status == 403:
                return False
            await _pause_or_give_up(error, pause)
        pause = min(_LONGEST_PAUSE, pause * 2)


async def _check_lease(cluster: Cluster, settings: WatcherSettings) -> None:
    pause = 0.5
    while True:
        try:
            await cluster.get(LEASE, settings.operator_namespace, NAME)
            return
        except ClusterError as error:
            if error.status == 403:
                raise CannotStart(
                    f"no permission on the Lease {settings.operator_namespace}/{NAME}: bind the roles of deploy/rbac"
                    " to the watcher's identity (get, create and update on leases there), set"
                    " C5C3_OPERATOR_NAMESPACE to the watcher's namespace, or C5C3_LEADER_ELECTION=false"
                ) from None
            await _pause_or_give_up(error, pause)
        pause = min(_LONGEST_PAUSE, pause * 2)


async def _pause_or_give_up(error: ClusterError, pause: float) -> None:
    if error.status == 401:
        raise CannotStart(
            "the management cluster does not know us (401): check the kubeconfig in C5C3_KUBECONFIG, or the pod's"
            " ServiceAccount"
        ) from None
    if not error.transient:
        raise CannotStart(f"the management cluster cannot be used: {error}") from None
    _log.warning("waiting for the management cluster, retrying in %g s: %s", pause, error)
    await asyncio.sleep(pause)


def _name(kind: Kind) -> str:
    return f"{kind.plural}.{kind.group}" if kind.group else kind.plural
