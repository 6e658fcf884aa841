"""An order makes no needless request, by the API server's audit log. `unit/stories/test_requests.py` counts them."""

import pytest

from activities.kinds.keystoneproject import reasons
from tests.support.audit import WRITES, Audit, writes
from tests.support.world import TARGET, World, retried, run

pytestmark = pytest.mark.real_server


@pytest.mark.parametrize("cluster", ["", TARGET])
async def test_order_becomes_ready_without_a_repeated_or_refused_write(world: World, cluster: str) -> None:
    await world.plane()
    home, target = Audit(world.stack), Audit(world.stack, "target")
    ref = await world.order(cluster=cluster)
    async with world.korc.playing():
        await world.reconcile(ref)
    asked = await home.asked(world.plane_ns, world.order_ns) + await target.asked(world.order_ns)
    assert await world.reason(ref) == reasons.PROVISIONED, [str(one) for one in asked]
    print(len(asked), "requests:", *asked, sep="\n  ")
    # Every write is wanted: none is repeated and none is refused.
    assert sorted(one.split(" ->")[0].split("/")[0] for one in writes(asked)) == sorted(
        [
            f"create projects {world.plane_ns}", f"create leases {world.plane_ns}", f"delete projects {world.plane_ns}",
            f"patch projects {world.plane_ns}", f"update keystoneprojects {world.order_ns}", "patch keystoneprojects",
            f"patch projects {world.plane_ns}",  # records the id
            f"create leases {world.plane_ns}",  # claims the child prefix
        ]
    )  # fmt: skip
    assert [one for one in asked if one.code >= 400 and one.verb != "get"] == []


async def test_a_reconciliation_that_changes_nothing_reads_each_object_once_and_writes_none(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    await world.reconcile(ref)  # a worker reads the record of the namespace once
    audit = Audit(world.stack)
    await world.reconcile(ref)
    asked = await audit.asked(world.plane_ns, world.order_ns)
    assert {one.verb for one in asked} == {"get"}
    assert len({one.uri for one in asked}) == len(asked)


async def test_teardown_deletes_the_project_confirms_that_and_then_releases_the_order(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    await world.delete(ref)
    audit = Audit(world.stack)
    async with world.korc.playing():
        task = await world.removal(ref)
        removal = await retried(world.steps.remove_project, task)
        await run(world.orders.release, task)
    asked = await audit.asked(world.plane_ns, world.order_ns)
    print(len(asked), "requests:", *asked, sep="\n  ")
    assert removal.remaining == ()
    assert await world.find(ref) is None
    # The deletion of the record conflicts if K-ORC has just written to it, and is then repeated.
    written = [f"{one.verb} {one.resource}" for one in asked if one.verb in WRITES and one.code != 409]
    # K-ORC's receipt confirms the deletion, so no search follows it.
    record, project = ["patch projects", "delete projects"], ["delete projects", "create events"]
    assert written == [record[0], *project, record[1], "deletecollection leases", "update keystoneprojects"]
