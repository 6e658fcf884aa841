"""Events that signal MariaDBDatabases, from objects beside the plane, Keystone and the order."""

from itertools import count
from typing import Any

import pytest

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import (
    CLUSTER_SECRET_STORE,
    CONTROL_PLANE,
    DATABASE,
    EXTERNAL_SECRET,
    MARIADB_DATABASE,
    SECRET,
    SECRET_STORE,
    VAULT_DYNAMIC_SECRET,
    Kind,
)
from activities.api.orders.identity import OrderRef
from activities.kinds.mariadbdatabase import removal
from activities.kinds.mariadbdatabase.kind import KIND
from tests.support.registry import REGISTRY
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import Object, order, plane, with_condition
from watcher.events.sources import sources_of

EDGE = "edge-1"
AT_HOME = (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET, SECRET)


def database(name: str = "reports", cluster: str = "", namespace: str = "team-a") -> OrderRef:
    return OrderRef(kind="MariaDBDatabase", cluster=cluster, namespace=namespace, name=name)


def made(of: OrderRef | None, namespace: str = "openstack", *, version: str = "7", **meta: Any) -> Object:
    """A labelled child of any kind."""
    labels = ownership_labels(of) if of else {}
    common = {"name": "made", "namespace": namespace, "uid": "uid-m", "resourceVersion": version, "labels": labels}
    return {"metadata": {**common, **meta}}


def beside(name: str, *, controller: bool = True, kind: str = "MariaDBDatabase", version: str = "7") -> Object:
    """The delivered Secret, with its owner and two of the labels."""
    owner = {"apiVersion": "c5c3.io/v1alpha1", "kind": kind, "name": name, "uid": "u", "controller": controller}
    return made(None, "team-a", version=version, name=f"{name}-credentials", ownerReferences=[owner])


@pytest.fixture
def house() -> House:
    """The same order on both clusters, an order of another plane, and a plane with Keystone beside it."""
    house = House()
    house.handler(MARIADB_DATABASE).on_list_page([order("reports"), order("foreign", plane="other")])
    house.handler(MARIADB_DATABASE, EDGE).on_list_page([order("reports")])
    house.handler(CONTROL_PLANE).on_list_page([plane()])
    for kind in (*AT_HOME, DATABASE):
        house.handler(kind).on_list_page([])
    for kind in (SECRET, DATABASE):
        house.handler(kind, EDGE).on_list_page([])
    house.changed()
    return house


GENERATIONS = count(2)


def edited(spec: Object) -> Object:
    """The plane with another spec, and so with a new generation."""
    return {**plane(), "metadata": {**plane()["metadata"], "generation": next(GENERATIONS)}, "spec": spec}


def placed(**keystone: Any) -> Object:
    return edited({"services": {"keystone": keystone}})


@pytest.mark.row("M28")
@pytest.mark.parametrize("kind", AT_HOME, ids=lambda kind: kind.kind)
@pytest.mark.parametrize("cluster", ["", EDGE])
def test_child_in_the_planes_namespace_signals_the_order_that_its_labels_name(
    house: House, kind: Kind, cluster: str
) -> None:
    of = database(cluster=cluster)
    house.handler(kind).on_event("ADDED", made(of))
    assert house.changed() == set(), "who made it knows of it"
    house.handler(kind).on_event("MODIFIED", made(of, version="8"))
    assert house.changed() == {of}
    house.handler(kind).on_event("DELETED", made(of, version="8"))
    assert house.changed() == {of}


@pytest.mark.row("M28")
@pytest.mark.parametrize("kind", AT_HOME, ids=lambda kind: kind.kind)
def test_child_with_a_missing_label_signals_no_order(house: House, kind: Kind) -> None:
    for gone in ownership_labels(database()):
        found = made(database())
        del found["metadata"]["labels"][gone]
        house.handler(kind).on_event("ADDED", found)
        house.handler(kind).on_event("MODIFIED", {"metadata": {**found["metadata"], "resourceVersion": "9"}})
    assert house.changed() == set()


