"""Computes the patch that merges our conditions and fields into an order's live status.

An unchanged status is not written, because that would wake every watch on the order.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from activities.api.orders.verdict import Verdict, cut
from activities.api.text.times import rfc3339

READY = "Ready"
ALL_READY = "AllReady"
NOT_ALL_READY = "NotAllReady"
PAUSED = "Paused"
WORKLOADS_CURRENT = "WorkloadsCurrent"
"""The condition on pods that use a replaced credential. It does not count toward `Ready`."""


def ready_verdict(
    types: Sequence[str], verdicts: Mapping[str, bool], note: str, reason: str = NOT_ALL_READY
) -> Verdict:
    """Returns the verdict on `Ready`. It is True if every listed type is present and True, and there is no note."""
    if note:
        return Verdict(type=READY, status=False, reason=reason, message=note)
    if unmet := [type_ for type_ in types if not verdicts.get(type_)]:
        verb = "is" if len(unmet) == 1 else "are"
        return Verdict(type=READY, status=False, reason=reason, message=f"{', '.join(unmet)} {verb} not True.")
    return Verdict(type=READY, status=True, reason=ALL_READY, message="Everything that was ordered is there.")


def first_cause(live: Mapping[str, Any], types: Sequence[str], verdicts: Sequence[Verdict]) -> str:
    """Returns the first False sub-condition as a message for `Ready`, or "". GitOps tools show only `Ready`."""
    stored = {condition["type"]: condition for condition in live.get("conditions") or []}
    decided = {verdict.type: verdict for verdict in verdicts}
    for type_ in types:
        if type_ == READY:
            continue
        if verdict := decided.get(type_):
            if not verdict.status:
                return f"{type_} is False ({verdict.reason}): {verdict.message}"
            continue
        condition = stored.get(type_, {})
        if condition.get("status") == "False":
            return f"{type_} is False ({condition.get('reason')}): {condition.get('message')}"
    return ""


def stored_condition(status: Mapping[str, Any], type_: str) -> Mapping[str, Any]:
    """Returns the status's condition of this type, or an empty mapping."""
    return next((each for each in status.get("conditions") or () if each.get("type") == type_), {})


def is_reported_true(status: Mapping[str, Any], type_: str) -> bool:
    """True if this condition is True in the status, at any generation."""
    return any(each.get("type") == type_ and each.get("status") == "True" for each in status.get("conditions") or ())


def false_condition_types(live: Mapping[str, Any], types: Sequence[str]) -> list[str]:
    """Returns those of the types whose condition is False in the live status."""
    unmet = {condition.get("type") for condition in live.get("conditions") or () if condition.get("status") == "False"}
    return [type_ for type_ in types if type_ in unmet]


def compute_status_patch(
    live: Mapping[str, Any],
    generation: int,
    types: Sequence[str],
    verdicts: Sequence[Verdict],
    fields: Mapping[str, Any],
    note: str,
    now: datetime,
    reason: str = NOT_ALL_READY,
    removed_conditions: Mapping[str, str] | None = None,
    notice: str = "",
) -> dict[str, Any] | None:
    """Returns the JSON merge patch for `status`, or None if nothing changes.

    types               the kind's sub-conditions, in order; a condition without a verdict is kept
    note                a message for `Ready` about a pause, an error, a teardown or its `first_cause`; it makes `Ready`
                        False
    reason              the reason of `Ready` if it is False
    removed_conditions  the types of the conditions to remove, each with a status field that is removed too, or ""
    notice              a further sentence for `Ready` while it is True

    `lastTransitionTime` changes only when a condition's status flips. Foreign conditions are kept. A kind whose only
    condition is `Ready` decides its reason itself.
    """
    stored = {condition["type"]: condition for condition in live.get("conditions") or []}
    decided = {verdict.type: verdict for verdict in verdicts}
    status_of = {type_: stored[type_].get("status") == "True" for type_ in types if type_ in stored}
    status_of |= {verdict.type: verdict.status for verdict in verdicts}
    # Derive `Ready` from the other conditions, unless the kind has its own verdict for it. A `note` always makes it
    # False.
    if note or READY not in decided:
        decided[READY] = ready_verdict(types, status_of, note, reason)
    if notice and decided[READY].status:
        decided[READY] = decided[READY].model_copy(update={"message": f"{decided[READY].message} {notice}"})
    removed_conditions = removed_conditions or {}
    updated = {type_: condition for type_, condition in stored.items() if type_ not in removed_conditions}
    for verdict in decided.values():
        updated[verdict.type] = _condition(stored.get(verdict.type), verdict, generation, now)
    desired: dict[str, Any] = {"observedGeneration": generation, **fields, **dict.fromkeys(removed_conditions.values())}
    patch = {key: replacement_patch(live.get(key), value) for key, value in desired.items() if live.get(key) != value}
    if list(updated.values()) != list(stored.values()):
        # The Reason column of `kubectl get -o wide` shows the first False condition. `Ready` comes last so that the
        # column shows the cause, unless that cause is a pause.
        aggregate = updated.pop(READY)
        patch["conditions"] = [aggregate, *updated.values()] if reason == PAUSED else [*updated.values(), aggregate]
        # This one is never the cause of a failure.
        patch["conditions"].sort(key=lambda condition: condition["type"] == WORKLOADS_CURRENT)
    return patch or None


def replacement_patch(old: Any, new: Any) -> Any:
    """Returns the merge patch that replaces the old value entirely, by setting each removed key of a map to null."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        removed = {key: None for key in old if key not in new}
        return removed | {key: replacement_patch(old.get(key), value) for key, value in new.items()}
    return new


def _condition(old: Mapping[str, Any] | None, verdict: Verdict, generation: int, now: datetime) -> dict[str, Any]:
    status = "True" if verdict.status else "False"
    since = None
    if old and old.get("status") == status:
        since = old.get("lastTransitionTime")
    return {
        "type": verdict.type,
        "status": status,
        "reason": verdict.reason,
        "message": cut(verdict.message),
        "observedGeneration": generation,
        "lastTransitionTime": since or rfc3339(now),
    }
