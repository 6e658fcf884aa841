"""The doctor's comparison of open runs with orders."""

from __future__ import annotations

from tests.support.waiting import until
from tests.support.watcher.objects import ref
from watcher.queue.signals import TemporalSignaller
from worker.cli.doctor.temporal import runs_of
from worker.cli.orders import Listed
from workflows.lockout import contract


async def test_the_run_of_a_lockout_is_not_reported_as_a_run_without_an_order(temporal_env):
    client = temporal_env.client
    queue = "doctor-queue"
    lease = {"namespace": "openstack", "name": "lockout"}
    lockout = await client.start_workflow(contract.WORKFLOW, lease, id="Lockout:openstack/lockout", task_queue=queue)
    orphan = ref("doctor", "orphan")
    await TemporalSignaller(client, queue).send_signal(orphan, ("openstack", "cp"))
    await until(lambda: client.count_workflows(f'TaskQueue = "{queue}"'), lambda listed: listed.count == 2)

    checks = await runs_of(client, queue, Listed(orders=[], unread=[]))

    assert [check.text for check in checks] == [f"the run {orphan.workflow_id} is open, and its order is not there"]
    await lockout.terminate()
    await client.get_workflow_handle(orphan.workflow_id).terminate()
