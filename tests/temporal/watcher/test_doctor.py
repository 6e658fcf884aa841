"""The doctor's comparison of open runs with orders."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.revoke import contract
from tests.support.waiting import until
from tests.support.watcher.objects import ref
from watcher.queue.signals import TemporalSignaller
from worker.cli.cluster.orders import Order, OrderList
from worker.cli.doctor.temporal import check_order_workflows


async def test_the_run_of_revoke_is_not_reported_as_a_run_without_an_order(temporal_env):
    client = temporal_env.client
    queue = "doctor-queue"
    lease = {"namespace": "openstack", "name": "lockout"}
    revoke_request = await client.start_workflow(
        contract.WORKFLOW, lease, id="Lockout:openstack/lockout", task_queue=queue
    )
    orphan = ref("doctor", "orphan")
    await TemporalSignaller(client, queue).send_signal(orphan, "team-a")
    await until(lambda: client.count_workflows(f'TaskQueue = "{queue}"'), lambda listed: listed.count == 2)

    checks = await check_order_workflows(client, queue, OrderList(orders=[], unread=[]))

    assert [check.text for check in checks] == [
        f"workflow {orphan.workflow_id} is running, but its order does not exist"
    ]
    await revoke_request.terminate()
    await client.get_workflow_handle(orphan.workflow_id).terminate()


async def test_run_that_began_after_the_listing_of_the_orders_is_not_reported(temporal_env):
    client, queue, new = temporal_env.client, "doctor-later", ref("doctor", "new")
    began = datetime.now(UTC)
    await TemporalSignaller(client, queue).send_signal(new, "team-a")
    await until(lambda: client.count_workflows(f'TaskQueue = "{queue}"'), lambda listed: listed.count == 1)

    (now,) = await check_order_workflows(client, queue, OrderList(), listed_at=began)
    (next_time,) = await check_order_workflows(client, queue, OrderList(), listed_at=began + timedelta(hours=1))

    assert (now.state.value, next_time.state.value) == ("ok", "warn")
    await client.get_workflow_handle(new.workflow_id).terminate()


@pytest.mark.parametrize(("minutes", "states"), [(0, ["warn"]), (10, ["fail", "fail"])])
async def test_missing_runs_are_one_warning_only_while_the_watcher_is_new(temporal_env, minutes, states):
    now = datetime.now(UTC)
    place = {"kind": "KeystoneProject", "cluster": "management", "namespace": "doctor", "control_plane": "a/b"}
    state = {"ready": True, "reason": "", "message": "", "created": now - timedelta(days=1)}
    listed = OrderList(orders=[Order(name=name, **place, **state) for name in ("one", "two")])

    checks = await check_order_workflows(
        temporal_env.client, "doctor-empty", listed, watcher_since=now - timedelta(minutes=minutes)
    )

    assert [check.state.value for check in checks] == states
