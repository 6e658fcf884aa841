"""Lists and watches the objects of each cluster."""

import asyncio
import logging
import random
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from activities.api.kubernetes.kinds import Kind
from activities.api.steps.poll_intervals import RECENT_SECONDS
from activities.api.text.times import exponential_backoff
from activities.clients.errors import ClusterError, ImplausibleResponse, NamespaceGone, NotServed, Overloaded
from activities.clients.kube import reads
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.connection import SILENT
from watcher import changes, metrics

_log = logging.getLogger(__name__)


# -- streams -----------------------------------------------------------------------------------------------------------
# Lists one kind on one cluster, then watches it from the list's version until canceled.
#
# A closed watch resumes at the last received version, after a backoff unless it was long-lived. A watch never starts
# without a version. The stream lists again if the version is too old (410, on the request or as an event), and when a
# watch has received nothing for `StreamTimings.idle_timeout` seconds. An API server sends no bookmarks for a kind that
# has not changed since its start, so only a list distinguishes a quiet watch from a dead one.
#
# A deleted namespace on a target cluster cannot be watched. It counts as empty, and is polled in case it is recreated.

_SLICE_OBJECTS = 25


@dataclass(frozen=True)
class StreamTimings:
    """A stream's time limits and backoff, in seconds.

    idle_timeout   a watch without data for this long is closed; bookmarks come every 60, readiness allows 90
    stable_after   a watch that lasted this long resumes at once and resets the backoff
    watch_timeout  the watch timeout requested from the server, plus a jitter of up to 50%
    outage         data after a gap this long calls `on_recovery`, because orders have begun to back off by then
    """

    idle_timeout: float = 70.0
    stable_after: float = 30.0
    watch_timeout: float = 280.0
    first_pause: float = 0.5
    longest_pause: float = 30.0
    unserved_pause: float = 60.0
    outage: float = RECENT_SECONDS


class Listener(Protocol):
    """Receives a stream's lists and events."""

    def on_list_page(self, items: Sequence[Object], *, is_first_page: bool = True, is_last_page: bool = True) -> None:
        """Receives one page of a list.

        `is_first_page` marks the first page and `is_last_page` the last. A list may start over.
        """

    def on_event(self, type_: str, body: Object) -> None:
        """Receives one event: ADDED, MODIFIED or DELETED."""


@dataclass
class _StreamProblem:
    """A stream's current problem. Problems of the same `category` are logged once. `failures` counts short watches."""

    message: str = ""
    category: str = ""
    failures: int = 0


