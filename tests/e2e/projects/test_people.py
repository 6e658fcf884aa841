"""User-facing features: typeable ids, resync from every client, and lists by reason."""

import asyncio
import itertools
import json
from collections.abc import Callable
from typing import Any

import grpc.aio
import pytest
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice.v1 import SignalWorkflowExecutionRequest, WorkflowServiceStub
from temporalio.exceptions import WorkflowAlreadyStartedError

from deploy.local import kube
from deploy.local.parts import temporal
from tests.support.stack.stage import Order, Plane, Stage, until
from tests.support.waiting import next_second

pytestmark = pytest.mark.timeout(1800)
Place = Callable[..., Order]


async def signal_like_tctl(address: str, workflow_id: str, name: str) -> None:
    """Sends the request of `tctl workflow signal`, as `signalWorkflow` in the source of tctl 1.18 builds it.

    It has no input and no request id. The SDK is not used, because the server checks the client's name and version.
    """
    request = SignalWorkflowExecutionRequest(
        namespace="default",
        workflow_execution=WorkflowExecution(workflow_id=workflow_id),
        signal_name=name,
        identity="tctl@somewhere",
    )
    headers = (
        ("client-name", "temporal-cli"),
        ("client-version", "1.18.0"),
        ("supported-server-versions", ">=1.0.0 <2.0.0"),
    )
    async with grpc.aio.insecure_channel(address) as channel:
        await WorkflowServiceStub(channel).SignalWorkflowExecution(request, metadata=headers, timeout=30)


@pytest.mark.row("T01")
async def test_order_has_one_open_run_and_keeps_its_workflow_id_when_recreated(real_stack: Stage, place: Place) -> None:
    order = await place("typed").place()
    await order.is_ready()
    (first,) = await until(order.open_runs, lambda runs: len(runs) == 1)
    assert first.id == f"KeystoneProject:team-a/{order.name}"
    with pytest.raises(WorkflowAlreadyStartedError):
        await real_stack.temporal.start_workflow("KeystoneProject", id=order.workflow_id, task_queue="c5c3-orders")
    old = (await order.status())["projectID"]

    await order.delete()
    await order.gone()
    await order.place()
    live = await order.is_ready()
    assert live["status"]["projectID"] != old
    (second,) = await until(order.open_runs, lambda runs: len(runs) == 1)
    assert second.id == first.id
    assert second.run_id != first.run_id
    spans = sorted((run.start_time, run.close_time) for run in await order.runs())
    for (_, closed), (started, _) in itertools.pairwise(spans):
        assert closed is not None
        assert closed <= started, "two runs of one order at once"


@pytest.mark.row("T02")
@pytest.mark.alone  # K-ORC writes to the plane's Secret for other tests, which signals every order
async def test_resync_by_temporal_cli_signal_or_update_each_causes_a_reconciliation(
    real_stack: Stage, place: Place
) -> None:
    """Each causes a full reconciliation, even of an up-to-date order. Only the first asks Keystone at once."""
    order = await place("resynced").place()
    await order.is_ready()
    await until(order.describe, lambda found: bool(found["ready"]))
    await order.quiet()
    passes = await order.passes()

    await real_stack.command("workflow", "signal", "--workflow-id", order.workflow_id, "--name", "resync")
    await until(order.passes, lambda now: now > passes)
    await order.quiet()
    await until(order.describe, lambda found: not found["pending"])
    passes = await order.passes()

    await signal_like_tctl(temporal.address(real_stack.stack), order.workflow_id, "resync")
    await until(order.passes, lambda now: now >= passes + 1)

    answer: dict[str, Any] = await order.handle.execute_update("resync_now", result_type=dict)
    assert await order.passes() == passes + 2
    (verdict,) = answer["verdicts"]
    assert (verdict["type"], verdict["status"], verdict["reason"]) == ("ProjectReady", True, "ProjectProvisioned")
    assert (answer["ready"], answer["pending"]) == (True, True)
    assert "The resync is delayed until" in verdict["message"]

    told = await real_stack.command("workflow", "update", "execute", "--workflow-id", order.workflow_id,
                         "--name", "resync_now", "--output", "json")  # fmt: skip
    assert json.loads(told)["result"]["verdicts"][0]["reason"] == "ProjectProvisioned"
    assert await order.passes() == passes + 3


@pytest.mark.row("T02")
async def test_resync_update_returns_why_an_order_or_its_deletion_waits(place: Place, real_stack: Stage) -> None:
    order = await place("stuck", plane=Plane("no-such-plane", "openstack")).place()
    await order.reads("ControlPlaneNotFound")
    answer: dict[str, Any] = await order.handle.execute_update("resync_now", result_type=dict)
    assert (answer["phase"], answer["ready"]) == ("serving", False)
    assert answer["verdicts"][0]["reason"] == "ControlPlaneNotFound"

    held = await place("stuck").place()
    await held.is_ready()
    blocker = {
        "apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneApplicationCredential",
        "metadata": {"name": held.name, "namespace": "team-a"},
        "spec": {"controlPlaneRef": {"name": "cp", "namespace": "openstack"},
                 "userRef": {"name": "somebody"}, "projectRef": {"name": held.name}},
    }  # fmt: skip
    await kube.apply(real_stack.stack, "management", [blocker])
    await next_second()
    await held.delete()
    await held.reads("ReferencedByApplicationCredentials")
    answer = await held.handle.execute_update("resync_now", result_type=dict)
    assert (answer["phase"], answer["ready"]) == ("being torn down", False)
    assert answer["verdicts"][0]["reason"] == "ReferencedByApplicationCredentials"
    await real_stack.delete("management", "keystoneapplicationcredentials.c5c3.io", "team-a", held.name)
    await held.gone()


@pytest.mark.row("T08")
async def test_orders_that_are_not_ready_are_listed_by_reason(real_stack: Stage, place: Place) -> None:
    ready, refused, lost = place("listed"), place("listed", project="admin"), place("listed", plane=Plane("none", "x"))
    await asyncio.gather(*(order.place() for order in (ready, refused, lost)))
    await asyncio.gather(ready.is_ready(), refused.reads("ProjectCollision"), lost.reads("ControlPlaneNotFound"))
    ours = {order.workflow_id for order in (ready, refused, lost)}

    async def listed(query: str) -> set[str]:
        text = (
            f'OrderKind = "KeystoneProject" AND OrderNamespace = "team-a" AND ExecutionStatus = "Running" AND {query}'
        )
        return {run.id async for run in real_stack.temporal.list_workflows(text)} & ours

    async def everything() -> list[set[str]]:
        queries = ('OrderReady = "False"', 'OrderReason = "ProjectCollision"', 'OrderReason = "ControlPlaneNotFound"',
                   'OrderReady = "True"', 'ControlPlane = "x/none"', 'OrderCluster = "management"')  # fmt: skip
        return [await listed(query) for query in queries]

    wanted = [{refused.workflow_id, lost.workflow_id}, {refused.workflow_id}, {lost.workflow_id}, {ready.workflow_id},
              {lost.workflow_id}, ours]  # fmt: skip
    await until(everything, lambda found: found == wanted)
