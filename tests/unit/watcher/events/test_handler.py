"""Which orders an event signals, depending on its cluster and on earlier events."""

import pytest

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KEYSTONE_APPLICATION_CREDENTIAL,
    KEYSTONE_PROJECT,
    KEYSTONE_ROLE_ASSIGNMENT,
    KORC_PROJECT,
    RABBITMQ_CLUSTER,
    RABBITMQ_VHOST,
    SECRET,
    Kind,
)
from activities.api.orders.identity import OrderRef, finalizer
from tests.support.watcher.handlers import DELETING, FINALIZER, House
from tests.support.watcher.objects import Object, child, naming, order, plane, ready, ref, secret, with_condition


@pytest.fixture
def house() -> House:
    """Three indexed orders: one on the management cluster, its namesake on a target, and one of another plane."""
    house = House()
    house.handler(KEYSTONE_PROJECT).on_list_page([order(), order("other", plane="cp-ext")])
    house.handler(KEYSTONE_PROJECT, "edge-1").on_list_page([order()])
    for kind in (CONTROL_PLANE, KORC_PROJECT, KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_APPLICATION_CREDENTIAL):
        house.handler(kind).on_list_page([])
    house.changed()
    return house


def test_order_event_signals_that_order_on_its_own_cluster(house: House) -> None:
    house.handler(KEYSTONE_PROJECT, "edge-1").on_event("MODIFIED", order(generation=2))
    assert house.changed() == {ref(cluster="edge-1")}


def test_a_child_signals_the_order_its_labels_name(house: House) -> None:
    handler = house.handler(KORC_PROJECT)
    handler.on_event("ADDED", child("a", status="False"))
    assert house.changed() == {ref()}
    handler.on_event("ADDED", child("b", of=ref(cluster="edge-1"), status="False"))
    assert house.changed() == {ref(cluster="edge-1")}
    handler.on_event("DELETED", child("b", of=ref(cluster="edge-1"), status="False"))
    assert house.changed() == {ref(cluster="edge-1")}


@pytest.mark.parametrize(
    "labels",
    [
        {},
        {"c5c3.io/keystoneproject-name": "reporting", "c5c3.io/keystoneproject-namespace": "team-a"},
        {"c5c3.io/keystoneproject-name": "", "c5c3.io/keystoneproject-namespace": "team-a",
         "c5c3.io/keystoneproject-cluster": ""},
        {"c5c3.io/keystoneproject-name": "reporting", "c5c3.io/keystoneproject-namespace": "",
         "c5c3.io/keystoneproject-cluster": ""},
        None,
    ],
)  # fmt: skip
def test_child_without_all_three_labels_signals_no_order(house: House, labels: dict[str, str] | None) -> None:
    house.handler(KORC_PROJECT).on_event("ADDED", child(status="True", labels=labels))
    assert house.changed() == set()


def test_a_child_that_changes_its_labels_signals_both_orders(house: House) -> None:
    handler = house.handler(KORC_PROJECT)
    handler.on_event("ADDED", child(status="True"))
    house.changed()
    handler.on_event("MODIFIED", child(of=ref("other"), status="True"))
    assert house.changed() == {ref(), ref("other")}


def test_creation_of_a_child_signals_nothing_but_its_first_status_does(house: House) -> None:
    handler = house.handler(KORC_PROJECT)
    handler.on_event("ADDED", child())
    assert house.changed() == set()
    handler.on_event("MODIFIED", child(status="False"))
    assert house.changed() == {ref()}
    handler.on_event("MODIFIED", child(status="False", resourceVersion="8", annotations={"a": "b"}))
    assert house.changed() == set()


