"""Admission finds an order's claim and revoke request under each name of its cluster, and under no other."""

import asyncio
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest import mock
from unittest.mock import AsyncMock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KEYSTONE_PROJECT,
    KEYSTONE_ROLE_ASSIGNMENT,
    KEYSTONE_USER,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    LEASE,
    NAMESPACE,
)
from activities.api.orders.declaration import own_claim
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import ROTATE, ROTATE_NOW
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import RevokeReport, RevokeRequest
from activities.api.steps.decision import ObjectKey
from activities.api.steps.payloads import AdmissionResult, LifecycleState, ObservedOrder
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import Clusters
from activities.engine import claims
from activities.engine.activities import OrderActivities
from activities.engine.admission import RevokeRequestReader, plane_of_tenant, with_lifted_pause, with_rotation
from activities.engine.blockers import check_deletion_blockers
from activities.engine.cluster_names import ChildLocator, ClusterNames, ClusterUnreachable
from activities.engine.errors import StepObsolete
from activities.engine.writer import Writer
from activities.keystone.children.lifecycle import managed_manifest
from activities.kinds import membership
from activities.kinds.keystoneproject import manifests
from activities.revoke.steps import RevokePassRunner
from tests.support import clock
from tests.support.decisions.objects import ID, ORDER, PLANE, inputs
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.runner import Runner
from tests.support.steps.admission import NEW, OLD, Registered, revoke_request
from tests.support.steps.contexts import context, has_written, put, with_order
from tests.support.things import NOW, order, plane
from tests.support.world import run

STATUS = {"projectID": ID, "projectName": "atlas", "domainName": "Default"}
CLAIM = manifests.claim(PLANE, "atlas")


async def place(clusters: Clusters, ref: OrderRef, **meta: Any) -> str:
    """Creates the order, and returns its uid."""
    body = {"metadata": {"name": ref.name, "namespace": ref.namespace, **meta}, "spec": inputs().order.spec}
    return (await (await clusters.get(ref.cluster)).create(KEYSTONE_PROJECT, body))["metadata"]["uid"]


