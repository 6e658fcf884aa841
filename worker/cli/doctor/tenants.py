"""The doctor for a tenant, who can read only the orders of a namespace, and cannot reach Temporal."""

from contextlib import suppress
from datetime import UTC, datetime, timedelta

from activities.api.children.naming import WATCHER_LEASE
from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import Clusters
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, is_forbidden
from worker.cli.cluster.orders import Order
from worker.cli.doctor.check import Check, fail, ok, skip, warn
from worker.cli.doctor.orders import check_restarts
from worker.cli.output.names import join_truncated
from worker.cli.output.suggestions import kubectl

AREA = "orders"
_PATIENCE = timedelta(minutes=2)
"""An older order without a status shows that nothing serves it."""


async def is_tenant(clients: CliClients) -> bool:
    """True if the caller may read neither the ControlPlanes nor the watcher's Lease."""
    # Ignore errors here, because the management cluster checks report them.
    with suppress(Exception):
        cluster = (await clients.clusters()).management
        for kind, namespace in ((CONTROL_PLANE, None), (LEASE, clients.settings.operator_namespace)):
            try:
                await cluster.list(kind, namespace, name=WATCHER_LEASE, metadata_only=True)
            except ClusterError as error:
                if is_forbidden(error):
                    continue
            return False
        return True
    return False


async def checks(clients: CliClients, namespace: str | None) -> list[Check]:
    unchecked = skip("management", "only the platform team can check the installation, which needs cluster-wide access")
    namespace = namespace or clients.context_namespace
    if not namespace:
        return [unchecked, skip(AREA, "add -n NAMESPACE to check your orders")]
    return [unchecked, *await _check_orders(await clients.clusters(), clients, namespace)]


async def _check_orders(clusters: Clusters, clients: CliClients, namespace: str) -> list[Check]:
    kinds = [kind for kind in clients.kinds.values() if kind != CONTROL_PLANE]
    order_list = await orders.list_orders(clusters, kinds, namespace, MANAGEMENT)
    if not order_list.answered:
        return [
            warn(
                AREA,
                f"you cannot list the orders in namespace {namespace}",
                "select your own namespace with -n NAMESPACE",
            )
        ]
    results = []
    due = [order for order in order_list.orders if not order.awaits_turn] + orders.missed_turn(order_list.orders)
    if unserved := [order for order in due if _is_first_status_overdue(order)]:
        names = _join_order_names(unserved)
        text = f"no status on {names}, so c5c3-orders is down or does not watch namespace {namespace}"
        results.append(fail(AREA, text, "contact your platform team"))
    if waiting := [order for order in order_list.orders if order.reasons and not order.ready]:
        results.append(
            warn(AREA, f"not Ready: {_join_order_names(waiting)}", f"{kubectl()} get c5c3 -n {namespace} -o wide")
        )
    results += await check_restarts(clients, order_list.orders)
    ready = sum(order.ready for order in order_list.orders)
    return [*results, ok(AREA, f"{ready} of {len(order_list.orders)} orders in {namespace} are Ready")]


def _is_first_status_overdue(order: Order) -> bool:
    return not order.reasons and order.created is not None and order.created < datetime.now(UTC) - _PATIENCE


def _join_order_names(listed_orders: list[Order]) -> str:
    return join_truncated([f"{order.kind}/{order.name}" for order in listed_orders])
