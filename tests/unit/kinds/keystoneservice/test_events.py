"""Events that signal KeystoneServices: how a child's order is identified, and which events are irrelevant."""

import pytest

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    EXTERNAL_SECRET,
    KEYSTONE_PROJECT,
    KEYSTONE_SERVICE,
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_SERVICE,
    KORC_USER,
    PUSH_SECRET,
    SECRET,
    Kind,
)
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice import delivery
from activities.kinds.keystoneservice.kind import KIND
from activities.kinds.keystoneservice.manifests import prefix, role_slug
from tests.support.registry import REGISTRY
from tests.support.watcher.handlers import DELETING, House
from tests.support.watcher.objects import (
    Object,
    child,
    order,
    owned,
    part,
    plane,
    ready,
    ref,
    secret,
    service,
    with_condition,
)
from watcher.events.sources import sources_of

KORC = (
    KORC_SERVICE, KORC_ENDPOINT, KORC_USER, KORC_DOMAIN, KORC_PROJECT, KORC_ROLE, KORC_ROLE_ASSIGNMENT,
)  # fmt: skip
DELIVERY = (PUSH_SECRET, EXTERNAL_SECRET)
NAME, NAMESPACE = "c5c3.io/keystoneservice-name", "c5c3.io/keystoneservice-namespace"
CONSUMER = "images-credentials"


@pytest.fixture
def house() -> House:
    """Three KeystoneServices, one of them in another namespace, and a project of the first one's name; all known."""
    house = House()
    house.handler(KEYSTONE_SERVICE).on_list_page([order("images"), order("volumes"), order("images", "team-b")])
    house.handler(KEYSTONE_PROJECT).on_list_page([order("images")])
    for kind in (*KORC, *DELIVERY, SECRET, CONTROL_PLANE):
        house.handler(kind).on_list_page([])
    house.changed()
    return house


def said(kind: Kind, found: Object, status: str) -> Object:
    """The object with its controller's status. A Secret has no status and is only written."""
    if kind == SECRET:
        return {**found, "metadata": {**found["metadata"], "resourceVersion": status}}
    return with_condition(found, "Available" if kind in KORC else "Ready", status)


# -- the table ----------------------------------------------------------------------------------------------------


def test_each_kind_has_one_stream_and_every_order_and_child_kind_is_watched() -> None:
    kinds = [source.kind for source in sources_of(REGISTRY)]
    assert len(kinds) == len(set(kinds))
    assert {source.kind for source in sources_of(REGISTRY) if source.is_order} == set(REGISTRY.resources.values())
    children = {each.resource.kind for each in KIND.children}
    assert children <= {kind.kind for kind in kinds}


def test_keystoneservices_and_their_children_are_not_watched_on_target_clusters(house: House) -> None:
    away = {source.kind for source in sources_of(REGISTRY) if source.on_targets}
    assert not away & {KEYSTONE_SERVICE, *KORC, *DELIVERY}
    # Secrets are watched there, because of database deliveries. A KeystoneService's labels on them are untrusted.
    house.handler(SECRET, "edge-1").on_event("ADDED", part("made", of=service()))
    house.handler(SECRET, "edge-1").on_event("MODIFIED", said(SECRET, part("made", of=service()), "8"))
    assert house.changed() == set()


def test_only_secrets_are_watched_as_metadata_only() -> None:
    assert [source.kind for source in sources_of(REGISTRY) if source.metadata_only] == [SECRET]


# -- ownership ----------------------------------------------------------------------------------------------------


@pytest.mark.row("S21")
def test_keystoneservice_is_signalled_by_its_edits_but_not_by_our_own_writes(house: House) -> None:
    house.handler(KEYSTONE_SERVICE).on_event("MODIFIED", order("images", generation=2))
    assert house.changed() == {service()}
    house.handler(KEYSTONE_SERVICE).on_event(
        "MODIFIED", ready(order("images", generation=2, finalizers=[KIND.finalizer]))
    )
    assert house.changed() == set()
    assert not house.index.is_ready(service()), "it was Ready before the edit"
    house.handler(KEYSTONE_SERVICE).on_event(
        "MODIFIED", order("images", deletionTimestamp=DELETING, finalizers=[KIND.finalizer])
    )
    assert service() in house.index, "its teardown is started if need be"


