"""An edit of a plane signals exactly the orders that it changes."""

from typing import Any

import pytest

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KEYSTONE_PROJECT,
    KEYSTONE_ROLE_ASSIGNMENT,
    KEYSTONE_SERVICE,
    KEYSTONE_USER,
    KORC_PROJECT,
    MARIADB_DATABASE,
)
from activities.api.planes.openbao import MISSING_STORES
from tests.support.registry import with_planes
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import (
    Object,
    child,
    order,
    plane,
    plane_with_database,
    ready,
    rejected,
)

SERVED = "project service database far role user"


@pytest.mark.parametrize(
    ("path", "value", "signalled"),
    [
        ("metadata.annotations", {"example.org/heartbeat": "1"}, ""),
        ("metadata.annotations", {"c5c3.io/paused": "true"}, f"{SERVED} frozen unlisted"),
        ("spec.openStackRelease", "2027.1", ""),
        ("spec.namespaceAssignments.2.namespace", "team-b", "frozen"),
        ("spec.namespaceAssignments.2.namespace", "team-*", "frozen"),
        ("spec.namespaceAssignments.2.namespace", "tea-*", ""),
        ("spec.namespaceAssignments.1.namespace", "team-c", "far user"),
        ("spec.namespaceAssignments.0.allowedRoles", ["member"], "role"),
        ("spec.namespaceAssignments.0.quotas", {"compute": {"cores": 1}}, "project"),
        ("spec.namespaceAssignments.1.quotas", {"compute": {"cores": 1}}, ""),
        ("spec.namespaceAssignments.0.projectQuotas", {"project": {}}, "project"),
        ("spec.namespaceAssignments.0.retainProjects", True, "project service"),
        ("spec.quotaEndpoints", {"compute": "https://nova.example.org/v2.1"}, "project"),
        ("spec.korc.serviceRegistrations.allowedNamespaces", ["team-b", "team-a"], "unlisted"),
        ("spec.services", {"glance": {"namespace": {"name": "team-b"}}}, "unlisted"),
        ("spec.services", {"keystone": {"publicEndpoint": "https://keystone.example.org/v3"}}, "user"),
        ("spec.services", {"keystone": {"mode": "External"}}, SERVED),
        ("spec.region", "Two", "project service role user"),
        ("spec.secretStoreRef", {"name": "other"}, "service database far user"),
        ("spec.infrastructure.publishedDatabaseEndpoint", "db.example.org:3306", "far"),
        ("spec.infrastructure.database.tls", {"mode": "verify-ca"}, "database far"),
        ("status.conditions.0.status", "False", "project service role user"),
        ("status.conditions.1.status", "False", "database far"),
        ("spec.region", ["malformed"], SERVED),
    ],
)
def test_plane_edit_and_its_reversal_signal_exactly_the_affected_orders(
    path: str, value: object, signalled: str
) -> None:
    house, edited = House(), plane_with_database(2)
    house.handler(CONTROL_PLANE).on_list_page([plane_with_database(1)])
    house.handler(KEYSTONE_PROJECT).on_list_page(
        [order("project"), order("frozen", "team-b"), order("other", plane="x")]
    )
    house.handler(KEYSTONE_SERVICE).on_list_page([order("service"), order("unlisted", "team-b")])
    house.handler(MARIADB_DATABASE).on_list_page([order("database")])
    house.handler(MARIADB_DATABASE, "edge-1").on_list_page([order("far")])
    house.handler(KEYSTONE_USER, "edge-1").on_list_page([order("user")])
    house.handler(KEYSTONE_ROLE_ASSIGNMENT).on_list_page([order("role")])
    *parents, field = path.split(".")
    inner: Any = edited
    for each in parents:
        inner = inner[int(each) if each.isdigit() else each]
    inner[field] = value
    for version in (edited, plane_with_database(3)):
        house.handler(CONTROL_PLANE).on_event("MODIFIED", version)
        assert {ref.name for ref in house.changed()} == set(signalled.split())


