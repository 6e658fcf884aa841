"""`c5c3-orders pause` and `unpause`."""

from collections.abc import Sequence
from contextlib import suppress

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.kubernetes.meta import Model
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED, is_paused
from activities.clients.errors import ClusterError
from worker.cli.act.annotations import ATTEMPTS, SelectedOrder
from worker.cli.arguments import OrderName
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.rotations import describe_expiry, expiry_of_order
from worker.cli.output import show
from worker.cli.output.errors import print_stderr


class PauseResult(Model):
    """The result of `pause` and `unpause`. `changed` is False if the order was in that state already."""

    order: str
    paused: bool
    changed: bool


class PauseResults(Model):
    """The result for several orders."""

    orders: list[PauseResult]


async def pause(clients: CliClients, *, named: Sequence[OrderName], output: str, paused: bool = True) -> int:
    # Read all orders first, so that nothing changes if a name is mistyped.
    selected_orders = [await SelectedOrder.read(clients, OrderRef(**name._asdict())) for name in dict.fromkeys(named)]
    changed, unchanged = ("paused", "already paused") if paused else ("unpaused", "was not paused")
    results = []
    for selected_order in selected_orders:
        result = await _set_paused(selected_order, paused=paused)
        results.append(result)
        if output not in show.DATA:
            print(f"{result.order}: {changed if result.changed else unchanged}", flush=True)
        if paused:
            _warn_of_expiry(selected_order)
        elif plane := selected_order.order.control_plane:
            await _warn_of_paused_plane(clients, *plane.split("/"))
    if output in show.DATA:
        show.print_data(PauseResults(orders=results) if len(named) > 1 else results[0], output)
    return 0


async def unpause(clients: CliClients, *, named: Sequence[OrderName], output: str) -> int:
    return await pause(clients, named=named, output=output, paused=False)


async def _set_paused(selected_order: SelectedOrder, *, paused: bool) -> PauseResult:
    changed = selected_order.paused != paused
    for _ in range(ATTEMPTS):
        if await selected_order.annotate({PAUSED: "true" if paused else None}):
            break
    else:
        raise selected_order.keeps_changing()
    return PauseResult(order=selected_order.ref.workflow_id, paused=paused, changed=changed)


def _warn_of_expiry(selected_order: SelectedOrder) -> None:
    unpause_command = f"`{selected_order.suggest('unpause')}`"
    if selected_order.kind.resource == CONTROL_PLANE:
        print_stderr(
            "warning: the orders of a paused ControlPlane are not rotated, so their credentials can expire."
            f" To resume, run {unpause_command}"
        )
    elif expiry := expiry_of_order(selected_order.order, selected_order.kind):
        print_stderr(
            f"warning: a paused order is not rotated, and its credential {describe_expiry(expiry.at)}."
            f" To resume, run {unpause_command}"
        )


async def _warn_of_paused_plane(clients: CliClients, namespace: str, name: str) -> None:
    # Skip the warning if the read fails, because tenants have no permission to read the ControlPlane.
    with suppress(ClusterError):
        plane = await (await clients.clusters()).management.get(CONTROL_PLANE, namespace, name)
        if plane and is_paused(plane["metadata"].get("annotations")):
            print_stderr(f"ControlPlane {namespace}/{name} also has the annotation {PAUSED}, so the order stays paused")
