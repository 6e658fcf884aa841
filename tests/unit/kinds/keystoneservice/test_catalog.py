"""Every branch of the decision for a KeystoneService's catalog block."""

from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.removal import RemovalDecision
from activities.api.specs.keystoneservice import Catalog
from activities.api.steps.decision import Decision, WriteOperation
from activities.kinds.keystoneservice import manifests
from activities.kinds.keystoneservice.blocks import decide_catalog
from tests.support.decisions.service_orders import DONE, NOTHING_SWEPT, SWEEPING, Live, does
from tests.support.registration import P, catalog
from tests.support.things import ABSENT, AMBIGUOUS, AVAILABLE, NOW, REFUSED, condition, conflict, plane, stopped

ENDPOINT_ID = "e" * 32
URL = "https://keystone.example.com/v3"
TWO = catalog(endpoints=[{"interface": "public", "url": "https://a"}, {"interface": "internal", "url": "http://b"}])
SERVICE, PROBE = ("Service", f"{P}service"), ("Service", f"{P}service-probe")
PUBLIC, INTERNAL = ("Endpoint", f"{P}endpoint-public"), ("Endpoint", f"{P}endpoint-internal")
WORKING = condition("Progressing", "True", "Progressing", "Waiting for Secret/x to be created")
DENIED = condition("Progressing", "True", "TransientError", "Expected HTTP 200 but got 401")


def decide_on(live: Live, entry: Catalog | None = TWO, swept: RemovalDecision = NOTHING_SWEPT) -> Decision:
    return decide_catalog(live.reg, entry, live.seen, swept)


def expect(
    decision: Decision, reason: str, *writes: tuple[WriteOperation, tuple[str, str]], requeue_after: float | None = 10
) -> str:
    verdict = decision.verdict
    status = reason in ("CatalogRegistered", "CatalogNotDeclared")
    assert (verdict.type, verdict.status, verdict.reason) == ("CatalogReady", status, reason), verdict
    assert does(decision) == [(act, *name) for act, name in writes]
    assert verdict.requeue_after == (None if status else requeue_after)
    return verdict.message


def put_ready_catalog(live: Live, entry: Catalog = TWO) -> None:
    live.done(
        manifests.catalog_manifests(live.reg, entry).service,
        *(manifests.catalog_manifests(live.reg, entry).endpoint(each) for each in entry.endpoints),
    )


# -- the gate ---------------------------------------------------------------------------------------------------


@pytest.mark.row("C02")
def test_only_the_probe_is_created_until_it_has_an_answer() -> None:
    live = Live()
    assert "'images'" in expect(decide_on(live), "ProbingForCollision", (WriteOperation.CREATE, PROBE))
    for conditions in ((), (WORKING,), (DENIED,)):
        live.put(manifests.catalog_manifests(live.reg, TWO).probe, *conditions)
        expect(decide_on(live), "ProbingForCollision")


def test_probe_failure_on_an_external_plane_gets_a_specific_reason() -> None:
    live = Live(plane(external=URL))
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, DENIED)
    assert expect(decide_on(live), "AuthenticationFailed") == f"{URL}: Expected HTTP 200 but got 401"


@pytest.mark.parametrize("conditions", [DONE, stopped(AMBIGUOUS)])
def test_existing_service_is_a_collision_that_names_both_remedies(conditions: tuple[dict[str, Any], ...]) -> None:
    live = Live()
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *conditions)
    live.unclaimed.add(manifests.catalog_manifests(live.reg, TWO).claim)
    message = expect(decide_on(live), "ServiceCollision")
    for part in ("'images'", "'image'", "spec.catalog.adopt", "serviceName"):
        assert part in message
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *conditions, age=timedelta(minutes=3))
    expect(decide_on(live), "ServiceCollision", (WriteOperation.DELETE, PROBE))


