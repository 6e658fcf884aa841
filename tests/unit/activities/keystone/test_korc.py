"""The interpretation of K-ORC's conditions, case by case."""

import hashlib
from datetime import timedelta
from typing import Any

import pytest

from activities.api.steps.decision import Observed
from activities.keystone.korc import (
    CLEARINGS,
    UNLATCHED_AT,
    ImportResult,
    classify_error,
    classify_wait,
    is_forced_retry_due,
    is_import_stalled,
    is_up_to_date,
    latest_message,
    read_probe,
    reported_at,
    stopped_on_transient_error,
    terminal_error,
)
from tests.support.things import (
    ABSENT,
    AMBIGUOUS,
    AVAILABLE,
    NOW,
    PENDING,
    REFUSED,
    SUCCESS,
    condition,
    korc,
    plane,
    stopped,
)

URL = "https://keystone.example.com/v3"
STALE = 2  # objects are at generation 3
UNSEEN = "role assignment succeeded but could not be found in OpenStack"


@pytest.mark.row("K01")
@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        ((AVAILABLE, SUCCESS), True),
        ((AVAILABLE,), True),
        ((AVAILABLE, condition("Progressing", "True", "TransientError", "but got 400")), False),
        ((AVAILABLE, condition("Progressing", "True", "Progressing", "waiting")), False),
        ((AVAILABLE, condition("Progressing", "False", "InvalidConfiguration", "but got 409")), False),
        ((condition("Available", "True", "Success", generation=STALE),), False),
        ((condition("Available", "True", "Success", generation=4),), False),
        ((condition("Available", "True", "Success", generation=None),), False),
        ((condition("Available", "False", "Success"),), False),
        ((condition("Available", "Unknown", "Success"),), False),
        ((condition("Progressing", "True", "Success"),), False),
        ((), False),
    ],
)
def test_child_is_up_to_date_only_if_available_at_its_current_generation(
    conditions: tuple[dict[str, Any], ...], expected: bool
) -> None:
    assert is_up_to_date(korc(*conditions)) is expected


@pytest.mark.row("K01")
@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        (stopped("no", "InvalidConfiguration"), "no"),
        (stopped("no", "UnrecoverableError"), "no"),
        (stopped("", "UnrecoverableError"), ""),
        (stopped("no", generation=STALE), None),
        (stopped("no", generation=None), None),
        ((condition("Progressing", "True", "TransientError", "no"),), None),
        ((condition("Progressing", "True", "Progressing", "no"),), None),
        ((condition("Progressing", "False", "Success", "no"),), None),
        ((condition("Available", "False", "InvalidConfiguration", "no"),), None),
        ((), None),
    ],
)
def test_terminal_error_counts_only_at_the_current_generation(
    conditions: tuple[dict[str, Any], ...], expected: str | None
) -> None:
    assert terminal_error(korc(*conditions)) == expected


@pytest.mark.row("K01")
@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        ((AVAILABLE, SUCCESS), ImportResult.RESOLVED),
        (stopped(AMBIGUOUS), ImportResult.RESOLVED),
        (stopped(AMBIGUOUS, generation=STALE), ImportResult.PENDING),
        (stopped("invalid configuration: no such cloud"), ImportResult.PENDING),
        (stopped("the resource has been deleted", "UnrecoverableError"), ImportResult.PENDING),
        (ABSENT, ImportResult.ABSENT),
        ((condition("Available", "False", "Progressing", f"{PENDING}\nand more"),), ImportResult.ABSENT),
        ((condition("Available", "True", "Progressing", PENDING, generation=STALE),), ImportResult.PENDING),
        ((condition("Available", "Unknown", "Progressing", PENDING),), ImportResult.PENDING),
        ((condition("Progressing", "True", "Progressing", PENDING),), ImportResult.PENDING),
        ((condition("Available", "False", "Progressing", PENDING.lower()),), ImportResult.PENDING),
        (
            (condition("Available", "False", "Progressing", "Waiting for Domain/cp-domain-default to be ready"),),
            ImportResult.PENDING,
        ),
        ((condition("Available", "False", "TransientError", "connection refused"),), ImportResult.PENDING),
        ((), ImportResult.PENDING),
    ],
)
def test_probe_state_is_read_from_its_conditions(
    conditions: tuple[dict[str, Any], ...], expected: ImportResult
) -> None:
    assert read_probe(korc(*conditions)) is expected


