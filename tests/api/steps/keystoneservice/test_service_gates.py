"""A KeystoneService's gates: which orders are served, how a refusal is reported, and that it stops all changes."""

import asyncio
from contextlib import suppress
from copy import deepcopy

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_SERVICE, PUSH_SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import LifecycleState
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.clusters import Clusters
from activities.engine.activities import OrderActivities
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice.kind import KIND
from tests.support.audit import Audit, writes
from tests.support.hooks import Call, Meddled
from tests.support.runner import Runner
from tests.support.services import CATALOG, Registered
from tests.support.world import REGISTRATIONS, run

pytestmark = pytest.mark.usefixtures("short_lingering")


def status_only(asked: list[str]) -> bool:
    return all("keystoneservices/status" in each for each in asked)


@pytest.mark.row("S01")
async def test_only_a_missing_order_counts_as_gone_and_other_read_errors_are_raised(registered: Registered) -> None:
    ref = OrderRef(kind="KeystoneService", cluster="", namespace=registered.world.order_ns, name="nobody")
    for step in (registered.world.orders.admit, registered.world.orders.examine):
        assert (await run(step, ref)).state is LifecycleState.GONE
    for error in (
        ClusterError("reading", 403, "Forbidden", "no right"),
        ClusterError("reading", 500, "InternalError", "no"),
        ClusterError("reading", 0, "TimeoutError", ""),
        NotServed("reading", 404, "NotFound", "the server could not find the requested resource"),
    ):
        meddled = Meddled(registered.world.clusters.management)

        async def refuse(call: Call, error: ClusterError = error) -> None:
            if call.plural == "keystoneservices":
                raise error

        meddled.before = refuse
        clusters = Clusters(meddled, REGISTRATIONS)
        orders = OrderActivities(clusters, Runner(clusters))
        for step in (orders.admit, orders.examine):
            with pytest.raises(ApplicationError) as caught:
                await run(step, ref)
            assert caught.value.non_retryable is (not error.transient)


@pytest.mark.row("S02", "S03", "S04")
async def test_missing_plane_is_reported_on_the_account_but_not_the_omitted_catalog_until_it_exists(
    registered: Registered,
) -> None:
    ref = await registered.order(catalog=None)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("CatalogNotDeclared", "ControlPlaneNotFound")
    assert f"{registered.world.plane_ns}/cp" in await registered.message(ref, "AccountReady")
    live = await registered.world.live(ref)
    # The finalizer is set before the plane exists, so a deletion always finds every child.
    assert live["metadata"]["finalizers"] == [KIND.finalizer]
    assert not {"catalog", "account"} & set(live["status"])
    assert live["status"]["observedGeneration"] == 1
    assert await registered.children() == []
    assert not await registered.moved(ref)
    await registered.plane()
    assert await registered.moved(ref)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    assert await registered.reasons(ref) == ("CatalogNotDeclared", "AccountProvisioned")
    assert "catalog" not in await registered.status(ref)


@pytest.mark.row("S05", "S06")
@pytest.mark.real_server
async def test_unlisted_namespace_gets_no_children_and_a_message_naming_the_planes_field(
    registered: Registered,
) -> None:
    await registered.plane(listed=False)
    ref = await registered.order()
    audit = Audit(registered.world.stack)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("NamespaceNotAllowed", "NamespaceNotAllowed")
    for type_ in ("CatalogReady", "AccountReady"):
        message = await registered.message(ref, type_)
        for part in (registered.world.order_ns, "spec.korc.serviceRegistrations.allowedNamespaces", "/cp"):
            assert part in message
    asked = await audit.asked(registered.world.plane_ns, registered.world.order_ns)
    beside_the_plane = {(one.verb, one.resource) for one in asked if one.namespace == registered.world.plane_ns}
    assert beside_the_plane == {("get", "controlplanes")}
    assert {each.split(" ")[1] for each in writes(asked)} == {"keystoneservices", "keystoneservices/status"}
    assert await registered.children() == []
    # An absent block equals an empty list.
    body = {"spec": {"korc": {"serviceRegistrations": None}}}
    await registered.admin.patch(CONTROL_PLANE, registered.world.plane_ns, "cp", body)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("NamespaceNotAllowed", "NamespaceNotAllowed")
    assert not await registered.moved(ref)
    await registered.listed(registered.world.order_ns)
    assert await registered.moved(ref)
    # Deleted while it was never served: gone at once.
    await registered.listed()
    await registered.removed(ref)