def test_absent_service_is_claimed_then_created_and_its_probe_deleted() -> None:
    live = Live()
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *ABSENT)
    claim = manifests.catalog_manifests(live.reg, TWO).claim
    decision = decide_on(live)
    expect(decision, "WaitingForCatalog", (WriteOperation.CLAIM, ("Lease", claim)))
    labels = {"c5c3.io/claims": "service", "c5c3.io/claims-exactly": "true"}
    assert decision.writes[0].body["metadata"] == {"labels": labels}
    assert decision.writes[0].namespace == "openstack"
    live.claims[claim] = live.me
    expect(decide_on(live), "WaitingForCatalog", (WriteOperation.APPLY, SERVICE), (WriteOperation.DELETE, PROBE))
    for holder in ("KeystoneService:team-b/images", ""):
        live.claims[claim] = holder
        assert claim in expect(decide_on(live), "ServiceCollision")


def test_adopt_skips_the_probe_and_deletes_an_existing_probe() -> None:
    entry = TWO.model_copy(update={"adopt": True})
    live = Live()
    live.claims[manifests.catalog_manifests(live.reg, entry).claim] = live.me
    expect(decide_on(live, entry), "WaitingForCatalog", (WriteOperation.APPLY, SERVICE))
    live.put(manifests.catalog_manifests(live.reg, entry).probe, *DONE)
    expect(decide_on(live, entry), "WaitingForCatalog", (WriteOperation.APPLY, SERVICE), (WriteOperation.DELETE, PROBE))
    live.put(manifests.catalog_manifests(live.reg, entry).probe, *DONE, deleting=True)
    expect(decide_on(live, entry), "WaitingForCatalog", (WriteOperation.APPLY, SERVICE))


@pytest.mark.row("C05")
def test_own_service_makes_the_catalog_ready_and_a_leftover_probe_is_deleted() -> None:
    live = Live()
    put_ready_catalog(live)
    expect(decide_on(live), "CatalogRegistered")
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *DONE)
    expect(decide_on(live), "CatalogRegistered", (WriteOperation.DELETE, PROBE))


@pytest.mark.row("S12")
@pytest.mark.parametrize("what", ["service", "probe", "endpoint"])
def test_foreign_object_with_a_catalog_childs_name_is_reported_and_never_written(what: str) -> None:
    live = Live()
    if what == "probe":
        live.put(manifests.catalog_manifests(live.reg, TWO).probe, *ABSENT, labels={})
    else:
        put_ready_catalog(live)
        body = (
            manifests.catalog_manifests(live.reg, TWO).service
            if what == "service"
            else manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[1])
        )
        live.put(body, *DONE, id_="theirs", labels={"c5c3.io/keystoneservice-name": "images"})
    decision = decide_on(live)
    assert "was not created by this order" in expect(decision, "CatalogError")
    if what == "service":
        assert decision.fields["catalog"]["serviceID"] == "", "a stranger's id is none of ours"


# -- rows -------------------------------------------------------------------------------------------------------


def test_endpoints_follow_the_service_once_it_is_available() -> None:
    live = Live()
    live.put(manifests.catalog_manifests(live.reg, TWO).service, WORKING)
    assert SERVICE[1] in expect(decide_on(live), "WaitingForCatalog")
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *DONE, id_="service-0")
    assert PUBLIC[1] in expect(
        decide_on(live), "WaitingForCatalog", (WriteOperation.APPLY, PUBLIC), (WriteOperation.APPLY, INTERNAL)
    )


@pytest.mark.row("C06")
def test_service_without_endpoints_is_ready() -> None:
    live, alone = Live(), catalog()
    put_ready_catalog(live, alone)
    decision = decide_on(live, alone)
    assert "0 endpoints" in expect(decision, "CatalogRegistered")
    assert decision.fields == {"catalog": {"serviceID": "service-0", "endpoints": []}}


@pytest.mark.row("S27")
def test_status_has_one_row_per_declared_interface_and_ids_once_known() -> None:
    live = Live()
    assert decide_on(live).fields["catalog"] == {
        "serviceID": "",
        "endpoints": [{"interface": "public", "id": ""}, {"interface": "internal", "id": ""}],
    }
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[1]), WORKING)
    decision = decide_on(live)
    assert INTERNAL[1] in expect(decision, "WaitingForCatalog")
    assert decision.fields["catalog"] == {
        "serviceID": "service-0",
        "endpoints": [{"interface": "public", "id": "endpoint-1"}, {"interface": "internal", "id": ""}],
    }