class Stream:
    """Lists and watches one kind on one cluster, and passes every list and event to its listener.

    on_recovery  is called when data arrives again after an outage
    on_served    is called with True after each list, and with False whenever the kind's CRD is missing
    served       None until the first response, and False if the cluster has never had the CRD
    fresh_at     the time of the last list, event or bookmark
    answered     is set once the cluster has listed the kind or reported that its CRD is missing
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: Kind,
        listener: Listener,
        *,
        namespace: str | None = None,
        labels: dict[str, str] | None = None,
        metadata_only: bool = False,
        timings: StreamTimings | None = None,
        on_recovery: Callable[[], None] = lambda: None,
        on_served: Callable[[bool], None] = lambda _: None,
    ) -> None:
        self.cluster = cluster
        self.kind = kind
        self.namespace = namespace
        self.served: bool | None = None
        self.fresh_at = time.monotonic()
        self.answered = asyncio.Event()
        self._trouble = _StreamProblem()
        self.listener = listener
        self._selection: dict[str, Any] = {"labels": labels, "metadata_only": metadata_only}
        self._timings = timings or StreamTimings()
        self._on_recovery = on_recovery
        self._on_served = on_served
        self._version = ""
        self._page_size = reads.PAGE_OBJECTS

    def __str__(self) -> str:
        where = f" in namespace {self.namespace}" if self.namespace else ""
        return f"{self.kind.plural}{where} on {cluster_name(self.cluster.name)}"

    @property
    def trouble(self) -> str:
        return self._trouble.message

    @property
    def is_denied(self) -> bool:
        """True if the current problem is a rejected credential or a missing permission."""
        return bool(self.trouble) and self._trouble.category.startswith(("401", "403"))

    @property
    def _metric_labels(self) -> dict[str, str]:
        return {"cluster": metrics.cluster_label(self.cluster.name), "kind": self.kind.kind}

    @property
    def age(self) -> float:
        """Seconds since the last list, event or bookmark."""
        return time.monotonic() - self.fresh_at

    @property
    def affects_readiness(self) -> bool:
        """True if /readyz depends on this stream: it is on the management cluster, and its CRD is installed."""
        return not self.cluster.name and self.served is not False

    async def run(self) -> None:
        while True:
            started_at = time.monotonic()
            unserved = False
            try:
                if not self._version:
                    await self._list()
                await self._watch()
            except NotServed as error:
                unserved = True
                self._handle_missing_crd(error)
            except NamespaceGone:
                self._handle_namespace_gone()
                await asyncio.sleep(self._timings.longest_pause * random.uniform(0.9, 1.1))
                continue
            except Overloaded as error:
                self._log_trouble(self._describe_error(error), f"{error.status} {error.reason}")
                await asyncio.sleep(error.seconds)
                continue
            except ImplausibleResponse as error:
                # A watch that resumes would receive the same event again.
                self._version = ""
                self._log_trouble(self._describe_error(error), "unreadable")
            except ClusterError as error:
                if error.status == 410:
                    self._version = ""
                    _log.info("%s: the last received resourceVersion is too old; listing again", self)
                elif error.reason == SILENT:
                    # List again, and log only at debug level, because this happens about every
                    # minute for a kind without changes.
                    self._version = ""
                    _log.debug("%s: nothing received for %g s; listing again", self, self._timings.idle_timeout)
                else:
                    self._log_trouble(self._describe_error(error), f"{error.status} {error.reason}")
            except Exception as error:
                # Catch every error, because a malformed response from one cluster must not stop the other streams.
                self._version = ""
                self._log_trouble(f"{self}: cannot parse the response; listing again ({error!r:.200})", "unreadable")
            metrics.RECONNECTS.add(1, self._metric_labels)
            if time.monotonic() - started_at >= self._timings.stable_after:
                self._trouble.failures = 0
            elif unserved:
                await asyncio.sleep(self._timings.unserved_pause * random.uniform(0.9, 1.1))
            else:
                await asyncio.sleep(self._next_pause())

    async def _list(self) -> None:
        """Lists the kind, and passes it to the listener page by page, because whole lists would exhaust the memory."""
        version = ""
        is_first_page = True
        is_last_page = False
        pages = self.cluster.pages(self.kind, self.namespace, size=self._page_size, **self._selection)
        while not is_last_page:
            async with self.cluster.paging:
                page = await self._next_page(pages)
                version = page["metadata"].get("resourceVersion")
                if not version:
                    text = "the list has no resourceVersion"
                    raise ClusterError(f"listing {self.kind.plural}", 0, "NoVersion", text)
                is_last_page = not page["metadata"].get("continue")
                await self._pass_page(page["items"], is_first_page=is_first_page, is_last_page=is_last_page)
            is_first_page = False
            # Release this page's memory before waiting for the next page.
            del page
        self._version = version
        self._page_size = reads.PAGE_OBJECTS
        self._mark_fresh()

    async def _pass_page(self, items: Sequence[Object], *, is_first_page: bool, is_last_page: bool) -> None:
        """Passes a page in slices, because indexing all of it at once could block the other streams for seconds."""
        bodies = self.cluster.connection.bodies
        for start in range(0, len(items) or 1, _SLICE_OBJECTS):
            if start:
                await bodies.wait_for_turn()
            end = start + _SLICE_OBJECTS
            is_last = is_last_page and end >= len(items)
            if is_last:
                self.served = True
                self._on_served(True)
                self.answered.set()
                metrics.RELISTS.add(1, self._metric_labels)
            with bodies.processing():
                self.listener.on_list_page(
                    items[start:end], is_first_page=is_first_page and not start, is_last_page=is_last
                )

    async def _next_page(self, pages: AsyncIterator[Object]) -> Object:
        try:
            return await anext(pages)
        except ClusterError as error:
            if error.reason == TimeoutError.__name__:
                # The server may need that long for a page of large objects, so start the next list with a smaller one.
                self._page_size = max(1, self._page_size // 8)
            raise

    async def _watch(self) -> None:
        seconds = int(self._timings.watch_timeout * random.uniform(1, 1.5)) or 1
        events = self.cluster.watch(
            self.kind,
            self.namespace,
            self._version,
            seconds=seconds,
            idle_timeout=self._timings.idle_timeout,
            **self._selection,
        )
        async for event in events:
            body: Object = event["object"]
            if event["type"] != "BOOKMARK":
                with self.cluster.connection.bodies.processing():
                    self.listener.on_event(event["type"], body)
            # Advance the version last. If the listener raises, the object is received again and the stream turns stale.
            self._version = body["metadata"].get("resourceVersion") or self._version
            self._mark_fresh()
            # Release the event's memory, because the next one may not come for minutes.
            del event, body

    def _mark_fresh(self) -> None:
        if self.age > self._timings.outage:
            self._on_recovery()
        self.fresh_at = time.monotonic()
        if self.trouble:
            _log.info("%s: recovered", self)
            self._trouble.message = ""

    def _next_pause(self) -> float:
        """Counts a failure, and returns the exponential backoff in seconds.

        Jitter keeps the streams from all reconnecting at the same moment.
        """
        limit = exponential_backoff(self._timings.first_pause, self._trouble.failures, self._timings.longest_pause)
        self._trouble.failures += 1
        return random.uniform(0, limit)

    def _handle_missing_crd(self, error: NotServed) -> None:
        """Records that the kind's CRD is missing. The listener keeps its state, as the objects may still exist."""
        self._version = ""
        # Warn only if the CRD was installed before, because many clusters never have the optional kinds.
        level = logging.WARNING if self.served else logging.DEBUG
        if self.served is None:
            self.served = False
        self._on_served(False)
        self.answered.set()
        sentence = f"{self}: the CRD is not installed; retrying every minute ({error})"
        self._log_trouble(sentence, "unserved", level)

    def _handle_namespace_gone(self) -> None:
        """Passes an empty list to the listener. The stream stays fresh, because the cluster has responded."""
        self._version = ""
        self.served = True
        self.answered.set()
        self.listener.on_list_page([])
        self.fresh_at = time.monotonic()
        sentence = f"{self}: the namespace does not exist; you can remove it from the cluster's registration Secret"
        self._log_trouble(sentence, "gone", logging.INFO)

    def _describe_error(self, error: ClusterError) -> str:
        if error.status == 403:
            return (
                f"{self}: permission denied. Grant list and watch on"
                f" {self.kind.plural}{'.' + self.kind.group if self.kind.group else ''} to the watcher's identity on"
                f" that cluster ({error})"
            )
        if error.status == 401:
            return f"{self}: the cluster rejected the watcher's credentials; renew them ({error})"
        return f"{self}: {error}"

    def _log_trouble(self, sentence: str, category: str, level: int = logging.WARNING) -> None:
        """Logs a problem. Repetitions of the same `category` are logged at debug level, even if the text differs."""
        is_repeated = bool(self.trouble) and category == self._trouble.category
        _log.log(logging.DEBUG if is_repeated else level, "%s", sentence)
        self._trouble.message = sentence
        self._trouble.category = category


