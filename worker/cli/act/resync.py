"""`c5c3-orders resync`: requests a reconciliation and a check in Keystone, and shows the result."""

import asyncio
import time
from contextlib import suppress

from rich.console import Console

from activities.api.kubernetes.meta import Model, find_condition
from activities.api.orders.conditions import READY
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import LAST_RESYNC
from activities.api.orders.verdict import Verdict
from activities.api.temporal.replies import Described, phase_of
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig
from activities.keystone.lookups import findings
from worker.cli.act import fallback
from worker.cli.act.annotations import ATTEMPTS, SelectedOrder, timeout_with_progress
from worker.cli.arguments import Selection
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.reads import in_batches
from worker.cli.listing import selecting
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr

_DETAIL_SECONDS = 2.0
_POLL_SECONDS = 1.0
_ONCE_A_MINUTE = "An order is checked against Keystone at most once a minute"


class ResyncResult(Model):
    """The result of `resync`. `found` is None if the command did not wait."""

    order: str
    found: Described | None = None

    @property
    def exit_code(self) -> int:
        """Returns 1 if Keystone differs from the order or has not answered, and otherwise 0."""
        reasons = {verdict.reason for verdict in self.found.verdicts} if self.found else set()
        return 0 if reasons.isdisjoint({*findings.REASONS, findings.UNCHECKED}) else 1


class ResyncResults(Model):
    """The result of `resync --all`."""

    orders: list[ResyncResult]


async def run(
    clients: CliClients,
    *,
    ref: OrderRef | None = None,
    selection: Selection | None = None,
    timeout: float,
    no_wait: bool,
    output: str,
) -> int:
    refs = await _selected(clients, selection) if selection else [ref] if ref else []
    results = await in_batches(_resync(clients, each, None if no_wait else timeout) for each in refs)
    exit_code = max(result.exit_code for result in results)
    if output in show.DATA:
        failure = "Keystone differs from the order, or has not responded" if exit_code else ""
        show.print_data(ResyncResults(orders=results) if selection else results[0], output, failure)
    else:
        for result in results:
            _print(show.console(), result)
    return exit_code


async def _selected(clients: CliClients, selection: Selection) -> list[OrderRef]:
    listed = await selecting.list_selected(clients, selection)
    if listed.failed:
        selecting.report_unread(listed, selection, clients.settings)
        raise CommandError("nothing was changed, because not all orders could be listed")
    if refs := [order.ref for order in listed.orders if not order.foreign]:
        return refs
    raise CommandError(f"no orders{selection.in_namespace}")


async def _resync(clients: CliClients, ref: OrderRef, seconds: float | None) -> ResyncResult:
    """Requests a full reconciliation and, if `seconds` is given, waits for its result. Raises CommandError."""
    try:
        selected_order = await SelectedOrder.read(clients, ref)
        if await fallback.is_needed(clients, selected_order):
            return await _resync_via_temporal(clients, ref, seconds)
        await _request_resync(selected_order)
    except (BadKubeconfig, ClusterError) as error:
        if not await fallback.can_replace(clients, error):
            raise
        return await _resync_via_temporal(clients, ref, seconds)
    if seconds is None:
        return ResyncResult(order=ref.workflow_id)
    if await selected_order.cannot_answer():
        print_stderr(f"Cannot wait for the result, because the installed {ref.kind} CRD has no {LAST_RESYNC} field.")
        return ResyncResult(order=ref.workflow_id)
    asks_keystone = selected_order.kind.inspection is not None
    try:
        async with timeout_with_progress(
            f"the result. {_ONCE_A_MINUTE}" if asks_keystone else "a worker to respond", seconds
        ):
            await _wait_for_answer(selected_order)
    except TimeoutError:
        hint = f". {_ONCE_A_MINUTE}, so the result can take 90 seconds" if asks_keystone else ""
        raise CommandError(selected_order.timeout_message(seconds) + hint) from None
    return ResyncResult(
        order=ref.workflow_id, found=await _with_workflow_details(clients, _describe_from_status(selected_order))
    )


async def _request_resync(selected_order: SelectedOrder) -> None:
    ref = selected_order.ref
    if not selected_order.kind.selects(selected_order.raw):
        raise CommandError(f"{ref.workflow_id} is managed by another operator")
    if selected_order.order.deleting and not selected_order.order.finalized:
        raise CommandError(f"{ref.workflow_id} is being deleted, and is only waiting for other controllers' finalizers")
    for _ in range(ATTEMPTS):
        if await selected_order.request({}) or selected_order.gone:
            return
    raise selected_order.keeps_changing()


async def _wait_for_answer(selected_order: SelectedOrder) -> None:
    while not (selected_order.is_answered or _is_released(selected_order)):
        if selected_order.is_withdrawn:
            await selected_order.request({})
        await selected_order.poll()


