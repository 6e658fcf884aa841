"""A target cluster can send any order. The watcher signals it, and keeps working for all others."""

from random import Random

import pytest

from activities.api.kubernetes.kinds import SECRET
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef
from activities.api.validation.objects import STATUS
from activities.clients.kube.target import validated_object
from tests.support.admission.corpus import mutated
from tests.support.arbitrary_json import distorted
from tests.support.registry import REGISTRY
from tests.support.watcher.handlers import DELETING, House
from tests.support.watcher.objects import Object, order, owned, ready
from watcher.events.sources import sources_of

JUNK = ("text", "\ud800", 10**400, -1, float("inf"), True, ["text"], [{}], {"name": {}}, "9999-12-31T23:59:59-23:00")


@pytest.mark.parametrize("kind", [kind for kind in REGISTRY if kind.on_targets], ids=lambda kind: kind.name)
def test_malformed_order_is_indexed_and_signaled_until_it_is_gone(kind: OrderKind) -> None:
    paths = [
        "spec",
        "status",
        *(f"spec.{name}" for name in kind.spec.rules.fields),
        *(f"metadata.{name}" for name in ("labels", "annotations", "generation", "creationTimestamp")),
    ]
    house = House()
    handler = house.handler(kind.resource, "edge-1")
    handler.on_list_page([])
    ref = OrderRef(kind=kind.name, cluster="edge-1", namespace="team-a", name="reporting")
    bodies = [mutated(order(finalizers=[kind.finalizer]), {path: junk}, ()) for path in paths for junk in JUNK]
    bodies += [order(finalizers=[kind.finalizer], uid="text")]
    bodies += [
        {**order(finalizers=[kind.finalizer]), "status": dict.fromkeys((*STATUS.fields, "account"), junk)}
        for junk in JUNK
    ]
    for body in bodies:
        for event in (body, mutated(body, {"metadata.deletionTimestamp": DELETING}, ())):
            handler.on_event("MODIFIED", validated_object(kind.resource, event))
            assert (house.changed(), ref in house.index) == ({ref}, True), event
            assert sum(house.index.statistics.counts().values()) == 1
        handler.on_event("DELETED", validated_object(kind.resource, body))
        assert (house.changed(), ref in house.index) == ({ref}, False), body


@pytest.mark.parametrize(
    "body", [order("a@edge-2"), order("x" * 2000), order(namespace="team-b/other"), order(namespace=""), "text"]
)
def test_order_with_an_impossible_name_is_not_signaled(body: Object) -> None:
    house = House()
    handler = house.handler(REGISTRY["KeystoneProject"].resource, "edge-1")
    handler.on_list_page([body])
    handler.on_event("ADDED", body)
    assert (house.changed(), house.cold) == (set(), [])


@pytest.mark.parametrize(("owner", "signaled"), [("reporting", 1), ("a@edge-2", 0), ("x" * 2000, 0)])
def test_secret_signals_only_an_owner_with_a_possible_name(owner: str, signaled: int) -> None:
    house = House()
    house.handler(SECRET, "edge-1").on_event("DELETED", owned("any", owner, kind="KeystoneUser"))
    assert len(house.changed()) == signaled


@pytest.mark.parametrize(
    "source", [each for each in sources_of(REGISTRY) if each.on_targets], ids=lambda each: each.kind.kind
)
def test_arbitrary_events_are_parsed_and_signal_no_order_on_another_cluster(source, caplog) -> None:
    dice, house = Random(1), House()
    house.handler(REGISTRY["KeystoneProject"].resource).on_event("ADDED", order())
    house.changed()
    handler = house.handler(source.kind, "edge-1")
    handler.on_list_page([])
    original = ready(order() if source.is_order else {**owned("any", "reporting"), "spec": {"name": "schema"}})
    original["metadata"] |= {"uid": "1", "resourceVersion": "1"}
    bodies = [validated_object(source.kind, distorted(dice, original, 0.08)) for _ in range(200)]
    assert sum(map(bool, bodies)) > 50
    for body in filter(None, bodies):
        handler.on_event(dice.choice(["ADDED", "MODIFIED", "DELETED"]), body)
    assert {ref.cluster for ref in house.changed()} <= {"edge-1"}
    assert "cannot parse" not in caplog.text
