"""Exactly the fields that a decision reads count as changes."""

import copy
from collections.abc import Callable
from typing import Any

import pytest

from activities.keystone.logins.passwords import GENERATION
from tests.support.watcher.objects import Object, child, order, part, plane, ready, secret, service, with_condition
from watcher import changes

FACTS: dict[str, Callable[[Object], object]] = {
    "order": changes.order_facts,
    "plane": changes.plane_facts,
    "child": changes.korc_child_facts,
    "user": changes.korc_user_facts,
    "delivery": changes.secret_sync_facts,
    "secret": changes.secret_facts,
}
MADE: dict[str, Object] = {
    "order": ready(order(labels={"a": "b"}, annotations={"c5c3.io/x": "1"}, finalizers=["f"])),
    "plane": plane(annotations={"c5c3.io/x": "1"}),
    "child": child(status="False"),
    "user": with_condition(part("u", of=service(), annotations={GENERATION: "1"}), "Available", "True",
                           resource={"name": "images", "appliedPasswordRef": "p-password-v1"}),
    "delivery": with_condition(part("d", of=service(), annotations={"a": "b"}), "Ready", "True",
                               syncedResourceVersion="1-a"),
    "secret": secret("s", of=service()),
}  # fmt: skip


def put(found: Object, path: str, value: Any) -> Object:
    changed = copy.deepcopy(found)
    *parents, last = path.split("/")
    at: Any = changed
    for step in parents:
        at = at[int(step)] if isinstance(at, list) else at.setdefault(step, {})
    at[last] = value
    return changed


@pytest.mark.parametrize(
    ("kind", "path", "value", "changed"),
    [
        ("order", "metadata/generation", 2, True),
        ("order", "metadata/uid", "other", True),
        ("order", "metadata/labels", {"a": "c"}, True),
        ("order", "metadata/annotations", {"c5c3.io/paused": "true"}, True),
        ("order", "metadata/deletionTimestamp", "2026-11-30T00:00:00Z", True),
        ("order", "metadata/finalizers", [], False),
        ("order", "metadata/resourceVersion", "99", False),
        ("order", "metadata/managedFields", [{"manager": "x"}], False),
        ("order", "status/observedGeneration", 1, False),
        ("order", "status/conditions/0/status", "False", False),
        ("plane", "metadata/generation", 2, True),
        ("plane", "metadata/annotations", {"c5c3.io/paused": "true"}, True),
        ("plane", "metadata/deletionTimestamp", "2026-11-30T00:00:00Z", True),
        ("plane", "status/conditions/0/status", "False", True),
        ("plane", "status/conditions/0/message", "words", False),
        ("plane", "status/endpoint", "words", False),
        ("plane", "metadata/labels", {"a": "c"}, False),
        ("child", "metadata/uid", "other", True),
        ("child", "metadata/generation", 2, True),
        ("child", "metadata/labels", {}, True),
        ("child", "metadata/ownerReferences", [{"name": "x"}], True),
        ("child", "metadata/deletionTimestamp", "2026-11-30T00:00:00Z", True),
        ("child", "status/id", "1234", True),
        ("child", "status/conditions/0/status", "True", True),
        ("child", "status/conditions/0/reason", "Success", True),
        ("child", "status/conditions/0/message", "words", True),
        ("child", "status/conditions/0/observedGeneration", 2, True),
        ("child", "status/conditions/0/lastTransitionTime", "2026-11-30T00:00:00Z", False),
        ("child", "metadata/annotations", {"a": "b"}, False),
        ("child", "metadata/finalizers", ["f"], False),
        ("child", "status/resource", {"name": "x"}, False),
        ("child", "status/resource", {"userID": "x"}, True),
        ("user", "metadata/generation", 2, True),
        ("user", "metadata/deletionTimestamp", "2026-11-30T00:00:00Z", True),
        ("user", "metadata/labels", {}, True),
        ("user", "status/id", "1234", True),
        ("user", "status/conditions/0/status", "False", True),
        ("user", "status/resource", {"appliedPasswordRef": "p-password-v2"}, True),
        ("user", "status/resource", {"name": "other", "appliedPasswordRef": "p-password-v1"}, False),
        ("user", "metadata/annotations", {GENERATION: ""}, True),
        ("user", "metadata/annotations", {}, True),
        ("user", "metadata/annotations", {GENERATION: "7", "c5c3.io/korc-transport-unlatched-at": "now"}, False),
        ("delivery", "metadata/uid", "other", True),
        ("delivery", "metadata/generation", 2, True),
        ("delivery", "metadata/deletionTimestamp", "2026-11-30T00:00:00Z", True),
        ("delivery", "metadata/labels", {}, True),
        ("delivery", "metadata/annotations", {"a": "c"}, True),
        ("delivery", "metadata/ownerReferences", [{"name": "x"}], True),
        ("delivery", "metadata/finalizers", ["f"], False),
        ("delivery", "metadata/resourceVersion", "99", False),
        ("delivery", "status/syncedResourceVersion", "1-b", True),
        ("delivery", "status/conditions/0/status", "False", True),
        ("delivery", "status/conditions/0/reason", "Errored", True),
        ("delivery", "status/conditions/0/message", "words", True),
        ("delivery", "status/conditions/0/lastTransitionTime", "2026-11-30T00:00:00Z", False),
        ("delivery", "status/refreshTime", "2026-11-30T00:00:00Z", False),
        ("secret", "metadata/uid", "other", True),
        ("secret", "metadata/resourceVersion", "8", True),
        ("secret", "metadata/deletionTimestamp", "2026-11-30T00:00:00Z", True),
    ],
)
def test_only_fields_that_a_decision_reads_count_as_changes(kind: str, path: str, value: object, changed: bool) -> None:
    facts, before = FACTS[kind], MADE[kind]
    after = put(before, path, value)
    assert (changes.digest(facts(before)) != changes.digest(facts(after))) is changed


