"""Prints the report of `explain`, one section after the other."""

from collections.abc import Sequence
from datetime import UTC, datetime

from rich.console import Console

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.orders.conditions import NOT_ALL_READY, READY
from activities.api.orders.identity import OrderRef
from activities.api.orders.rotation import CredentialDates
from activities.api.orders.verdict import DELETING
from activities.api.planes.plane_spec import describe_quotas
from activities.api.text.commands import command_spans
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.orders import Order, age, format_time_with_distance
from worker.cli.cluster.rotations import describe_expiry
from worker.cli.explain import report, runs
from worker.cli.explain.children import ExplainedChild
from worker.cli.explain.report import ExplainedCondition, ExplainReport
from worker.cli.explain.runs import ExplainedRun, ExplainedStep
from worker.cli.output import show
from worker.cli.output.errors import print_stderr
from worker.cli.output.show import Row, styled
from worker.cli.output.suggestions import cli, cluster_options, with_cluster_options

_WIDE = 120
"""From this width on, a child's message stands on the line of its name."""
_STATE_COLOURS = {"ready": "green", "there": "green", "failed": "red", "deleting": "yellow", "waiting": "yellow"}


async def run(clients: CliClients, *, ref: OrderRef, output: str) -> int:
    explain_report = await report.build_report(clients, ref)
    failure = "\n".join(explain_report.errors) or ("" if explain_report.order else _not_found_message(explain_report))
    if output in show.DATA:
        show.print_data(explain_report, output, failure)
    else:
        print_report(show.console(), explain_report)
    return 1 if failure else 0


def print_report(console: Console, report: ExplainReport) -> None:
    if report.order is None:
        show.paragraph(console, _not_found_message(report))
    else:
        _print_head(console, report, report.order)
    if report.conditions:
        _print_title(console, "Conditions")
        show.table(console, [_condition_row(condition, report.conditions) for condition in report.conditions])
        _print_missing_options(console, report.conditions)
    _print_remedy(console, report)
    if report.children:
        _print_title(console, "Children (only those you have permission to read)" if report.partial else "Children")
        show.table(console, [_child_row(child, console.width) for child in report.children])
    if report.run:
        _print_run(console, report.run)
    for problem in report.problems:
        print_stderr(problem)


def _print_title(console: Console, title: str) -> None:
    console.print()
    show.paragraph(console, title, "bold")


def _not_found_message(explain_report: ExplainReport) -> str:
    fact = "could not be read" if report.ORDER_PART in explain_report.failed else "order not found"
    if (run := explain_report.run) and run.has_deleted_order and report.ORDER_PART not in explain_report.failed:
        fact += f". It was deleted {age(run.started)} ago" + "".join(f". Its teardown {fate}" for fate in run.fates)
    if explain_report.children:
        fact += " (its child objects are listed below)"
    return f"{explain_report.workflow_id}: {fact}{orders.did_you_mean(explain_report.suggestions)}"


def _print_head(console: Console, report: ExplainReport, order: Order) -> None:
    show.paragraph(console, f"{report.workflow_id} is {_describe_state(order)}", "bold")
    names_plane = order.control_plane and order.kind != CONTROL_PLANE.kind
    origin = f"ControlPlane {order.control_plane}, order created" if names_plane else "created"
    place = "" if order.cluster == MANAGEMENT else f", on cluster {order.cluster}"
    show.paragraph(console, f"{origin} {age(order.created)} ago{place}")
    if credential := report.credential:
        show.paragraph(console, f"credential: {_describe_credential(credential)}")
        if credential.expiring and credential.expires:
            show.paragraph(console, _expiry_warning(credential.expires, order), "yellow")
    if quotas := order.status.get("quotas"):
        show.paragraph(console, f"quotas: {describe_quotas(quotas)}")
    for workload in report.stale_workloads:
        show.paragraph(console, f"{workload.message}.", "yellow")
        show.paragraph(console, f"-> {workload.remedy}", "bold")
    for check in report.skipped:
        show.paragraph(console, f"skipped: {check}", "dim")
    if report.run and report.run.stuck:
        stuck = "The order's workflow is stuck, so its status may be stale, and updates and deletion are blocked."
        show.paragraph(console, f"{stuck} {with_cluster_options(runs.UNSTICK)}", "yellow")
    if report.unserved:
        show.paragraph(
            console,
            "The order has no running workflow, so its status may be stale. The watcher starts a new workflow within"
            f" seconds, even after a cancellation or termination. If it does not, run `{cli()} doctor`. To suspend"
            f" reconciliation, use `{cli()} pause`.",
            "yellow",
        )
        show.paragraph(
            console,
            "If `c5c3-orders run` manages this order, TEMPORAL_ADDRESS may point to the wrong Temporal server.",
            "yellow",
        )


def _describe_state(order: Order) -> str:
    if order.ready:
        return "Ready"
    state = f"being deleted for {age(order.deleting)}" if order.deleting else "not Ready"
    # Show the message if the order has no conditions yet, because it then has no reason.
    return f"{state}: {order.reason if order.reasons else order.message}"


