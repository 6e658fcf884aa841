"""Registration gates: who may register, the conditions of both blocks, and the effect on sweeping."""

from typing import Any

import pytest

from activities.api.orders import gates as shared
from activities.api.orders.conditions import compute_status_patch
from activities.api.orders.verdict import Verdict
from activities.api.planes.controlplane import ControlPlane
from activities.kinds.keystoneservice import gates
from activities.kinds.keystoneservice.blocks import undeclared_block_verdict, was_block_cleaned_up
from activities.kinds.keystoneservice.kind import KIND
from tests.support.registration import order
from tests.support.things import NOW, plane

BOTH: dict[str, Any] = {"catalog": {"serviceType": "image"}, "account": {"project": {"name": "service"}}}


def over(**spec: Any) -> ControlPlane:
    return ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})


def listing(*names: str) -> dict[str, Any]:
    return {"korc": {"serviceRegistrations": {"allowedNamespaces": names}}}


@pytest.mark.row("S06")
@pytest.mark.parametrize(
    ("namespace", "spec", "admitted"),
    [
        ("openstack", {}, True),
        ("team-a", {}, False),
        ("team-a", {"korc": {}}, False),
        ("team-a", listing(), False),
        ("team-a", listing("team-b", "team-a"), True),
        ("team-a", listing("team-"), False),
        ("images", {"services": {"glance": {"namespace": {"name": "images"}}}}, True),
        ("keys", {"services": {"barbican": {"namespace": {"name": "keys"}}}}, True),
        ("kc", {"services": {"keystone": {"namespace": {"name": "kc"}}}}, True),
        ("team-a", {"namespaceAssignments": [{"namespace": "team-a"}]}, False),
    ],
)
def test_consent_admits_only_allowed_namespaces(namespace: str, spec: dict[str, Any], admitted: bool) -> None:
    gate = gates.check_registration_allowed(order(namespace=namespace), "openstack/cp", over(**spec))
    assert (gate is None) is admitted


@pytest.mark.row("S05")
def test_a_refusal_names_the_plane_the_namespace_and_the_field() -> None:
    gate = gates.check_registration_allowed(order(), "openstack/cp", over())
    assert gate is not None
    assert (gate.reason, gate.requeue_after) == ("NamespaceNotAllowed", 10)
    for part in ("openstack/cp", "'team-a'", "spec.korc.serviceRegistrations.allowedNamespaces"):
        assert part in gate.message
    missing = gates.check_registration_allowed(order(), "openstack/cp", None)
    assert missing is not None
    assert (missing.reason, missing.requeue_after) == ("ControlPlaneNotFound", 10)


@pytest.mark.row("S03")
def test_gate_refusal_is_reported_on_catalog_and_account_only_if_they_are_in_the_spec() -> None:
    gate = shared.check_admin_credential(plane(ready=False))
    assert gate is not None
    both = KIND.rejection_verdicts(BOTH, gate)
    assert [(v.type, v.status, v.reason, v.requeue_after) for v in both] == [
        ("CatalogReady", False, "WaitingForAdminCredential", 10),
        ("AccountReady", False, "WaitingForAdminCredential", 10),
    ]
    one = KIND.rejection_verdicts({"account": BOTH["account"]}, gate)
    assert [(v.type, v.status, v.reason) for v in one] == [
        ("CatalogReady", True, "CatalogNotDeclared"),
        ("AccountReady", False, "WaitingForAdminCredential"),
    ]
    assert KIND.undeclared_outcome(BOTH).fields == {}
    assert KIND.undeclared_outcome({"account": BOTH["account"]}).fields == {"catalog": None}


def test_name_too_long_for_a_label_is_reported_as_an_error_of_both_catalog_and_account() -> None:
    gate = shared.check_order_name(order("x" * 64))
    assert gate is not None
    assert [v.reason for v in KIND.rejection_verdicts(BOTH, gate)] == ["CatalogError", "ServiceAccountError"]
    assert shared.check_order_name(order("x" * 63)) is None


# -- whether anything undeclared may be left --------------------------------------------------------------------


def status(*verdicts: Verdict, generation: int = 1) -> dict[str, Any]:
    types = ("CatalogReady", "AccountReady")
    return compute_status_patch({}, generation, types, verdicts, {}, "", NOW) or {}


def verdict(type_: str, status_: bool, reason: str) -> Verdict:
    return Verdict(type=type_, status=status_, reason=reason, message="")


REGISTERED = verdict("CatalogReady", True, "CatalogRegistered")


@pytest.mark.row("S13")
def test_account_counts_as_cleaned_up_only_if_its_condition_is_true_at_the_current_generation() -> None:
    for account, swept in (
        (verdict("AccountReady", True, "AccountProvisioned"), True),
        (undeclared_block_verdict("account"), True),
        (verdict("AccountReady", False, "WaitingForServiceAccounts"), False),
    ):
        assert was_block_cleaned_up(status(REGISTERED, account), 1, "account") is swept
        assert not was_block_cleaned_up(status(REGISTERED, account), 2, "account"), "the spec has changed since"
    assert not was_block_cleaned_up({}, 1, "account")


@pytest.mark.row("S13", "S03")
@pytest.mark.parametrize("reason", ["ControlPlaneNotFound", "NamespaceNotAllowed", "WaitingForAdminCredential"])
def test_account_removed_from_a_frozen_order_does_not_count_as_cleaned_up(reason: str) -> None:
    """The block may have been taken out of the order while the gate was shut: its children are there still."""
    frozen = status(verdict("CatalogReady", False, reason), undeclared_block_verdict("account"))
    assert not was_block_cleaned_up(frozen, 1, "account")
