"""`audit --resync`: brings the findings into the orders' status.

The audit only annotates an order. The order then asks Keystone by itself, and reports what it finds.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from worker.cli.act.annotations import ATTEMPTS, SelectedOrder
from worker.cli.audit.finding import AuditFinding
from worker.cli.audit.inventory import Inventory
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import in_batches
from workflows.keystone.findings import has_finding
from workflows.logins import rejected_password


def orders_to_resync(inventory: Inventory, findings: Iterable[AuditFinding], planes: Collection[str]) -> list[Order]:
    """Returns the orders whose status a resync would bring up to date.

    Those are the orders with a finding that they can detect themselves, and those that still report an earlier one.

    A plane is never among them, because its resync would retry a refused login. Neither is an order whose user's
    login was refused, because an hourly audit could then keep that user locked out.

    planes  NAMESPACE/NAME of the planes whose Keystone was read without an error
    """
    with_finding = {finding.order for finding in findings if finding.confirmable}
    unread_clusters = {failure.cluster for failure in inventory.failed_lists}
    orders = []
    for order in inventory.orders:
        if order.control_plane not in planes or order.cluster in unread_clusters:
            continue
        if order.deleting or inventory.lockout_of(order):
            # Skip deleted and revoked orders, because their resync would not check Keystone.
            continue
        if rejected_password.is_reported(order.status):
            continue
        if order.ref.workflow_id in with_finding or has_finding(order.status):
            orders.append(order)
    return orders


async def request(clients: CliClients, orders: Sequence[Order]) -> tuple[list[str], list[str]]:
    """Asks for resyncs without waiting. Returns the workflow ids of those orders, and an error for each failure."""
    requested = []
    errors = []

    async def request_one(order: Order) -> None:
        workflow_id = order.ref.workflow_id
        try:
            if await _annotate(clients, order):
                requested.append(workflow_id)
        except Exception as error:
            errors.append(f"{workflow_id}: failed to request a resync: {describe_error(error)}")

    await in_batches(map(request_one, orders))
    return sorted(requested), sorted(errors)


async def _annotate(clients: CliClients, order: Order) -> bool:
    """Asks for a resync of the order. Returns False if it was deleted or replaced meanwhile."""
    ref = order.ref
    cluster = await (await clients.clusters()).get(ref.cluster)
    raw = await cluster.get(clients.registry[ref.kind].resource, ref.namespace, ref.name)
    if raw is None or raw["metadata"]["uid"] != order.uid:
        return False
    selected_order = SelectedOrder(clients, cluster, ref, raw)
    for _ in range(ATTEMPTS):
        if await selected_order.request({}):
            return True
        if selected_order.gone:
            return False
    raise selected_order.keeps_changing()
