"""Ownership of an object, and whether an apply would change it."""

from dataclasses import replace
from typing import Any

import pytest

from activities.api.children.naming import ownership_labels
from activities.api.children.ownership import OwnershipMarks, build_owner_references, describe_foreign_child, includes
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, KORC_PROJECT, SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.delivery.secret import marks_with_delivered_secret
from tests.support.things import order

OURS = ownership_labels(order())
PREFIX = "reporting-fa5e0ba7-project-"
MARKS = OwnershipMarks(
    labels=OURS, prefix=PREFIX, unprefixed_children=((EXTERNAL_SECRET, "reporting-credentials"),), owner_uid="uid-1"
)


def meta(labels: dict[str, str], name: str = f"{PREFIX}project", owner: str = "", controller: bool = True) -> Meta:
    owners = ({"uid": owner, "controller": controller},) if owner else ()
    return Meta(name=name, labels=labels, owner_references=owners)


def test_an_object_is_ours_by_all_its_labels() -> None:
    assert MARKS.owns(meta(OURS))
    assert MARKS.owns(meta({**OURS, "app": "x"}))
    for key in OURS:
        assert not MARKS.owns(meta({k: v for k, v in OURS.items() if k != key})), f"without {key}"
        assert not MARKS.owns(meta({**OURS, key: "other"}))
    assert not MARKS.owns(meta({}))


def test_an_object_is_ours_by_its_controller_reference() -> None:
    assert MARKS.owns(meta({}, owner="uid-1"))
    assert not MARKS.owns(meta({}, owner="uid-2"))
    assert not MARKS.owns(meta({}, owner="uid-1", controller=False))
    nobodys = replace(MARKS, owner_uid="")
    assert not nobodys.owns(meta({}, owner="uid-1"))


def test_order_on_a_target_cluster_owns_nothing_but_its_secret_by_a_reference() -> None:
    far = marks_with_delivered_secret("user", order(cluster="edge-1"), "uid-1")
    assert far.owns(meta(far.labels))
    assert far.owns(meta({}, "reporting-credentials", owner="uid-1"))
    assert not far.owns(meta({}, owner="uid-1"))
    assert not far.owns(Meta(name=f"{far.prefix}user", owner_references=({"kind": "Namespace", "uid": "n"},)))


def test_same_named_order_elsewhere_does_not_own_our_objects() -> None:
    for other in (order(cluster="edge-1"), order(namespace="team-b"), order("reporting2")):
        assert not MARKS.owns(meta(ownership_labels(other)))
        assert not replace(MARKS, labels=ownership_labels(other)).owns(meta(OURS))


def test_restored_delivered_secret_is_ours_by_its_labels() -> None:
    """A restored object has no owner references. An object with another controller is foreign."""
    beside = {key: value for key, value in OURS.items() if not key.endswith("-cluster")}
    marks = replace(MARKS, delivered_secret_labels=beside, unprefixed_children=((SECRET, "reporting-credentials"),))
    assert marks.owns(meta(beside, "reporting-credentials"))
    assert not marks.owns(meta(beside, "reporting-credentials", owner="uid-2"))
    assert not marks.owns(meta(beside, f"{PREFIX}project")), "what lies beside the plane has all labels"
    assert not marks.owns(meta({}, "reporting-credentials"))


def test_object_left_with_only_its_namespace_as_owner_is_still_ours() -> None:
    """What CobaltCore made has no labels, and only the namespace is left as its owner."""
    left = Meta(name=f"{PREFIX}backup", owner_references=({"kind": "Namespace", "uid": "n"},))
    assert MARKS.owns(left)
    others = dict.fromkeys(OURS, "another")
    assert not MARKS.owns(left.model_copy(update={"labels": others}))
    controlled = (*left.owner_references, {"uid": "uid-2", "controller": True})
    assert not MARKS.owns(left.model_copy(update={"owner_references": controlled}))