@pytest.mark.row("S21")
@pytest.mark.parametrize("kind", [*KORC, *DELIVERY, SECRET], ids=lambda kind: kind.kind)
def test_child_signals_the_keystoneservice_that_its_two_labels_name(house: House, kind: Kind) -> None:
    handler, made = house.handler(kind), part("made", of=service())
    handler.on_event("ADDED", made)
    assert house.changed() == set(), "who made it knows of it"
    handler.on_event("MODIFIED", said(kind, made, "False"))
    assert house.changed() == {service()}
    handler.on_event("MODIFIED", said(kind, {**made, "metadata": {**made["metadata"], "finalizers": ["f"]}}, "False"))
    assert house.changed() == set()
    handler.on_event("MODIFIED", said(kind, part("made", of=service(namespace="team-b")), "True"))
    assert house.changed() == {service(), service(namespace="team-b")}
    handler.on_event("DELETED", said(kind, part("made", of=service(namespace="team-b")), "True"))
    assert house.changed() == {service(namespace="team-b")}


@pytest.mark.row("S21")
@pytest.mark.parametrize("kind", [*KORC, *DELIVERY, SECRET], ids=lambda kind: kind.kind)
@pytest.mark.parametrize(
    "labels",
    [
        {},
        None,
        {NAME: "images"},
        {NAMESPACE: "team-a"},
        {NAME: "", NAMESPACE: "team-a"},
        {NAME: "images", NAMESPACE: ""},
        {"c5c3.io/keystoneproject-name": "images", "c5c3.io/keystoneproject-namespace": "team-a"},
    ],
)
def test_child_with_only_one_label_signals_no_order(house: House, kind: Kind, labels: dict[str, str] | None) -> None:
    handler, made = house.handler(kind), part("made", labels=labels)
    for type_, found in (("ADDED", made), ("MODIFIED", said(kind, made, "True")), ("DELETED", made)):
        handler.on_event(type_, found)
    assert house.changed() == set()


@pytest.mark.row("S21")
def test_korc_project_signals_its_keystoneproject_or_its_keystoneservice(house: House) -> None:
    house.handler(KORC_PROJECT).on_event("ADDED", child("a", of=ref("images"), status="False"))
    assert house.changed() == {ref("images")}
    house.handler(KORC_PROJECT).on_event("ADDED", with_condition(part("b", of=service()), "Available", "False"))
    assert house.changed() == {service()}


@pytest.mark.row("S21")
@pytest.mark.parametrize("kind", DELIVERY, ids=lambda kind: kind.kind)
def test_delivery_object_signals_its_controlling_order_in_the_same_namespace(house: House, kind: Kind) -> None:
    handler = house.handler(kind)
    handler.on_event("ADDED", said(kind, owned("backup"), "True"))
    assert house.changed() == {service()}
    handler.on_event("MODIFIED", said(kind, owned("backup", apiVersion="c5c3.io/v1"), "True"))
    assert house.changed() == {service()}, "of whatever version it is"
    handler.on_event("MODIFIED", said(kind, owned("backup", "volumes"), "True"))
    assert house.changed() == {service(), service("volumes")}
    handler.on_list_page([])
    assert house.changed() == {service("volumes")}
    for other in ({"controller": False}, {"kind": "KeystoneProject"}, {"apiVersion": "example.com/v1"},
                  {"apiVersion": "c5c3.io"}):  # fmt: skip
        handler.on_event("ADDED", said(kind, owned(f"b-{len(str(other))}", **other), "True"))
        assert house.changed() == set(), other
    handler.on_event("ADDED", {"metadata": {"name": "odd", "ownerReferences": ["x"]}})
    assert house.changed() == set()


@pytest.mark.row("S21")
def test_delivered_secret_signals_the_existing_keystoneservice_of_its_name(house: House) -> None:
    assert delivery.consumer_name(service()) == CONSUMER
    handler = house.handler(SECRET)
    handler.on_event("ADDED", secret(CONSUMER))
    assert house.changed() == {service()}
    handler.on_event("MODIFIED", secret(CONSUMER, version="8"))
    assert house.changed() == {service()}
    handler.on_event("MODIFIED", secret(CONSUMER, version="8"))
    assert house.changed() == set()
    handler.on_event("DELETED", secret(CONSUMER, version="9"))
    assert house.changed() == {service()}
    for name, namespace in (("absent-credentials", "team-a"), (CONSUMER, "team-c"), ("images-credentials-x", "team-a"),
                            ("-credentials", "team-a"), ("images", "team-a")):  # fmt: skip
        handler.on_event("ADDED", secret(name, namespace=namespace))
        handler.on_event("DELETED", secret(name, namespace=namespace))
        assert house.changed() == set(), name
    house.handler(KEYSTONE_SERVICE).on_event("DELETED", order("images"))
    house.changed()
    handler.on_event("ADDED", secret(CONSUMER))
    assert house.changed() == set(), "it was anybody's all along"


