"""Polls orders until they reach a goal. For named orders it needs only the right to get them, and no Temporal."""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass

from activities.api.kubernetes.kinds import Kind
from activities.api.kubernetes.meta import Model, find_condition
from activities.api.orders.conditions import READY
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.arguments import OrderName, Selection, WaitGoal
from worker.cli.cluster import orders, rotations
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.orders import validated_body
from worker.cli.listing import selecting
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.suggestions import cli

_POLL_SECONDS = 0.5
_POLLED = 10
"""The number of unfinished orders that one poll reads. The others follow as these finish."""


class WaitResult(Model):
    """The result for one order. `state` is `deleted`, or a condition such as `Ready=True`."""

    order: str
    state: str


class WaitReport(Model):
    """The result for a file, a selection or several orders."""

    orders: tuple[WaitResult, ...]


@dataclass
class _AwaitedOrder:
    """One order that the command waits for.

    uid       empty until the order has been read
    obstacle  why the order has not reached its goal; empty once it has
    """

    ref: OrderRef
    kind: Kind
    cluster: Cluster
    goal: WaitGoal
    uid: str = ""
    obstacle: str = "it has not been read yet"

    @property
    def state(self) -> str:
        return "=".join(self.goal) if self.goal.condition else "deleted"


async def run(
    clients: CliClients,
    *,
    named: OrderName | Sequence[OrderName] | Selection,
    goal: WaitGoal,
    timeout: float,
    output: str,
) -> int:
    deadline = time.monotonic() + timeout
    awaited_orders = [
        await _prepare_wait(clients, ref, goal) for ref in await _resolve_orders(clients, named, goal, output)
    ]
    await _poll(clients, awaited_orders, deadline)
    results = tuple(
        WaitResult(order=order.ref.workflow_id, state=order.state) for order in awaited_orders if not order.obstacle
    )
    if output not in show.DATA:
        for result in results:
            print(f"{result.order}: {result.state}")
    if late := _late_orders(awaited_orders, timeout, brief=output not in show.DATA):
        raise CommandError(late[0], extra_lines=late[1:])
    if output in show.DATA:
        show.print_data(results[0] if isinstance(named, OrderName) else WaitReport(orders=results), output)
    return 0


def _late_orders(awaited_orders: Sequence[_AwaitedOrder], timeout: float, *, brief: bool) -> list[str]:
    """Returns a line for each order that has not reached its goal. With `brief`, a common obstacle appears once."""
    lines = []
    first_with: dict[str, str] = {}
    for order in awaited_orders:
        if not order.obstacle:
            continue
        name = order.ref.workflow_id
        first = first_with.setdefault(order.obstacle, name)
        obstacle = order.obstacle if first == name or not brief else f"same reason as for {first}"
        lines.append(f"{name} is not {order.state} after {timeout:g} s: {obstacle}")
    return lines


async def _resolve_orders(
    clients: CliClients, named: OrderName | Sequence[OrderName] | Selection, goal: WaitGoal, output: str
) -> list[OrderRef]:
    if not isinstance(named, Selection):
        names = [named] if isinstance(named, OrderName) else named
        return [OrderRef(**name._asdict()) for name in dict.fromkeys(names)]
    order_list = await selecting.list_selected(clients, named)
    selecting.report_unread(order_list, named, clients.settings)
    if order_list.failed:
        # The causes are on stderr already, but a script that reads the JSON error needs them too.
        causes = [failure.sentence for failure in order_list.unread] if output == "json" else []
        raise CommandError("the orders could not be listed", extra_lines=causes)
    refs = [order.ref for order in order_list.orders if selecting.Filter(named).matches(order)]
    # An empty selection is an error, except when waiting for a deletion, where it means success.
    if goal.condition and not refs:
        raise CommandError(f"no orders match{named.in_namespace}")
    return refs


async def _prepare_wait(clients: CliClients, ref: OrderRef, goal: WaitGoal) -> _AwaitedOrder:
    if goal.condition:
        goal = goal._replace(condition=_condition_type(clients, ref.kind, goal.condition))
    return _AwaitedOrder(ref, clients.kinds[ref.kind], await orders.home(clients, ref), goal)


