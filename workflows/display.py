"""What a run shows in the Temporal UI: search attributes, current details, and the summaries of its activities."""

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from temporalio import workflow

with workflow.unsafe.imports_passed_through():
    from activities.api.orders import conditions
    from activities.api.orders.declaration import OrderKind
    from activities.api.orders.identity import OrderRef
    from activities.api.orders.verdict import DELETING
    from activities.api.steps import payloads, poll_intervals
    from activities.api.temporal import search
    from activities.api.text.commands import CONTROL_CHARACTERS, command_spans, on_one_line, shorten
    from activities.api.text.times import rfc3339
    from activities.engine.steps import compensations_of, steps_of
    from activities.workloads.replacements import EVICT_PODS
    from workflows.schedule import NextWait, ReconcileResult

_SHORT_TEXT_BYTES = 180
"""The server rejects an oversized summary or search attribute, which would stall the run."""
# A browser shows any other whitespace as one space.
_UNSHOWABLE = re.compile(rf"(?: *(?:[^\S ]|{CONTROL_CHARACTERS.pattern}) *| {{2,}})+")
_MARKUP = re.compile(r"[`\\*_~<&\[@]|://|www\.|^[#>+-]", re.IGNORECASE)
_INNER_UNDERSCORE = re.compile("(?<=[A-Za-z0-9])_(?=[A-Za-z0-9])")


def unready_reason(result: ReconcileResult) -> str:
    """Returns the search attribute `OrderReason` of an order that is not Ready."""
    if result.false_verdicts:
        return result.false_verdicts[0].reason
    return DELETING if result.tearing_down else conditions.NOT_ALL_READY


def waiting_for(result: ReconcileResult) -> str:
    """Returns the main cause of the wait, which becomes the summary of the polling activity."""
    cause = _main_cause(result)
    return f"{result.waits_in}: {cause}" if result.waits_in else cause


def _main_cause(result: ReconcileResult) -> str:
    if result.remaining:
        return result.remaining[0]
    if result.note:
        return result.note
    if result.false_verdicts:
        return f"{result.false_verdicts[0].reason}: {result.false_verdicts[0].message}"
    return "Ready"


def timer_purpose(result: ReconcileResult) -> str:
    """Returns the words that precede the date in a timer's summary."""
    return f"{result.false_verdicts[0].reason}: next attempt at" if result.retry_at else "until"


def headline(result: ReconcileResult) -> str:
    """Returns the result in a few words, for the message that a failure of the activity `report` causes."""
    if result.false_verdicts:
        return result.false_verdicts[0].reason
    return escape_markdown(result.note, 170) if result.note else "Ready"


def activity_summary(kind: OrderKind, activity: str, result: ReconcileResult) -> str:
    """Returns the summary that the UI shows after an activity's name."""
    if activity == payloads.REPORT.name:
        return plain_summary(result.note if result.note and not result.false_verdicts else headline(result))
    if activity in (payloads.ADMIT.name, payloads.EXAMINE.name):
        # Label the check of a Ready order separately, because it leads the UI's timeline when nothing has changed.
        return "check the Ready order" if result.ready and not result.tearing_down else "read order and ControlPlane"
    if activity == EVICT_PODS.name:
        return "that use a replaced credential"
    if activity == payloads.RELEASE.name:
        return "remove the finalizer"
    if kind.inspection and activity == kind.inspection.inspector.activity:
        return "check for drift"
    for compensation in compensations_of(kind):
        if compensation.name == activity:
            return compensation.summary
    if kind.removal and activity == kind.removal.activity:
        return "all compensations"
    for step in steps_of(kind):
        if step.name == activity:
            return f"for {step.condition.type}"
    # The only remaining activity is the one that requests a rotation.
    return "on request"


def set_search_attributes(ref: OrderRef, plane_key: str, reason: str) -> None:
    """Updates the run's search attributes. An event is added to the history only if a value has changed."""
    wanted: Mapping[Any, str] = {
        search.KIND: ref.kind,
        search.NAMESPACE: ref.namespace,
        search.CLUSTER: ref.cluster or search.MANAGEMENT,
        search.PLANE: shorten(plane_key, _SHORT_TEXT_BYTES) or "unknown",
        search.READY: "True" if reason == conditions.ALL_READY else "False",
        search.REASON: reason,
    }
    current = workflow.info().typed_search_attributes
    updates = [key.value_set(value) for key, value in wanted.items() if current.get(key) != value]
    if updates:
        workflow.upsert_search_attributes(updates)