def test_only_the_first_assignment_of_a_namespace_affects_its_orders() -> None:
    def with_roles(generation: int, *entries: str) -> Object:
        found = plane(generation=generation)
        found["spec"]["namespaceAssignments"] = [{"namespace": "team-a", "allowedRoles": [each]} for each in entries]
        return found

    house = House()
    planes = house.handler(CONTROL_PLANE)
    planes.on_list_page([with_roles(1, "reader")])
    house.handler(KEYSTONE_ROLE_ASSIGNMENT).on_list_page([order("role")])
    planes.on_event("MODIFIED", with_roles(2, "reader", "member"))
    assert not house.changed()
    planes.on_event("MODIFIED", with_roles(3, "member", "reader"))
    assert {ref.name for ref in house.changed()} == {"role"}


@pytest.mark.parametrize(
    "fields", [{"quotas": {"compute": {"cores": 1}}}, {"projectQuotas": {"project": {"compute": {"cores": 1}}}}]
)
def test_url_for_quotas_signals_only_the_projects_that_have_quotas_in_that_service(fields) -> None:
    house = House()
    planes = house.handler(CONTROL_PLANE)
    planes.on_list_page([plane(generation=1)])
    house.handler(KEYSTONE_PROJECT).on_list_page([order("project")])
    house.handler(KEYSTONE_USER).on_list_page([order("user")])
    urls = {}
    for generation, (service, signalled) in enumerate([("network", 1), ("volume", 0), ("compute", 1)], start=2):
        edited = plane(generation=generation)
        urls = {**urls, service: "https://example.org"}
        entry = {"namespace": "team-a", **fields}
        edited["spec"] |= {"namespaceAssignments": [entry], "quotaEndpoints": urls}
        planes.on_event("MODIFIED", edited)
        assert [ref.name for ref in house.changed()] == ["project"] * signalled


def external(name: str = "cp", mode: str = "External", **meta: object) -> Object:
    found = plane(name, **meta)
    found["spec"]["services"] = {"keystone": {"mode": mode}}
    return ready(found)


def test_only_the_external_planes_of_served_namespaces_are_signalled() -> None:
    house = House(with_planes(["openstack"]))
    planes = house.handler(CONTROL_PLANE)
    planes.on_list_page([])
    theirs = external("theirs", finalizers=["c5c3.io/orc-teardown"])
    for found in (external(), external("managed", "Managed"), external("elsewhere", namespace="other"), theirs):
        planes.on_event("ADDED", found)
    assert {ref.workflow_id for ref in house.changed()} == {"ControlPlane:openstack/cp"}
    planes.on_event("MODIFIED", external(finalizers=["c5c3.io/orc-teardown"]))
    (taken_over,) = house.changed()
    assert not house.index.is_ready(taken_over)


def test_a_served_plane_is_signalled_once_when_a_child_meets_a_refused_login() -> None:
    house = House(with_planes(["openstack"]))
    house.handler(CONTROL_PLANE).on_list_page([external()])
    house.index.record_plane(("openstack", "cp"), external())
    house.handler(KEYSTONE_PROJECT).on_list_page([order()])
    for body, signalled in (
        (rejected(child()), {"cp"}),
        (rejected(child()), set()),
        (child(status="True"), set()),
        (rejected(child()), {"cp"}),
    ):
        house.handler(KORC_PROJECT).on_event("MODIFIED", body)
        assert {ref.name for ref in house.changed()} - {"reporting"} == signalled


def test_the_orders_that_log_in_are_signalled_when_a_served_plane_has_recorded_another_login() -> None:
    house = House()
    versions = []
    for login in ("first.", "second.", f"second. {MISSING_STORES} 7 still to be written."):
        found = plane()
        found["spec"]["services"] = {"keystone": {"mode": "External"}}
        found["status"]["conditions"][0]["message"] = f"Orders use the verified admin credential {login}"
        versions.append(found)
    planes = house.handler(CONTROL_PLANE)
    planes.on_list_page([versions[0]])
    house.handler(KEYSTONE_USER).on_list_page([order("user")])
    house.handler(MARIADB_DATABASE).on_list_page([order("database")])
    planes.on_event("MODIFIED", versions[1])
    assert {ref.name for ref in house.changed()} == {"user"}
    planes.on_event("MODIFIED", versions[2])
    assert not house.changed(), "the stores of other namespaces concern no order"
