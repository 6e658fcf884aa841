"""Prints the plan, asks for a confirmation, writes the requests, and follows the worker's reports.

A request is a Lease in the plane's namespace. It stays, so the worker carries it out also after a timeout or
an interruption.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Sequence

from rich.text import Text

from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster
from worker.cli import show
from worker.cli.arguments import MANAGEMENT
from worker.cli.errors import NotDone, complain, plain
from worker.cli.plane.names import place
from worker.cli.reach import Reach
from worker.cli.revoke.plan import Plan, elsewhere, plans
from workflows.api.kinds import LEASE
from workflows.api.lockout import WHOLE_ORDER, Access, Lockout, LockoutPhase
from workflows.api.meta import Model
from workflows.declaration.kind import Registry

_POLL_SECONDS = 0.5
_UNANSWERED_SECONDS = 15.0
_STATE_WIDTH = 11
_NO_WORKER = "no worker has answered. The request is recorded, and `c5c3-orders doctor` checks watcher and worker"


class LockoutOutcome(Model):
    """How far the request has got in one namespace that has ControlPlanes.

    answered  a worker has reported on the request
    omitted   the number of accesses that the worker's report had no room for
    trouble   why the worker's last pass failed
    """

    plane_namespace: str
    phase: LockoutPhase
    answered: bool = False
    accesses: tuple[Access, ...] = ()
    omitted: int = 0
    trouble: str = ""


class Revoked(Model):
    """The result of `revoke`. `complete` is True if all access has ended or, after `--undo`, is back."""

    namespace: str
    cluster: str
    undo: bool
    complete: bool
    lockouts: tuple[LockoutOutcome, ...]


async def run(
    reach: Reach, *, namespace: str, cluster: str, plane: str | None, undo: bool, yes: bool, timeout: float, output: str
) -> int:
    management = (await reach.clusters()).management
    planned = await plans(management, reach.registry, namespace, cluster, plane or "", undo=undo)
    others = elsewhere(planned)
    # Only a recorded lockout can be undone.
    if undo:
        planned = [plan for plan in planned if plan.recorded]
    if planned:
        for line in _preview(reach.registry, planned, others):
            complain(line)
        if not yes:
            _confirm()

    lockouts = [await _request(management, plan) for plan in planned]
    lockouts = await _followed(management, lockouts, timeout)
    result = Revoked(
        namespace=namespace,
        cluster=cluster or MANAGEMENT,
        undo=undo,
        complete=all(map(_is_complete, lockouts)),
        lockouts=tuple(map(_outcome, lockouts)),
    )
    if output in show.DATA:
        show.data(result, output)
    else:
        _show(result, lockouts, place(namespace, cluster), plane)
    return 0 if result.complete else 1


def _preview(registry: Registry, planned: Sequence[Plan], others: Sequence[str]) -> list[str]:
    lines = []
    for plan in planned:
        request = plan.request
        where = f"cluster {request.cluster}" if request.cluster else "the management cluster"
        tenant = f"namespace {request.namespace} on {where}"
        planes = ", ".join(plane.key for plane in plan.planes) or f"the planes in {request.plane_namespace}"
        if request.undo:
            lines.append(f"This gives {tenant} its access to {planes} back, with new credentials.")
            continue
        lines.append(f"This ends the access of {tenant} to {planes}, and refuses its orders. No data is deleted.")
        for order in plan.orders:
            purposes = ", ".join(cutoff.purpose for cutoff in registry[order.kind].cutoffs)
            lines.append(f"- {order.kind} {order.name}: {purposes}")
        if any(request.namespace in (plane.namespace, *plane.spec.services.namespaces) for plane in plan.planes):
            lines.append(f"warning: {request.namespace} belongs to the plane itself, whose own services may stop")
    if others and not planned[0].request.undo:
        lines.append(f"This does not concern {', '.join(others)}.")
    return lines


def _confirm() -> None:
    if not sys.stdin.isatty():
        raise NotDone("nothing was changed, because there is no terminal to ask on. Add --yes", 2)
    print("Continue? [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise NotDone("nothing was changed")


async def _request(management: Cluster, plan: Plan) -> Lockout:
    """Writes the request as a Lease, and returns the lockout to follow."""
    request = plan.request
    recorded = plan.recorded
    if recorded and recorded.undo and request.undo:
        return recorded  # an undo is under way, and a new request would refuse the namespace's orders again
    if recorded is not None:
        try:
            await management.patch(LEASE, request.plane_namespace, request.name, request.lease())
            return request
        except ClusterError as error:
            if not error.absent:  # the worker deletes the Lease after an undo
                raise
    try:
        await management.create(LEASE, request.lease())
    except Conflict:
        await management.patch(LEASE, request.plane_namespace, request.name, request.lease())
    return request


async def _followed(management: Cluster, lockouts: list[Lockout], timeout: float) -> list[Lockout]:
    """Polls the lockouts until the worker has finished all, or until the timeout. Returns their last state."""
    began = time.monotonic()
    warned = False
    while not all(lockout.settled for lockout in lockouts) and time.monotonic() - began < timeout:
        await asyncio.sleep(_POLL_SECONDS)
        lockouts = [lockout if lockout.settled else await _reread(management, lockout) for lockout in lockouts]
        is_unanswered = any(lockout.report is None for lockout in lockouts)
        if is_unanswered and not warned and time.monotonic() - began > _UNANSWERED_SECONDS:
            complain(f"still waiting: {_NO_WORKER}")
            warned = True
    return lockouts


async def _reread(management: Cluster, lockout: Lockout) -> Lockout:
    try:
        lease = await management.get(LEASE, lockout.plane_namespace, lockout.name)
    except ClusterError as error:
        if not error.transient:
            raise
        return lockout
    current = Lockout.of(lease) if lease else None
    if current is None:
        raise NotDone(f"Lease {lockout.plane_namespace}/{lockout.name} with the request was deleted. Run this again")
    if current.undo != lockout.undo:
        raise NotDone(f"another `c5c3-orders revoke{' --undo' if current.undo else ''}` has replaced this request")
    return current


def _is_complete(lockout: Lockout) -> bool:
    """True if the worker has finished without an error, and every access has ended or is back."""
    report = lockout.report
    if report is None or not lockout.settled or report.trouble:
        return False
    # A long report omits entries, but lists the unfinished ones first.
    return all(access.done for access in report.accesses)


def _outcome(lockout: Lockout) -> LockoutOutcome:
    if lockout.report is None:
        return LockoutOutcome(plane_namespace=lockout.plane_namespace, phase=lockout.phase)
    reported = lockout.report.model_dump(include={"phase", "accesses", "omitted", "trouble"})
    return LockoutOutcome(plane_namespace=lockout.plane_namespace, answered=True, **reported)


def _show(result: Revoked, lockouts: Sequence[Lockout], tenant: str, plane: str | None) -> None:
    if not lockouts:
        print(f"{tenant} is not revoked. If its Lease was deleted by hand, revoke it again and then undo that.")
        return
    accesses = [access for outcome in result.lockouts for access in outcome.accesses]
    for access in sorted(accesses, key=lambda access: (not access.done, access.order, access.what)):
        _show_access(access, undo=result.undo)
    if omitted := sum(outcome.omitted for outcome in result.lockouts):
        print(f"and {omitted} more")
    for outcome in result.lockouts:
        problem = outcome.trouble if outcome.answered else _NO_WORKER
        if problem:
            complain(f"error: {outcome.plane_namespace}: {problem}")
    print(plain(_conclusion(result, lockouts, tenant, plane)))


def _show_access(access: Access, *, undo: bool) -> None:
    """Prints one access of an order. It is not wrapped, so that a command in its message can be copied."""
    out = show.console()
    state = (_state(access, undo=undo).ljust(_STATE_WIDTH), "green" if access.done else "yellow")
    subject = access.order if access.what == WHOLE_ORDER else f"{access.order}: {access.what}"
    out.print(Text.assemble(state, show.styled(subject)), soft_wrap=True)
    if access.message:
        out.print(Text.assemble(" " * _STATE_WIDTH, show.styled(access.message)), soft_wrap=True)


def _state(access: Access, *, undo: bool) -> str:
    if access.pending:
        return "waiting"
    if undo:
        return "back" if access.done else "not back"
    return "ended" if access.done else "not ended"


def _conclusion(result: Revoked, lockouts: Sequence[Lockout], tenant: str, plane: str | None) -> str:
    if not all(lockout.settled for lockout in lockouts):
        return "Timed out. The request stays, and the worker goes on with it. Run the command again to wait for that."
    if result.undo:
        return f"{tenant} has its access back" + ("." if result.complete else ", except as listed above.")
    ended = f"The access of {tenant} has ended" + ("." if result.complete else ", except as listed above.")
    return f"{ended} To give it back: {lockouts[0].undo_command}" + (f" --plane {plane}" if plane else "")
