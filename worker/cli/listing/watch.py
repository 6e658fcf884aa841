"""`c5c3-orders list --watch`: a line for every change of an order's summary.

Each source is listed and then watched by its own task, so a failing cluster does not delay the others. After a watch
ends, the next list is compared with the known orders. The registrations are read again periodically.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing, suppress

from activities.clients.kube.clusters import Clusters
from worker.cli import orders, show
from worker.cli.errors import complain, plain
from worker.cli.orders import Listed, Order, Source, Unread
from workflows.api.meta import Model
from workflows.reconcile.order import OrderRef

_WATCH_SECONDS = 300
_RETRY_SECONDS = 2.0
_DISCOVERY_SECONDS = 30.0


class Event(Model):
    """`type` is ADDED, MODIFIED or DELETED."""

    type: str
    order: Order


class Lines:
    """Prints the first list, and then events. Columns only grow, because printed lines cannot be realigned."""

    def __init__(self, first: Sequence[Order], output: str, namespace: str) -> None:
        self._output, self._namespace = output, namespace
        self._out = show.console(uncut=output == "wide")
        self._widths = [max(map(len, column)) for column in zip(show.TITLES, *map(show.cells, first), strict=True)]
        if output in ("text", "wide"):
            self._row(show.TITLES)
        for order in first:
            self.show(Event(type="ADDED", order=order))

    def show(self, event: Event) -> None:
        if self._output == "json":
            print(event.model_dump_json(by_alias=True), flush=True)
        elif self._output == "yaml":
            print("---")
            show.data(event, "yaml")
        elif self._output == "name":
            print(show.name(event.order, self._namespace), flush=True)
        else:
            gone = {"ready": False, "reason": "Deleted", "message": ""} if event.type == "DELETED" else {}
            self._row(show.cells(event.order.model_copy(update=gone)))

    def _row(self, cells: Sequence[str]) -> None:
        self._widths = [max(width, len(cell)) for width, cell in zip(self._widths, cells, strict=True)]
        line = plain("  ".join(map(str.ljust, cells, self._widths)))
        self._out.print(line, no_wrap=True, overflow="ellipsis")


class Watch:
    """Reports changes after a first list. An order that stops being `wanted` is reported one last time."""

    def __init__(
        self, clusters: Clusters, first: Listed, wanted: Callable[[Order], bool], report: Callable[[Event], None]
    ) -> None:
        self._clusters, self._wanted, self._report = clusters, wanted, report
        self._known: dict[OrderRef, Order] = {each.ref: each for each in first.orders}
        self._events: asyncio.Queue[Event] = asyncio.Queue()
        self._failing = {each.cluster for each in first.unread if not each.forbidden}

    async def run(self, discover: Callable[[], Awaitable[tuple[list[Source], list[Unread]]]]) -> None:
        """Runs until it is cancelled."""
        tasks: dict[Source, asyncio.Task[None]] = {}
        try:
            while True:
                sources, unread = await discover()
                for each in unread:
                    self._failed(each)
                for source in tasks.keys() - sources:
                    tasks.pop(source).cancel()
                tasks |= {each: asyncio.create_task(self._follow(each)) for each in sources if each not in tasks}
                with suppress(TimeoutError):
                    async with asyncio.timeout(_DISCOVERY_SECONDS):
                        while True:
                            self._report(await self._events.get())
        finally:
            for task in tasks.values():
                task.cancel()
            await asyncio.gather(*tasks.values(), return_exceptions=True)

    async def _follow(self, source: Source) -> None:
        """Without the right to watch, this polls. Without the right to list, it ends."""
        failed = False
        while True:
            version = ""
            try:
                cluster = await source.connect(self._clusters)
                listed = await cluster.list(source.kind, source.namespace, labels=source.selector)
                version = listed["metadata"]["resourceVersion"]
                self._relisted(source, [source.order(each) for each in listed["items"]])
                events = cluster.watch(
                    source.kind, source.namespace, version, labels=source.selector, seconds=_WATCH_SECONDS
                )
                if failed and source.cluster in self._failing:
                    self._failing.discard(source.cluster)
                    complain(f"{source.cluster}: connected again")
                failed = False
                async with aclosing(events):
                    async for event in events:
                        if event["type"] != "BOOKMARK":
                            self._changed(source.order(event["object"]), deleted=event["type"] == "DELETED")
            except Exception as error:
                if not version:  # a broken watch matters only if the next list fails too
                    unread, failed = orders.unread_of(source.cluster, source.kind.plural, error), True
                    if unread.forbidden:
                        return
                    self._failed(unread)
            await asyncio.sleep(_RETRY_SECONDS)

    def _relisted(self, source: Source, found: Sequence[Order]) -> None:
        uids = {each.uid for each in found}
        for order in [each for each in self._known.values() if source.covers(each) and each.uid not in uids]:
            self._changed(order, deleted=True)
        for order in found:
            self._changed(order, deleted=False)

    def _changed(self, order: Order, *, deleted: bool) -> None:
        before = self._known.pop(order.ref, None)
        if not deleted and self._wanted(order):
            self._known[order.ref] = order
        elif before is None:
            return
        if deleted:
            self._events.put_nowait(Event(type="DELETED", order=order))
        elif before is None:
            self._events.put_nowait(Event(type="ADDED", order=order))
        elif before.model_dump() != order.model_dump():
            self._events.put_nowait(Event(type="MODIFIED", order=order))

    def _failed(self, unread: Unread) -> None:
        if not unread.forbidden and unread.cluster not in self._failing:
            self._failing.add(unread.cluster)
            complain(f"{unread.sentence}; retrying")
