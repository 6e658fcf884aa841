"""The doctor fails for what the installation lacks, and not for a tenant's mistakes."""

from datetime import UTC, datetime, timedelta

import pytest
from rich.console import Console

from activities.api.kubernetes import kinds
from activities.api.planes.controlplane import ControlPlane
from worker.cli.cluster.orders import order_of
from worker.cli.doctor import orders, systems
from worker.cli.doctor.check import Diagnosis
from worker.cli.doctor.doctor import print_report

DATABASE = {"clusterRef": {"name": "mariadb"}, "credentialsMode": "Dynamic"}
INFRASTRUCTURE = {"database": DATABASE, "messaging": {"clusterRef": {"name": "rabbitmq"}}}
KEYSTONE_ONLY = {"services": {"keystone": {"mode": "External"}}}


def plane(spec):
    spec = {**spec, "namespaceAssignments": [{"namespace": "books"}]}
    return ControlPlane.model_validate({"metadata": {"name": "mine", "namespace": "my-cloud"}, "spec": spec})


def order(kind, namespace="books", conditions=(), **meta):
    raw = {
        "metadata": {"name": "one", "namespace": namespace, **meta},
        "spec": {"controlPlaneRef": {"name": "mine", "namespace": "my-cloud"}},
        "status": {"conditions": list(conditions)},
    }
    return order_of(kind, "management", raw)


@pytest.mark.parametrize("kind", [kinds.MARIADB_DATABASE, kinds.RABBITMQ_VHOST])
def test_missing_operator_is_a_failure_only_for_an_order_that_its_plane_admits(kind):
    def fails(one, *planes):
        checks = systems.checks(systems.OPTIONAL, systems.allowed_orders([one], planes))
        return any(check.state.value == "fail" for check in checks)

    offering = plane({"infrastructure": INFRASTRUCTURE})
    assert fails(order(kind), offering)
    assert not fails(order(kind), plane(KEYSTONE_ONLY))
    assert not fails(order(kind, "unassigned"), offering)
    assert not fails(order(kind))


def test_korc_without_roles_has_its_own_warning_and_the_unneeded_systems_share_one(capsys):
    diagnosis = Diagnosis(healthy=True, checks=systems.checks(systems.OPTIONAL - {kinds.KORC_KEYSTONE_GROUP}, []))
    print_report(Console(width=200), diagnosis)
    roles, remedy, optional, _, counts = capsys.readouterr().out.splitlines()
    assert "ordered users and credentials cannot access any project" in roles
    assert "K-ORC with the RoleAssignment CRD" in remedy
    assert "(no order needs them): External Secrets, cert-manager, mariadb-operator, RabbitMQ" in optional
    assert counts.startswith("0 fail, 2 warn")

    print_report(Console(width=200), diagnosis, everything=True)
    assert "0 fail, 5 warn" in capsys.readouterr().out
    assert [list(check) for check in diagnosis.model_dump()["checks"]] == [
        ["area", "state", "text", "remedy", "skipped"]
    ] * 5


@pytest.mark.parametrize(
    ("type_", "reason", "state"),
    [
        ("UserReady", "Deleting", "fail"),
        ("UserReady", "ReferencedByRoleAssignments", "warn"),
        ("Ready", "Paused", "warn"),
    ],
)
def test_long_deletion_is_a_failure_unless_its_tenant_holds_it(type_, reason, state):
    deleted = order(
        kinds.KEYSTONE_USER,
        conditions=[{"type": type_, "status": "False", "reason": reason, "message": ""}],
        deletionTimestamp=(datetime.now(UTC) - timedelta(hours=1)).isoformat(),
        finalizers=["c5c3.io/keystoneuser-teardown"],
    )
    assert [check.state.value for check in orders.check_stuck_deletions([deleted], 600)] == [state]