def _is_released(selected_order: SelectedOrder) -> bool:
    """True if the order is gone, or is being deleted and has lost our finalizer. No worker will answer for it."""
    return selected_order.gone or (selected_order.order.deleting is not None and not selected_order.order.finalized)


async def _resync_via_temporal(clients: CliClients, ref: OrderRef, seconds: float | None) -> ResyncResult:
    from worker.cli.act import updates

    if seconds is None:
        await updates.signal_resync(clients, ref)
        return ResyncResult(order=ref.workflow_id)
    deadline = time.monotonic() + seconds
    described = await updates.update(clients, ref, "resync_now", Described, seconds)
    if described.pending:
        described = await _once_answered(clients, ref, max(round(deadline - time.monotonic()), 0))
    return ResyncResult(order=ref.workflow_id, found=described)


async def _once_answered(clients: CliClients, ref: OrderRef, seconds: float) -> Described:
    """Queries the order's run until its check of Keystone is complete, and returns the result. Raises CommandError.

    The update `resync_now` can return before that, because an order asks Keystone at most once a minute.
    """
    handle = (await clients.temporal()).get_workflow_handle(ref.workflow_id)
    try:
        async with timeout_with_progress(f"the result. {_ONCE_A_MINUTE}", seconds):
            while True:
                await asyncio.sleep(_POLL_SECONDS)
                described: Described = await handle.query("describe", result_type=Described)
                if not described.pending:
                    return described
    except TimeoutError:
        raise CommandError(
            f"{ref.workflow_id} has no result yet. {_ONCE_A_MINUTE}, and the request remains pending"
        ) from None


def _describe_from_status(selected_order: SelectedOrder) -> Described:
    """Returns the result of the last reconciliation, as far as the status has it."""
    order = selected_order.order
    phase = phase_of(tearing_down=selected_order.gone or order.deleting is not None)
    if _is_released(selected_order):
        return Described(
            order=selected_order.ref.workflow_id, phase=phase, note="Nothing is left to do for this order."
        )
    conditions = orders.conditions_of(selected_order.raw)
    verdicts = tuple(
        Verdict(
            type=condition.type, status=condition.status == "True", reason=condition.reason, message=condition.message
        )
        for condition in conditions
        if condition.type in selected_order.kind.condition_types
    )
    note = ""
    ready = find_condition(conditions, READY)
    if ready and ready.status != "True" and not any(verdict.message in ready.message for verdict in verdicts):
        # Show the Ready message too, because it reports something else: a pause, an error or a deletion.
        note = ready.message
    return Described(order=selected_order.ref.workflow_id, phase=phase, verdicts=verdicts, ready=order.ready, note=note)


async def _with_workflow_details(clients: CliClients, from_status: Described) -> Described:
    """Returns `from_status` with details that only the run has: what it waits for, and when it checks again.

    Without a Temporal address from the user, or without a matching answer, it returns `from_status` unchanged.
    """
    if not clients.names_temporal:
        return from_status
    with suppress(Exception):
        async with asyncio.timeout(_DETAIL_SECONDS):
            handle = (await clients.temporal()).get_workflow_handle(from_status.order)
            from_run: Described = await handle.query("describe", result_type=Described)
        reported = {(verdict.type, verdict.message) for verdict in from_status.verdicts}
        # Use the workflow's details only if its verdicts match the status. Otherwise, it has reconciled again since, or
        # belongs to another installation.
        agrees = all((verdict.type, verdict.message) in reported for verdict in from_run.verdicts)
        if agrees and from_run.phase == from_status.phase:
            detail = {field: getattr(from_run, field) for field in ("verdicts", "left", "next_look_seconds")}
            return from_status.model_copy(update=detail)
    return from_status


def _print(console: Console, result: ResyncResult) -> None:
    described = result.found
    if described is None:
        show.paragraph(console, f"{result.order}: reconciliation requested")
        return
    state = "Ready" if described.ready else "not Ready"
    if described.phase != "serving":
        state = "being deleted"
    show.paragraph(console, f"{result.order} is {state}")
    rows = [
        _row(verdict.type, verdict.status, f"{verdict.reason}: {verdict.message}") for verdict in described.verdicts
    ]
    if described.note:
        rows.append(_row(READY, False, described.note))
    show.table(console, rows)
    for left in described.left:
        show.paragraph(console, f"waiting for {left}")
    if described.next_look_seconds is not None:
        show.paragraph(
            console, f"it will be checked again in {described.next_look_seconds:g} s, or when a dependency changes"
        )


def _row(type_: str, status: bool, text: str) -> show.Row:
    return show.Row([show.styled(type_), show.styled(str(status))], [show.styled(text)])