def test_a_probe_that_has_an_id_has_found_something() -> None:
    """K-ORC refuses to report a resource with a long description, so no condition follows."""
    assert read_probe(korc(id_="s-1")) is ImportResult.RESOLVED
    vanished = stopped("resource has been deleted from OpenStack", "UnrecoverableError")
    assert read_probe(korc(*vanished, id_="s-1")) is ImportResult.PENDING


@pytest.mark.row("K01")
@pytest.mark.parametrize(
    ("status", "message", "age", "expected"),
    [
        ("False", PENDING, 121, True),
        ("False", PENDING, 120, False),
        ("False", PENDING, 5, False),
        ("True", PENDING, 1000, False),
        ("Unknown", PENDING, 1000, False),
        ("False", "Waiting for Domain/x to be ready", 1000, False),
    ],
)
def test_import_counts_as_stalled_after_waiting_two_minutes_for_its_resource(
    status: str, message: str, age: int, expected: bool
) -> None:
    since = NOW - timedelta(seconds=age)
    assert is_import_stalled(korc(condition("Available", status, "Progressing", message, since=since)), NOW) is expected


@pytest.mark.row("K01")
def test_import_without_a_timed_condition_never_counts_as_stalled() -> None:
    assert not is_import_stalled(korc(), NOW)
    silent = {"type": "Available", "status": "False", "message": PENDING}
    assert not is_import_stalled(korc(silent), NOW), "without a time there is no age"


def test_message_of_progressing_is_preferred_to_that_of_available() -> None:
    two = (condition("Available", "False", "", "second"), condition("Progressing", "True", "", "first"))
    assert latest_message(korc(*two)) == "first"
    assert latest_message(korc(two[0])) == "second"
    assert latest_message(korc(condition("Progressing", "True"), two[0])) == "second"
    assert "not reported" in latest_message(korc())


CLASSES = [
    ("No suitable endpoint could be found in the service catalog.", "CatalogEndpointMismatch"),
    ("You are not authorized to perform identity:create_application_credential", "CredentialDrift"),
    ("tls: failed to verify certificate: x509: certificate signed by unknown authority", "TLSVerificationFailed"),
    ("Expected HTTP 201 but got 401", "AuthenticationFailed"),
    ("Unauthorized", "AuthenticationFailed"),
    ("lookup keystone.example: no such host", "EndpointUnreachable"),
    ("connection refused", "EndpointUnreachable"),
    ("dial tcp 10.0.0.1:5000", "EndpointUnreachable"),
    ("read: i/o timeout", "EndpointUnreachable"),
    ('Post "https://keystone.example/v3/users/7a401c": EOF', "EndpointUnreachable"),
]


@pytest.mark.row("K02")
@pytest.mark.parametrize(("message", "reason"), CLASSES)
def test_each_known_error_text_maps_to_its_reason(message: str, reason: str) -> None:
    assert classify_error(message) == reason
    assert classify_error(f"before: {message}, after") == reason


@pytest.mark.row("K02")
@pytest.mark.parametrize("upper", range(len(CLASSES)))
def test_message_that_matches_two_error_patterns_gets_the_reason_of_the_first(upper: int) -> None:
    for lower in range(upper + 1, len(CLASSES)):
        assert classify_error(f"{CLASSES[lower][0]} {CLASSES[upper][0]}") == CLASSES[upper][1]
        assert classify_error(f"{CLASSES[upper][0]} {CLASSES[lower][0]}") == CLASSES[upper][1]


@pytest.mark.row("K02")
@pytest.mark.parametrize(
    "message",
    [
        "",
        "Waiting for Domain/x to be ready",
        "X509",
        "unauthorized",
        "Connection Refused",
        "DIAL TCP",
        "I/O timeout",
        "40 1",
    ],
)
def test_unknown_error_text_has_no_reason(message: str) -> None:
    assert classify_error(message) is None