@pytest.mark.row("S21", "A20")
def test_loss_of_a_delivered_secret_is_noticed_even_if_it_was_listed_before_its_order() -> None:
    house = House()
    house.handler(SECRET).on_list_page([secret(CONSUMER), secret("volumes-credentials")])
    house.handler(KEYSTONE_SERVICE).on_list_page([order("images")])
    house.handler(SECRET).on_list_page([secret("volumes-credentials")])
    assert house.changed() == {service()}


@pytest.mark.row("S21")
def test_unrelated_secret_is_not_kept_in_memory(house: House) -> None:
    handler = house.handler(SECRET)
    for version in range(3):
        handler.on_event("MODIFIED", secret("theirs", version=str(version)))
    handler.on_list_page([secret("theirs", version="4")])
    assert handler.snapshot_count == 0
    handler.on_event("MODIFIED", secret("theirs", of=service(), version="5"))
    handler.on_event("MODIFIED", secret("theirs", version="6"))
    assert house.changed() == {service()}, "it is no more what it was made as"
    assert handler.snapshot_count == 0


@pytest.mark.row("S21")
def test_plane_signals_its_keystoneservices_in_every_namespace(house: House) -> None:
    handler = house.handler(CONTROL_PLANE)
    everyone = {service(), service("volumes"), service(namespace="team-b"), ref("images")}
    house.handler(KEYSTONE_SERVICE).on_event("ADDED", order("elsewhere", plane="cp-ext"))
    house.changed()
    handler.on_event("ADDED", plane(credential="False"))
    assert house.changed() == everyone
    handler.on_event("MODIFIED", plane(credential="True"))
    assert house.changed() == everyone - {service(namespace="team-b")}, "the gate opened for those with consent"
    edited = plane(generation=2)
    edited["spec"]["korc"]["serviceRegistrations"]["allowedNamespaces"] = ["team-b"]
    handler.on_event("MODIFIED", edited)
    assert house.changed() == everyone - {ref("images")}, "one namespace is allowed, and the other no longer"
    handler.on_event("MODIFIED", plane(credential="True", generation=2, resourceVersion="9"))
    handler.on_event("MODIFIED", plane("cp", credential="True", namespace="team-a"))
    assert house.changed() == set(), "a plane of the same name elsewhere"


# -- events that are irrelevant to a Ready order --------------------------------------------------------------------


def irrelevant_when_ready(house: House, kind: Kind, type_: str, found: Object) -> bool:
    house.handler(kind).on_event(type_, found)
    assert house.changed(), "it is news"
    return house.irrelevant_when_ready[-1]


@pytest.mark.parametrize("kind", [*KORC, *DELIVERY], ids=lambda kind: kind.kind)
def test_healthy_child_is_irrelevant_to_a_ready_order_until_it_is_edited_or_deleted(house: House, kind: Kind) -> None:
    made = part("made", of=service(), annotations={"a": "b"})
    house.handler(kind).on_event("ADDED", made)
    assert not irrelevant_when_ready(house, kind, "MODIFIED", said(kind, made, "False"))
    assert irrelevant_when_ready(house, kind, "MODIFIED", said(kind, made, "True"))
    edited = {**made, "metadata": {**made["metadata"], "generation": 2}}
    assert not irrelevant_when_ready(house, kind, "MODIFIED", said(kind, edited, "True")), "an edit"
    assert not irrelevant_when_ready(house, kind, "MODIFIED", said(kind, edited, "Unknown"))
    assert irrelevant_when_ready(house, kind, "MODIFIED", said(kind, edited, "True")), (
        "its controller is done with the edit"
    )
    leaving = {**edited, "metadata": {**edited["metadata"], "deletionTimestamp": DELETING}}
    assert not irrelevant_when_ready(house, kind, "MODIFIED", said(kind, leaving, "True"))
    assert not irrelevant_when_ready(house, kind, "DELETED", said(kind, edited, "True")), "by force"


@pytest.mark.parametrize("kind", KORC, ids=lambda kind: kind.kind)
@pytest.mark.parametrize("field", ["id", "roleID", "userID", "projectID", "serviceID"])
def test_new_keystone_id_of_a_child_is_always_relevant(house: House, kind: Kind, field: str) -> None:
    """The child is healthy, but its dependents are stale and produce no event."""

    def known(id_: str) -> Object:
        more = {"id": id_} if field == "id" else {"id": "a", "resource": {field: id_}}
        return with_condition(part("made", of=service()), "Available", "True", **more)

    house.handler(kind).on_event("ADDED", part("made", of=service()))
    assert irrelevant_when_ready(house, kind, "MODIFIED", known("1")), "the first that is known"
    assert not irrelevant_when_ready(house, kind, "MODIFIED", known("2"))
    assert not irrelevant_when_ready(house, kind, "MODIFIED", known("")), "what vanished, and is not made anew yet"
    house.handler(kind).on_event("MODIFIED", known("2"))
    house.changed()
    house.handler(kind).on_list_page([known("3")])
    assert house.changed() == {service()}
    assert not house.irrelevant_when_ready[-1], "while nobody listened"