@pytest.mark.parametrize("kind", [KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_APPLICATION_CREDENTIAL])
def test_referring_order_signals_its_project_in_the_same_namespace_and_cluster(house: House, kind: Kind) -> None:
    source = OrderRef(kind=kind.kind, cluster="", namespace="team-a", name="on-reporting")
    house.handler(kind).on_event("ADDED", naming("reporting"))
    assert house.changed() == {source}, "a project that is not being deleted does not depend on its sources"
    house.handler(kind).on_event("ADDED", naming("reporting", "team-b"))
    assert {each.kind for each in house.changed()} == {kind.kind}
    house.handler(KEYSTONE_PROJECT).on_event("MODIFIED", ready(order()))
    assert house.changed() == {source}, "a new status of the project"
    house.handler(kind).on_event("MODIFIED", ready(naming("reporting")))
    assert house.changed() == set()
    house.handler(kind).on_event(
        "MODIFIED", naming("reporting", deletionTimestamp=DELETING, finalizers=[finalizer(kind.kind)])
    )
    assert house.changed() == {source}
    house.handler(kind).on_event("DELETED", naming("reporting"))
    assert house.changed() == {source, ref()}


def test_a_plane_signals_its_orders_on_every_cluster_and_no_others(house: House) -> None:
    handler = house.handler(CONTROL_PLANE)
    handler.on_event("ADDED", plane())
    assert house.changed() == {ref(), ref(cluster="edge-1")}
    handler.on_event("MODIFIED", plane(credential="False"))
    assert house.changed() == {ref(), ref(cluster="edge-1")}
    handler.on_event("MODIFIED", plane(credential="False", resourceVersion="99"))
    assert house.changed() == set()
    handler.on_event("DELETED", plane(credential="False"))
    assert house.changed() == {ref(), ref(cluster="edge-1")}


def test_plane_reference_without_a_namespace_means_the_orders_namespace(house: House) -> None:
    near = order("near")
    del near["spec"]["controlPlaneRef"]["namespace"]
    house.handler(KEYSTONE_PROJECT).on_event("ADDED", near)
    house.changed()
    house.handler(CONTROL_PLANE).on_event("ADDED", plane(namespace="team-a"))
    assert house.changed() == {ref("near")}


def test_plane_change_signals_the_orders_that_currently_refer_to_it(house: House) -> None:
    handler = house.handler(CONTROL_PLANE)
    handler.on_event("ADDED", plane())
    house.handler(KEYSTONE_PROJECT).on_event("DELETED", order())
    house.handler(KEYSTONE_PROJECT).on_event("ADDED", order("later"))
    house.changed()
    handler.on_event("MODIFIED", plane(annotations={"c5c3.io/paused": "true"}))
    assert house.changed() == {ref("later"), ref(cluster="edge-1")}


def test_our_own_status_and_finalizer_writes_signal_nothing(house: House) -> None:
    handler = house.handler(KEYSTONE_PROJECT)
    handler.on_event("MODIFIED", order(finalizers=[FINALIZER]))
    handler.on_event("MODIFIED", ready(order(finalizers=[FINALIZER], resourceVersion="6")))
    assert house.changed() == set()


def test_order_that_lost_our_finalizer_or_its_status_is_signalled_once(house: House) -> None:
    """`kubectl replace` with the order's own file takes the finalizer off, and changes nothing that people write."""
    handler, whole = house.handler(KEYSTONE_PROJECT), ready(order(finalizers=[FINALIZER]))
    handler.on_event("MODIFIED", whole)
    house.changed()
    for lost_ours in (ready(order()), order(finalizers=[FINALIZER])):
        handler.on_event("MODIFIED", lost_ours)
        assert house.changed() == {ref()}
        handler.on_event("MODIFIED", lost_ours)
        handler.on_event("MODIFIED", whole)
        assert house.changed() == set()


def test_release_of_our_finalizer_signals_nothing(house: House) -> None:
    handler = house.handler(KEYSTONE_PROJECT)
    handler.on_event("MODIFIED", order(finalizers=[FINALIZER, "example.org/theirs"], deletionTimestamp=DELETING))
    house.changed()
    handler.on_event("MODIFIED", order(finalizers=["example.org/theirs"], deletionTimestamp=DELETING))
    assert house.changed() == set()


