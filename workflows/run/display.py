"""What a run shows in the Temporal UI: search attributes, current details, and the summaries of its activities."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from temporalio import workflow

from workflows.declaration.kind import OrderKind
from workflows.reconcile import conditions, payloads
from workflows.reconcile.naming import shortened
from workflows.reconcile.order import OrderRef
from workflows.reconcile.times import rfc3339
from workflows.run import search
from workflows.run.schedule import NextWait, Result

DELETING = "Deleting"
_MARKUP = re.compile(r"[\\*_~<&\[@]|://|www\.|^[#>+-]", re.IGNORECASE)


def phase(result: Result) -> str:
    return "being torn down" if result.tearing_down else "serving"


def unready_reason(result: Result) -> str:
    if result.unmet:
        return result.unmet[0].reason
    return DELETING if result.tearing_down else conditions.NOT_ALL_READY


def waiting_for(result: Result) -> str:
    """The main cause of the wait."""
    if result.left:
        return result.left[0]
    if result.note:
        return result.note
    if result.unmet:
        return f"{result.unmet[0].reason}: {result.unmet[0].message}"
    return "Ready"


def headline(result: Result) -> str:
    """The result in the summary of its report."""
    if result.unmet:
        return result.unmet[0].reason
    return plain(result.note, 170) if result.note else "Ready"


def label(kind: OrderKind, activity: str, result: Result) -> str:
    """The words that the UI shows after an activity's name."""
    if activity == payloads.REPORT.name:
        return shortened(headline(result))
    if activity in (payloads.ADMIT.name, payloads.EXAMINE.name):
        # After a reconciliation without a change, this is the first line of the timeline.
        return "check the Ready order" if result.ready else "read order and plane"
    if activity == payloads.RELEASE.name:
        return "remove the finalizer"
    if kind.inspection and activity == kind.inspection.inspector.activity:
        return "look for changes by hand"
    if kind.removal and activity == kind.removal.activity:
        return "delete the children"
    return next((f"for {step.condition.type}" for step in kind.steps if step.name == activity), "on request")


def set_search_attributes(ref: OrderRef, plane_key: str, reason: str) -> None:
    """Adds an event to the history only if a value has changed."""
    wanted: Mapping[Any, str] = {
        search.KIND: ref.kind,
        search.NAMESPACE: ref.namespace,
        search.CLUSTER: ref.cluster or search.MANAGEMENT,
        search.PLANE: shortened(plane_key) or "unknown",
        search.READY: "True" if reason == conditions.ALL_READY else "False",
        search.REASON: reason,
    }
    known = workflow.info().typed_search_attributes
    updates = [key.value_set(value) for key, value in wanted.items() if known.get(key) != value]
    if updates:
        workflow.upsert_search_attributes(updates)


def details(reason: str, result: Result, wait: NextWait, *, in_grace: bool) -> str:
    """The run's current details, in Markdown."""
    title = "Ready" if reason == conditions.ALL_READY else f"Not Ready: {reason}"
    lines = [f"## {title}", ""]
    if result.tearing_down:
        lines += ["The order is being deleted.", ""]
    for verdict in result.verdicts:
        lines.append(f"- **{verdict.type}** {verdict.status} `{verdict.reason}`: {plain(verdict.message)}")
    lines += [f"- waits for {plain(obstacle)}" for obstacle in result.left]
    if in_grace:
        lines.append(f"- a failed step is being retried. {plain(result.note)}")
    elif result.note:
        lines.append(f"- **Ready** False: {plain(result.note)}")
    if wait.every is None:
        lines.append("- waits for a change")
    else:
        lines.append(f"- next look in {wait.every:g} s, or at once after a change")
    if result.due_at is not None:
        lines.append(f"- next date {rfc3339(result.due_at)}")
    return "\n".join(lines)


def plain(message: str, limit: int = 500) -> str:
    """One line that the UI's Markdown shows as it is, because messages quote what users have written.

    Escapes do not keep an address from becoming a link, so a line with any markup becomes a code span.
    """
    line = " ".join(shortened(message, limit).replace("`", "'").split())
    return f"`{line}`" if _MARKUP.search(line) else line