@pytest.mark.row("S06")
async def test_planes_own_namespace_and_its_service_namespaces_are_allowed(registered: Registered) -> None:
    await registered.plane(listed=False)
    own = await registered.order("own", namespace=registered.world.plane_ns, account=None)
    dedicated = await registered.order("dedicated", account=None)
    assert not (await run(registered.world.orders.admit, own)).refused
    assert (await run(registered.world.orders.admit, dedicated)).refused
    body = {"spec": {"services": {"glance": {"namespace": {"name": registered.world.order_ns}}}}}
    await registered.admin.patch(CONTROL_PLANE, registered.world.plane_ns, "cp", body)
    assert not (await run(registered.world.orders.admit, dedicated)).refused


@pytest.mark.row("S08", "S27")
@pytest.mark.real_server
async def test_unready_admin_credential_makes_the_order_wait_and_keeps_its_status_fields(
    registered: Registered,
) -> None:
    await registered.plane(credential=False)
    ref = await registered.order()
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("WaitingForAdminCredential", "WaitingForAdminCredential")
    assert await registered.children() == []
    await registered.world.credential(True)
    assert await registered.moved(ref)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    before = await registered.status(ref)
    await registered.world.credential(False)
    audit = Audit(registered.world.stack)
    await registered.world.reconcile(ref)
    after = await registered.status(ref)
    assert (after["catalog"], after["account"]) == (before["catalog"], before["account"])
    asked = await audit.asked(registered.world.plane_ns, registered.world.order_ns)
    assert status_only(writes(asked))


@pytest.mark.row("S07", "S13", "S03")
async def test_account_removed_from_a_frozen_order_is_deleted_once_consent_returns(registered: Registered) -> None:
    """A gate reports NotDeclared for the removed block at once, which does not prove that it was swept."""
    await registered.plane()
    ref = await registered.ready()
    await registered.listed()
    await registered.world.reconcile(ref)
    frozen = await registered.versions()
    await registered.edit(ref, account=None)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("NamespaceNotAllowed", "AccountNotDeclared")
    assert await registered.versions() == frozen
    assert "account" not in await registered.status(ref)
    await registered.listed(registered.world.order_ns)
    assert await registered.moved(ref)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    assert await registered.reasons(ref) == ("CatalogRegistered", "AccountNotDeclared")
    assert await registered.names() == [
        "Endpoint/endpoint-internal",
        "Endpoint/endpoint-public",
        *await registered.names("Lease"),
        "Service/service",
    ]
    assert registered.keystone.names("User") == registered.keystone.names("Project") == []
    assert registered.eso.bao == {}


@pytest.mark.row("S28")
async def test_missing_controlplane_crd_releases_no_finalizer(registered: Registered) -> None:
    """`404` for the kind is not `404` for the plane."""
    await registered.plane()
    ref = await registered.ready()
    await registered.world.delete(ref)
    meddled = Meddled(registered.world.clusters.management)

    async def unserved(call: Call) -> None:
        if call.plural == "controlplanes":
            raise NotServed(str(call), 404, "NotFound", "the server could not find the requested resource")

    meddled.before = unserved
    clusters = Clusters(meddled, REGISTRATIONS)
    orders = OrderActivities(clusters, Runner(clusters))
    examined = await run(orders.examine, ref)
    assert examined.plane is None
    assert "could not find the requested resource" in examined.trouble, "the pass ends here, before any removal"
    assert (await registered.world.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]


# -- names that are no label value ------------------------------------------------------------------------------


CRD = Kind("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition")


async def stored_before_the_rules(registered: Registered, name: str) -> OrderRef:
    """An order with a name that the definition no longer admits."""
    strict = await registered.admin.get(CRD, None, "keystoneservices.c5c3.io")
    assert strict is not None
    lax = deepcopy(strict)
    del lax["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["x-kubernetes-validations"]
    lax = await registered.admin.update(CRD, lax)
    try:
        for _ in range(100):  # a changed definition takes effect after a moment
            with suppress(ClusterError):
                return await registered.order(name, account={"project": {"name": "imaging"}})
            await asyncio.sleep(0.1)
        raise AssertionError("the definition has its rules still")
    finally:
        now = await registered.admin.get(CRD, None, "keystoneservices.c5c3.io")
        assert now is not None
        await registered.admin.update(CRD, {**now, "spec": strict["spec"]})


@pytest.mark.parametrize("length", [63, 64, 210])
@pytest.mark.real_server
async def test_name_too_long_for_a_label_is_reported_creates_nothing_and_is_deleted_at_once(
    registered: Registered, length: int
) -> None:
    await registered.plane()
    ref = await stored_before_the_rules(registered, "n" * length)
    admitted = await registered.world.reconcile(ref)
    if length == 63:
        assert not admitted.refused
        return
    audit = Audit(registered.world.stack)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("CatalogError", "ServiceAccountError")
    for type_ in ("CatalogReady", "AccountReady"):
        assert "63" in await registered.message(ref, type_)
    assert [verdict.requeue_after for verdict in admitted.refused] == [None, None], "nothing but a new order cures it"
    assert not (await registered.world.live(ref))["metadata"].get("finalizers")
    assert await registered.children() == []
    # If the order has our finalizer anyway, it is released at once, with or without a plane.
    body = {"metadata": {"finalizers": [KIND.finalizer]}}
    await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, body)
    await registered.world.delete(ref)
    assert (await registered.world.torn_down(ref)).remaining == ()
    assert await registered.world.find(ref) is None
    asked = await audit.asked(registered.world.plane_ns)
    assert writes(asked) == []


