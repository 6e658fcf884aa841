"""Counts of orders by state, with bounded label values, and of orphaned children."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KORC_PROJECT
from activities.api.orders.identity import OrderRef
from tests.support.expiry import DAY, HOUR, SECOND, credential
from tests.support.pages import documented_reasons
from tests.support.registry import REGISTRY, with_planes
from tests.support.telemetry import Told
from tests.support.watcher.handlers import FINALIZER, House
from tests.support.watcher.objects import Object, child, order, plane, ready, ref
from watcher.index.statistics import NOT_OBSERVED, OTHER, OrderStatistics, reasons_of

KIND = "KeystoneProject"
NOW = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """The clock of the statistics. It stands still unless a test sets `elapsed`."""
    clock = SimpleNamespace(elapsed=0.0, time=lambda: NOW.timestamp() + clock.elapsed, monotonic=lambda: clock.elapsed)
    monkeypatch.setattr("watcher.index.statistics.time", clock)
    return clock


def ago(seconds: float) -> str:
    return (NOW - timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")


def reads(found: Object, ready: str, reason: str, since: float = 0, generation: int = 1) -> Object:
    """The order with a status."""

    def condition(type_: str, reason: str) -> dict[str, Any]:
        return {"type": type_, "status": ready, "reason": reason, "observedGeneration": generation,
                "lastTransitionTime": ago(since)}  # fmt: skip

    conditions = [
        condition("ProjectReady", reason),
        condition("Ready", "AllReady" if ready == "True" else "NotAllReady"),
    ]
    return {**found, "status": {"conditions": conditions}}


def deleted(found: Object, since: float) -> Object:
    meta = {**found["metadata"], "deletionTimestamp": ago(since), "finalizers": [FINALIZER]}
    return {**found, "metadata": meta}


def counted(statistics: OrderStatistics) -> dict[tuple[bool, str], int]:
    return {(ready, reason): n for (kind, ready, reason), n in statistics.counts().items() if kind == KIND and n}


def test_order_counts_follow_each_change_of_state() -> None:
    statistics, one = OrderStatistics(REGISTRY), ref("one")
    statistics.put(one, order("one", creationTimestamp=ago(100)))
    statistics.put(ref("two"), reads(order("two"), "True", "ProjectProvisioned"))
    assert counted(statistics) == {(False, NOT_OBSERVED): 1, (True, "AllReady"): 1}
    statistics.put(one, reads(order("one"), "False", "WaitingForProject"))
    assert counted(statistics) == {(False, "WaitingForProject"): 1, (True, "AllReady"): 1}
    statistics.put(one, reads(order("one"), "True", "ProjectProvisioned"))
    assert counted(statistics) == {(True, "AllReady"): 2}
    statistics.put(one, deleted(reads(order("one"), "True", "ProjectProvisioned"), 5))
    assert counted(statistics) == {(False, "Deleting"): 1, (True, "AllReady"): 1}
    statistics.drop(one)
    statistics.drop(ref("two"))
    assert counted(statistics) == {}
    assert statistics.counts()["MariaDBDatabase", True, "AllReady"] == 0, "a kind without orders is counted"


def test_age_metric_is_that_of_the_oldest_unready_order_per_reason() -> None:
    statistics = OrderStatistics(REGISTRY)
    statistics.put(ref("new"), order("new", creationTimestamp=ago(50)))
    statistics.put(ref("one"), reads(order("one"), "False", "WaitingForProject", since=300))
    statistics.put(ref("two"), reads(order("two"), "False", "WaitingForProject", since=700))
    statistics.put(ref("fine"), reads(order("fine"), "True", "ProjectProvisioned", since=9000))
    ages = statistics.oldest_unready()
    assert ages == pytest.approx({(KIND, NOT_OBSERVED): 50, (KIND, "WaitingForProject"): 700})
    statistics.put(ref("two"), reads(order("two"), "True", "ProjectProvisioned"))
    assert statistics.oldest_unready()[KIND, "WaitingForProject"] == pytest.approx(300)


def test_deletions_have_their_own_age_metric_with_the_reason_of_a_hold() -> None:
    statistics = OrderStatistics(REGISTRY)
    statistics.put(ref("one"), deleted(reads(order("one"), "False", "WaitingForProject", since=9000), 60))
    statistics.put(ref("two"), deleted(reads(order("two"), "False", "ReferencedByRoleAssignments"), 200))
    assert statistics.oldest_unready() == {}
    expected = {(KIND, "Deleting"): 60, (KIND, "ReferencedByRoleAssignments"): 200}
    assert statistics.oldest_deletion() == pytest.approx(expected)


def test_rotation_age_metric_counts_from_the_due_date_or_request_until_the_rotation_ends(clock) -> None:
    statistics = OrderStatistics(REGISTRY)
    user, app = (
        OrderRef(kind=kind, cluster="", namespace="a", name="one")
        for kind in ("KeystoneUser", "KeystoneApplicationCredential")
    )

    def ready(spec: Object, **status: object) -> Object:
        found = reads(order("one"), "True", "Provisioned")
        return {**found, "spec": spec, "status": {**found["status"], **status}}

    statistics.put(user, ready({}, passwordGeneration=1, nextPasswordRotation=ago(-60)))
    assert statistics.oldest_rotation() == {}
    for _ in range(2):
        statistics.put(app, ready({"credentialGeneration": 3}, credentialGeneration=2, nextRotation=ago(-9000)))
        clock.elapsed += 50
    assert statistics.oldest_rotation() == {(user.kind, "AllReady"): 40, (app.kind, "AllReady"): 100}
    statistics.put(app, ready({"credentialGeneration": 3}, credentialGeneration=3, nextRotation=ago(-9000)))
    statistics.drop(user)
    assert statistics.oldest_rotation() == {}


CREDENTIAL = "KeystoneApplicationCredential"
FROZEN = "NamespaceNotAssigned"


def credential_ref(name: str) -> OrderRef:
    return OrderRef(kind=CREDENTIAL, cluster="", namespace="team-a", name=name)


def none_revoked(_ref: OrderRef) -> bool:
    return False


def test_frozen_order_counts_as_expiring_before_its_expiry_and_a_healthy_one_never(clock: SimpleNamespace) -> None:
    statistics = OrderStatistics(REGISTRY)
    statistics.put(credential_ref("frozen"), credential(HOUR * 2, HOUR, FROZEN))
    for second in range(0, 3 * 3600, 5):
        clock.elapsed = second
        rotated_at = NOW + max(0, (second - 10) // 120 * 120) * SECOND  # each rotation takes ten seconds
        statistics.put(credential_ref("healthy"), credential(120 * SECOND, 90 * SECOND, created=rotated_at))
        assert statistics.expiring(none_revoked) == ({(CREDENTIAL, FROZEN): 1} if second >= 2 * 3600 else {})
    assert statistics.earliest_expiry(none_revoked) == {(CREDENTIAL, FROZEN): 5, (CREDENTIAL, "AllReady"): 95}


def test_healthy_order_with_an_earlier_expiry_does_not_hide_an_overdue_one() -> None:
    statistics = OrderStatistics(REGISTRY)
    statistics.put(credential_ref("healthy"), credential(120 * SECOND, 90 * SECOND))
    statistics.put(credential_ref("overdue"), credential(created=NOW - 31 * DAY + HOUR))
    assert statistics.earliest_expiry(none_revoked) == {(CREDENTIAL, "AllReady"): 210}
    assert statistics.expiring(none_revoked) == {(CREDENTIAL, "AllReady"): 1}


def test_deleted_revoked_and_malformed_orders_have_no_expiry() -> None:
    statistics = OrderStatistics(REGISTRY)
    expired = credential(created=NOW - 32 * DAY)
    for name in ("deleted", "gone", "revoked", "malformed"):
        statistics.put(credential_ref(name), expired)
    assert statistics.earliest_expiry(none_revoked) == {(CREDENTIAL, "AllReady"): -86400}
    statistics.put(credential_ref("deleted"), {**expired, "metadata": {"deletionTimestamp": ago(1)}})
    statistics.drop(credential_ref("gone"))
    statistics.put(credential_ref("revoked"), credential(reason="AccessRevoked", created=NOW - 32 * DAY))
    statistics.put(credential_ref("malformed"), credential(credentialExpiresAt="soon"))
    assert statistics.earliest_expiry(none_revoked) == statistics.expiring(none_revoked) == {}


def test_edited_order_counts_as_not_observed_from_when_the_edit_was_seen(clock) -> None:
    statistics, edited = OrderStatistics(REGISTRY), reads(order(generation=2), "True", "ProjectProvisioned", since=9000)
    statistics.put(ref(), reads(order(), "True", "ProjectProvisioned", since=9000))
    statistics.put(ref(), edited)
    clock.elapsed = 40
    statistics.put(ref(), edited)
    assert statistics.oldest_unready() == pytest.approx({(KIND, NOT_OBSERVED): 40})


def test_unknown_reasons_do_not_create_label_values() -> None:
    statistics = OrderStatistics(REGISTRY)
    for n in range(50):
        statistics.put(ref(f"o-{n}"), reads(order(f"o-{n}"), "False", f"MadeUp{n}"))
    statistics.put(ref("odd"), {**order("odd"), "status": {"conditions": [{"type": "Ready", "status": None}, 7]}})
    assert set(counted(statistics)) == {(False, OTHER), (False, "NotAllReady")}


def test_every_reason_of_the_documentation_is_a_label() -> None:
    documented = set(documented_reasons())
    assert len(documented) > 30
    # A plane with that default of its CRD has no status for its generation, and so has the label `NotObserved`.
    assert documented - reasons_of(with_planes(())) == {"NotReported"}


# -- time to Ready ----------------------------------------------------------------------------------------------


class Took:
    """The histogram's count and sum since this object was created."""

    def __init__(self, told: Told) -> None:
        self._told = told
        self._before = self._read()

    def _read(self) -> tuple[float, float]:
        samples = {
            sample.name: sample.value
            for family in text_string_to_metric_families(self._told.text())
            for sample in family.samples
            if family.name == "c5c3_order_time_to_ready_seconds" and sample.labels.get("kind") == KIND
        }
        stem = "c5c3_order_time_to_ready_seconds"
        return samples.get(f"{stem}_count", 0), samples.get(f"{stem}_sum", 0)

    def __call__(self) -> tuple[float, float]:
        now = self._read()
        return now[0] - self._before[0], now[1] - self._before[1]