@pytest.mark.row("C08")
def test_terminal_error_of_the_service_is_reported_before_those_of_endpoints() -> None:
    live = Live()
    put_ready_catalog(live)
    live.put(
        manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0]),
        *stopped(conflict("bad url")),
        id_=ENDPOINT_ID,
    )
    assert "bad url" in expect(decide_on(live), "CatalogFailed")
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *stopped(conflict("no right")), id_="s")
    assert "no right" in expect(decide_on(live), "CatalogFailed")
    # A failed Endpoint takes precedence over a pending Service.
    live.put(manifests.catalog_manifests(live.reg, TWO).service, WORKING, id_="s")
    assert "bad url" in expect(decide_on(live), "CatalogFailed")


def test_endpoint_change_that_keystone_refuses_is_not_ready() -> None:
    """K-ORC keeps the Endpoint Available, for the new generation too: its old URL is there."""
    live = Live()
    put_ready_catalog(live)
    refused = condition("Progressing", "True", "TransientError", "Expected HTTP 200 but got 400")
    live.put(manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0]), AVAILABLE, refused, id_=ENDPOINT_ID)
    assert "but got 400" in expect(decide_on(live), "WaitingForCatalog")


def test_terminal_errors_get_no_specific_reason_on_an_external_plane() -> None:
    live = Live(plane(external=URL))
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *stopped(conflict("x509")), id_="s")
    assert "K-ORC has given up" in expect(decide_on(live), "CatalogFailed")


@pytest.mark.row("C09")
@pytest.mark.parametrize("which", ["service", "endpoint"])
def test_child_available_only_for_an_older_generation_is_not_ready(which: str) -> None:
    live = Live()
    put_ready_catalog(live)
    body = (
        manifests.catalog_manifests(live.reg, TWO).service
        if which == "service"
        else manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0])
    )
    available = condition("Available", "True", "Success", generation=2)
    live.put(body, available, id_="x")
    assert body["metadata"]["name"] in expect(decide_on(live), "WaitingForCatalog")
    live.put(body, available, condition("Progressing", "False", "Success", "is up to date", generation=2), id_="x")
    assert expect(decide_on(live), "WaitingForCatalog").endswith(
        "K-ORC has not reported a status for the latest change yet"
    )


def test_wait_on_an_external_plane_takes_its_reason_only_from_the_child_being_waited_for() -> None:
    live = Live(plane(external=URL))
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0]), DENIED, id_=ENDPOINT_ID)
    assert expect(decide_on(live), "AuthenticationFailed") == f"{URL}: Expected HTTP 200 but got 401"
    live.put(manifests.catalog_manifests(live.reg, TWO).service, WORKING, id_="s")
    expect(decide_on(live), "WaitingForCatalog")


def test_changed_url_is_applied_after_the_endpoint_was_checked_by_id() -> None:
    live = Live()
    put_ready_catalog(live)
    body = manifests.catalog_manifests(live.reg, TWO).endpoint(
        TWO.endpoints[0].model_copy(update={"url": "https://old"})
    )
    live.put(body, AVAILABLE, id_=ENDPOINT_ID)
    first = decide_on(live)
    expect(first, "WaitingForCatalog", (WriteOperation.CREATE, ("Endpoint", f"{PUBLIC[1]}-probe")))
    assert first.writes[0].body["spec"]["import"] == {"id": ENDPOINT_ID}
    fetched = condition("Available", "True", "Success", since=NOW)
    live.put(first.writes[0].body, fetched, id_=ENDPOINT_ID, resource={"enabled": True, "url": "https://old"})
    expect(decide_on(live), "WaitingForCatalog", (WriteOperation.APPLY, PUBLIC))


