"""An order's event signals the orders that it concerns, and none of their neighbours."""

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_CATALOG_ENTRY as ENTRY
from activities.api.kubernetes.kinds import KEYSTONE_PROJECT as PROJECT
from activities.api.kubernetes.kinds import KEYSTONE_ROLE_ASSIGNMENT as ROLE
from activities.api.kubernetes.kinds import KEYSTONE_SERVICE as SERVICE
from activities.api.kubernetes.kinds import KEYSTONE_USER as USER
from activities.api.kubernetes.kinds import MARIADB_DATABASE as DATABASE
from activities.api.orders.gates import AwaitedDependency
from tests.support.registry import REGISTRY
from tests.support.watcher.dependencies import signalled
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import order, ready

COURSE = {"projectRef": {"name": "course"}}


def with_spec(body, spec):
    return {**body, "spec": body["spec"] | spec}


def of_user(name, project="course"):
    return {"projectRef": {"name": project}, "userRef": {"name": name}, "role": "member"}


def of_group(name, role="member"):
    return {**COURSE, "group": {"name": name}, "role": role}


def account(*, creates):
    return {"account": {"project": {"name": "waiter", "create": creates}}}


def collision_reasons(kind):
    awaits = kind.plane.awaits if kind.plane else {}
    return awaits.get(AwaitedDependency.NAME) or awaits.get(AwaitedDependency.GRANT)


def deletion_signals_waiter(deleted, waiting, namespace="team-b", plane="cp"):
    """Each order is a kind and a spec. They are called `owner` and `waiter`, and the latter reports a collision."""
    house = House()
    kind, spec = waiting
    condition = {"type": "Some", "status": "False", "reason": collision_reasons(REGISTRY[kind.kind])[0]}
    house.handler(kind).on_list_page([with_spec(order("waiter"), spec) | {"status": {"conditions": [condition]}}])

    kind, spec = deleted
    owner = with_spec(order("owner", namespace, plane=plane), spec)
    house.handler(kind).on_event("ADDED", owner)
    assert signalled(house) == "owner"
    house.handler(kind).on_event("DELETED", order("owner", namespace, plane=plane))
    return "waiter" in signalled(house)


@pytest.mark.parametrize(
    ("deleted", "waiting", "is_signalled"),
    [
        ((PROJECT, {}), (PROJECT, {"projectName": "Ownér"}), True),
        ((PROJECT, {}), (PROJECT, {}), False),
        ((USER, {}), (PROJECT, {"projectName": "owner"}), False),
        ((USER, {"userName": "WAITER"}), (SERVICE, account(creates=False)), True),
        ((SERVICE, account(creates=True)), (PROJECT, {}), True),
        ((SERVICE, account(creates=False)), (PROJECT, {}), False),
        ((SERVICE, {"catalog": {"serviceType": "volumev3"}}), (ENTRY, {"serviceType": "block-storage"}), True),
        ((ENTRY, {"serviceType": "unofficial"}), (ENTRY, {"serviceType": "unofficial"}), True),
        ((ENTRY, {"serviceType": "dns"}), (ENTRY, {"serviceType": "image"}), False),
        ((DATABASE, {}), (DATABASE, {"databaseName": "owner"}), True),
        ((DATABASE, {}), (DATABASE, {}), False),
        ((ROLE, of_group("People", "Member")), (ROLE, of_group("people")), True),
        # After a rename in Keystone, two names stand for one group or one role.
        ((ROLE, of_group("renamed")), (ROLE, of_group("people")), True),
        ((ROLE, of_group("people", "renamed")), (ROLE, of_group("people")), True),
        ((ROLE, of_user("a")), (ROLE, of_group("people")), False),
        ((ROLE, of_user("a")), (ROLE, of_user("a")), False),
    ],
)
def test_deletion_signals_a_colliding_order_only_if_both_want_one_name(deleted, waiting, is_signalled):
    assert deletion_signals_waiter(deleted, waiting) == is_signalled


def test_edit_that_releases_a_name_signals_the_waiting_order_once_the_resource_is_gone():
    house = House()
    condition = {"type": "Some", "status": "False", "reason": collision_reasons(REGISTRY[ENTRY.kind])[0]}
    waiter = with_spec(order("waiter"), {"serviceType": "dns"}) | {"status": {"conditions": [condition]}}
    house.handler(ENTRY).on_list_page([waiter])
    owner = order("owner", "team-b")
    house.handler(SERVICE).on_event("ADDED", ready(with_spec(owner, {"catalog": {"serviceType": "dns"}})))
    assert signalled(house) == "owner"

    edited = with_spec(owner, account(creates=False))
    house.handler(SERVICE).on_event("MODIFIED", edited)
    assert "waiter" not in signalled(house)
    house.handler(SERVICE).on_event("MODIFIED", ready(edited))
    assert "waiter" in signalled(house)


def test_deletion_on_another_plane_frees_a_grant_but_no_name():
    assert deletion_signals_waiter((ROLE, of_group("people")), (ROLE, of_group("people")), plane="another")
    assert not deletion_signals_waiter((PROJECT, {"projectName": "waiter"}), (PROJECT, {}), plane="another")


def test_deleted_role_signals_a_duplicate_that_reaches_the_project_by_another_order():
    assert deletion_signals_waiter((ROLE, of_user("a", "alias")), (ROLE, of_user("a")), namespace="team-a")


def test_every_kind_that_can_collide_declares_its_names():
    assert [kind.name for kind in REGISTRY if collision_reasons(kind) and kind.identity.names is None] == []


@pytest.mark.parametrize(
    ("spec", "expected"), [(of_user("a"), "a role-of-a"), (of_group("B"), "role-of-group-b"), (of_group("d"), "")]
)
def test_role_signals_only_the_orders_of_its_own_user_or_group(spec, expected):
    house = House()
    house.handler(USER).on_list_page([ready(with_spec(order(name), {"secret": COURSE})) for name in "abc"])
    roles = [with_spec(order(f"role-of-{name}"), of_user(name)) for name in "abc"]
    roles += [with_spec(order(f"role-of-group-{name}"), of_group(name)) for name in "abc"]
    house.handler(ROLE).on_list_page(roles)

    new = with_spec(order("new"), spec)
    for type_, body in (("ADDED", new), ("MODIFIED", ready(new)), ("DELETED", new)):
        house.handler(ROLE).on_event(type_, body)
        assert {ref.name for ref in house.changed()} - {"new"} == set(expected.split())