@pytest.mark.parametrize(
    ("found", "converged"),
    [
        (ready(order()), True),
        (order(), False),
        (ready(order(), "False"), False),
        (ready(order(generation=2)), False),
        (ready(order(deletionTimestamp="2026-11-30T00:00:00Z")), False),
    ],
)
def test_order_is_converged_only_if_ready_at_its_current_generation(found: Object, converged: bool) -> None:
    assert changes.is_order_converged(found) is converged


LEAVING: Any = {"deletionTimestamp": "2026-11-30T00:00:00Z"}


@pytest.mark.parametrize(
    ("found", "well"),
    [
        (with_condition(part("endpoint"), "Available", "True"), True),
        (with_condition(part("endpoint", generation=7), "Available", "True"), True),
        (with_condition(part("endpoint", **LEAVING), "Available", "True"), False),
        (with_condition(part("endpoint"), "Available", "False"), False),
        (with_condition(part("endpoint"), "Progressing", "True"), False),
        (put(with_condition(part("endpoint"), "Available", "True"), "metadata/generation", 2), False),
        (part("endpoint"), False),
        (put(part("role"), "spec/managementPolicy", "unmanaged"), False),
        (put(with_condition(part("role"), "Available", "True"), "spec/managementPolicy", "unmanaged"), True),
        (
            put(with_condition(part("role", **LEAVING), "Available", "True"), "spec/managementPolicy", "unmanaged"),
            False,
        ),
        (put(part("user-probe"), "spec/managementPolicy", "unmanaged"), True),
        (put(part("user-probe", **LEAVING), "spec/managementPolicy", "unmanaged"), True),
        (put(part("a-probe"), "spec/managementPolicy", "managed"), False),
    ],
)
def test_child_is_healthy_only_if_available_current_and_not_being_deleted(found: Object, well: bool) -> None:
    assert changes.is_korc_child_healthy(found) is well


@pytest.mark.parametrize(
    ("found", "delivered"),
    [
        (with_condition(part("backup"), "Ready", "True"), True),
        (with_condition(part("backup"), "Ready", "False"), False),
        (with_condition(part("backup"), "Deleted", "True"), False),
        (with_condition(part("backup", **LEAVING), "Ready", "True"), False),
        (part("backup"), False),
    ],
)
def test_delivery_object_counts_as_delivered_only_if_ready_and_not_being_deleted(
    found: Object, delivered: bool
) -> None:
    assert changes.is_ready_and_live(found) is delivered


@pytest.mark.parametrize("field", ["uid", "generation", "labels", "annotations", "ownerReferences"])
def test_digest_of_an_object_changes_with_edits_but_not_with_status_updates(field: str) -> None:
    found = with_condition(part("endpoint", annotations={"a": "b"}), "Available", "True")
    assert changes.spec_and_metadata(put(found, f"metadata/{field}", "other")) != changes.spec_and_metadata(found)
    assert changes.spec_and_metadata(put(found, "metadata/resourceVersion", "9")) == changes.spec_and_metadata(found)
    assert changes.spec_and_metadata(put(found, "status", {})) == changes.spec_and_metadata(found)
    assert changes.spec_and_metadata(secret("s", version="8")) != changes.spec_and_metadata(secret("s", version="7"))


def test_child_counts_as_without_status_until_it_has_a_condition_or_is_being_deleted() -> None:
    assert changes.without_status(child())
    assert not changes.without_status(child(status="False"))
    assert not changes.without_status(child(deletionTimestamp="2026-11-30T00:00:00Z"))


@pytest.mark.parametrize("broken", [{}, {"metadata": None}, {"metadata": {}, "status": [], "spec": "x"},
                                    {"metadata": {}, "status": {"conditions": ["x", None]}}])  # fmt: skip
def test_malformed_objects_do_not_raise(broken: Object) -> None:
    for facts in FACTS.values():
        assert changes.digest(facts(broken))
    assert not changes.is_order_converged(broken)


@pytest.mark.parametrize(
    ("status", "reason"), [("False", "Success"), ("True", "TransientError"), ("False", "InvalidConfiguration")]
)
def test_available_child_whose_update_failed_is_not_healthy(status: str, reason: str) -> None:
    found = with_condition(part("endpoint"), "Available", "True")
    found["status"]["conditions"].append({"type": "Progressing", "status": status, "reason": reason})
    assert changes.is_korc_child_healthy(found) is (reason == "Success")