@pytest.mark.row("K02")
@pytest.mark.parametrize(("message", "reason"), CLASSES[1:])
def test_classified_message_is_the_url_followed_by_korcs_text(message: str, reason: str) -> None:
    text = f'  {message}\n\twith "quotes" and ünïcode  '
    child = korc(condition("Progressing", "True", "TransientError", text))
    assert classify_wait(plane(external=URL), (child,)) == (reason, f"{URL}: {text}")


@pytest.mark.row("K02")
def test_catalog_mismatch_message_names_interface_region_and_their_fields() -> None:
    child = korc(condition("Progressing", "True", "TransientError", CLASSES[0][0]))
    found = classify_wait(plane(external=URL), (child,))
    assert found is not None
    reason, message = found
    assert reason == "CatalogEndpointMismatch"
    assert message.startswith(f"{URL}: {CLASSES[0][0]}")
    for part in ("'public'", "'RegionOne'", "external.endpointType", "spec.region"):
        assert part in message


@pytest.mark.row("K02")
def test_first_child_and_condition_with_a_known_error_decide_the_reason() -> None:
    refused = condition("Progressing", "True", "TransientError", "connection refused")
    denied = condition("Available", "False", "TransientError", "but got 401")
    quiet = korc(condition("Progressing", "True", "Progressing", "Waiting for Domain/x to be ready"))
    external = plane(external=URL)
    assert (classify_wait(external, (korc(refused), korc(denied))) or ("",))[0] == "EndpointUnreachable"
    assert (classify_wait(external, (korc(denied), korc(refused))) or ("",))[0] == "AuthenticationFailed"
    assert (classify_wait(external, (korc(refused, denied),)) or ("",))[0] == "EndpointUnreachable"
    assert (classify_wait(external, (korc(denied, refused),)) or ("",))[0] == "AuthenticationFailed"
    assert (classify_wait(external, (quiet, korc(denied))) or ("",))[0] == "AuthenticationFailed"
    assert classify_wait(external, (quiet,)) is None
    assert classify_wait(external, ()) is None


@pytest.mark.row("K02")
def test_up_to_date_child_gives_no_error_reason() -> None:
    """One that is Available for an older generation, or while a change of it fails, is not up to date."""
    assert classify_wait(plane(external=URL), (korc(AVAILABLE, SUCCESS),)) is None
    failing = condition("Progressing", "True", "TransientError", "connection refused")
    stale = condition("Available", "True", "Success", generation=STALE)
    for available in (AVAILABLE, stale):
        assert classify_wait(plane(external=URL), (korc(available, failing),)) is not None


def test_no_error_gets_a_specific_reason_on_a_managed_plane() -> None:
    for message, _ in CLASSES:
        assert classify_wait(plane(), (korc(condition("Progressing", "True", "TransientError", message)),)) is None


@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        (stopped(REFUSED), True),
        (stopped("lookup k: no such host"), True),
        (stopped("Post: i/o timeout"), True),
        (stopped(REFUSED, "UnrecoverableError"), False),
        (stopped(UNSEEN, "UnrecoverableError"), True),
        (stopped(UNSEEN), True),
        (stopped(UNSEEN, "UnrecoverableError", generation=STALE), False),
        (stopped("found more than one matching role assignment after creation", "UnrecoverableError"), False),
        (stopped("role assignment has been deleted from OpenStack", "UnrecoverableError"), False),
        (stopped(f"{REFUSED} x509"), True),
        (stopped(f"{REFUSED} 401"), True),
        (stopped('updating resource: Patch "https://keystone.example/v3/endpoints/7a401c": EOF'), True),
        (stopped('updating resource: Patch "https://keystone.example/v3/endpoints/7a409c": EOF'), True),
        (stopped("Unable to re-authenticate: Expected HTTP response code [201], but got 401 instead: {}"), True),
        (stopped("Expected HTTP 201 but got 409"), False),
        (stopped("Expected HTTP 201 but got 501"), False),
        (stopped("Expected HTTP 201 but got 400"), False),
        (stopped("Unable to re-authenticate: Expected HTTP 201 but got 503"), True),
        (stopped("invalid configuration: bad name"), True),
        (stopped(REFUSED, generation=STALE), False),
        ((condition("Progressing", "True", "TransientError", REFUSED),), False),
        ((condition("Available", "False", "InvalidConfiguration", REFUSED),), False),
        ((), False),
    ],
)
def test_terminal_korc_error_counts_as_retryable_unless_keystone_rejected_the_request(
    conditions: tuple[dict[str, Any], ...], expected: bool
) -> None:
    assert stopped_on_transient_error(korc(*conditions)) is expected


