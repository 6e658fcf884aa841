"""Removal: holds, deletion order, and resources that must survive.

K-ORC deletes a resource by name if it has no id, so a child without an id is the dangerous case.
"""

import asyncio
from typing import Any

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KEYSTONE_ROLE_ASSIGNMENT, KORC_PROJECT
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import FINISHED, RemovalOutcome
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.clusters import Clusters
from activities.keystone import membership
from activities.kinds.keystoneproject import manifests
from activities.kinds.keystoneproject.kind import KIND
from tests.support.audit import Audit, writes
from tests.support.fakes import korc_status as words
from tests.support.hooks import Call, Meddled
from tests.support.runner import Runner
from tests.support.waiting import next_second
from tests.support.world import REGISTRATIONS, TARGET, World, retried, run

pytestmark = pytest.mark.usefixtures("short_lingering")


async def remove(world: World, ref: OrderRef) -> RemovalOutcome:
    return await retried(world.steps.remove_project, await world.removal(ref))


async def untagged(world: World, ref: OrderRef) -> None:
    """The Project without a tag, as earlier releases made it. K-ORC matches any project of that name."""
    edit = {"spec": {"resource": {"tags": None}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, world.project_of(ref), edit)


async def without_id(world: World, name: str = "reporting", *, tagged: bool = False) -> OrderRef:
    """An order whose managed Project K-ORC has taken up, and that has no id yet."""
    await world.plane()
    ref = await world.order(name)
    await world.reconcile(ref)
    await world.korc.projects.absent(world.probe_of(ref))
    await world.reconcile(ref)
    await world.korc.projects.let_go(world.probe_of(ref))
    if not tagged:
        await untagged(world, ref)
    await world.korc.projects.notice(world.project_of(ref))
    return ref


async def policy(world: World, ref: OrderRef) -> tuple[Any, bool]:
    """The managed Project's onDelete, and whether it is being deleted."""
    live = await world.korc.projects.there(world.project_of(ref))
    return (live["spec"].get("managedOptions") or {}).get("onDelete"), "deletionTimestamp" in live["metadata"]


# -- holds -----------------------------------------------------------------------------------------------------------


def referring(ref: OrderRef, world: World, kind: str, project: str, plane: str = "cp") -> dict[str, Any]:
    spec: dict[str, Any] = {
        "controlPlaneRef": {"name": plane, "namespace": world.plane_ns},
        "userRef": {"name": "someone"},
        "projectRef": {"name": project},
    }
    if kind == "assignment":
        spec["role"] = "member"
    return {"metadata": {"namespace": ref.namespace}, "spec": spec}


@pytest.mark.parametrize("cluster", ["", TARGET])
@pytest.mark.real_server
async def test_deletion_waits_for_referring_assignments_and_then_for_credentials(world: World, cluster: str) -> None:
    await world.plane()
    ref = await world.ready(cluster=cluster)
    home = world.home(cluster)
    for name, kind, project in (("b", "assignment", ref.name), ("a", "assignment", ref.name), ("c", "assignment", "x")):
        body = referring(ref, world, kind, project, plane="another")
        body["metadata"] |= {"name": name}
        await home.create(KEYSTONE_ROLE_ASSIGNMENT, body)
    body = referring(ref, world, "credential", ref.name)
    await home.create(KEYSTONE_APPLICATION_CREDENTIAL, {**body, "metadata": {**body["metadata"], "name": "key"}})
    if cluster:  # an unrelated object with the same names
        body = referring(ref, world, "assignment", ref.name)
        await world.admin.create(KEYSTONE_ROLE_ASSIGNMENT, {**body, "metadata": {**body["metadata"], "name": "other"}})
    await next_second()
    await world.delete(ref)
    before = await world.children()
    audit = Audit(world.stack)
    removal = await remove(world, ref)
    (verdict,) = removal.blockers
    assert (verdict.type, verdict.status, verdict.requeue_after) == ("ProjectReady", False, 60)
    assert verdict.reason == membership.REFERENCED_BY_ASSIGNMENTS
    assert "'a', 'b'" in verdict.message
    assert "'c'" not in verdict.message
    assert "'other'" not in verdict.message
    assert ref.namespace in verdict.message
    assert removal.remaining == ()
    assert writes(await audit.asked(world.plane_ns, world.order_ns)) == []
    assert (await world.steps.check_removal(await world.removal(ref))) == removal
    # A terminating assignment still holds the deletion.
    await home.patch(KEYSTONE_ROLE_ASSIGNMENT, ref.namespace, "a", {"metadata": {"finalizers": ["example.org/x"]}})
    for name in ("a", "b"):
        live = await home.get(KEYSTONE_ROLE_ASSIGNMENT, ref.namespace, name)
        assert live is not None
        await home.delete(KEYSTONE_ROLE_ASSIGNMENT, ref.namespace, name, live["metadata"]["uid"])
    assert "'a'." in (await remove(world, ref)).blockers[0].message
    await home.patch(KEYSTONE_ROLE_ASSIGNMENT, ref.namespace, "a", {"metadata": {"finalizers": None}})
    held = (await remove(world, ref)).blockers
    assert [v.reason for v in held] == [membership.REFERENCED_BY_CREDENTIALS]
    assert "'key'" in held[0].message
    assert await world.children() == before
    live = await home.get(KEYSTONE_APPLICATION_CREDENTIAL, ref.namespace, "key")
    assert live is not None
    await home.delete(KEYSTONE_APPLICATION_CREDENTIAL, ref.namespace, "key", live["metadata"]["uid"])
    async with world.korc.playing(), asyncio.timeout(60):
        while await world.find(ref) is not None:
            await world.torn_down(ref)
    assert await world.names() == []


# -- deletion order --------------------------------------------------------------------------------------------------


async def test_without_the_plane_teardown_deletes_the_children_and_releases_the_order(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    await world.delete_plane()
    await world.delete(ref)
    outcome = await world.torn_down(ref)
    assert outcome == FINISHED.model_copy(update={"data": outcome.data})
    assert [fate.split()[0] for fate in outcome.data] == ["deleted"]
    assert await world.find(ref) is None
    onDelete, deleting = await policy(world, ref)
    assert (onDelete, deleting) == (None, True)
    assert await world.leases() == []


async def test_without_the_plane_a_failed_delete_request_is_retried(world: World) -> None:
    """The order is released afterwards, so a remaining child would never be cleaned up."""
    await world.plane()
    ref = await world.ready()
    await world.delete_plane()
    await world.delete(ref)
    meddled, refused = Meddled(world.clusters.management), list[str]()

    async def refuse(call: Call) -> None:
        if call.method == "DELETE" and not refused:
            refused.append(str(call))
            raise ClusterError(str(call), 503, "ServiceUnavailable", "not now")

    meddled.before = refuse
    steps = Runner(Clusters(meddled, REGISTRATIONS))
    outcome = await retried(steps.remove_project, await world.removal(ref))
    assert outcome == FINISHED.model_copy(update={"data": outcome.data})
    assert [fate.split()[0] for fate in outcome.data] == ["deleted"]
    assert (refused, await policy(world, ref)) == (["DELETE projects"], (None, True))


async def test_claims_are_deleted_even_if_the_plane_and_korcs_crd_are_gone(world: World) -> None:
    """A leftover claim would block the name for all later orders."""
    await world.plane()
    ref = await world.ready()
    await world.delete_plane()
    await world.delete(ref)
    meddled = Meddled(world.clusters.management)

    async def unserved(call: Call) -> None:
        if call.plural == "projects":
            raise NotServed(str(call), 404, "NotServed", "its definition is gone")

    meddled.before = unserved
    steps = Runner(Clusters(meddled, REGISTRATIONS))
    assert await run(steps.remove_project, await world.removal(ref)) == FINISHED
    assert await world.leases() == []


async def test_objects_that_only_resemble_children_are_not_deleted(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    spec = {
        "cloudCredentialsRef": {"secretName": "theirs", "cloudName": "admin"},
        "managementPolicy": "unmanaged",
        "import": {"filter": {"name": "theirs"}},
    }
    labels = ownership_labels(ref)
    other = labels | {"c5c3.io/keystoneproject-namespace": "elsewhere"}
    kept = [
        await world.child("labels-but-not-the-name", {"metadata": {"labels": labels}, "spec": spec}),
        await world.child(f"{manifests.marks(ref).prefix}name-but-not-the-labels", {"spec": spec}),
        await world.child(f"{manifests.marks(ref).prefix}anothers", {"metadata": {"labels": other}, "spec": spec}),
    ]
    leftover = await world.child(
        f"{manifests.marks(ref).prefix}leftover", {"metadata": {"labels": labels}, "spec": spec}
    )
    await world.delete(ref)
    async with asyncio.timeout(60):
        while await world.find(ref) is not None:
            await world.torn_down(ref)
            await world.answer_proofs()
            await asyncio.sleep(0)
            for name in (world.project_of(ref), leftover["metadata"]["name"]):
                live = await world.korc.projects.get(name)
                if live is not None and "deletionTimestamp" in live["metadata"]:
                    await world.korc.projects.let_go(name)
    assert sorted(await world.names()) == sorted(each["metadata"]["name"] for each in kept)
    assert [each for each in await world.children() if "deletionTimestamp" in each["metadata"]] == []


# -- children without an id ------------------------------------------------------------------------------------------


async def test_child_that_korc_starts_creating_between_read_and_delete_is_not_deleted_by_name(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await world.reconcile(ref)
    await world.korc.projects.absent(world.probe_of(ref))
    await world.reconcile(ref)
    await world.korc.projects.let_go(world.probe_of(ref))
    await untagged(world, ref)
    await world.delete(ref)
    meddled = Meddled(world.clusters.management)

    async def slip_in(call: Call) -> None:
        if call.method == "DELETE" and call.name == world.project_of(ref):
            await world.korc.projects.notice(world.project_of(ref))

    meddled.before = slip_in
    inputs = await world.removal(ref)
    removal = await run(Runner(Clusters(meddled, REGISTRATIONS)).remove_project, inputs)
    assert await policy(world, ref) == (None, False)
    assert "still being created" in removal.remaining[0]
    assert (await world.steps.check_removal(inputs)).remaining == removal.remaining
    await world.korc.projects.available(world.project_of(ref))
    await remove(world, ref)
    await world.answer_proofs()
    await remove(world, ref)
    assert await policy(world, ref) == (None, True)


async def test_deletion_of_our_project_child_without_an_id_spares_a_foreign_project_of_that_name(
    world: World,
) -> None:
    ref = await without_id(world, tagged=True)
    await world.korc.projects.terminal(world.project_of(ref), words.REFUSED)
    world.keystone.add("Project", ref.name)
    await world.delete(ref)
    await remove(world, ref)
    assert await policy(world, ref) == (None, False)
    await world.removed(ref)
    assert (world.keystone.names("Project"), world.keystone.trespasses) == ([ref.name], [])


# -- refusals --------------------------------------------------------------------------------------------------------


async def test_api_server_failure_never_counts_as_a_finished_removal(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    await world.delete(ref)
    await remove(world, ref)
    await world.answer_proofs()
    inputs = await world.removal(ref)
    for verb in ("GET", "DELETE"):
        meddled = Meddled(world.clusters.management)

        async def refuse(call: Call, verb: str = verb) -> None:
            if call.plural == "projects" and call.method == verb:
                raise ClusterError(str(call), 503, "ServiceUnavailable", "not now")

        meddled.before = refuse
        with pytest.raises(ApplicationError) as caught:
            await run(Runner(Clusters(meddled, REGISTRATIONS)).remove_project, inputs)
        assert not caught.value.non_retryable
    assert (await world.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]


async def test_stale_removal_writes_nothing_for_an_order_recreated_under_the_same_name(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    await world.delete(ref)
    inputs = await world.removal(ref)
    await run(world.orders.release, inputs)
    assert await world.find(ref) is None
    await world.order()
    before = await world.children()
    with pytest.raises(ApplicationError) as caught:
        await run(world.steps.remove_project, inputs)
    assert caught.value.type == "OrderMoved"
    assert await world.children() == before
    # Nor is the new order's finalizer taken.
    await world.inputs(ref)
    await run(world.orders.release, inputs)
    assert (await world.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]


async def test_children_of_a_vanished_order_are_deleted_unless_the_order_was_recreated(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    await world.delete(ref)
    inputs = (await world.removal(ref)).model_copy(update={"gone": True})
    with pytest.raises(ApplicationError) as caught:
        await run(world.steps.remove_project, inputs)
    assert caught.value.type == "OrderMoved", "it is there yet"
    await run(world.orders.release, inputs)
    assert await world.find(ref) is None
    before = await world.children()
    await world.order()
    with pytest.raises(ApplicationError) as caught:
        await run(world.steps.remove_project, inputs)
    assert caught.value.type == "OrderMoved"
    assert await world.children() == before
    await world.delete(ref)  # it has no finalizer yet
    await retried(world.steps.remove_project, inputs)
    await world.answer_proofs()
    assert world.project_of(ref) in (await retried(world.steps.remove_project, inputs)).remaining[0]
    async with world.korc.playing(), asyncio.timeout(60):
        while (await retried(world.steps.remove_project, inputs)) != FINISHED:
            await world.answer_proofs()
    assert (await world.children(), await world.leases()) == ([], [])
