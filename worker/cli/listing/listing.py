"""`c5c3-orders list` and `get`: prints the selected orders as a table, as names or as data."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from rich.console import Console

from worker.cli.arguments import MANAGEMENT, Selection
from worker.cli.cluster import lookup
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.orders import Order, OrderList
from worker.cli.listing import selecting, watch
from worker.cli.listing.selecting import Filter
from worker.cli.listing.table import Table, row_of
from worker.cli.output import show
from worker.cli.output.errors import print_stderr
from workflows.reconcile.order import OrderRef


async def run(
    clients: CliClients, *, selection: Selection, not_ready: bool, reason: str | None, follow: bool, output: str
) -> int:
    wanted = Filter(selection, not_ready, reason or "")
    all_orders = await selecting.list_selected(clients, selection)
    order_list = all_orders.model_copy(update={"orders": tuple(filter(wanted.matches, all_orders.orders))})
    if follow and order_list.answered:
        selecting.report_unread(order_list, selection, clients.settings)
        printer = watch.EventPrinter(order_list.orders, output, selection.namespace)
        changes = watch.OrderWatch(await clients.clusters(), order_list, wanted.matches, printer.show)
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
    return (
        f"there is no {kind}"
        f" {name!r}{selection.in_namespace}{lookup.did_you_mean(await lookup.similar_orders(clients, ref))}"
    )