def test_relist_signals_deleted_added_and_changed_orders(house: House) -> None:
    house.handler(KEYSTONE_PROJECT).on_list_page([order("other", plane="cp-ext", generation=2), order("new")])
    assert house.changed() == {ref(), ref("other"), ref("new")}
    assert ref() not in house.index
    assert ref("new") in house.index


def test_relist_without_changes_signals_nothing(house: House) -> None:
    house.handler(KEYSTONE_PROJECT).on_list_page([order(), ready(order("other", plane="cp-ext"))])
    house.handler(CONTROL_PLANE).on_list_page([])
    assert house.changed() == set()


def test_plane_missing_from_a_relist_signals_its_orders(house: House) -> None:
    handler = house.handler(CONTROL_PLANE)
    handler.on_event("ADDED", plane())
    house.changed()
    handler.on_list_page([])
    assert house.changed() == {ref(), ref(cluster="edge-1")}


def test_cold_start_puts_unconverged_orders_first() -> None:
    house = House()
    leaving = order("leaving", deletionTimestamp=DELETING, finalizers=[FINALIZER])
    house.handler(KEYSTONE_PROJECT).on_list_page(
        [ready(order("done")), order("young"), ready(leaving), ready(order("bad"), "False")]
    )
    assert house.cold == [ref("bad"), ref("leaving"), ref("young")]
    assert house.changed() == set(), "a cold start goes its own, gentle way"
    house.handler(KORC_PROJECT).on_list_page([child(status="True")])
    house.handler(CONTROL_PLANE).on_list_page([plane()])
    assert ref("leaving") in house.index


def test_deleted_order_without_our_finalizer_never_starts_a_run(house: House) -> None:
    handler = house.handler(KEYSTONE_PROJECT)
    handler.on_event("MODIFIED", order(deletionTimestamp=DELETING, finalizers=["somebody/else"]))
    assert house.changed() == {ref()}, "a run that is open looks again"
    assert ref() not in house.index, "none is started"


@pytest.mark.parametrize(
    "broken", [{}, {"metadata": {}}, {"metadata": {"name": "x", "labels": "y"}}, {"metadata": None}]
)
def test_malformed_object_does_not_stop_later_events(house: House, broken: Object) -> None:
    for kind in (KORC_PROJECT, CONTROL_PLANE, KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_PROJECT):
        house.handler(kind).on_event("ADDED", broken)
        house.handler(kind).on_event("DELETED", broken)
    house.handler(KORC_PROJECT).on_event("ADDED", child(status="True"))
    assert ref() in house.changed()


def test_ready_order_ignores_only_events_of_probes_and_of_children_that_become_available(house: House) -> None:
    """Only probe events and events of an Available child without foreign writes are irrelevant."""
    handler = house.handler(KORC_PROJECT)
    managed, probe = child(), {**child("project-probe"), "spec": {"managementPolicy": "unmanaged"}}
    told = [
        ("ADDED", managed, False),
        ("MODIFIED", child(status="False"), False),
        ("MODIFIED", child(status="True"), True),
        ("MODIFIED", child(status="True", labels={}), False),
        ("MODIFIED", child(status="True"), False),
        ("MODIFIED", child(status="True", generation=2), False),
        ("MODIFIED", with_condition(child(generation=2), "Available", "False"), False),
        ("MODIFIED", with_condition(child(generation=2), "Available", "True"), True),
        ("MODIFIED", with_condition(child(generation=2, uid="uid-d"), "Available", "True"), False),
        ("MODIFIED", child(status="True", deletionTimestamp="2026-11-30T00:00:00Z"), False),
        ("DELETED", child(status="True"), False),
        ("ADDED", child("b", status="True"), False),
        ("ADDED", probe, True),
        ("MODIFIED", {**probe, "status": child(status="False")["status"]}, True),
        (
            "MODIFIED",
            {**probe, "metadata": {**probe["metadata"], "generation": 2, "deletionTimestamp": DELETING}},
            True,
        ),
        ("DELETED", probe, True),
        ("MODIFIED", probe, False),
    ]
    for type_, found, irrelevant_when_ready in told:
        handler.on_event(type_, found)
        assert house.irrelevant_when_ready[-1] is irrelevant_when_ready, (type_, found)