def _describe_credential(credential: CredentialDates) -> str:
    has_expired = credential.expires is not None and credential.expires <= datetime.now(UTC)
    dates = {
        "last rotation": credential.last_rotation,
        "next rotation": credential.next_rotation,
        "expired" if has_expired else "expires": credential.expires,
    }
    parts = [f"generation {credential.generation}"] if credential.generation else []
    parts += [f"{title} {format_time_with_distance(at)}" for title, at in dates.items() if at]
    return ", ".join(parts)


def _expiry_warning(at: datetime, order: Order) -> str:
    text = f"The delivered credential {describe_expiry(at)} and has not been replaced."
    if order.ready:
        return f"{text} To replace it, run `{cli()} rotate {order.ref.workflow_id}`."
    return f"{text} Fix the cause below, so that the operator can rotate it."


def _condition_row(condition: ExplainedCondition, conditions: Sequence[ExplainedCondition]) -> Row:
    text = condition.reason
    if not _quotes_another_condition(condition, conditions):
        text += f": {condition.message}"
    if condition.stale:
        text += " (reported before the order's latest change)"
    return Row([styled(condition.type), styled(condition.status), styled(age(condition.since))], [styled(text)])


def _print_missing_options(console: Console, conditions: Sequence[ExplainedCondition]) -> None:
    """Warns that the operator's commands lack the user's --kubeconfig and --context, which are never added to them."""
    has_command = any(command_spans(condition.message) for condition in conditions)
    if has_command and cluster_options():
        text = "Commands in these messages use your default context. Check that it is the right cluster."
        show.paragraph(console, text, "yellow")


def _quotes_another_condition(condition: ExplainedCondition, conditions: Sequence[ExplainedCondition]) -> bool:
    """True if this is `Ready`, and its message repeats that of another condition."""
    messages = (other.message for other in conditions if other.type != READY and other.message)
    return condition.type == READY and any(message in condition.message for message in messages)


def _print_remedy(console: Console, report: ExplainReport) -> None:
    """Prints the general remedy for the order's main reason, unless the condition's message has a specific remedy."""
    if report.order is None or report.order.reason in (NOT_ALL_READY, DELETING):
        # Print nothing, because the advice for these two reasons is to read the conditions, which are already shown.
        return
    for condition in report.conditions:
        if condition.reason != report.order.reason or not condition.help:
            continue
        if not condition.message_has_remedy:
            _print_title(console, "What to do (for the platform team)" if condition.who == "platform" else "What to do")
            show.paragraph(console, condition.help)
        return


def _child_row(child: ExplainedChild, width: int) -> Row:
    place = f"{child.namespace}/{child.name}"
    if child.cluster != MANAGEMENT:
        place += f"@{child.cluster}"
    details = [child.message] if child.message else []
    if child.id:
        details.append(f"id {child.id}")
    paragraphs = [place, "; ".join(details)]
    if width >= _WIDE:
        paragraphs = ["  ".join(paragraphs)]
    state = styled("exists" if child.state == "there" else child.state, _STATE_COLOURS[child.state])
    return Row([styled(child.kind), state, styled(age(child.created))], [styled(text) for text in paragraphs])


def _print_run(console: Console, run: ExplainedRun) -> None:
    _print_title(console, f"Workflow run ({run.workflow_type}, {run.status.lower()}, started {age(run.started)} ago)")
    if run.link:
        show.paragraph(console, run.link)
    for step in run.pending:
        show.paragraph(console, _describe_pending_step(step))
    if run.untaken is not None:
        show.paragraph(console, f"no worker has picked up the next task for {age(run.untaken)}: run `{cli()} doctor`")
    elif run.stuck:
        show.paragraph(console, "stuck because its workflow task is failing")
    elif not run.pending and run.status == "Running":
        show.paragraph(console, "idle until a dependency changes or a scheduled action is due")
    queued = {step.name for step in run.pending if step.queued}
    for reconciliation in run.passes:
        causes = ", ".join(reconciliation.causes) or "polling"
        _print_title(console, f"Reconciliation {age(reconciliation.at)} ago, triggered by: {causes}")
        show.table(console, [_step_row(step, is_queued=step.name in queued) for step in reconciliation.steps])


def _step_row(step: ExplainedStep, *, is_queued: bool) -> Row:
    unfinished = "queued" if is_queued else "running"
    duration = unfinished if step.seconds is None else f"{step.seconds:.2f} s"
    tries = f"{step.attempts} attempts" if step.attempts > 1 else ""
    cells = [styled(f"{step.at:%H:%M:%S}Z {step.name}"), styled(duration), styled(tries)]
    return Row(cells, [styled(step.outcome, "red" if step.failed else "")])


def _describe_pending_step(step: ExplainedStep) -> str:
    again = ""
    if step.next_try:
        seconds = max(0, round((step.next_try - datetime.now(UTC)).total_seconds()))
        again = f", next in {seconds} s"
    # Omit the cause of the wait, because the order's conditions already show it.
    if step.name == runs.POLL:
        return (
            f"the order has been waiting for {age(step.at)}, and is rechecked automatically"
            f" (check {step.attempts}{again})"
        )
    if step.queued:
        return f"{step.name} has been queued for {age(step.at)}, waiting for worker capacity (shared by all tenants)"
    failure = f": {step.outcome}" if step.outcome else ""
    return f"running {step.name} for {age(step.at)} (attempt {step.attempts}{again}){failure}"