def _condition_type(clients: CliClients, kind: str, spelling: str) -> str:
    """Returns a condition's type in its proper case, such as `Ready` for `ready`.

    Raises CommandError if it is unknown.
    """
    if spelling.lower() == READY.lower():
        # Return early in the usual case, to avoid the slow import of the kind's declaration.
        return READY
    types = {type_.lower(): type_ for type_ in (READY, *clients.declaration(kind).condition_types)}
    if spelling.lower() not in types:
        raise CommandError(f"a {kind} has no condition {spelling!r}, only {', '.join(types.values())}", 2)
    return types[spelling.lower()]


async def _poll(clients: CliClients, awaited_orders: Sequence[_AwaitedOrder], deadline: float) -> None:
    """Reads the orders repeatedly until all have reached their goal, or until the deadline.

    It prints each obstacle once, on stderr. The first and the last round read every unfinished order, and the rounds
    between them stop after `_POLLED` unfinished ones.
    """
    printed: set[str] = set()
    is_first = True
    while True:
        is_last = time.monotonic() >= deadline
        unfinished = 0
        for order in awaited_orders:
            if not order.obstacle:
                continue
            if unfinished >= _POLLED and not (is_first or is_last):
                break
            order.obstacle = await _read_obstacle(clients, order)
            if not order.obstacle:
                continue
            unfinished += 1
            # Print no progress on the last poll, because the timeout error lists what each order is waiting for.
            if order.obstacle not in printed and not is_last and unfinished <= _POLLED:
                printed.add(order.obstacle)
                subject = f" for {order.ref.workflow_id}" if len(awaited_orders) > 1 else ""
                print_stderr(f"waiting{subject}: {order.obstacle}")
        if is_last or not unfinished:
            return
        is_first = False
        await asyncio.sleep(_POLL_SECONDS)


async def _read_obstacle(clients: CliClients, order: _AwaitedOrder) -> str:
    """Reads the order, records its uid, and returns its obstacle. Raises CommandError if it cannot reach the goal."""
    ref = order.ref
    try:
        raw = await order.cluster.get(order.kind, ref.namespace, ref.name)
    except ClusterError as error:
        if not error.transient:
            raise
        return describe_error(error)

    awaits_deletion = not order.goal.condition
    if raw is None:
        if awaits_deletion:
            return ""
        if order.uid:
            raise CommandError(f"{ref.workflow_id} was deleted")
        raise await orders.not_found_error(clients, ref)
    raw = validated_body(order.kind, raw)
    if awaits_deletion and order.uid not in ("", raw["metadata"]["uid"]):
        # The UID has changed, so the awaited order was deleted, and this is a new one with the same name.
        return ""
    order.uid = raw["metadata"]["uid"]
    obstacle = _why_goal_not_reached(order.kind, raw, order.goal)
    if not obstacle:
        _warn_of_rotation(clients, ref, orders.order_of(order.kind, "", raw))
    return obstacle


def _warn_of_rotation(clients: CliClients, ref: OrderRef, order: orders.Order) -> None:
    if not rotations.has_ever_requested_rotation(order):
        return
    kind = clients.declaration(ref.kind)
    if rotations.waits_for_rotation(order, kind):
        in_grace = kind.credential is not None and kind.credential(order.spec, order.status).waits_for_grace_period
        cause = " for a grace period to end" if in_grace else ""
        name = ref.workflow_id
        print_stderr(f"warning: the requested rotation of {name} is still waiting{cause}. See: {cli()} explain {name}")


def _why_goal_not_reached(kind: Kind, raw: Object, goal: WaitGoal) -> str:
    """Returns why the order has not reached the goal. Empty if it has."""
    order = orders.order_of(kind, "", raw)
    if not goal.condition and not order.deleting:
        return "its deletion has not been requested"
    condition = find_condition(orders.conditions_of(raw), goal.condition)
    if condition is None:
        return order.cause
    if condition.observed_generation not in (None, raw["metadata"].get("generation")):
        return "its last change has not been reconciled yet"
    if goal == WaitGoal(READY) and order.deleting:
        # Never treat a deleted order as Ready, although its condition stays True until the teardown starts.
        return order.cause
    return "" if condition.status == goal.status else order.cause
