"""A run that cannot be replayed is closed, and a new run starts automatically."""

import asyncio

import pytest
from temporalio import workflow
from temporalio.client import WorkflowExecutionStatus
from temporalio.common import WorkerDeploymentVersion
from temporalio.worker import UnsandboxedWorkflowRunner, Worker, WorkerDeploymentConfig

from activities.kinds.keystoneproject import reasons
from tests.support.programs import Product
from tests.support.waiting import until
from worker.runtime.release import build_id


@workflow.defn(name="KeystoneProject")
class Incompatible:
    """An order's workflow from a version that can no longer be replayed."""

    @workflow.run
    async def run(self) -> None:
        await asyncio.sleep(36_000)

    @workflow.signal
    def changed(self) -> None:
        return


@pytest.mark.row("T15")
@pytest.mark.parametrize(
    ("build", "closed_as"),
    [(build_id(), WorkflowExecutionStatus.FAILED), ("earlier", WorkflowExecutionStatus.TERMINATED)],
    ids=["the same build", "another build"],
)
async def test_run_that_cannot_be_replayed_is_replaced_by_a_new_run(product: Product, build, closed_as) -> None:
    world = product.world
    await world.plane()
    await product.stop("worker")
    ref = await world.order()
    await until(lambda: product.is_open(ref))
    first = (await product.client.get_workflow_handle(ref.workflow_id).describe()).run_id
    old = Worker(
        product.client,
        task_queue="c5c3-orders",
        workflows=[Incompatible],
        workflow_runner=UnsandboxedWorkflowRunner(),
        deployment_config=WorkerDeploymentConfig(
            version=WorkerDeploymentVersion("c5c3-orders", build), use_worker_versioning=False
        ),
    )

    async def timer_is_set() -> bool:
        return "timer_started_event_attributes" in await product.history(ref)

    async with old:
        await until(timer_is_set)
    async with world.korc.playing():
        await product.start("worker")
        await world.annotate(ref, "example.org/news", "any")  # an ordinary event is enough
        await product.reads(ref, reasons.PROVISIONED, 90)
    described = await product.client.get_workflow_handle(ref.workflow_id).describe()
    assert described.status == WorkflowExecutionStatus.RUNNING
    assert described.run_id != first
    broken = await product.client.get_workflow_handle(ref.workflow_id, run_id=first).describe()
    assert broken.status == closed_as