def test_time_to_first_ready_is_measured_once_per_order(told, clock) -> None:
    statistics, took = OrderStatistics(REGISTRY), Took(told)
    statistics.put(ref(), order(creationTimestamp=ago(0)))
    statistics.put(ref(), reads(order(), "False", "WaitingForProject"))
    clock.elapsed = 7
    statistics.put(ref(), reads(order(), "True", "ProjectProvisioned"))
    assert took() == pytest.approx((1, 7))
    statistics.put(ref(), reads(order(), "False", "WaitingForProject"))
    statistics.put(ref(), reads(order(), "True", "ProjectProvisioned"))
    assert took()[0] == 1


def test_order_created_before_the_watcher_saw_it_is_timed_from_its_creation(told: Told) -> None:
    statistics, took = OrderStatistics(REGISTRY), Took(told)
    statistics.put(ref(), order(creationTimestamp=ago(90)))
    statistics.put(ref(), reads(order(), "True", "ProjectProvisioned"))
    assert took() == pytest.approx((1, 89)), "a second less, because timestamps are rounded down"


@pytest.mark.parametrize("known", [("False", "WaitingForProject"), ("True", "ProjectProvisioned")])
def test_order_that_may_have_been_ready_before_is_not_timed(told: Told, known: tuple[str, str]) -> None:
    statistics, took = OrderStatistics(REGISTRY), Took(told)
    statistics.put(ref(), reads(order(creationTimestamp=ago(90)), *known))
    statistics.put(ref(), reads(order(), "True", "ProjectProvisioned"))
    assert took()[0] == 0


# -- children ---------------------------------------------------------------------------------------------------


def everything(_: OrderRef) -> bool:
    return True


def test_ready_order_is_served_only_in_the_namespace_of_its_control_plane() -> None:
    house = House()
    house.handler(CONTROL_PLANE).on_list_page([plane(), plane(namespace="other")])
    house.handler(KEYSTONE_PROJECT).on_list_page([ready(order()), order("new")])
    assert house.index.served_by_plane_namespace() == {"openstack": {ref()}, "other": set()}


def test_orphaned_children_are_counted_until_they_are_deleted_or_their_order_exists() -> None:
    house = House()
    orders, children = house.handler(KEYSTONE_PROJECT), house.handler(KORC_PROJECT)
    orders.on_list_page([order()])
    children.on_list_page([child("a"), child("b", of=ref("never-there")), child("c", of=ref("far", cluster="edge-1"))])
    assert children.count_orphans(lambda of: not of.cluster) == 1, "of orders that nobody listed it is not known"
    assert children.count_orphans(everything) == 2
    orders.on_event("DELETED", order())
    assert children.count_orphans(everything) == 3
    children.on_event("DELETED", child("b", of=ref("never-there")))
    orders.on_event("ADDED", order())
    assert children.count_orphans(everything) == 1