def offset_of(uid: str) -> float:
    """30 s x (first four bytes of sha256(child UID), big-endian) / 2^32."""
    return 30 * int(hashlib.sha256(uid.encode()).hexdigest()[:8], 16) / 2**32


def stamped(text: str) -> Any:
    return korc(*stopped(), annotations={UNLATCHED_AT: text})


def test_terminal_error_may_be_cleared_again_after_30_seconds_plus_the_childs_jitter() -> None:
    """30 s and the child's offset, which is some seconds here, so that the test would notice its absence."""
    pause = 30 + offset_of("0c7f6f0e-5d0b-4a53-8bd8-1a0e1a1b2c3d")
    assert 31 < pause < 59
    for age, due in ((0, False), (30.5, False), (pause - 0.1, False), (pause + 0.1, True), (3600, True)):
        stamp = NOW - timedelta(seconds=age)
        assert is_forced_retry_due(stamped(stamp.isoformat()), Observed(now=NOW)) is due, age
        assert is_forced_retry_due(stamped(stamp.isoformat().replace("+00:00", "Z")), Observed(now=NOW)) is due, age


@pytest.mark.parametrize(
    "text",
    [
        "",
        "yesterday",
        "2026-13-01T00:00:00Z",
        "2026-11-30T12:00:00",
        "1796083200",
        "2026-11-30T12:00:01Z",
        "2099-01-01T00:00:00Z",
    ],
)
def test_terminal_error_may_be_cleared_if_its_last_clearing_time_is_empty_invalid_or_future(text: str) -> None:
    """Absent, unparsable (RFC 3339 has a zone), or in the future."""
    assert is_forced_retry_due(stamped(text), Observed(now=NOW))


def test_terminal_error_that_was_never_cleared_before_may_be_cleared_at_once() -> None:
    assert is_forced_retry_due(korc(*stopped()), Observed(now=NOW))


def test_pause_between_clearings_of_a_terminal_error_differs_per_child() -> None:
    for uid in ("a", "b", "c"):
        pause = 30 + offset_of(uid)
        for age, due in ((pause - 0.1, False), (pause + 0.1, True)):
            child = stamped((NOW - timedelta(seconds=age)).isoformat())
            child = child.model_copy(update={"metadata": child.metadata.model_copy(update={"uid": uid})})
            assert is_forced_retry_due(child, Observed(now=NOW)) is due, (uid, age)
    assert len({round(offset_of(uid)) for uid in ("a", "b", "c")}) == 3


def test_count_of_cleared_terminal_errors_resets_after_hours_without_a_clearing() -> None:
    for age, before, after in ((60, "2", "3"), (7300, "250", "251"), (4 * 3600, "2", "1"), (60, "many", "2")):
        marks = {UNLATCHED_AT: (NOW - timedelta(seconds=age)).isoformat(), CLEARINGS.count_key: before}
        assert CLEARINGS.with_another(korc(annotations=marks), NOW)[CLEARINGS.count_key] == after
    assert CLEARINGS.with_another(korc(), NOW) == {
        "c5c3.io/korc-transport-unlatched-at": "2026-11-30T12:00:00Z",
        "c5c3.io/korc-transport-unlatches": "1",
    }


def test_time_of_a_terminal_error_is_its_conditions_transition_time() -> None:
    since = NOW - timedelta(minutes=7)
    assert reported_at(korc(*stopped(since=since))) == since
    assert reported_at(korc()) is None