@pytest.mark.parametrize("kind", AT_HOME, ids=lambda kind: kind.kind)
def test_labels_in_a_namespace_where_the_order_has_no_children_are_ignored(house: House, kind: Kind) -> None:
    for namespace, of in (("team-b", database()), ("team-a", database(cluster=EDGE))):
        house.handler(kind).on_event("ADDED", made(of, namespace))
        house.handler(kind).on_event("MODIFIED", made(of, namespace, version="8"))
        house.handler(kind).on_event("DELETED", made(of, namespace, version="8"))
        assert house.changed() == set()
    left = database("gone")
    house.handler(kind).on_event("DELETED", made(left, "team-b"))
    assert house.changed() == {left}, "nobody knows where it had its children"


@pytest.mark.row("M28")
def test_database_child_signals_only_from_the_cluster_and_namespace_of_keystone(house: House) -> None:
    near, far = database(), database(cluster=EDGE)

    def change(cluster: str, namespace: str, of: OrderRef) -> set[OrderRef]:
        handler = house.handler(DATABASE, cluster)
        handler.on_event("ADDED", made(of, namespace, name=of.cluster or "home"))
        handler.on_event("MODIFIED", with_condition(made(of, namespace, name=of.cluster or "home"), "Ready", "False"))
        handler.on_event("DELETED", made(of, namespace, name=of.cluster or "home"))
        return house.changed()

    assert change("", "openstack", near) == {near}
    assert change("", "openstack", far) == {far}, "the label names the order's cluster, not the Database's"
    assert change("", "team-a", near) == set(), "anybody may write one in a namespace of theirs"
    assert change(EDGE, "openstack", near) == set()
    house.handler(CONTROL_PLANE).on_event("MODIFIED", placed(targetClusterRef={"name": EDGE}, namespace={"name": "ks"}))
    house.changed()
    assert change("", "openstack", near) == set()
    assert change(EDGE, "ks", near) == {near}
    house.handler(CONTROL_PLANE).on_event("DELETED", plane())
    house.changed()
    assert change(EDGE, "ks", near) == set()


@pytest.mark.row("M28")
def test_delivered_secret_signals_its_order_on_the_same_cluster(house: House) -> None:
    for cluster in ("", EDGE):
        handler = house.handler(SECRET, cluster)
        handler.on_event("ADDED", beside("reports"))
        assert house.changed() == set()
        handler.on_event("MODIFIED", beside("reports", version="8"))
        assert house.changed() == {database(cluster=cluster)}
        handler.on_event("DELETED", beside("reports", version="8"))
        assert house.changed() == {database(cluster=cluster)}
    for owner in ({"controller": False}, {"kind": "ControlPlane"}):
        stranger = made(None, "team-a", ownerReferences=beside("reports", **owner)["metadata"]["ownerReferences"])
        house.handler(SECRET, EDGE).on_event("ADDED", stranger)
        house.handler(SECRET, EDGE).on_event("DELETED", stranger)
        assert house.changed() == set()


@pytest.mark.row("M28")
def test_labelled_secret_on_a_target_cluster_signals_no_order_of_the_management_cluster(house: House) -> None:
    handler = house.handler(SECRET, EDGE)
    for version in ("7", "8"):
        handler.on_event("MODIFIED", made(database(), "team-a", version=version))
    assert house.changed() == set()