def details_of_deleted(fates: Sequence[str]) -> str:
    """Returns the details of a finished teardown in Markdown: what became of the order's data."""
    return "\n".join(["## Order deleted", "", *(f"- {escape_markdown(fate)}" for fate in fates)])


def details(reason: str, result: ReconcileResult, wait: NextWait, *, in_grace: bool) -> str:
    """Returns the run's current details in Markdown: its conditions, and what it waits for."""
    title = "Ready" if reason == conditions.ALL_READY else f"Not Ready: {reason}"
    lines = [f"## {title}", ""]
    if result.tearing_down:
        lines += ["The order is being deleted.", ""]
    if result.waits_in:
        lines += [f"The teardown waits in the compensation `{result.waits_in}`.", ""]
    for verdict in result.verdicts:
        lines.append(f"- **{verdict.type}** {verdict.status} `{verdict.reason}`: {escape_markdown(verdict.message)}")
    lines += [f"- waiting for {escape_markdown(obstacle)}" for obstacle in result.remaining]
    if in_grace:
        lines.append(f"- a failed step is being retried. {escape_markdown(result.note)}")
    elif result.note:
        lines.append(f"- **Ready** False: {escape_markdown(result.note)}")
    if wait.poll_seconds is None:
        lines.append("- waiting for a change")
    elif not wait.is_backoff and wait.poll_seconds < poll_intervals.LONGEST_POLL_SECONDS:
        # Polls do not wake the workflow, so this text stays the same while their interval grows.
        lines.append(
            f"- checking every {wait.poll_seconds:.0f} s at first, slowing to every"
            f" {poll_intervals.LONGEST_POLL_SECONDS:.0f} s, and immediately after a change"
        )
    else:
        next_look = poll_intervals.describe(wait.poll_seconds, is_probed=payloads.has_openbao_error(result.verdicts))
        lines.append(f"- {next_look}, or immediately after a change")
    if result.due_at is not None:
        lines.append(f"- next scheduled reconciliation at {rfc3339(result.due_at)}")
    return "\n".join(lines)


def escape_markdown(message: str, limit: int = 500) -> str:
    """Returns the message as one line that Markdown leaves unchanged, because messages quote what users have written.

    Escapes do not keep an address from becoming a link, so a line with any markup becomes a code span. So does a line
    with a command, because the UI would replace its quotes and dashes with typographic ones.
    """
    line = _one_line(message, limit)
    if not _MARKUP.search(line) and not command_spans(line):
        return line
    # A code span ends at a run of backticks that is as long as its first one. Markdown removes the padding.
    longest = max(map(len, re.findall("`+", line)), default=0)
    fence, padding = "`" * (longest + 1), " " if longest else ""
    return f"{fence}{padding}{line}{padding}{fence}"


def plain_summary(message: str) -> str:
    """Returns the message as an activity's summary, without the clauses from its first markup or command onward.

    Temporal defines a summary as Markdown, but its timeline shows it verbatim, so escapes would be visible there.
    """
    line = _one_line(message, _SHORT_TEXT_BYTES)
    stops = [start for start, _ in command_spans(line)]
    # An underscore inside a word, as in `remove_project`, is not markup.
    if markup := _MARKUP.search(_INNER_UNDERSCORE.sub("-", line)):
        stops.append(markup.start())
    if not stops:
        return line
    clauses = re.match(".+(?=[:;,.] )", line[: min(stops)])
    return clauses[0] if clauses else "see the current details"


def _one_line(message: str, limit: int) -> str:
    return shorten(on_one_line(message, _UNSHOWABLE), limit)


def result_label(result: ReconcileResult, *, order_changed: bool, ended_early: bool) -> str:
    """Returns the label `result` of a reconciliation's duration.

    `order_changed` is True if the order changed meanwhile.
    """
    if order_changed:
        return "moved"
    if ended_early or result.failed:
        return "error"
    return "ready" if result.ready else "waiting"


def record_duration(kind: OrderKind, started_at: datetime, result: str) -> None:
    """Records a reconciliation's duration as a metric, including the waits for a worker. A replay records nothing."""
    histogram = workflow.metric_meter().create_histogram_timedelta(
        "c5c3_pass_duration", "Duration of one reconciliation of an order", "s"
    )
    histogram.record(workflow.now() - started_at, {"kind": kind.name, "result": result})
