"""A status patch contains only differences. The transition time changes only when a condition flips."""

from datetime import UTC, datetime
from typing import Any

import pytest

from activities.api.orders.conditions import compute_status_patch
from activities.api.orders.verdict import MESSAGE_LIMIT, Verdict, cut

NOW = datetime(2026, 11, 30, 12, 0, 0, 123456, tzinfo=UTC)
THEN = "2026-01-01T00:00:00Z"
TYPES = ("ProjectReady",)
FIELDS = {"projectID": "id-1", "projectName": "billing", "domainName": "Default"}


def verdict(status: bool = True, reason: str = "ProjectProvisioned", message: str = "It exists.") -> Verdict:
    return Verdict(type="ProjectReady", status=status, reason=reason, message=message)


def written(patch: dict[str, Any] | None, live: dict[str, Any] | None = None) -> dict[str, Any]:
    """The status after a JSON merge patch."""
    assert patch is not None
    return {**(live or {}), **patch}


def of(status: dict[str, Any], type_: str) -> dict[str, Any]:
    found = [each for each in status["conditions"] if each["type"] == type_]
    assert len(found) == 1
    return dict(found[0])


def settled(**about: Any) -> dict[str, Any]:
    status = written(compute_status_patch({}, 2, TYPES, (verdict(**about),), FIELDS, "", NOW))
    for each in status["conditions"]:
        each["lastTransitionTime"] = THEN
    return status


def test_first_status_has_generation_fields_and_conditions() -> None:
    status = written(compute_status_patch({}, 2, TYPES, (verdict(),), FIELDS, "", NOW))
    assert status == {
        "observedGeneration": 2,
        **FIELDS,
        "conditions": [
            {
                "type": "ProjectReady",
                "status": "True",
                "reason": "ProjectProvisioned",
                "message": "It exists.",
                "observedGeneration": 2,
                "lastTransitionTime": "2026-11-30T12:00:00Z",
            },
            {
                "type": "Ready",
                "status": "True",
                "reason": "AllReady",
                "message": of(status, "Ready")["message"],
                "observedGeneration": 2,
                "lastTransitionTime": "2026-11-30T12:00:00Z",
            },
        ],
    }


def test_unchanged_status_is_not_written() -> None:
    assert compute_status_patch(settled(), 2, TYPES, (verdict(),), FIELDS, "", NOW) is None
    assert compute_status_patch(settled(status=False), 2, TYPES, (verdict(status=False),), FIELDS, "", NOW) is None


def test_new_message_keeps_the_transition_time() -> None:
    status = written(compute_status_patch(settled(), 2, TYPES, (verdict(message="Still there."),), FIELDS, "", NOW))
    assert of(status, "ProjectReady")["message"] == "Still there."
    assert of(status, "ProjectReady")["lastTransitionTime"] == THEN


def test_new_reason_with_the_same_status_keeps_the_transition_time() -> None:
    live = settled(status=False, reason="WaitingForProject")
    status = written(
        compute_status_patch(live, 2, TYPES, (verdict(status=False, reason="ProjectFailed"),), {}, "", NOW)
    )
    assert of(status, "ProjectReady")["reason"] == "ProjectFailed"
    assert of(status, "ProjectReady")["lastTransitionTime"] == THEN
    assert of(status, "Ready")["lastTransitionTime"] == THEN


@pytest.mark.parametrize("before", [True, False])
def test_status_flip_updates_the_transition_time_of_the_condition_and_of_ready(before: bool) -> None:
    status = written(compute_status_patch(settled(status=before), 2, TYPES, (verdict(status=not before),), {}, "", NOW))
    for type_ in ("ProjectReady", "Ready"):
        assert of(status, type_)["status"] == str(not before)
        assert of(status, type_)["lastTransitionTime"] == "2026-11-30T12:00:00Z"


def test_change_from_unknown_to_false_updates_the_transition_time() -> None:
    live = settled(status=False)
    live["conditions"][0]["status"] = "Unknown"
    status = written(compute_status_patch(live, 2, TYPES, (verdict(status=False),), {}, "", NOW))
    assert of(status, "ProjectReady")["lastTransitionTime"] == "2026-11-30T12:00:00Z"


def test_new_generation_is_recorded_everywhere_and_keeps_the_transition_time() -> None:
    status = written(compute_status_patch(settled(), 3, TYPES, (verdict(),), FIELDS, "", NOW))
    assert status["observedGeneration"] == 3
    for type_ in ("ProjectReady", "Ready"):
        assert of(status, type_)["observedGeneration"] == 3
        assert of(status, type_)["lastTransitionTime"] == THEN