@pytest.mark.row("S13", "S21")
@pytest.mark.parametrize("kind", [*KORC, PUSH_SECRET, SECRET], ids=lambda kind: kind.kind)
def test_restored_child_signals_at_once_only_if_it_is_undeclared(house: House, kind: Kind) -> None:
    """A restored child has no status at first and soon becomes healthy. It must still be removed."""
    handler, start = house.handler(kind), prefix(service())
    declared = order("images")
    declared["spec"] |= {
        "catalog": {"serviceType": "image"},
        "account": {"project": {"name": "p"}, "roles": ["reader"]},
    }
    house.handler(KEYSTONE_SERVICE).on_event("MODIFIED", ready(declared))
    house.changed()
    role = f"role-{role_slug('reader')}"
    for known in ("service", "user", "password-v7", "source", "backup", role, f"{role}-resync-probe"):
        handler.on_event("ADDED", part(f"{start}{known}", of=service()))
        assert house.changed() == set(), known
    stray = part(f"{start}role-{role_slug('member')}", of=service())
    handler.on_event("ADDED", stray)
    assert house.changed() == {service()}
    assert not house.irrelevant_when_ready[-1]
    assert not irrelevant_when_ready(house, kind, "MODIFIED", said(kind, stray, "True")), (
        "it is well, and nobody wants it"
    )
    leaving = {**stray, "metadata": {**stray["metadata"], "deletionTimestamp": DELETING, "resourceVersion": "9"}}
    house.handler(kind).on_event("MODIFIED", leaving)
    house.changed()
    # A block that is taken out takes its children's names with it.
    del declared["spec"]["account"]
    house.handler(KEYSTONE_SERVICE).on_event("MODIFIED", ready(declared))
    house.changed()
    handler.on_event("DELETED", part(f"{start}user", of=service()))
    house.changed()
    handler.on_event("ADDED", part(f"{start}user", of=service()))
    assert house.changed() == {service()}
    # An order that is not indexed cannot be checked. It is signalled when its own event arrives.
    handler.on_event("ADDED", part(f"{prefix(service('new'))}user", of=service("new")))
    assert house.changed() == set()


@pytest.mark.parametrize("kind", [KORC_ROLE, KORC_PROJECT, KORC_DOMAIN], ids=lambda kind: kind.kind)
def test_deleted_import_is_relevant_but_a_deleted_probe_is_not(house: House, kind: Kind) -> None:
    for name, expected in (("images-1-registration-role-x", False), ("images-1-registration-project-probe", True)):
        found = with_condition(
            {**part(name, of=service()), "spec": {"managementPolicy": "unmanaged"}}, "Available", "True"
        )
        house.handler(kind).on_event("ADDED", found)
        assert irrelevant_when_ready(house, kind, "DELETED", found) is expected
    house.handler(kind).on_list_page([with_condition({**part("import", of=service())}, "Available", "True")])
    house.changed()
    house.handler(kind).on_list_page([])
    assert house.changed() == {service()}
    assert not house.irrelevant_when_ready[-1], "what vanished unheard"


@pytest.mark.row("S21")
def test_rotation_request_on_a_user_is_relevant_but_its_completion_is_not(house: House) -> None:
    def user(mark: str, applied: str, generation: int = 1) -> Object:
        made = part("user", of=service(), annotations={GENERATION: mark}, generation=generation)
        return with_condition(made, "Available", "True", resource={"appliedPasswordRef": f"password-v{applied}"})

    house.handler(KORC_USER).on_event("ADDED", part("user", of=service(), annotations={GENERATION: "1"}))
    assert irrelevant_when_ready(house, KORC_USER, "MODIFIED", user("1", "1"))
    assert not irrelevant_when_ready(house, KORC_USER, "MODIFIED", user("", "1")), "somebody wants a new password"
    assert not irrelevant_when_ready(house, KORC_USER, "MODIFIED", user("2", "1", 2)), "the step that gives one"
    assert irrelevant_when_ready(house, KORC_USER, "MODIFIED", user("2", "2", 2))
    house.handler(KORC_USER).on_event("MODIFIED", user("7", "2", 2))
    assert house.changed() == set(), "the number in the mark is nobody's business"


