"""`c5c3-orders list` and `get`."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing, suppress
from functools import partial

from rich.console import Console

from activities.api.kubernetes.meta import Model
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import Clusters
from worker.cli.arguments import MANAGEMENT, Selection
from worker.cli.cluster import orders as cluster_orders
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.orders import FailedList, Order, OrderList, OrderSource
from worker.cli.listing import selecting
from worker.cli.listing.selecting import Filter
from worker.cli.listing.table import Table, row_of
from worker.cli.output import show
from worker.cli.output.errors import print_stderr

# -- watch -------------------------------------------------------------------------------------------------------------
# `c5c3-orders list --watch`: a line for every change of an order's summary.
#
# Each source is listed and then watched by its own task, so a failing cluster does not delay the others. After a watch
# ends, the next list is compared with the known orders. The registrations are read again periodically.

_WATCH_SECONDS = 300
_RETRY_SECONDS = 2.0
_DISCOVERY_SECONDS = 30.0


class OrderEvent(Model):
    """A change of an order. `type` is ADDED, MODIFIED or DELETED."""

    type: str
    order: Order


class EventPrinter:
    """Prints the first list, and then events. A row that does not fit the columns so far begins a new table."""

    def __init__(self, initial_orders: Sequence[Order], output: str, namespace: str) -> None:
        self._output = output
        self._namespace = namespace
        self._out = show.console(unlimited_width=output == "wide")
        self._table = Table([row_of(order) for order in initial_orders], self._out.width)
        if output in ("text", "wide"):
            self._out.print(self._table.header())
        for order in initial_orders:
            self.show(OrderEvent(type="ADDED", order=order))

    def show(self, event: OrderEvent) -> None:
        if self._output == "json":
            print(show.printable_json(event.model_dump_json(by_alias=True)), flush=True)
        elif self._output == "yaml":
            print("---")
            show.print_data(event, "yaml")
        elif self._output == "name":
            print(event.order.kubectl_name(self._namespace), flush=True)
        else:
            row = row_of(event.order)
            if event.type == "DELETED":
                row = {**row, "READY": "False", "REASON": "Deleted", "MESSAGE": ""}
            if not self._table.has_room_for(row):
                self._table = Table([row], self._out.width)
                self._out.print(self._table.header())
            self._out.print(*self._table.render(row), sep="\n")


class OrderWatch:
    """Reports changes after a first list. An order that no longer `matches` is reported one last time."""

    def __init__(
        self,
        clusters: Clusters,
        initial_orders: OrderList,
        matches: Callable[[Order], bool],
        report: Callable[[OrderEvent], None],
    ) -> None:
        self._clusters = clusters
        self._matches = matches
        self._report = report
        self._known: dict[OrderRef, Order] = {order.ref: order for order in initial_orders.orders}
        self._events: asyncio.Queue[OrderEvent] = asyncio.Queue()
        self._failing = {failure.cluster for failure in initial_orders.unread if not failure.forbidden}

    async def run(self, discover: Callable[[], Awaitable[tuple[list[OrderSource], list[FailedList]]]]) -> None:
        """Runs until it is cancelled."""
        tasks: dict[OrderSource, asyncio.Task[None]] = {}
        try:
            while True:
                sources, unread = await discover()
                for failure in unread:
                    self._handle_failure(failure)
                for source in tasks.keys() - sources:
                    tasks.pop(source).cancel()
                for source in sources:
                    if source not in tasks:
                        tasks[source] = asyncio.create_task(self._list_and_watch(source))
                await self._report_for(_DISCOVERY_SECONDS)
        finally:
            for task in tasks.values():
                task.cancel()
            await asyncio.gather(*tasks.values(), return_exceptions=True)

    async def _report_for(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while True:
                    self._report(await self._events.get())

    async def _list_and_watch(self, source: OrderSource) -> None:
        """Lists and watches in turns. Without the right to watch, it polls. Without the right to list, it ends."""
        list_has_failed = False
        while True:
            try:
                cluster = await source.connect(self._clusters)
                listed = await cluster.list(source.kind, source.namespace, labels=source.selector)
                version = listed["metadata"]["resourceVersion"]
            except Exception as error:
                failed_list = cluster_orders.failed_list(source.cluster, source.kind.plural, error)
                if failed_list.forbidden:
                    return
                self._handle_failure(failed_list)
                list_has_failed = True
            else:
                if list_has_failed and source.cluster in self._failing:
                    self._failing.discard(source.cluster)
                    print_stderr(f"{source.cluster}: reconnected")
                list_has_failed = False
                # Ignore a broken watch. The loop lists again, and reports an error only if that fails too.
                with suppress(Exception):
                    self._handle_list(source, source.orders(listed["items"]))
                    await self._watch(cluster, source, version)
            await asyncio.sleep(_RETRY_SECONDS)

    async def _watch(self, cluster: Cluster, source: OrderSource, version: str) -> None:
        events = cluster.watch(source.kind, source.namespace, version, labels=source.selector, seconds=_WATCH_SECONDS)
        async with aclosing(events):
            async for event in events:
                if event["type"] == "BOOKMARK":
                    continue
                for order in source.orders([event["object"]]):
                    self._handle_change(order, is_deleted=event["type"] == "DELETED")

    def _handle_list(self, source: OrderSource, listed_orders: Sequence[Order]) -> None:
        listed = {(order.ref, order.uid) for order in listed_orders}
        covered = filter(source.covers, self._known.values())
        gone = [order for order in covered if (order.ref, order.uid) not in listed]
        for order in gone:
            self._handle_change(order, is_deleted=True)
        for order in listed_orders:
            self._handle_change(order, is_deleted=False)

    def _handle_change(self, order: Order, *, is_deleted: bool) -> None:
        before = self._known.pop(order.ref, None)
        if not is_deleted and self._matches(order):
            self._known[order.ref] = order
        elif before is None:
            # Emit no event, because the order was never shown.
            return
        if is_deleted:
            self._events.put_nowait(OrderEvent(type="DELETED", order=order))
        elif before is None:
            self._events.put_nowait(OrderEvent(type="ADDED", order=order))
        elif before.model_dump() != order.model_dump():
            self._events.put_nowait(OrderEvent(type="MODIFIED", order=order))

    def _handle_failure(self, failed_list: FailedList) -> None:
        if not failed_list.forbidden and failed_list.cluster not in self._failing:
            self._failing.add(failed_list.cluster)
            print_stderr(f"{failed_list.error_line}; retrying")


# -- the commands ------------------------------------------------------------------------------------------------------
# `c5c3-orders list` and `get`: prints the selected orders as a table, as names or as data.


async def run(
    clients: CliClients, *, selection: Selection, not_ready: bool, reason: str | None, follow: bool, output: str
) -> int:
    all_orders = await selecting.list_selected(clients, selection)
    is_denied = not all_orders.answered and any(failure.forbidden for failure in all_orders.unread)
    if is_denied and not selection.namespace and (own := clients.context_namespace):
        in_own = await selecting.list_selected(clients, selection._replace(namespace=own))
        if in_own.answered:
            print_stderr(f"showing only namespace {own}, because you may not list orders in all namespaces")
            selection, all_orders = selection._replace(namespace=own), in_own
    wanted = Filter(selection, not_ready, reason or "")
    order_list = all_orders.model_copy(update={"orders": tuple(filter(wanted.matches, all_orders.orders))})
    if follow and order_list.answered:
        selecting.report_unread(order_list, selection, clients.settings)
        printer = EventPrinter(order_list.orders, output, selection.namespace)
        changes = OrderWatch(await clients.clusters(), order_list, wanted.matches, printer.show)
        await changes.run(partial(selecting.sources, clients, selection))

    absent = [await _not_found(clients, selection, kind, name) for kind, name in _absent_names(selection, all_orders)]
    if output in show.DATA:
        unread = [failure.sentence for failure in order_list.unread if order_list.failed]
        show.print_data(order_list, output, "\n".join([*unread, *absent]))
    else:
        if output == "name":
            for order in order_list.orders:
                print(order.kubectl_name(selection.namespace))
        elif order_list.orders:
            print_table(show.console(unlimited_width=output == "wide"), order_list.orders)
        elif order_list.answered and not absent:
            print(_no_orders_message(selection, all_orders))
        selecting.report_unread(order_list, selection, clients.settings)
    for message in absent:
        print_stderr(f"error: {message}")
    return 1 if order_list.failed or absent else 0


def print_table(console: Console, orders: Sequence[Order]) -> None:
    rows = [row_of(order) for order in orders]
    table = Table(rows, console.width)
    lines = [table.header(), *(line for row in rows for line in table.render(row))]
    console.print(*lines, sep="\n", soft_wrap=True)


def _absent_names(selection: Selection, all_orders: OrderList) -> list[tuple[str, str]]:
    """Returns kind and name of each order that was named and does not exist."""
    if not all_orders.answered:
        return []
    return sorted(selection.names - {(order.kind, order.name) for order in all_orders.orders})


def _no_orders_message(selection: Selection, all_orders: OrderList) -> str:
    # Do not count another operator's ControlPlanes, because they are hidden unless the user names the kind.
    candidates = [order for order in all_orders.orders if selection.kinds or not order.foreign]
    if selection.labels or candidates:
        return f"no orders{selection.in_namespace} match"
    return f"no orders{selection.in_namespace}"


async def _not_found(clients: CliClients, selection: Selection, kind: str, name: str) -> str:
    cluster = "" if selection.cluster in ("all", MANAGEMENT) else selection.cluster
    ref = OrderRef(kind=kind, cluster=cluster, namespace=selection.namespace, name=name)
    similar = await cluster_orders.similar_orders(clients, ref)
    return f"there is no {kind} {name!r}{selection.in_namespace}{cluster_orders.did_you_mean(similar)}"