def test_foreign_conditions_are_kept_and_do_not_affect_ready() -> None:
    foreign = {"type": "BackedUp", "status": "False", "reason": "Never", "message": "", "lastTransitionTime": THEN}
    live = settled(status=False)
    live["conditions"].insert(0, foreign)
    status = written(compute_status_patch(live, 2, TYPES, (verdict(),), {}, "", NOW))
    assert of(status, "BackedUp") == foreign
    assert of(status, "Ready")["status"] == "True"
    assert len(status["conditions"]) == 3


def test_fields_that_are_not_named_are_kept() -> None:
    patch = compute_status_patch(settled(), 2, TYPES, (verdict(status=False),), {}, "", NOW)
    assert patch is not None
    assert set(patch) == {"conditions"}, "a merge patch keeps what it does not say"


def test_only_a_changed_field_is_written() -> None:
    patch = compute_status_patch(settled(), 2, TYPES, (verdict(),), {**FIELDS, "projectID": "id-2"}, "", NOW)
    assert patch == {"projectID": "id-2"}


def test_ready_needs_every_listed_condition_present_and_true() -> None:
    two = ("ProjectReady", "OtherReady")
    status = written(compute_status_patch({}, 1, two, (verdict(),), {}, "", NOW))
    assert of(status, "Ready")["status"] == "False"
    assert of(status, "Ready")["reason"] == "NotAllReady"
    assert "OtherReady" in of(status, "Ready")["message"]
    other = Verdict(type="OtherReady", status=True, reason="R", message="m")
    assert of(written(compute_status_patch(status, 1, two, (other,), {}, "", NOW), status), "Ready")["status"] == "True"
    stale = {"conditions": [{"type": "OtherReady", "status": "Unknown"}]}
    assert (
        of(written(compute_status_patch(stale, 1, two, (verdict(),), {}, "", NOW), stale), "Ready")["status"] == "False"
    )


def test_order_level_problem_makes_ready_false_and_leaves_other_conditions_unchanged() -> None:
    live = settled()
    status = written(compute_status_patch(live, 2, TYPES, (), {}, "reading ControlPlane: 503", NOW), live)
    assert of(status, "ProjectReady") == of(live, "ProjectReady")
    assert of(status, "Ready")["status"] == "False"
    assert of(status, "Ready")["reason"] == "NotAllReady"
    assert of(status, "Ready")["message"] == "reading ControlPlane: 503"
    assert status["projectID"] == "id-1"


@pytest.mark.parametrize("letter", ["a", "é", "€", "𝒳"])
def test_long_message_is_truncated_at_a_character_boundary(letter: str) -> None:
    for length in range(MESSAGE_LIMIT - 8, MESSAGE_LIMIT + 9):
        text = letter * (length // len(letter.encode())) + "a" * (length % len(letter.encode()))
        assert len(text.encode()) == length
        short = cut(text)
        assert len(short.encode()) <= 32768
        if length <= 32768:
            assert short == text
        else:
            assert short.endswith(" […truncated]")
            assert text.startswith(short.removesuffix(" […truncated]"))
            assert 32768 - len(short.encode()) < len(letter.encode()), "no more is cut than must be"


def test_written_messages_are_truncated_to_the_limit() -> None:
    status = written(compute_status_patch({}, 1, TYPES, (verdict(message="€" * 20000),), {}, "é" * 40000, NOW))
    for each in status["conditions"]:
        assert len(each["message"].encode()) <= 32768
        assert each["message"].endswith(" […truncated]")


# -- fields that are maps ---------------------------------------------------------------------------------------


def merged(live: Any, patch: Any) -> Any:
    """RFC 7396, as the API server does it."""
    if not isinstance(patch, dict):
        return patch
    result = dict(live) if isinstance(live, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merged(result.get(key), value)
    return result


@pytest.mark.row("S27")
@pytest.mark.parametrize(
    "before", [None, {}, {"userID": "u"}, {"userID": "u", "passwordGeneration": 3, "secretName": "s"}]
)
@pytest.mark.parametrize("after", [None, {}, {"userID": "v"}, {"secretName": "s"}, {"a": {"b": 1}, "c": [1]}])
def test_patch_replaces_a_map_field_exactly_whatever_it_held_before(before: Any, after: Any) -> None:
    live = {**settled(), **({} if before is None else {"account": before})}
    patch = compute_status_patch(live, 2, TYPES, (verdict(),), {**FIELDS, "account": after}, "", NOW)
    found = merged(live, patch) if patch is not None else live
    assert found.get("account") == after
    assert (patch is None) == (before == after)


@pytest.mark.row("S27")
def test_removed_keys_are_nulled_in_nested_maps_too() -> None:
    live = {**settled(), "account": {"a": {"b": 1, "c": 2}, "d": 1}}
    patch = compute_status_patch(live, 2, TYPES, (verdict(),), {**FIELDS, "account": {"a": {"b": 1}}}, "", NOW)
    assert patch == {"account": {"a": {"b": 1, "c": None}, "d": None}}