@pytest.mark.parametrize("kind", DELIVERY, ids=lambda kind: kind.kind)
def test_annotation_change_on_a_delivery_object_is_relevant(house: House, kind: Kind) -> None:
    made = with_condition(
        part("made", of=service(), annotations={"a": "b"}), "Ready", "True", syncedResourceVersion="1-a"
    )
    house.handler(kind).on_event("ADDED", made)
    house.changed()
    marked = {**made, "metadata": {**made["metadata"], "annotations": {"a": "c"}}}
    assert not irrelevant_when_ready(house, kind, "MODIFIED", marked)
    synced = {**marked, "status": {**marked["status"], "syncedResourceVersion": "1-b"}}
    assert irrelevant_when_ready(house, kind, "MODIFIED", synced)


@pytest.mark.parametrize("kind", DELIVERY, ids=lambda kind: kind.kind)
def test_respelled_refresh_interval_does_not_count_as_an_edit(house: House, kind: Kind) -> None:
    """External Secrets writes a PushSecret back whole when it puts its finalizer on."""
    made = part("made", of=service())
    house.handler(kind).on_event("ADDED", {**made, "spec": {"refreshInterval": "1h", "data": [1]}})
    house.changed()
    again = {**with_condition(made, "Ready", "True"), "metadata": {**made["metadata"], "generation": 2}}
    assert irrelevant_when_ready(house, kind, "MODIFIED", {**again, "spec": {"refreshInterval": "1h0m0s", "data": [1]}})
    assert not irrelevant_when_ready(
        house, kind, "MODIFIED", {**again, "spec": {"refreshInterval": "2h0m0s", "data": [1]}}
    )
    assert not irrelevant_when_ready(
        house, kind, "MODIFIED", {**again, "spec": {"refreshInterval": "2h0m0s", "data": [2]}}
    )


@pytest.mark.row("S21", "A20")
def test_edit_or_deletion_of_a_secret_is_always_relevant(house: House) -> None:
    password, source = secret("password-v1", of=service(), namespace="openstack"), secret("source", of=service())
    for made in (password, source):
        house.handler(SECRET).on_event("ADDED", made)
        assert house.changed() == set(), "who made it knows of it"
        assert not irrelevant_when_ready(house, SECRET, "MODIFIED", said(SECRET, made, "8"))
        assert not irrelevant_when_ready(house, SECRET, "DELETED", said(SECRET, made, "9"))
    assert irrelevant_when_ready(house, SECRET, "ADDED", secret(CONSUMER)), "an order that is Ready has read it"
    assert not irrelevant_when_ready(house, SECRET, "MODIFIED", secret(CONSUMER, version="8"))
    assert not irrelevant_when_ready(
        house, SECRET, "MODIFIED", secret(CONSUMER, version="9", deletionTimestamp=DELETING)
    )
    assert not irrelevant_when_ready(house, SECRET, "DELETED", secret(CONSUMER, version="9"))
    assert not irrelevant_when_ready(house, SECRET, "MODIFIED", secret(CONSUMER, version="10")), (
        "its creation was not heard"
    )


@pytest.mark.parametrize(
    "spec", [{"refreshInterval": "0" * 5000 + "1h"}, {"refreshInterval": "1" * 5000}, {"refreshInterval": {"a": [1]}}]
)
@pytest.mark.parametrize("kind", DELIVERY, ids=lambda kind: kind.kind)
def test_malformed_object_does_not_hide_events_of_other_objects(house: House, kind: Kind, spec: Object) -> None:
    """A duration may have any number of leading zeros."""
    odd = {**part("odd", of=service("nobody"), namespace="team-a"), "spec": spec}
    mine = part("mine", of=service(), namespace="team-a")
    house.handler(kind).on_list_page([odd, with_condition(mine, "Ready", "False")])
    assert service() in house.changed()
    house.handler(kind).on_event("MODIFIED", with_condition(odd, "Ready", "False"))


def test_the_deletion_of_a_service_signals_the_orders_whose_status_names_it(house: House) -> None:
    naming = {**order("images"), "status": {"catalog": {"otherServiceIDs": ["theirs"]}}}
    house.handler(KEYSTONE_SERVICE).on_event("MODIFIED", naming)
    house.changed()
    other = {"metadata": {"name": "other", "namespace": "openstack"}, "status": {"id": "theirs"}}
    house.handler(KORC_SERVICE).on_event("ADDED", other)
    assert house.changed() == set()
    deleting = {**other, "metadata": {**other["metadata"], "deletionTimestamp": DELETING}}
    house.handler(KORC_SERVICE).on_event("MODIFIED", deleting)
    assert house.changed() == {service()}
