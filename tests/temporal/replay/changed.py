"""A KeystoneProject whose steps come in another order, so that it cannot replay our histories."""

from temporalio import workflow

from workflows import loop

with workflow.unsafe.imports_passed_through():
    from activities.api.orders.verdict import Outcome
    from activities.api.steps import payloads
    from activities.kinds.keystoneproject.kind import KIND
    from workflows.schedule import RunState


@workflow.defn(name="KeystoneProject", failure_exception_types=[workflow.NondeterminismError])
class ChangedKeystoneProject(loop.OrderWorkflow):
    """Examines before it admits."""

    kind = KIND
    phase = "serving"

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        super().__init__(run_state)

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()

    async def reconcile(self) -> None:
        await self.step(payloads.EXAMINE, self.ref, "examine first")
        admitted = await self.step(payloads.ADMIT, self.ref, "then admit")
        self.order = admitted.order
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admitted.plane)
        await self.report(await self.step(payloads.Activity("provision_project", Outcome), inputs, "then provision"))