async def assign(clusters: Clusters, ref: OrderRef) -> None:
    spec = plane(assigned=((ref.namespace, ref.cluster),)).spec.model_dump(mode="json", by_alias=True)
    await clusters.management.create(
        CONTROL_PLANE, {"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec}
    )


async def takes_over(clusters: Clusters, holder: OrderRef, uid: str = "uid-1", *, ref: OrderRef = NEW) -> bool:
    writer = Writer(clusters.management, AsyncMock())
    await claims.claim(writer, "openstack", CLAIM, holder.workflow_id, ownership_labels(holder))
    read = inputs(status=STATUS).order.model_copy(update={"uid": uid})
    locator = ChildLocator(clusters, REGISTRY, ClusterNames(clusters, REGISTRY))
    location = await locator.locate(ref, read, PLANE)
    await locator.transfer_claims(location)
    is_taken = await claims.holder_of(clusters.management, "openstack", CLAIM) == ref.workflow_id
    assert location.ref.made_on == (holder.cluster if is_taken else "")
    return is_taken


@clock.virtual
async def test_order_takes_over_only_its_own_claim_from_a_previous_name() -> None:
    clusters = Registered(new=FakeApiServer())
    assert not await takes_over(clusters, OLD)
    assert await takes_over(clusters.renamed("new", "old"), OLD)
    clusters.keys.clear()
    assert await takes_over(clusters, OLD), "a transferred claim stays valid, and its labels have the previous name"
    assert not await takes_over(Registered(), OLD, ref=ORDER)
    for other in (ORDER, order("other", cluster="old"), OLD.model_copy(update={"kind": "KeystoneUser"})):
        assert not await takes_over(Registered(new=FakeApiServer()).renamed("new", "old"), other)


@clock.virtual
async def test_order_takes_over_a_claim_from_a_registered_previous_name_only_if_that_has_the_same_order() -> None:
    clusters = Registered(new=FakeApiServer(), old=FakeApiServer()).renamed("new", "old")
    assert not await takes_over(clusters, OLD)
    uid = await place(clusters, OLD)
    assert not await takes_over(clusters, OLD)
    silent = AsyncMock(side_effect=TimeoutError)
    with mock.patch.object(clusters.targets["old"], "_request", silent), pytest.raises(ClusterUnreachable):
        await takes_over(clusters, OLD, uid)
    assert await takes_over(clusters, OLD, uid)


@clock.virtual
async def test_order_is_reconciled_only_under_the_oldest_name_of_its_cluster() -> None:
    server = FakeApiServer()
    clusters = Registered(other=FakeApiServer(), old=server, new=server)
    await place(clusters, OLD)
    orders = OrderActivities(clusters, Runner(clusters))
    assert [(await run(orders.admit, ref)).state for ref in (OLD, NEW)] == [LifecycleState.PRESENT, LifecycleState.GONE]


@clock.virtual
async def test_revoke_follows_a_renamed_cluster_and_spares_other_clusters() -> None:
    clusters = Registered(new=FakeApiServer()).renamed("new", "old")
    for name, holder in ((CLAIM, OLD), ("unrelated", order(cluster="other"))):
        await claims.claim(clusters.management, "openstack", name, holder.workflow_id, ownership_labels(holder))
    for cluster in ("", "old", "other"):
        await clusters.management.create(LEASE, revoke_request(cluster).lease())
    reader = RevokeRequestReader(clusters, REGISTRY, ClusterNames(clusters, REGISTRY))
    assert [each.cluster for each in await reader.read(NEW, ObservedOrder(), PLANE)] == ["old"]


@pytest.mark.parametrize(("holder", "made_on", "labeled"), [(NEW, "", OLD), (OLD, "", NEW), (OLD, "old", OLD)])
@clock.virtual
async def test_role_is_granted_on_another_clusters_project_only_after_a_rename(
    holder: OrderRef, made_on: str, labeled: OrderRef
) -> None:
    ctx = context(KEYSTONE_ROLE_ASSIGNMENT)
    ctx = replace(ctx, kinds=Runner(ctx.clusters), inputs=ctx.inputs.model_copy(update={"ref": NEW.under(made_on)}))
    await claims.claim(ctx.management, "openstack", CLAIM, holder.workflow_id, ownership_labels(OLD))
    project = {"metadata": {"name": ORDER.name, "uid": "u"}, "spec": inputs().order.spec, "status": STATUS}
    member = await membership.read_for_subject(ctx, None, {"project": [project]})
    assert member.project_children.marks == manifests.marks(labeled)


@pytest.mark.parametrize(("labeled", "blocks"), [("old", True), ("another", False)])
@clock.virtual
async def test_deleted_role_blocks_its_project_with_a_child_under_the_previous_cluster_name(labeled, blocks):
    ctx = context(KEYSTONE_PROJECT)
    ctx = replace(ctx, kinds=Runner(ctx.clusters), inputs=ctx.inputs.model_copy(update={"ref": NEW}))
    ref = OLD.model_copy(update={"kind": "KeystoneRoleAssignment"})
    meta = {"name": ref.name, "namespace": ref.namespace, "finalizers": ["example.com/hold"]}
    references = {field: {"name": NEW.name} for field in ("controlPlaneRef", "userRef", "projectRef")}
    role = await ctx.order_cluster.create(
        KEYSTONE_ROLE_ASSIGNMENT, {"metadata": meta, "spec": {**references, "role": "member"}}
    )
    key = (KEYSTONE_ROLE_ASSIGNMENT, ref.namespace, ref.name)
    await ctx.order_cluster.patch(
        *key, {"status": {"conditions": [{"type": "AssignmentReady", "status": "True"}]}}, sub="status"
    )
    await ctx.order_cluster.delete(*key, role["metadata"]["uid"])
    claim = own_claim(ref, ctx.inputs.order.model_copy(update={"uid": role["metadata"]["uid"]}))
    await claims.claim(ctx.management, "openstack", claim, ref.workflow_id, ownership_labels(ref))
    child = {"name": "grant", "namespace": "openstack", "labels": ownership_labels(ref.under(labeled))}
    await ctx.management.create(KORC_ROLE_ASSIGNMENT, {"metadata": child, "spec": {}})
    assert bool(await check_deletion_blockers(ctx, REGISTRY)) is blocks


@pytest.mark.parametrize(
    ("ref", "paused", "reason", "finalized"),
    [
        (ORDER, "false", "WaitingForAdminCredential", True),
        (ORDER, "true", "WaitingForAdminCredential", False),
        (order("n" * 64), "false", "ProjectError", False),
        (order(cluster="c" * 64), "false", "ClusterNameTooLong", False),
    ],
)
@clock.virtual
async def test_order_that_is_paused_or_fits_no_label_gets_no_finalizer(
    ref: OrderRef, paused: str, reason: str, finalized: bool
) -> None:
    clusters = Registered(**{"c" * 64: FakeApiServer()})
    await assign(clusters, ref)
    await place(clusters, ref, annotations={PAUSED: paused})
    admitted = await run(OrderActivities(clusters, Runner(clusters)).admit, ref)
    assert admitted.refused[0].reason == reason
    assert admitted.order.finalized is finalized


@clock.virtual
async def test_revoked_order_is_rejected() -> None:
    clusters = Registered()
    await assign(clusters, ORDER)
    await place(clusters, ORDER)
    await clusters.management.create(LEASE, revoke_request().lease())
    assert (await run(OrderActivities(clusters, Runner(clusters)).admit, ORDER)).refused[0].reason == "AccessRevoked"


@clock.virtual
async def test_removal_of_a_paused_order_does_not_finish() -> None:
    ctx = with_order(context(over=None), paused="It is paused.")
    assert (await run(Runner(ctx.clusters).remove_project, ctx.inputs)).remaining


@pytest.mark.parametrize("status", [403, 404])
@clock.virtual
async def test_failed_release_is_not_blamed_on_a_namespace_that_exists(
    status: int, caplog: pytest.LogCaptureFixture
) -> None:
    ctx = context()
    await ctx.management.create(NAMESPACE, {"metadata": {"name": ORDER.namespace}})
    ctx = with_order(ctx, uid=await place(ctx.clusters, ORDER, finalizers=[ctx.kind.finalizer]))
    ctx.management.update = AsyncMock(
        side_effect=ClusterError("updating", status, "NotFound" if status == 404 else "Forbidden", "")
    )
    with pytest.raises(ApplicationError) if status == 403 else nullcontext():
        await run(OrderActivities(ctx.clusters, Runner(ctx.clusters)).release, ctx.inputs)
    assert "force-deleted" not in caplog.text


@pytest.mark.parametrize("change", ["", "undone", "replaced", "deleted"])
@clock.virtual
async def test_pass_of_revoke_writes_only_while_its_request_stands(change: str) -> None:
    ctx = context(KEYSTONE_USER)
    user = managed_manifest(ctx.children, KORC_USER, "user", {"name": "ann"})
    await put(ctx, user)
    await ctx.management.patch(*ObjectKey.of(user), {"status": {"id": ID}}, sub="status")
    uid = "former"
    if change != "deleted":
        lease = await ctx.management.create(LEASE, revoke_request(undo=change == "undone").lease())
        uid = uid if change == "replaced" else lease["metadata"]["uid"]

    async def one_pass(request: RevokeRequest) -> None:
        with pytest.raises(StepObsolete) if change else nullcontext():
            await RevokePassRunner(Runner(ctx.clusters)).run(request, [PLANE])

    assert await has_written(ctx, run(one_pass, revoke_request(uid=uid))) is (not change)


@pytest.mark.parametrize("annotation", [ROTATE, ROTATE_NOW])
def test_annotation_requests_a_rotation_only_if_it_names_the_live_credential(annotation: str) -> None:
    def is_requested(named: int, live: int) -> bool:
        kind, read = REGISTRY[KEYSTONE_USER.kind], inputs(status={"passwordGeneration": live}).order
        name = kind.credential(read.spec, {"passwordGeneration": named}).name(read.uid)
        return bool(with_rotation(read, kind, {"metadata": {"annotations": {annotation: name}}}).replaces)

    assert is_requested(2, 2)
    assert not is_requested(1, 2)
    assert not is_requested(0, 0)


@pytest.mark.parametrize(("intact", "is_lifted"), [("uid-1/0", True), ("uid-1/7", False)])
def test_undo_lifts_a_pause_only_for_the_spec_that_was_complete(intact: str, is_lifted: bool) -> None:
    undo = revoke_request(intact={intact}, report=RevokeReport(requested=NOW, phase="Restoring", entered=NOW))
    assert (
        with_lifted_pause(AdmissionResult(state=LifecycleState.PRESENT, order=inputs().order), [undo]).order.restoring
        is is_lifted
    )


@clock.virtual
async def test_admission_finds_the_children_under_the_former_name_of_the_cluster() -> None:
    clusters = Registered(new=FakeApiServer()).renamed("new", "old")
    await assign(clusters, NEW)
    await place(clusters, NEW, finalizers=[REGISTRY[NEW.kind].finalizer])
    await clusters.targets["new"].patch(KEYSTONE_PROJECT, NEW.namespace, NEW.name, {"status": STATUS}, sub="status")
    await claims.claim(clusters.management, "openstack", CLAIM, OLD.workflow_id, ownership_labels(OLD))
    orders = OrderActivities(clusters, Runner(clusters))
    assert (await run(orders.admit, NEW)).made_on == "", "a rejected order takes over no claim"
    status = PLANE.status.model_dump(mode="json", by_alias=True)
    await clusters.management.patch(CONTROL_PLANE, "openstack", "cp", {"status": status}, sub="status")
    await asyncio.sleep(1)
    assert (await run(orders.admit, NEW)).made_on == "old"


@clock.virtual
async def test_deleted_order_gets_no_finalizer() -> None:
    clusters = Registered()
    await assign(clusters, ORDER)
    uid = await place(clusters, ORDER, finalizers=["example.org/hold"])
    await clusters.management.delete(KEYSTONE_PROJECT, ORDER.namespace, ORDER.name, uid)
    admitted = await run(OrderActivities(clusters, Runner(clusters)).admit, ORDER)
    assert (admitted.state, admitted.order.finalized, admitted.refused) == (LifecycleState.DELETING, False, ())


@pytest.mark.parametrize(
    ("is_served", "mode", "reads"), [(True, "External", True), (False, "External", False), (True, "Managed", False)]
)
@clock.virtual
async def test_probed_login_is_read_only_for_a_served_external_plane(is_served: bool, mode: str, reads: bool) -> None:
    management = SimpleNamespace(reads=SimpleNamespace(since_scheduled=AsyncMock(return_value=None)))
    kinds = SimpleNamespace(resources={CONTROL_PLANE.kind}, manages=lambda *_: is_served)
    raw = {"metadata": {"name": "cp", "namespace": "openstack"}, "spec": {"services": {"keystone": {"mode": mode}}}}
    await plane_of_tenant(management, kinds, raw, "shop", "")
    assert management.reads.since_scheduled.called is reads