def test_owner_references_include_the_namespace_if_its_uid_is_known() -> None:
    order, *more = build_owner_references("KeystoneService", "team-a", "images", "u-1", "n-1")
    assert (order["controller"], order["blockOwnerDeletion"]) == (True, False)
    assert more == [{"apiVersion": "v1", "kind": "Namespace", "name": "team-a", "uid": "n-1"}]
    assert build_owner_references("KeystoneService", "team-a", "images", "u-1", "") == [order]


def test_cleanup_selects_only_objects_with_both_our_labels_and_a_matching_name() -> None:
    assert MARKS.may_sweep(KORC_PROJECT, meta(OURS))
    assert MARKS.may_sweep(EXTERNAL_SECRET, meta(OURS, "reporting-credentials"))
    assert not MARKS.may_sweep(SECRET, meta(OURS, "reporting-credentials"))
    assert not MARKS.may_sweep(KORC_PROJECT, meta(OURS, "reporting"))
    assert not MARKS.may_sweep(KORC_PROJECT, meta(OURS, f"x{PREFIX}project"))
    assert not MARKS.may_sweep(KORC_PROJECT, meta({}))


def test_message_about_a_foreign_object_names_the_object_and_the_remedy() -> None:
    text = describe_foreign_child(KORC_PROJECT, "openstack", "a")
    for part in ("Project openstack/a", "was not created by this order", "restore its labels"):
        assert part in text


WANTED: dict[str, Any] = {"metadata": {"labels": {"a": "1"}}, "spec": {"ref": {"name": "x"}, "list": [1, 2]}}


@pytest.mark.parametrize(
    ("live", "expected"),
    [
        (WANTED, True),
        ({**WANTED, "status": {}}, True),
        ({"metadata": {"labels": {"a": "1", "b": "2"}}, "spec": {**WANTED["spec"], "more": 1}}, True),
        ({"metadata": {"labels": {"a": "2"}}, "spec": WANTED["spec"]}, False),
        ({"metadata": {"labels": {}}, "spec": WANTED["spec"]}, False),
        ({"metadata": {"labels": {"a": "1"}}, "spec": {"ref": {"name": "y"}, "list": [1, 2]}}, False),
        ({"metadata": {"labels": {"a": "1"}}, "spec": {"ref": None, "list": [1, 2]}}, False),
        ({"metadata": {"labels": {"a": "1"}}, "spec": {"ref": {"name": "x"}, "list": [1, 2, 3]}}, False),
        ({}, False),
    ],
)
def test_live_object_counts_as_matching_only_if_an_apply_would_change_nothing(
    live: dict[str, Any], expected: bool
) -> None:
    assert includes(live, WANTED) is expected


@pytest.mark.parametrize(
    ("live", "wanted", "same"),
    [
        ({"refreshInterval": "1h0m0s"}, {"refreshInterval": "1h"}, True),
        ({"refreshInterval": "60m"}, {"refreshInterval": "1h"}, True),
        ({"refreshInterval": "2h"}, {"refreshInterval": "1h"}, False),
        ({"refreshInterval": "soon"}, {"refreshInterval": "later"}, False),
        ({"refreshInterval": None}, {"refreshInterval": "1h"}, False),
        ({"name": "1h0m0s"}, {"name": "1h"}, False),
    ],
)
def test_equal_durations_match_however_they_are_written(live: Any, wanted: Any, same: bool) -> None:
    assert includes({"spec": live}, {"spec": wanted}) is same


def test_project_name_defaults_to_the_orders_name() -> None:
    reference = {"controlPlaneRef": {"name": "cp"}}
    assert KeystoneProjectSpec.model_validate(reference).effective_name("reporting") == "reporting"
    assert KeystoneProjectSpec.model_validate({**reference, "projectName": ""}).effective_name("a.b") == "a.b"
    named = KeystoneProjectSpec.model_validate({**reference, "projectName": " Bílling X "})
    assert named.effective_name("reporting") == " Bílling X ", "verbatim"
