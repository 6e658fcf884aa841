"""The gates, their order, and the information that they reveal to a tenant."""

import json

import pytest

from activities.api.orders import gates
from activities.api.orders.gates import GateFailure
from tests.support.things import order, plane

KEY = "openstack/cp"


def test_a_cluster_name_that_fits_a_label_passes() -> None:
    assert gates.check_cluster_name(order(cluster="c" * 63)) is None
    assert gates.check_cluster_name(order()) is None


@pytest.mark.parametrize("name", ["c" * 64, "é" * 32])
def test_overlong_cluster_name_is_refused_without_a_requeue(name: str) -> None:
    gate = gates.check_cluster_name(order(cluster=name))
    assert gate is not None
    assert gate.reason == "ClusterNameTooLong"
    assert gate.requeue_after is None
    assert name in gate.message
    assert "63" in gate.message


def test_an_order_name_that_fits_a_label_passes() -> None:
    assert gates.check_order_name(order("n" * 63)) is None


def test_overlong_order_name_is_refused_without_a_requeue() -> None:
    gate = gates.check_order_name(order("n" * 64))
    assert gate is not None
    assert gate.reason == ""
    assert gate.requeue_after is None


def test_an_assigned_namespace_passes_on_exactly_its_cluster() -> None:
    here, there = plane(assigned=(("team-a", ""),)), plane(assigned=(("team-a", "edge-1"),))
    assert gates.check_namespace_assigned(order(), KEY, here) is None
    assert gates.check_namespace_assigned(order(cluster="edge-1"), KEY, there) is None
    assert gates.check_namespace_assigned(order(cluster="edge-1"), KEY, here) is not None
    assert gates.check_namespace_assigned(order(), KEY, there) is not None
    assert gates.check_namespace_assigned(order(cluster="edge-2"), KEY, there) is not None
    assert gates.check_namespace_assigned(order(namespace="team"), KEY, here) is not None


def test_missing_plane_is_reported_on_the_management_cluster() -> None:
    gate = gates.check_namespace_assigned(order(), KEY, None)
    assert gate is not None
    assert gate.reason == "ControlPlaneNotFound"
    assert KEY in gate.message
    assert gate.requeue_after == 10


def test_unassigned_namespace_message_names_the_field_plane_and_cluster() -> None:
    for ref, where in ((order(), "the management cluster"), (order(cluster="edge-1"), "edge-1")):
        gate = gates.check_namespace_assigned(ref, KEY, plane())
        assert gate is not None
        assert gate.reason == "NamespaceNotAssigned"
        assert gate.requeue_after == 60
        for part in ("spec.namespaceAssignments", "team-a", KEY, where):
            assert part in gate.message


def test_on_a_target_cluster_a_missing_plane_looks_exactly_like_a_missing_assignment() -> None:
    """The result reveals neither the plane's other assignments nor its readiness."""
    ref = order(cluster="edge-1")

    def read(gate: GateFailure | None) -> bytes:
        assert gate is not None
        return json.dumps(gate.model_dump(mode="json"), sort_keys=True).encode()

    missing = read(gates.check_namespace_assigned(ref, KEY, None))
    for there in (
        plane(),
        plane(ready=False),
        plane(external="https://keystone.example.com/v3"),
        plane(assigned=(("team-a", ""), ("team-a", "edge-2"), ("team-b", "edge-1"))),
    ):
        assert read(gates.check_namespace_assigned(ref, KEY, there)) == missing
    assert read(gates.check_namespace_assigned(order(), KEY, None)) != read(
        gates.check_namespace_assigned(order(), KEY, plane())
    )


def test_order_waits_while_the_planes_admin_credential_is_not_ready() -> None:
    assert gates.check_admin_credential(plane()) is None
    gate = gates.check_admin_credential(plane(ready=False))
    assert gate is not None
    assert gate.reason == "WaitingForAdminCredential"
    assert KEY in gate.message
    assert gate.requeue_after == 10