def test_service_deleted_by_hand_has_its_endpoints_deleted_first() -> None:
    """K-ORC blocks the deletion until all referring objects are removed."""
    live = Live()
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *DONE, id_="s", deleting=True)
    said = expect(
        decide_on(live), "WaitingForCatalog", (WriteOperation.DELETE, PUBLIC), (WriteOperation.DELETE, INTERNAL)
    )
    assert "will be recreated afterward" in said
    for each in TWO.endpoints:
        live.put(manifests.catalog_manifests(live.reg, TWO).endpoint(each), *DONE, id_=ENDPOINT_ID, deleting=True)
    expect(decide_on(live), "WaitingForCatalog")
    for each in TWO.endpoints:
        live.drop(manifests.catalog_manifests(live.reg, TWO).endpoint(each))
    expect(decide_on(live), "WaitingForCatalog")  # a new reference would block it again


# -- rivals -----------------------------------------------------------------------------------------------------


@pytest.mark.row("A24")
def test_services_that_differ_in_case_do_not_collide() -> None:
    live, upper, lower = Live(), catalog(serviceName="Reports", adopt=True), catalog(serviceName="reports")
    assert manifests.catalog_manifests(live.reg, upper).claim != manifests.catalog_manifests(live.reg, lower).claim
    theirs = manifests.catalog_manifests(live.reg, lower).service
    live.put({**theirs, "metadata": {**theirs["metadata"], "name": "theirs"}}, *DONE, id_="s", labels={})
    assert decide_on(live, upper).verdict.reason == "WaitingForCatalog"


def test_adopt_does_not_take_a_service_that_another_managed_child_owns() -> None:
    """An order migrated from CobaltCore has no claim."""
    live, entry = Live(), TWO.model_copy(update={"adopt": True})
    theirs = manifests.catalog_manifests(live.reg, TWO).service
    theirs = {**theirs, "metadata": {**theirs["metadata"], "name": "theirs", "labels": {}}}
    live.put(theirs, *DONE, id_="s", labels={})
    assert "Service openstack/theirs" in expect(decide_on(live, entry), "ServiceCollision")
    for other in ({"type": "other"}, {"name": "other"}):
        resource = {**theirs["spec"]["resource"], **other}
        live.put({**theirs, "spec": {**theirs["spec"], "resource": resource}}, *DONE, id_="s", labels={})
        assert decide_on(live, entry).verdict.reason == "WaitingForCatalog"
    live.put({**theirs, "spec": {**theirs["spec"], "managementPolicy": "unmanaged"}}, *DONE, id_="s", labels={})
    assert decide_on(live, entry).verdict.reason == "WaitingForCatalog"


# -- latches ----------------------------------------------------------------------------------------------------

LATCHED = stopped(REFUSED, since=NOW - timedelta(minutes=3))


def test_terminal_korc_error_of_a_service_without_an_id_is_cleared_only_after_a_fresh_probe() -> None:
    live = Live()
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *LATCHED)
    expect(decide_on(live), "WaitingForCatalog", (WriteOperation.CREATE, PROBE))
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *ABSENT, age=timedelta(minutes=4))
    expect(decide_on(live), "WaitingForCatalog", (WriteOperation.DELETE, PROBE))
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *ABSENT, age=timedelta(minutes=2))
    expect(decide_on(live), "CatalogFailed", (WriteOperation.UNLATCH, SERVICE))
    live.put(manifests.catalog_manifests(live.reg, TWO).probe, *DONE, age=timedelta(minutes=2))
    expect(decide_on(live), "ServiceCollision")
    # An adopting order needs no probe.
    body = manifests.catalog_manifests(live.reg, TWO).service
    live.put({**body, "metadata": {**body["metadata"], "annotations": {"c5c3.io/adopts": "true"}}}, *LATCHED)
    expect(decide_on(live, TWO.model_copy(update={"adopt": True})), "CatalogFailed", (WriteOperation.UNLATCH, SERVICE))


def test_terminal_korc_error_of_an_endpoint_is_cleared() -> None:
    live = Live()
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0]), *LATCHED)
    assert REFUSED in expect(decide_on(live), "CatalogFailed", (WriteOperation.UNLATCH, PUBLIC))