@pytest.mark.row("M28")
def test_change_of_a_planes_database_credentials_condition_signals_its_orders_everywhere(house: House) -> None:
    def condition(status: str, type_: str = "DBCredentialsReady") -> Object:
        found = plane()
        found["spec"]["infrastructure"] = {"database": {"clusterRef": {"name": "mariadb"}}}
        found["status"]["conditions"].append({"type": type_, "status": status})
        return found

    mine = {database(), database(cluster=EDGE)}
    house.handler(CONTROL_PLANE).on_event("MODIFIED", condition("True"))
    assert house.changed() == mine
    house.handler(CONTROL_PLANE).on_event("MODIFIED", condition("True"))
    assert house.changed() == set()
    house.handler(CONTROL_PLANE).on_event("MODIFIED", condition("False"))
    assert house.changed() == mine
    house.handler(CONTROL_PLANE).on_event("MODIFIED", condition("True"))
    assert house.changed() == mine
    house.handler(CONTROL_PLANE).on_event("MODIFIED", {**condition("False"), "status": {"phase": "other"}})
    assert house.changed() == mine, "a condition that is gone has flipped"


def test_database_turning_ready_is_irrelevant_to_a_ready_order_but_a_new_secret_is_not(house: House) -> None:
    house.handler(DATABASE).on_event("ADDED", made(database()))
    house.handler(DATABASE).on_event("MODIFIED", with_condition(made(database()), "Ready", "True"))
    assert house.irrelevant_when_ready[-1]
    house.handler(DATABASE).on_event("MODIFIED", with_condition(made(database()), "Ready", "False"))
    assert not house.irrelevant_when_ready[-1]
    house.handler(SECRET).on_event("ADDED", made(database()))
    house.handler(SECRET).on_event("MODIFIED", made(database(), version="8"))
    assert not house.irrelevant_when_ready[-1], "a credential that was issued anew has to be delivered"


def test_every_kind_that_teardown_deletes_is_watched() -> None:
    assert {children.resource for children in removal.CHILDREN} <= {*AT_HOME, DATABASE}
    assert KIND.finalizer == "c5c3.io/mariadbdatabase-teardown"


def test_malformed_plane_spec_does_not_raise(house: House) -> None:
    for spec in (
        None,
        {"services": None},
        {"services": {"keystone": None}},
        {"services": {"keystone": {"namespace": None}}},
    ):
        house.handler(CONTROL_PLANE).on_event("MODIFIED", {**plane(), "spec": spec})
    house.handler(CONTROL_PLANE).on_event("MODIFIED", {**plane(), "spec": {"services": {"keystone": "odd"}}})
    house.handler(CONTROL_PLANE).on_event("MODIFIED", {**plane(), "spec": "odd"})


@pytest.mark.parametrize(
    "of", [database(), OrderRef(kind="KeystoneService", cluster="", namespace="team-a", name="images")], ids=str
)
@pytest.mark.parametrize("listed", ["before", "after", "never"])
def test_labels_on_a_target_cluster_wake_no_order_of_the_management_cluster(of: OrderRef, listed: str) -> None:
    """This holds for any labels in any namespace, whether or not the order is indexed."""
    house, kind = House(), {each.kind.kind: each.kind for each in sources_of(REGISTRY)}[of.kind]
    theirs = [made(of, where, name="made") for where in ("openstack", "team-a", "theirs")]
    if listed == "before":
        house.handler(kind).on_list_page([order(of.name)])
    house.handler(SECRET, EDGE).on_list_page(theirs)
    if listed == "after":
        house.handler(kind).on_list_page([order(of.name)])
    house.changed()
    for each in theirs:
        changed = {**each, "metadata": {**each["metadata"], "resourceVersion": "8"}}
        for event in ("MODIFIED", "DELETED", "ADDED"):
            house.handler(SECRET, EDGE).on_event(event, changed)
    assert house.changed() == set()


