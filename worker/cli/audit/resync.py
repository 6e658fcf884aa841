"""`audit --resync`: brings the findings into the orders' status.

The audit only annotates an order. The order then asks Keystone by itself, and reports what it finds.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from worker.cli.act.annotations import ATTEMPTS, Subject
from worker.cli.audit.finding import Finding
from worker.cli.audit.inventory import Inventory
from worker.cli.doctor.check import in_batches
from worker.cli.orders import Order
from worker.cli.reach import Reach, cause
from workflows.keystone.findings import is_reported


def due(inventory: Inventory, findings: Iterable[Finding], planes: Collection[str]) -> list[Order]:
    """The orders that have a confirmable finding, or report one. `planes` are the keys of those that were read whole.

    A plane is never among them, because its resync would retry a refused login.
    """
    with_finding = {finding.order for finding in findings if finding.confirmable}
    unread_clusters = {each.cluster for each in inventory.unread}
    orders = []
    for order in inventory.orders:
        if order.control_plane not in planes or order.cluster in unread_clusters:
            continue
        if order.deleting or inventory.lockout_of(order):
            continue  # it would not ask Keystone
        if order.ref.workflow_id in with_finding or is_reported(order.status):
            orders.append(order)
    return orders


async def request(reach: Reach, orders: Sequence[Order]) -> tuple[list[str], list[str]]:
    """Returns the workflow ids of the annotated orders, and an error for each failure. It waits for no answer."""
    requested = []
    errors = []

    async def request_one(order: Order) -> None:
        workflow_id = order.ref.workflow_id
        try:
            if await _annotate(reach, order):
                requested.append(workflow_id)
        except Exception as error:
            errors.append(f"{workflow_id}: no resync was requested: {cause(error)}")

    await in_batches(map(request_one, orders))
    return sorted(requested), sorted(errors)


async def _annotate(reach: Reach, order: Order) -> bool:
    """False if the order was deleted or replaced meanwhile."""
    ref = order.ref
    cluster = await (await reach.clusters()).get(ref.cluster)
    raw = await cluster.get(reach.registry[ref.kind].resource, ref.namespace, ref.name)
    if raw is None or raw["metadata"]["uid"] != order.uid:
        return False
    subject = Subject(reach, cluster, ref, raw)
    for _ in range(ATTEMPTS):
        if await subject.request({}):
            return True
        if subject.gone:
            return False
    raise subject.keeps_changing()