def cluster_name(name: str) -> str:
    """Returns the cluster's name as messages show it."""
    return f"cluster {name}" if name else "the management cluster"


# -- registrations -----------------------------------------------------------------------------------------------------
# Runs one task per registration Secret of a target cluster, and notifies it when the Secret changes.
#
# The stream carries only metadata, so each task fetches its own Secret.

Engage = Callable[[str, asyncio.Event], Coroutine[Any, Any, None]]
"""Serves the named registration until it is cancelled. The event is set when the Secret changes."""


class Registrations:
    """Starts, notifies and cancels one task for each Secret that registers a target cluster."""

    def __init__(self, engage: Engage) -> None:
        self._engage = engage
        self._known: dict[str, bytes] = {}
        self._present: set[str] = set()
        self._tasks: dict[str, tuple[asyncio.Task[None], asyncio.Event]] = {}
        self._dirty: asyncio.Queue[str] = asyncio.Queue()

    def on_list_page(self, items: Sequence[Object], *, is_first_page: bool = True, is_last_page: bool = True) -> None:
        if is_first_page:
            self._present = set()
        for item in items:
            self._present.add(item["metadata"]["name"])
            self._handle_present(item)
        if is_last_page:
            for name in self._known.keys() - self._present:
                self._handle_deleted(name)

    def on_event(self, type_: str, body: Object) -> None:
        if type_ == "DELETED":
            self._handle_deleted(body["metadata"]["name"])
        else:
            self._handle_present(body)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            while True:
                name = await self._dirty.get()
                task, changed = self._tasks.get(name, (None, asyncio.Event()))
                if name not in self._known:
                    if task is not None:
                        task.cancel()
                        await asyncio.wait([task])
                        self._tasks.pop(name)
                elif task is None or task.done():
                    self._tasks[name] = (group.create_task(self._engage(name, changed)), changed)
                else:
                    changed.set()

    def _handle_present(self, body: Object) -> None:
        name = body["metadata"]["name"]
        digest = changes.digest(changes.registration_facts(body))
        if self._known.get(name) != digest:
            self._known[name] = digest
            self._dirty.put_nowait(name)

    def _handle_deleted(self, name: str) -> None:
        if self._known.pop(name, None) is not None:
            self._dirty.put_nowait(name)
