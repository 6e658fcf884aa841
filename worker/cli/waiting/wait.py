"""Polls orders until they reach a goal. For named orders it needs only the right to get them, and no Temporal."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli import lookup, orders, show
from worker.cli.arguments import Goal, OrderName, Selection
from worker.cli.errors import NotDone, complain
from worker.cli.listing import listing
from worker.cli.reach import Reach, cause
from workflows.api.kinds import Kind
from workflows.api.meta import Model, find
from workflows.reconcile.conditions import READY
from workflows.reconcile.order import OrderRef

_POLL_SECONDS = 0.5
_POLLED = 10
"""The number of unfinished orders that one poll reads. The others follow as these finish."""


class Waited(Model):
    """The result for one order. `state` is `deleted`, or a condition such as `Ready=True`."""

    order: str
    state: str


class WaitedAll(Model):
    """The result for a file, a selection or several orders."""

    orders: tuple[Waited, ...]


@dataclass
class _Awaited:
    """One order. `obstacle` is empty once it has reached its goal."""

    ref: OrderRef
    kind: Kind
    cluster: Cluster
    goal: Goal
    uid: str = ""
    obstacle: str = "it has not been read yet"

    @property
    def state(self) -> str:
        return "=".join(self.goal) if self.goal.condition else "deleted"


async def run(
    reach: Reach, *, named: OrderName | Sequence[OrderName] | Selection, goal: Goal, timeout: float, output: str
) -> int:
    deadline = time.monotonic() + timeout
    awaited = [await _prepared(reach, ref, goal) for ref in await _refs(reach, named, goal)]
    await _poll(reach, awaited, deadline)
    results = tuple(Waited(order=each.ref.workflow_id, state=each.state) for each in awaited if not each.obstacle)
    if output not in show.DATA:
        for result in results:
            print(f"{result.order}: {result.state}")
    late = [
        f"{each.ref.workflow_id} is not {each.state} after {timeout:g} s: {each.obstacle}"
        for each in awaited
        if each.obstacle
    ]
    if late:
        raise NotDone(late[0], more=late[1:])
    if output in show.DATA:
        show.data(results[0] if isinstance(named, OrderName) else WaitedAll(orders=results), output)
    return 0


async def _refs(reach: Reach, named: OrderName | Sequence[OrderName] | Selection, goal: Goal) -> list[OrderRef]:
    if not isinstance(named, Selection):
        names = [named] if isinstance(named, OrderName) else named
        return [OrderRef(**each._asdict()) for each in dict.fromkeys(names)]
    found = await listing.selected(reach, named)
    show.unread(found)
    if found.failed:
        raise NotDone("the orders could not be listed")
    refs = [each.ref for each in found.orders if listing.Filter(named).matches(each)]
    if goal.condition and not refs:
        raise NotDone("no orders match" + (f" in namespace {named.namespace}" if named.namespace else ""))
    return refs


async def _prepared(reach: Reach, ref: OrderRef, goal: Goal) -> _Awaited:
    kind = reach.registry[ref.kind]
    types = {each.lower(): each for each in (READY, *kind.condition_types)}
    if goal.condition and goal.condition.lower() not in types:
        raise NotDone(f"a {ref.kind} has no condition {goal.condition!r}, only {', '.join(types.values())}", 2)
    goal = goal._replace(condition=types.get(goal.condition.lower(), ""))
    return _Awaited(ref, kind.resource, await lookup.home(reach, ref), goal)


async def _poll(reach: Reach, awaited: Sequence[_Awaited], deadline: float) -> None:
    """Prints each new obstacle on stderr. The first and the last poll read every unfinished order."""
    is_first = True
    while True:
        is_last = time.monotonic() >= deadline
        unfinished = 0
        for each in awaited:
            if not each.obstacle or (unfinished >= _POLLED and not (is_first or is_last)):
                continue
            before, each.obstacle = each.obstacle, await _check(reach, each)
            unfinished += bool(each.obstacle)
            if each.obstacle not in ("", before) and not is_last and unfinished <= _POLLED:
                subject = f" for {each.ref.workflow_id}" if len(awaited) > 1 else ""
                complain(f"waiting{subject}: {each.obstacle}")
        if is_last or not unfinished:
            return
        is_first = False
        await asyncio.sleep(_POLL_SECONDS)


async def _check(reach: Reach, awaited: _Awaited) -> str:
    """Reads the order, and returns its obstacle. Raises NotDone if it can no longer reach the goal."""
    ref, goal = awaited.ref, awaited.goal
    try:
        raw = await awaited.cluster.get(awaited.kind, ref.namespace, ref.name)
    except ClusterError as error:
        if not error.transient:
            raise
        return cause(error)
    if raw is None and goal.condition:
        raise NotDone(f"{ref.workflow_id} was deleted") if awaited.uid else await lookup.missing(reach, ref)
    if raw is None or (not goal.condition and awaited.uid not in ("", raw["metadata"]["uid"])):
        return ""
    awaited.uid = raw["metadata"]["uid"]
    return _obstacle(awaited.kind, raw, goal)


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
    return order.cause
