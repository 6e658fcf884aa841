"""The parts that the start checks of worker, watcher and `c5c3-orders run` share, and their handling of signals."""

import asyncio
import logging
import math
import os
import signal
from collections.abc import Awaitable, Callable, Coroutine
from enum import Enum, auto
from typing import Any

from activities.api.children.naming import WATCHER_LEASE
from activities.api.kubernetes.kinds import LEASE, Kind
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster

_log = logging.getLogger(__name__)

_PATIENCE_SECONDS = 30.0


class CannotStart(Exception):
    """The program must not, or cannot, start. The message is one sentence with the remedy."""


class StopRequested(Exception):
    """A stop was requested during startup."""


def in_pod() -> bool:
    return "KUBERNETES_SERVICE_HOST" in os.environ


def startup_patience() -> float:
    """Returns for how many seconds the start checks wait for the API server.

    A pod waits without a limit, because the kubelet would delay each restart for longer. Elsewhere, a person is waiting
    for the error.
    """
    return math.inf if in_pod() else _PATIENCE_SECONDS


async def retry_transient_errors[T](
    request: Callable[[], Awaitable[T]], *, timeout: float = math.inf, pause: float = 0.5, longest_pause: float = 10.0
) -> T:
    """Repeats a request to the management cluster while it fails with a transient error, and returns its result.

    Any other `ClusterError` is raised at once, and a transient one after `timeout` seconds. The pause between two
    attempts doubles up to `longest_pause`.
    """
    loop = asyncio.get_running_loop()
    end = loop.time() + timeout
    while True:
        try:
            return await request()
        except ClusterError as error:
            if not error.transient or loop.time() >= end:
                raise
            _log.warning("waiting for the management cluster, retrying in %g s: %s", pause, error)
        await asyncio.sleep(pause)
        pause = min(pause * 2, longest_pause)


async def has_crd(cluster: Cluster, kind: Kind, namespace: str | None, labels: dict[str, str] | None = None) -> bool:
    """Lists the kind, and returns False if its CRD is missing. Raises for a 401 or 403, or if the API server fails.

    A failure of this kind alone, such as that of its conversion webhook, is only logged. It must not stop the start,
    because most orders do not need the kind.
    """
    try:
        await cluster.list(kind, namespace, labels=labels, metadata_only=True)
    except NotServed:
        return False
    except ClusterError as error:
        if error.status in (401, 403):
            raise
        await raise_if_server_fails(cluster)
        _log.warning(
            "starting although %s cannot be listed, which affects the orders that need it: %s", kind.kind, error
        )
    return True


async def raise_if_server_fails(cluster: Cluster) -> None:
    """Tells a failure of one kind from that of the API server, by listing a built-in kind. A 403 is an answer too."""
    try:
        await cluster.list(LEASE, name=WATCHER_LEASE, metadata_only=True)
    except ClusterError as error:
        if error.status != 403:
            raise


class ListResult(Enum):
    OK = auto()
    FORBIDDEN = auto()
    UNKNOWN_KIND = auto()


async def try_list(
    cluster: Cluster, kind: Kind, namespace: str | None, labels: dict[str, str] | None = None
) -> ListResult:
    """Like `has_crd`, but returns a missing permission as a result instead of raising it."""
    try:
        return ListResult.OK if await has_crd(cluster, kind, namespace, labels) else ListResult.UNKNOWN_KIND
    except ClusterError as error:
        if error.status != 403:
            raise
        return ListResult.FORBIDDEN


def on_stop_signal(callback: Callable[[], None]) -> None:
    """Calls `callback` in the running event loop at each SIGTERM and SIGINT."""
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, callback)


async def run_or_cancel_on_stop[T](stop: asyncio.Event, work: Coroutine[Any, Any, T]) -> T:
    """Returns the result of `work`, or cancels it and raises `StopRequested` if `stop` is set first."""
    task = asyncio.create_task(work)
    stopped = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait({task, stopped}, return_when=asyncio.FIRST_COMPLETED)
        if task.done():
            return task.result()
        raise StopRequested
    finally:
        stopped.cancel()
        task.cancel()
