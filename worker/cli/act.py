"""Commands that request a reconciliation, a new credential, or a pause.

`resync` and `rotate` need Temporal only. `refresh`, `pause` and `unpause` annotate the order and need the cluster only.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from typing import Any, TypeVar

from rich.console import Console
from temporalio.client import (
    Client,
    WorkflowUpdateFailedError,
    WorkflowUpdateRPCTimeoutOrCancelledError,
)
from temporalio.service import RPCError, RPCStatusCode

from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster, Object
from worker.cli import lookup, show
from worker.cli.errors import NotDone, complain
from worker.cli.explain import runs
from worker.cli.orders import age
from worker.cli.reach import Reach, cause
from workflows.api.controlplane import PAUSED
from workflows.api.kinds import CONTROL_PLANE
from workflows.api.meta import Model
from workflows.api.orders.mariadbdatabase import REFRESH
from workflows.client import Rotated
from workflows.reconcile.order import RESYNC, OrderRef, plane_of
from workflows.run.state import Described

Answer = TypeVar("Answer")
_QUIET_SECONDS = 3.0
_ATTEMPTS = 10


class Resynced(Model):
    """The result of `resync`. `found` is None if the command did not wait."""

    order: str
    found: Described | None = None


class Rotation(Model):
    """The result of `rotate`."""

    order: str
    rotated: Rotated


class Refreshed(Model):
    """The result of `refresh`."""

    order: str
    credentials_refreshed_at: str


class Pause(Model):
    """The result of `pause` and `unpause`. `changed` is False if the order was in that state already."""

    order: str
    paused: bool
    changed: bool


async def set_paused(reach: Reach, ref: OrderRef, paused: bool) -> Pause:
    before = await _annotate(reach, await lookup.home(reach, ref), ref, PAUSED, "true" if paused else None)
    if not paused:
        with suppress(ClusterError):  # a tenant may not read the plane
            plane = await (await reach.clusters()).management.get(CONTROL_PLANE, *plane_of(before))
            if plane and _paused(plane):
                complain(f"ControlPlane {'/'.join(plane_of(before))} has {PAUSED} too, so the order stays paused")
    return Pause(order=ref.workflow_id, paused=paused, changed=_paused(before) != paused)


def _paused(raw: Object) -> bool:
    return bool(raw["metadata"].get("annotations", {}).get(PAUSED) == "true")


async def _annotate(reach: Reach, cluster: Cluster, ref: OrderRef, key: str, value: str | None) -> Object:
    """Sets or removes an annotation, and returns the order as it was before."""
    for _ in range(_ATTEMPTS):
        order = await lookup.existing(reach, cluster, ref)
        before = order["metadata"].get("annotations", {})
        after = {name: text for name, text in {**before, key: value}.items() if text is not None}
        with suppress(Conflict):  # a target cluster's registration may update orders, but not patch them
            if after != before:
                body = {**order, "metadata": {**order["metadata"], "annotations": after}}
                await cluster.update(reach.registry[ref.kind].resource, body)
            return order
    raise NotDone(f"{ref.workflow_id} keeps changing and could not be annotated; try again")


@asynccontextmanager
async def _waiting(subject: str, seconds: float) -> AsyncIterator[None]:
    """A timeout that is announced on stderr if the block is slow."""
    text = f"waiting up to {seconds:g} s for {subject}"
    notice = asyncio.get_running_loop().call_later(_QUIET_SECONDS, complain, text)
    try:
        async with asyncio.timeout(seconds):
            yield
    finally:
        notice.cancel()


async def refreshed(reach: Reach, ref: OrderRef, seconds: float) -> Refreshed:
    """Requests a new database credential and waits for its delivery. Raises NotDone."""
    cluster = await lookup.home(reach, ref)
    if _paused(await lookup.existing(reach, cluster, ref)):
        raise NotDone(f"{ref.workflow_id} is paused; run `c5c3-orders unpause {ref.workflow_id}` first")

    def fetched_at(order: Object) -> str:
        return str(order.get("status", {}).get("credentialsRefreshedAt", ""))

    before = fetched_at(await _annotate(reach, cluster, ref, REFRESH, datetime.now(UTC).isoformat()))
    with suppress(TimeoutError):
        async with _waiting("the new credential", seconds):
            while True:
                await asyncio.sleep(0.5)
                if (now := fetched_at(await lookup.existing(reach, cluster, ref))) not in (before, ""):
                    return Refreshed(order=ref.workflow_id, credentials_refreshed_at=now)
    raise NotDone(f"{ref.workflow_id} got no new credential within {seconds:g} s; `c5c3-orders explain` shows why")


async def resynced(reach: Reach, ref: OrderRef, seconds: float | None) -> Resynced:
    """Requests a full reconciliation and, if `seconds` is given, waits for its result. Raises NotDone."""
    client = await reach.temporal()
    if seconds is not None:
        return Resynced(order=ref.workflow_id, found=await _update(reach, ref, "resync_now", Described, seconds))
    try:
        await client.get_workflow_handle(ref.workflow_id).signal(RESYNC)
    except RPCError as error:
        if error.status == RPCStatusCode.NOT_FOUND:
            raise NotDone(await _no_run(reach, ref)) from None
        raise
    return Resynced(order=ref.workflow_id)


async def rotated(reach: Reach, ref: OrderRef, seconds: float) -> Rotation:
    """Requests the next credential. Raises NotDone."""
    return Rotation(order=ref.workflow_id, rotated=await _update(reach, ref, "rotate", Rotated, seconds))


async def _update(reach: Reach, ref: OrderRef, name: str, answer: type[Answer], seconds: float) -> Answer:
    client = await reach.temporal()
    handle: Any = client.get_workflow_handle(ref.workflow_id)
    try:
        async with _waiting("a worker's answer", seconds):
            found: Answer = await handle.execute_update(name, result_type=answer)
            return found
    except (TimeoutError, WorkflowUpdateRPCTimeoutOrCancelledError):
        raise NotDone(await _no_answer(client, reach.settings.task_queue, ref, seconds)) from None
    except WorkflowUpdateFailedError as error:
        raise NotDone(getattr(error.cause, "message", None) or str(error.cause)) from None
    except RPCError as error:
        if error.status == RPCStatusCode.NOT_FOUND:
            raise NotDone(await _no_run(reach, ref)) from None
        raise


async def _no_run(reach: Reach, ref: OrderRef) -> str:
    """Explains why the order has no open run, consulting the cluster if possible."""
    none = f"no run of {ref.workflow_id} is open in Temporal namespace {reach.settings.temporal_namespace}"
    try:
        await lookup.existing(reach, await lookup.home(reach, ref), ref)
    except NotDone as error:
        return error.message
    except Exception as error:
        return f"{none}, and the order could not be read: {cause(error)}"
    return f"the order exists, but {none}. {runs.RESTART}"


async def _no_answer(client: Client, task_queue: str, ref: OrderRef, seconds: float) -> str:
    none = f"no worker answered for {ref.workflow_id} within {seconds:g} s"
    found = await runs.pollers(client, task_queue)
    if not found:
        return f"{none}: no worker polls the task queue {task_queue}. Start `c5c3-orders worker` and try again"
    last = found[0].last_access_time.ToDatetime(UTC)
    return (
        f"{none}: {found[0].identity} polled the task queue {task_queue} last, {age(last)} ago. If it still runs,"
        " the reconciliation continues, and `c5c3-orders explain` shows its step"
    )


def show_reconciliation(out: Console, found: Resynced) -> None:
    if found.found is None:
        out.print(f"{found.order}: reconciliation requested")
        return
    described = found.found
    state = "Ready" if described.ready else "not Ready"
    out.print(f"{found.order} is {state if described.phase == 'serving' else 'being deleted'}")
    table = show.grid("", "", last="", fold=True)
    for each in described.verdicts:
        table.add_row(*map(show.said, (each.type, str(each.status), f"{each.reason}: {each.message}")))
    for left in described.left:
        table.add_row(*map(show.said, ("waits for", "", left)))
    if described.note:
        table.add_row(*map(show.said, ("Ready", "False", described.note)))
    show.put(out, table)
    due = described.next_look_seconds
    soon = f"in {due:g} s, or " if due is not None else ""
    out.print(f"it is checked again {soon}when a dependency changes")


def show_rotation(out: Console, found: Rotation) -> None:
    rotated = found.rotated
    if rotated.delivered:
        out.print(f"{found.order}: credential generation {rotated.generation} is delivered")
    else:
        out.print(f"{found.order}: the next credential is requested, and is not delivered yet.", end=" ")
        out.print(show.said(rotated.waits_on), soft_wrap=True)