# -- pausing ----------------------------------------------------------------------------------------------------


async def pause(registered: Registered, ref: OrderRef, where: str, value: str | None = "true") -> None:
    body = {"metadata": {"annotations": {"c5c3.io/paused": value}}}
    if where == "order":
        await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, body)
    else:
        await registered.admin.patch(CONTROL_PLANE, registered.world.plane_ns, "cp", body)


@pytest.mark.row("P16")
@pytest.mark.parametrize("where", ["order", "plane"])
@pytest.mark.real_server
async def test_a_new_order_that_is_paused_gets_nothing_but_its_status(registered: Registered, where: str) -> None:
    await registered.plane()
    ref = await registered.order()
    await pause(registered, ref, where)
    audit = Audit(registered.world.stack)
    await registered.world.reconcile(ref)
    await registered.world.reconcile(ref)
    asked = writes(await audit.asked(registered.world.plane_ns, registered.world.order_ns))
    assert status_only(asked), asked
    assert len(asked) == 1
    assert await registered.reasons(ref) == ("ProbingForCollision", "ProbingForCollision")
    ready = (await registered.world.conditions(ref))["Ready"]
    assert ready["status"] == "False"
    assert "c5c3.io/paused" in ready["message"]
    assert ("ControlPlane" in ready["message"]) == (where == "plane")
    assert not await registered.moved(ref)
    await pause(registered, ref, where, None)
    assert await registered.moved(ref)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)


@pytest.mark.row("P16")
@pytest.mark.parametrize("where", ["order", "plane"])
async def test_paused_order_is_observed_but_not_repaired_rotated_or_torn_down(
    registered: Registered, where: str
) -> None:
    await registered.plane()
    ref = await registered.ready()
    await pause(registered, ref, where)
    hand, user = registered.hand(ref, "user")
    mark = {"metadata": {"annotations": {GENERATION: ""}}}
    await registered.admin.patch(hand.kind, registered.world.plane_ns, user, mark)
    await registered.edit(ref, catalog={**CATALOG, "endpoints": CATALOG["endpoints"][:1]})
    _, external = await registered.delivery(ref)
    assert external is not None
    before = await registered.versions()
    await registered.world.reconcile(ref)
    assert await registered.versions() == before
    assert await registered.reasons(ref) == ("WaitingForCatalog", "WaitingForServiceAccounts")
    assert "c5c3.io/paused" in await registered.message(ref, "Ready")
    await registered.world.delete(ref)
    assert "c5c3.io/paused" in (await registered.world.removal(ref)).order.paused
    await pause(registered, ref, where, None)
    await registered.removed(ref)


@pytest.mark.row("P16")
async def test_pause_after_the_order_was_read_blocks_the_first_write_of_every_step(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.order()
    inputs = await registered.world.inputs(ref)
    await pause(registered, ref, "order")
    for step in (registered.steps.provision_catalog, registered.steps.provision_account):
        with pytest.raises(ApplicationError) as caught:
            await run(step, inputs)
        assert caught.value.type == "OrderMoved"
    assert await registered.children() == []
    await pause(registered, ref, "order", None)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    inputs = await registered.world.inputs(ref)
    push, _ = await registered.delivery(ref)
    assert push is not None
    await registered.admin.patch(
        PUSH_SECRET, ref.namespace, push["metadata"]["name"],
        {"metadata": {"annotations": {"c5c3.io/keystoneservice-push-hash": "edited"}}},
    )  # fmt: skip
    await pause(registered, ref, "order")
    with pytest.raises(ApplicationError) as caught:
        await run(registered.steps.publish_account, inputs)
    assert caught.value.type == "OrderMoved"
    await pause(registered, ref, "order", None)
    await registered.world.delete(ref)
    removal = await registered.world.removal(ref)
    await pause(registered, ref, "order")
    with pytest.raises(ApplicationError) as caught:
        await run(registered.steps.remove_registration, removal)
    assert caught.value.type == "OrderMoved"