def test_the_index_knows_which_orders_are_ready(house: House) -> None:
    handler = house.handler(KEYSTONE_PROJECT)
    handler.on_event("MODIFIED", ready(order()))
    assert house.index.is_ready(ref())
    handler.on_event("MODIFIED", order(generation=2))
    assert not house.index.is_ready(ref())
    handler.on_event("MODIFIED", ready(order()))
    handler.on_event("DELETED", ready(order()))
    assert not house.index.is_ready(ref())


def test_order_counts_as_reported_only_at_its_current_generation(house: House) -> None:
    handler = house.handler(KEYSTONE_PROJECT)
    told = ready(order(), "False")
    edited = {**told, "metadata": {**told["metadata"], "generation": 2}}
    leaving = {**edited, "metadata": {**edited["metadata"], "deletionTimestamp": DELETING, "finalizers": [FINALIZER]}}
    for found, unreported in ((order(), True), (told, False), (edited, True), (leaving, True)):
        handler.on_event("MODIFIED", found)
        assert house.index.is_unreported(ref()) is unreported, found


def test_paginated_list_is_treated_as_one_list() -> None:
    """Changes in the pages of an interrupted list still count when a later list completes."""
    house = House()
    handler = house.handler(KEYSTONE_PROJECT)
    handler.on_list_page([order("a"), ready(order("b"))], is_last_page=False)
    assert house.cold is None
    handler.on_list_page([order("a")], is_last_page=False)
    handler.on_list_page([ready(order("c"))], is_first_page=False)
    assert house.cold == [ref("a")]
    assert ref("b") not in house.index, "the list that ended has it no more"
    house.changed()
    handler.on_list_page([order("a", generation=2)], is_last_page=False)
    handler.on_list_page([order("a", generation=2)], is_last_page=False)
    assert house.changed() == set()
    handler.on_list_page([ready(order("d"))], is_first_page=False)
    assert house.changed() == {ref("a"), ref("c"), ref("d")}


def test_secret_named_by_the_planes_broker_signals_only_its_vhosts() -> None:
    house = House()
    vhost = OrderRef.parse("RabbitMQVhost:team-a/jobs")
    with_broker = plane()
    with_broker["spec"]["infrastructure"] = {"messaging": {"clusterRef": {"name": "mq"}}}
    broker = {**secret("mq", namespace="openstack"), "spec": {"tls": {"secretName": "tls"}}}
    house.handler(CONTROL_PLANE).on_list_page([with_broker])
    house.handler(KEYSTONE_PROJECT).on_list_page([ready(order("project", "team-a"))])
    house.handler(RABBITMQ_VHOST).on_list_page([ready(order("jobs", "team-a"))])
    house.handler(RABBITMQ_CLUSTER).on_list_page([broker])

    def renewed(name: str, version: str) -> set[OrderRef]:
        found = secret(name, namespace="openstack")
        found["metadata"]["resourceVersion"] = version
        house.handler(SECRET).on_event("MODIFIED", found)
        return house.changed()

    assert (SECRET, "", "openstack", "tls") in house.index.dependencies.all()
    assert (renewed("tls", "1"), renewed("tls", "1"), renewed("other", "2")) == ({vhost}, set(), set())
    checkpoint = house.index.surroundings_checksum(vhost)
    assert renewed("tls", "3") == {vhost}
    assert house.index.surroundings_checksum(vhost) != checkpoint
    house.handler(RABBITMQ_CLUSTER).on_event("DELETED", broker)
    assert (house.changed(), renewed("tls", "4")) == ({vhost}, set())