@pytest.mark.parametrize("kind", AT_HOME, ids=lambda kind: kind.kind)
def test_child_listed_before_its_order_signals_it_only_from_the_orders_own_namespaces(kind: Kind) -> None:
    """The location of an order's children is unknown until the order is indexed."""
    house = House()
    house.handler(kind).on_list_page([made(database(), "theirs"), made(database(), "openstack")])
    house.handler(MARIADB_DATABASE).on_list_page([order("reports")])
    house.changed()
    house.handler(kind).on_event("MODIFIED", made(database(), "theirs", version="8"))
    house.handler(kind).on_event("DELETED", made(database(), "theirs", version="8"))
    assert house.changed() == set()
    house.handler(kind).on_event("MODIFIED", made(database(), "openstack", version="8"))
    assert house.changed() == {database()}


def tls(**more: Any) -> Object:
    """A plane whose database has an authority of its own."""
    database = {"tls": {"mode": "verify-full", "caBundleSecretRef": {"name": "db-ca"}}, "clusterRef": {"name": "m"}}
    return edited({"infrastructure": {"database": database}, **more})


def test_secret_named_by_a_plane_signals_the_orders_that_use_it(house: House) -> None:
    """The database's CA, the login and the store, on the management cluster and on Keystone's target cluster."""
    ours = {database(), database(cluster=EDGE)}
    house.handler(CONTROL_PLANE).on_event("MODIFIED", tls())
    house.changed()
    for cluster, name, expected in (
        ("", "db-ca", ours),
        ("", "k-orc-clouds-yaml", ours),
        ("", "another", set()),
        (EDGE, "db-ca", set()),
    ):
        secrets = house.handler(SECRET, cluster)
        secrets.on_event("MODIFIED", made(None, name=name))
        assert house.changed() == expected, name
        secrets.on_event("MODIFIED", made(None, name=name))
        assert house.changed() == set(), "nothing has changed"
        secrets.on_event("MODIFIED", made(None, name=name, version="8"))
        assert house.changed() == expected, name
        assert not house.irrelevant_when_ready[-1]
    moved = tls(services={"keystone": {"targetClusterRef": {"name": EDGE}, "namespace": {"name": "identity"}}})
    house.handler(CONTROL_PLANE).on_event("MODIFIED", moved)
    house.changed()
    house.handler(SECRET, EDGE).on_event("MODIFIED", made(None, "identity", name="db-ca"))
    assert house.changed() == ours
    house.handler(SECRET).on_event("MODIFIED", made(None, name="db-ca", version="9"))
    assert house.changed() == set()


@pytest.mark.parametrize("kind", [SECRET_STORE, CLUSTER_SECRET_STORE], ids=lambda kind: kind.kind)
def test_edited_store_signals_the_orders_of_its_planes(house: House, kind: Kind) -> None:
    name, namespace = "openbao-tenant-store", "openstack"
    if kind is CLUSTER_SECRET_STORE:
        name, namespace = "shared", ""
        house.handler(CONTROL_PLANE).on_event("MODIFIED", tls(secretStoreRef={"name": name}))
        house.changed()
    stores = house.handler(kind)
    stores.on_list_page(
        [made(None, namespace, name=name, generation=1), made(None, namespace, name="other", generation=1)]
    )
    house.changed()
    stores.on_event(
        "MODIFIED", with_condition(made(None, namespace, name=name, generation=1, version="8"), "Ready", "True")
    )
    assert house.changed() == set(), "its controller looks at it every few minutes"
    stores.on_event("MODIFIED", made(None, namespace, name="other", generation=2))
    assert house.changed() == set()
    stores.on_event("MODIFIED", made(None, namespace, name=name, generation=2))
    assert house.changed() == {database(), database(cluster=EDGE)}


@pytest.mark.parametrize("cluster", ["", EDGE])
def test_deleted_foreign_secret_signals_the_database_that_waits_for_its_name(house: House, cluster: str) -> None:
    strangers = made(None, "team-a", name="reports-credentials")
    house.handler(SECRET, cluster).on_event("ADDED", strangers)
    house.changed()
    house.handler(SECRET, cluster).on_event("DELETED", strangers)
    assert house.changed() == {database(cluster=cluster)}
    assert not house.irrelevant_when_ready[-1]
