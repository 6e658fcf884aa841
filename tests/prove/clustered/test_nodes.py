"""What differs between a cluster and a single server while all nodes are up."""

import asyncio
from datetime import timedelta

import pytest
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import PollWorkflowTaskQueueRequest

from activities.kinds.rabbitmqvhost.users import UNUSED_SINCE
from deploy.local.clustered import keystone
from deploy.local.keystone_api import KeystoneError
from deploy.local.parts.keystone import auth_url
from tests.prove.clustered.access import Access
from tests.support.stack.every_kind import serve_and_remove_every_kind
from tests.support.stack.people import editor
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Plane, unique, until
from tests.support.stack.vhosts import bus_of, connect, is_open
from tests.support.waiting import next_second
from watcher.queue.signals import TemporalSignaller

pytestmark = pytest.mark.timeout(1800)


async def test_every_kind_is_served_and_removed(real_stack):
    await serve_and_remove_every_kind(real_stack)


async def test_selftest_and_doctor_pass(real_stack, tmp_path):
    async with editor(real_stack, "team-ext") as login:
        await Shell(real_stack, tmp_path, **login).run("c5c3-orders selftest -n team-ext --plane openstack-ext/cp-ext")
    await Shell(real_stack, tmp_path).run("c5c3-orders doctor")


async def test_watcher_finds_a_terminated_run_whose_plane_has_the_longest_name(real_stack, place):
    """PostgreSQL enforces the length of a search attribute, and SQLite does not."""
    order = await place(plane=Plane(".".join(["p" * 62] * 4), "n" * 63)).place()
    await order.reads("ControlPlaneNotFound")
    query = f'WorkflowId = "{order.workflow_id}" AND OrderReason = "ControlPlaneNotFound"'
    await until(lambda: real_stack.temporal.count_workflows(query), lambda found: found.count)
    (first,) = await order.open_runs()
    await order.handle.terminate()
    await until(order.open_runs, lambda runs: runs and runs[0].run_id != first.run_id)

    on_another_queue = TemporalSignaller(real_stack.temporal, "another")
    assert order.workflow_id in [ref.workflow_id for ref in await on_another_queue.stranded_runs()]


async def test_watcher_finds_a_stuck_run(real_stack):
    client = real_stack.temporal
    queue = unique("stuck")
    run = await client.start_workflow(
        "Lockout", id=f"Lockout:openstack/{queue}", task_queue=queue, task_timeout=timedelta(seconds=1)
    )

    async def take_tasks_and_answer_none():
        request = PollWorkflowTaskQueueRequest(namespace=client.namespace, task_queue=TaskQueue(name=queue))
        while True:
            await client.workflow_service.poll_workflow_task_queue(request)

    polling = asyncio.create_task(take_tasks_and_answer_none())
    try:
        stuck = await until(TemporalSignaller(client, queue).stuck_runs, bool)
    finally:
        polling.cancel()
        await run.terminate()
    assert [ref.workflow_id for ref in stuck] == [run.id]


async def test_scheduled_rotation_keeps_a_user_that_is_connected_to_any_node(real_stack):
    async with bus_of(real_stack) as bus:
        order = await bus.ready(rotation={"gracePeriod": "1s"})
        first = Access(order, await order.delivered())
        async with connect(first.transport_url(first.nodes[-1])) as opened:
            await order.backdate("lastRotation")
            kept = await until(order.status, lambda status: status.get("connectedUsers"))
            for _ in range(2 * len(first.nodes)):  # the load balancer leads to each node in turn
                await order.resync()
                assert (await order.status())["connectedUsers"] == kept["connectedUsers"]
                permission = await order.child("Permission", "permission-v1")
                assert not permission["metadata"].get("annotations", {}).get(UNUSED_SINCE)
            assert await is_open(opened)


async def test_rotations_end_cached_tokens_on_each_keystone_despite_its_rules(real_stack, tenants, tmp_path):
    """There are more rotations than the password history has entries, and more refusals than lock a user out."""

    async def nodes_that_accept(token):
        accepting = []
        for node in keystone.NODES:
            try:
                await real_stack.keystone._send("GET", auth_url(real_stack.stack, node), "/auth/catalog", token=token)
                accepting.append(node)
            except KeystoneError as error:
                if error.status not in (401, 404):
                    raise
        return tuple(accepting)

    shell = Shell(real_stack, tmp_path)
    tenant = tenants()
    await tenant.ready()
    for _ in range(6):
        before = Access(tenant.user, await tenant.user.delivered())
        assert await before.admitting_nodes() == before.nodes
        await shell.run(f"c5c3-orders rotate {tenant.user.workflow_id}")
        assert await before.admitting_nodes() == []

    await next_second()  # a new password ends the tokens of its own second too
    values = await tenant.credential.delivered()
    login = (values["application_credential_id"], values["application_credential_secret"])
    token, _ = await real_stack.keystone.token(*login)
    assert await nodes_that_accept(token) == keystone.NODES
    await shell.run(f"c5c3-orders rotate --now {tenant.credential.workflow_id}")
    assert await nodes_that_accept(token) == ()
