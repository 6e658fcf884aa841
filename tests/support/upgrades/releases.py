"""KeystoneProject in a hypothetical later release: one more step, so it cannot replay our histories."""

from temporalio import workflow

from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.keystoneproject.workflow import KeystoneProject

with workflow.unsafe.imports_passed_through():
    from activities.api.steps import payloads
    from workflows.schedule import RunState


@workflow.defn(name="KeystoneProject", failure_exception_types=[workflow.NondeterminismError])
class Later(KeystoneProject):
    """Examines before it admits."""

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        super().__init__(run_state)

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await super().run(run_state)

    async def reconcile(self) -> None:
        await self.step(payloads.EXAMINE, self.ref, "examine first")
        await super().reconcile()


@workflow.defn(name="KeystoneProjectTeardown", failure_exception_types=[workflow.NondeterminismError])
class LaterTeardown(KeystoneProjectTeardown):
    """Admits before it examines."""

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        super().__init__(run_state)

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await super().run(run_state)

    async def reconcile(self) -> None:
        await self.step(payloads.ADMIT, self.ref, "admit first")
        await super().reconcile()
