"""Each reconciliation is measured once, by outcome and without per-order labels. A replay measures nothing."""

import uuid
from collections import Counter
from collections.abc import Sequence
from datetime import timedelta

import pytest
from prometheus_client.parser import text_string_to_metric_families
from temporalio import activity
from temporalio.exceptions import ApplicationError
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import Replayer

from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.steps.payloads import (
    AdmissionResult,
    InspectionInput,
    InspectionResult,
    LifecycleState,
    ObservedOrder,
    PollInput,
    StatusPatch,
)
from tests.support.flows.world import unchanged
from tests.support.sandbox import sandbox
from tests.support.telemetry import Told
from tests.support.waiting import until
from tests.support.worker.settings import settings_for
from worker import assembly
from worker.runtime.temporal import connect
from worker.settings import WorkerSettings
from workflows.keystoneproject.workflow import KeystoneProject

ORDER = ObservedOrder(uid="u", generation=1, resource_version="1", plane_key="openstack/cp")
READY = Verdict(type="ProjectReady", status=True, reason="ProjectProvisioned", message="")
REFUSED = Verdict(type="ProjectReady", status=False, reason="NamespaceNotAssigned", message="")


class Steps:
    """Results of `admit`, one per reconciliation."""

    def __init__(self, answers: Sequence[AdmissionResult]) -> None:
        self._answers = list(answers)

    @activity.defn(name="admit")
    async def admit(self, ref: OrderRef) -> AdmissionResult:
        return self._answers.pop(0)

    @activity.defn(name="report")
    async def report(self, report: StatusPatch) -> bool:
        return True

    @activity.defn(name="ask_keystone")
    async def ask_keystone(self, request: InspectionInput) -> InspectionResult:
        return unchanged(request)

    @activity.defn(name="settle")
    async def settle(self, wait: PollInput) -> None:
        raise ApplicationError("waiting", next_retry_delay=timedelta(minutes=1))


@pytest.mark.row("O01")
async def test_reconciliations_are_measured_by_result_and_replays_are_not_measured(
    temporal_env: WorkflowEnvironment, told: Told
) -> None:
    def measured() -> Counter[str]:
        return Counter({
            sample.labels["result"]: int(sample.value)
            for family in text_string_to_metric_families(told.text())
            for sample in family.samples
            if sample.name == "c5c3_pass_duration_seconds_count" and sample.labels["kind"] == "KeystoneProject"
        })  # fmt: skip

    before, queue = measured(), f"passes-{uuid.uuid4().hex[:8]}"
    client = await connect(settings_for(temporal_env), identity=queue, runtime=told.telemetry.runtime)
    steps = Steps([
        AdmissionResult(state=LifecycleState.PRESENT, order=ORDER, refused=(REFUSED,)),
        AdmissionResult(state=LifecycleState.PRESENT, order=ORDER, found=Outcome(verdicts=(READY,))),
        AdmissionResult(state=LifecycleState.PRESENT, order=ORDER, trouble="the API server is away"),
        AdmissionResult(state=LifecycleState.GONE),
    ])  # fmt: skip
    settings = WorkerSettings.model_validate({"task_queue": queue})
    activities = [steps.admit, steps.ask_keystone, steps.report, steps.settle]
    async with assembly.build(client, settings, [KeystoneProject], activities):
        ref = OrderRef(kind="KeystoneProject", cluster="", namespace="team-a", name=queue)
        run = await client.start_workflow(KeystoneProject.run, id=ref.workflow_id, task_queue=queue)

        async def has_passed() -> bool:
            return bool((await run.query(KeystoneProject.describe)).verdicts)

        await until(has_passed)
        for _ in range(3):
            await run.execute_update("resync_now")
        await run.result()
    expected = Counter({"waiting": 1, "ready": 1, "error": 1, "over": 1})
    assert measured() - before == expected
    passes = [line.replace(f'task_queue="{queue}"', "") for line in told.text().splitlines() if "c5c3_pass" in line]
    assert not any(queue in line or "team-a" in line for line in passes)
    replayer = Replayer(workflows=[KeystoneProject], workflow_runner=sandbox(),
                        data_converter=client.data_converter, runtime=told.telemetry.runtime)  # fmt: skip
    await replayer.replay_workflow(await run.fetch_history())
    assert measured() - before == expected