# -- removed blocks ---------------------------------------------------------------------------------------------


@pytest.mark.row("S03", "S13")
def test_catalog_omitted_from_the_spec_has_a_true_condition_once_its_children_are_gone() -> None:
    live = Live()
    decision = decide_on(live, None)
    expect(decision, "CatalogNotDeclared")
    assert decision.fields == {"catalog": None}
    going = decide_on(live, None, SWEEPING)
    message = expect(going, "WaitingForCatalog", (WriteOperation.DELETE, ("Role", "old")))
    assert "Role openstack/old to be removed" in message
    assert going.fields == {"catalog": None}
    assert going.linger


@pytest.mark.row("S13")
def test_pending_removal_keeps_the_condition_false_but_does_not_hide_errors() -> None:
    live = Live()
    put_ready_catalog(live)
    held = decide_on(live, TWO, SWEEPING)
    expect(held, "WaitingForCatalog", (WriteOperation.DELETE, ("Role", "old")))
    assert held.fields["catalog"]["serviceID"] == "service-0"
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *stopped(conflict("no right")), id_="s")
    assert "no right" in expect(
        decide_on(live, TWO, SWEEPING), "CatalogFailed", (WriteOperation.DELETE, ("Role", "old"))
    )


# -- resources re-created in Keystone -----------------------------------------------------------------------------


def test_endpoint_with_a_stale_service_id_is_deleted_and_recreated() -> None:
    """A newer K-ORC re-creates a vanished Service with a new id, and leaves its stale Endpoints Available."""
    live, (public, internal) = Live(), TWO.endpoints
    put_ready_catalog(live)
    for endpoint in TWO.endpoints:
        live.put(
            manifests.catalog_manifests(live.reg, TWO).endpoint(endpoint),
            *DONE,
            id_=ENDPOINT_ID,
            resource={"serviceID": "service-0"},
        )
    expect(decide_on(live), "CatalogRegistered")
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *DONE, id_="service-1")
    live.put(
        manifests.catalog_manifests(live.reg, TWO).endpoint(internal),
        *DONE,
        id_=ENDPOINT_ID,
        resource={"serviceID": "service-1"},
    )
    decision = decide_on(live)
    message = expect(decision, "WaitingForCatalog", (WriteOperation.DELETE, PUBLIC))
    for part in ("serviceID service-0", f"Service openstack/{P}service now has ID service-1", "recreated"):
        assert part in message
    assert decision.linger
    live.put(
        manifests.catalog_manifests(live.reg, TWO).endpoint(public),
        *DONE,
        id_=ENDPOINT_ID,
        resource={"serviceID": "service-0"},
        deleting=True,
    )
    expect(decide_on(live), "WaitingForCatalog")
    live.drop(manifests.catalog_manifests(live.reg, TWO).endpoint(public))
    expect(decide_on(live), "WaitingForCatalog", (WriteOperation.APPLY, PUBLIC))
    live.put(
        manifests.catalog_manifests(live.reg, TWO).endpoint(public),
        *DONE,
        id_=ENDPOINT_ID,
        resource={"serviceID": "service-1"},
    )
    expect(decide_on(live), "CatalogRegistered")


@pytest.mark.parametrize("told", [{}, {"serviceID": ""}])
def test_endpoint_without_a_reported_service_id_is_not_recreated(told: dict[str, str]) -> None:
    live = Live()
    put_ready_catalog(live)
    live.put(manifests.catalog_manifests(live.reg, TWO).service, *DONE, id_="service-1")
    live.put(
        manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0]), *DONE, id_=ENDPOINT_ID, resource=told
    )
    expect(decide_on(live), "CatalogRegistered")


def test_endpoint_that_korc_is_still_working_on_is_not_recreated() -> None:
    live = Live()
    put_ready_catalog(live)
    live.put(
        manifests.catalog_manifests(live.reg, TWO).endpoint(TWO.endpoints[0]),
        WORKING,
        id_=ENDPOINT_ID,
        resource={"serviceID": "gone"},
    )
    expect(decide_on(live), "WaitingForCatalog")
