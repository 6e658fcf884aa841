"""The workflow that serves one KeystoneService. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.rotating import Rotating

with workflow.unsafe.imports_passed_through():
    from workflows.declaration.steps import Step
    from workflows.keystoneservice import legacy, reasons
    from workflows.keystoneservice.kind import KIND
    from workflows.reconcile import payloads
    from workflows.reconcile.verdict import Outcome, Verdict
    from workflows.run.state import Rotated, RunState

__all__ = ["KeystoneService", "Rotated"]


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneService(Rotating):
    """Keeps the order's catalog entry and account as declared.

    If `admit` finds work to do, these steps run as activities, and `report` writes the status:

    provision_catalog             creates the Service and its Endpoints, side by side with the other steps
    provision_account             creates the Project, the password, the User and its RoleAssignments
    provision_account_credential  then creates an application credential, if the account uses one
    publish_account               then delivers the login through OpenBao to the Secret `<name>-credentials`
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()

    async def execute(self, step: Step, inputs: payloads.StepInput) -> Outcome:
        outcome = legacy.outcome_without_activity(step, inputs.order)
        if outcome is not None and not workflow.patched("every-block-is-looked-at"):
            return outcome  # an earlier release's history is being replayed
        return await super().execute(step, inputs)

    def credential_verdicts(self) -> tuple[Verdict, ...]:
        return tuple(verdict for verdict in self.result.verdicts if verdict.type == reasons.ACCOUNT_READY)

    def no_credential(self) -> str:
        if not self.order.spec.get("account"):
            return f"{self.ref.key} declares no account, so there is no password to rotate"
        return f"the account of {self.ref.key} has no user yet, or no credential; see its AccountReady condition"
