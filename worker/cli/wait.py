"""`c5c3-orders wait`. It polls one order, so it needs only the right to get that order, and no Temporal."""

from __future__ import annotations

import asyncio
import time

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from worker.cli import lookup, orders
from worker.cli.arguments import Goal
from worker.cli.errors import NotDone, complain
from worker.cli.reach import Reach, cause
from workflows.api.kinds import Kind
from workflows.api.meta import Model, find
from workflows.reconcile.conditions import READY
from workflows.reconcile.order import OrderRef

_POLL_SECONDS = 0.5


class Waited(Model):
    """The result of `wait`. `state` is `deleted`, or a condition such as `Ready=True`."""

    order: str
    state: str


async def waited(reach: Reach, ref: OrderRef, goal: Goal, seconds: float) -> Waited:
    """Checks at least once, and prints each new obstacle on stderr. Raises NotDone."""
    kind, deadline = reach.registry[ref.kind], time.monotonic() + seconds
    types = {each.lower(): each for each in (READY, *kind.condition_types)}
    if goal.condition and goal.condition.lower() not in types:
        raise NotDone(f"a {ref.kind} has no condition {goal.condition!r}, only {', '.join(types.values())}", 2)
    goal = goal._replace(condition=types.get(goal.condition.lower(), ""))
    state = "=".join(goal) if goal.condition else "deleted"
    cluster = await lookup.home(reach, ref)
    uid = shown = ""
    while True:
        try:
            raw = await cluster.get(kind.resource, ref.namespace, ref.name)
        except ClusterError as error:
            if not error.passing:
                raise
            obstacle = cause(error)
        else:
            if raw is None and goal.condition:
                raise NotDone(f"{ref.workflow_id} was deleted") if uid else await lookup.missing(reach, ref)
            if raw is None or (not goal.condition and uid not in ("", raw["metadata"]["uid"])):
                break
            uid = raw["metadata"]["uid"]
            if not (obstacle := _obstacle(kind.resource, raw, goal)):
                break
        if time.monotonic() >= deadline:
            raise NotDone(f"{ref.workflow_id} is not {state} after {seconds:g} s: {obstacle}")
        if obstacle != shown:
            complain(f"waiting: {(shown := obstacle)}")
        await asyncio.sleep(_POLL_SECONDS)
    return Waited(order=ref.workflow_id, state=state)


def _obstacle(kind: Kind, raw: Object, goal: Goal) -> str:
    """Empty if the order has reached the goal. A condition from an earlier generation does not count."""
    order = orders.order_of(kind, "", raw)
    if not goal.condition and not order.deleting:
        return "its deletion has not been requested"
    if condition := find(orders.conditions_of(raw), goal.condition):
        if condition.observed_generation not in (None, raw["metadata"].get("generation")):
            return "its last change has not been reconciled yet"
        if condition.status == goal.status and (order.ready or goal != Goal(READY)):
            return ""
    return f"{order.reason}: {order.message}" if order.reasons else order.message
