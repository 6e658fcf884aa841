"""A name that fits no label value is reported, creates nothing and does not block deletion.

Our admission rules refuse such names, but an older or foreign definition may accept them.
"""

import asyncio
import base64
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, SECRET
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import LifecycleState
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import REGISTRATION_LABEL
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from deploy.local import kube
from tests.support.audit import Audit, writes
from tests.support.no_admission_rules import an_order, without_rules
from tests.support.world import TARGET, World, run

pytestmark = pytest.mark.row("P10")


@pytest_asyncio.fixture
async def lawless(world: World) -> AsyncIterator[World]:
    """The target cluster takes any order."""
    await world.plane()
    async with without_rules(world):
        yield world


@pytest.mark.real_server
async def test_name_of_63_bytes_works_and_longer_names_are_refused_at_admission(world: World) -> None:
    await world.plane()
    for name in ("x" * 64, "x" * 253):
        with pytest.raises(ClusterError, match=r"metadata\.name must be at most 63 bytes"):
            await world.order(name, "short")
    ref = await world.ready("a." + "x" * 61, "short")
    assert len(ref.name) == 63
    assert all(len(name) <= 253 for name in await world.names())
    await world.removed(ref)
    assert await world.names() == []


@pytest.mark.real_server
async def test_overlong_name_that_passed_admission_reports_an_error_and_is_deleted_at_once(lawless: World) -> None:
    world = lawless
    audit = Audit(world.stack)
    for name in ("x" * 64, "y" * 63 + ".z" * 95):
        await world.target.create(KEYSTONE_PROJECT, an_order(world, name))
        ref = OrderRef(kind="KeystoneProject", cluster=TARGET, namespace=world.order_ns, name=name)
        admitted = await world.reconcile(ref)
        (verdict,) = admitted.refused
        assert verdict.reason == reasons.ERROR
        assert verdict.requeue_after is None
        assert "63" in verdict.message
        assert (await world.conditions(ref))["ProjectReady"]["reason"] == reasons.ERROR
        assert not (await world.live(ref))["metadata"].get("finalizers")
        # If the order has our finalizer anyway, it is released at once.
        body = {"metadata": {"finalizers": [KIND.finalizer]}}
        await world.target.patch(KEYSTONE_PROJECT, world.order_ns, name, body)
        await world.delete(ref)
        assert (await world.torn_down(ref)).remaining == ()
        assert await world.find(ref) is None
    assert writes(await audit.asked(world.plane_ns)) == []


@pytest.mark.real_server
async def test_overlong_cluster_name_is_reported_is_not_polled_and_does_not_block_deletion(world: World) -> None:
    await world.plane()
    long, fits = "c" * 64, "d" * 63
    kubeconfig = await asyncio.to_thread(kube.kubeconfig(world.stack, "target", "operator").read_bytes)
    world.clusters._namespace = world.order_ns  # a cluster is served under its oldest name, so it gets no other

    async def register_only(name: str) -> None:
        await world.admin.delete_all(SECRET, world.order_ns, REGISTRATION_LABEL)
        meta = {"name": name, "namespace": world.order_ns, "labels": REGISTRATION_LABEL}
        await world.admin.create(
            SECRET, {"metadata": meta, "data": {"kubeconfig": base64.b64encode(kubeconfig).decode()}}
        )

    await register_only(long)
    await world.assign(long, fits)
    audit = Audit(world.stack)
    ref = (await world.order(cluster=long)).model_copy(update={"cluster": long})
    admitted = await world.reconcile(ref)
    (verdict,) = admitted.refused
    assert (verdict.reason, verdict.requeue_after) == ("ClusterNameTooLong", None)
    assert long in verdict.message
    assert await world.reason(ref) == "ClusterNameTooLong"
    assert not (await world.live(ref))["metadata"].get("finalizers")
    assert await audit.asked(world.plane_ns) == []
    body = {"metadata": {"finalizers": [KIND.finalizer]}}
    await world.target.patch(KEYSTONE_PROJECT, world.order_ns, ref.name, body)
    await world.delete(ref)
    assert (await world.torn_down(ref)).remaining == ()
    assert (await run(world.orders.examine, ref)).state is LifecycleState.GONE
    # The longest valid name is served and appears in the label.
    await register_only(fits)
    served = await world.ready("edge", cluster=fits)
    (project,) = await world.children()
    assert project["metadata"]["labels"]["c5c3.io/keystoneproject-cluster"] == fits
    await world.removed(served)
