"""The base classes of every kind's workflows."""

from dataclasses import replace

from temporalio import workflow
from temporalio.common import RetryPolicy
from temporalio.exceptions import ApplicationError

from workflows import display
from workflows.loop import OrderChanged, OrderWorkflow, RunFinished, StepFailed

with workflow.unsafe.imports_passed_through():
    from activities.api.orders.conditions import false_condition_types
    from activities.api.orders.verdict import DELETING, Outcome, Verdict, not_ready
    from activities.api.planes.controlplane import ControlPlane
    from activities.api.steps import payloads
    from activities.api.steps.payloads import InspectionInput, InspectionResult
    from activities.api.temporal import retries
    from activities.api.temporal.replies import Rotated
    from activities.delivery.backup import lacks_only_backup
    from activities.engine.steps import Compensations, Step, Steps, due_platform_steps, with_platform_steps
    from activities.workloads import replacements
    from activities.workloads.replacements import EVICT_PODS, EvictionResult


# -- provisioning and teardown -----------------------------------------------------------------------------------------
# The two base classes of every kind's workflows: one provisions an order, the other tears it down.
#
# Both run under the order's workflow id and continue as each other, so provisioning and teardown never overlap.

# An order that was Ready gets fewer attempts per activity, so that its status reports a failure sooner. The workflow
# still retries a usable order during its grace period.
_RETRY_USABLE = replace(retries.RETRY, maximum_attempts=2)
_RETRY_BROKEN = replace(retries.RETRY, maximum_attempts=3)

_UNCONFIRMED = ("a worker of the same release to confirm that nothing is left",)


class ProvisioningWorkflow(OrderWorkflow):
    """Reconciles a live order: runs the activity `admit`, calls `provision`, and writes the status."""

    _retry: RetryPolicy | None = None

    @staticmethod
    async def provision(steps: Steps) -> None:
        """Runs the kind's steps. Each `await steps.run(...)` is one activity.

        The read-only check also calls this method, inside an activity. It therefore cannot use `temporalio.workflow`.
        """
        raise NotImplementedError

    async def reconcile(self) -> None:
        try:
            admission = await self._admit()
            outcome = await self.outcome(admission)
            outcome = await self._inspect(admission, outcome)
            outcome = await self._with_platform_steps(admission, outcome)
        except StepFailed:
            # Treat the failure as the result of any pending resync, so that its caller stops waiting.
            self.requests.inspecting = False
            raise
        await self.report(outcome, self.order.paused, await self._evict_pods(admission, outcome))
        if self.result.ready:
            self.usable = True

    async def outcome(self, admission: payloads.AdmissionResult) -> Outcome:
        """Runs the steps, unless `admit` has rejected the order or has found it Ready with nothing to write."""
        if admission.refused:
            return Outcome(verdicts=admission.refused, fields=self.kind.undeclared_outcome(self.order.spec).fields)
        if admission.found is not None and not self._resync_needs_steps(admission.found):
            return admission.found
        resync = self.requests.is_manual
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admission.plane, resync=resync)
        steps = Steps(self.kind, inputs, self.execute)
        await self.provision(steps)
        return steps.outcome

    def _resync_needs_steps(self, check_outcome: Outcome) -> bool:
        """True at a resync of a Ready order whose steps may end a wait, or read what the check does not."""
        reading = [condition.type for condition in self.kind.conditions if condition.is_read_at_resync]
        verdicts = check_outcome.verdicts
        has_work = any(verdict.requeue_after or verdict.needs_resync or verdict.type in reading for verdict in verdicts)
        return has_work and self.requests.is_manual

    async def _inspect(self, admission: payloads.AdmissionResult, outcome: Outcome) -> Outcome:
        """Runs the kind's inspection if one is needed, and returns the outcome with the inspection's verdicts."""
        inspection = self.kind.inspection
        state = self.requests.inspection
        if inspection is None or admission.refused:
            # Clear any recorded rejection of the admin credential. The order passes admission only once that credential
            # works again, so the next inspection can safely authenticate.
            self.requests.set_inspection(state.dropped().model_copy(update={"refused": False}))
            return outcome
        if self.usable and any(verdict.trouble for verdict in outcome.verdicts):
            # Skip the inspection, because the grace period is needed to retry the failed step. The inspection stays
            # pending for the next attempt.
            self.requests.inspecting = False
            return outcome
        if not state.needs_inspection(outcome):
            self.requests.set_inspection(state.dropped())
            return outcome
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admission.plane).with_status(outcome.fields)
        inspected = await self.step(
            payloads.Activity(inspection.inspector.activity, InspectionResult),
            InspectionInput(inputs=inputs, verdicts=outcome.verdicts, state=state),
            f"{inspection.inspector.summary} about {self.ref.key}",
            self._retry,
        )
        self.requests.set_inspection(inspected.state)
        self.result = replace(self.result, step_verdicts=outcome.verdicts)
        return outcome.model_copy(update={"verdicts": inspected.verdicts})

    async def _with_platform_steps(self, admission: payloads.AdmissionResult, outcome: Outcome) -> Outcome:
        resync = self.requests.is_manual
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admission.plane, resync=resync)
        merged = await with_platform_steps(self.kind, inputs, admission, outcome, self.execute)
        if merged != outcome:
            # A poll runs no platform step, so it compares its result with the verdicts from before.
            self.result = replace(self.result, step_verdicts=self.result.step_verdicts or outcome.verdicts)
        return merged

    async def _evict_pods(self, admission: payloads.AdmissionResult, outcome: Outcome) -> EvictionResult:
        """Evicts the pods that use a replaced credential if that is due, and only if a restart gives them a new one."""
        # A credential that is delivered without its backup works too.
        unmet = (each.type for each in outcome.verdicts if not (each.status or lacks_only_backup(each)))
        is_delivered = self.kind.delivers_secret and not any(each in self.kind.credential_conditions for each in unmet)
        now, progress = workflow.now(), None
        if is_delivered and not (admission.refused or self.order.paused):
            progress = replacements.track(self.kind, self.order, outcome.fields, now)
        if progress is None or not self.order.evicts:
            return EvictionResult(progress=progress, is_off=not self.order.evicts)
        if not progress.is_due(now):
            return EvictionResult(progress=progress, again_at=progress.evict_at)
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admission.plane)
        try:
            inputs = inputs.with_status(outcome.fields | progress.fields)
            return await self.step(EVICT_PODS, inputs, f"evict the pods of {self.ref.key}", retries.ONCE)
        except StepFailed as failure:
            return progress.unchecked(failure, workflow.now())

    async def execute(self, step: Step, inputs: payloads.StepInput) -> Outcome:
        """Runs one step as an activity. A failure becomes a verdict, so that the other steps continue."""
        summary = step.summary.format(order=self.ref.key)
        try:
            outcome = await self.step(payloads.Activity(step.name, Outcome), inputs, summary, self._retry)
        except StepFailed as failure:
            if step.errors is not None and failure.type not in step.errors:
                # The step's condition does not cover this error type, so let the loop report it on `Ready`.
                raise
            return self.failure_verdict(step.condition.type, step.condition.error, failure)
        finally:
            self._attempt.has_run_step = True
        if not all(verdict.status for verdict in outcome.verdicts):
            self.usable = False
        return outcome

    async def _admit(self) -> payloads.AdmissionResult:
        """Reads the order. If it is deleted, the run continues as its teardown."""
        teardown = f"{self.kind.name}Teardown"
        suffix = " (Ready)" if self.result.ready else ""
        admission = await self.step(payloads.ADMIT, self.ref, f"admit {self.ref.key}{suffix}")
        self.observe(admission)
        order = admission.order

        if admission.state is payloads.LifecycleState.GONE:
            if self.orphaned is None or admission.unknown:
                # Finish without a teardown, because the order left no children, or they are not ours to remove.
                raise RunFinished
            # The order was deleted before our finalizer took effect, so start a teardown to remove any children.
            await self.hand_over(teardown)

        self.orphaned = None
        if admission.begun:
            # Save the input for a teardown, because a delete request that is already in flight ignores the finalizer
            # that was just added.
            self.orphaned = payloads.StepInput(ref=self.ref, order=order, plane=admission.plane, gone=True)

        if admission.state is payloads.LifecycleState.DELETING:
            if not order.finalized:
                # Without our finalizer, either nothing was provisioned or the teardown has already finished.
                raise RunFinished
            self.late_writes.allow_for_earlier_run()
            is_current = admission.is_examined and not self.late_writes.are_possible()
            await self.hand_over(teardown, admission if is_current else None)

        self.late_writes.after_admission(is_new=admission.begun or not order.finalized)
        self.result = replace(self.result, is_gated=bool(admission.refused))
        self.usable = order.was_ready and not (admission.broken or admission.refused or order.paused)
        # An order that was Ready gets fewer attempts per step, so that its status reports a failure soon.
        if self.usable:
            self._retry = _RETRY_USABLE
        elif admission.broken:
            self._retry = _RETRY_BROKEN
        else:
            self._retry = None
        # `admit` returns its error together with the order, so that the workflow can report it in the order's status.
        if admission.trouble:
            raise StepFailed(admission.trouble)
        return admission


class TeardownWorkflow(OrderWorkflow):
    """Reconciles a deleted order: runs the activity `examine`, calls `compensate`, and removes the finalizer."""

    tearing_down = True

    @staticmethod
    async def compensate(steps: Compensations) -> None:
        """Runs the kind's compensations in their declared order. Each `await steps.run(...)` is one activity."""
        raise NotImplementedError

    async def reconcile_loop(self) -> None:
        self._compensations = Compensations(self._execute)
        self._fates: list[str] = []
        await self.late_writes.outlast()
        await super().reconcile_loop()

    async def reconcile(self) -> None:
        if self.examined is None:
            admission = await self.step(payloads.EXAMINE, self.ref, f"examine {self.ref.key}")
        else:
            admission, self.examined = self.examined, None
        self.observe(admission)
        if admission.state is payloads.LifecycleState.PRESENT:
            # The order has been recreated with the same name, so switch back to the provisioning workflow.
            await self.hand_over(self.kind.name)
        if admission.state is payloads.LifecycleState.GONE and self.orphaned is not None and not admission.unknown:
            # The order was deleted before our finalizer took effect, so remove its children using the saved input.
            await self._remove_orphans(self.orphaned)
            return
        self.orphaned = None
        if admission.state is payloads.LifecycleState.GONE or not self.order.finalized:
            # The order or our finalizer is gone, so the teardown is over.
            raise RunFinished
        if admission.trouble:
            raise StepFailed(admission.trouble)
        if self.order.paused:
            await self._run_platform_steps(admission)
            self._record_obstacles((self.order.paused,))
            await self.report(Outcome(verdicts=()), note=f"Deletion waits: {self.order.paused}")
        else:
            await self._remove_and_release(admission)

    def replacement_verdicts(self) -> tuple[Verdict, ...]:
        """Returns a `Deleting` verdict for each False condition. No step runs any more that would update its cause."""
        types = false_condition_types(self.order.status, self.kind.condition_types)
        if not types or self.order.paused:
            return ()
        return tuple(not_ready(type_, DELETING, "The order is being deleted.") for type_ in types)

    async def _remove_and_release(self, admission: payloads.AdmissionResult) -> None:
        resync = self.requests.is_manual
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admission.plane, resync=resync)
        # Without a ControlPlane, no compensation waits for another, so one activity runs them all.
        if admission.plane is not None:
            removal = await self._compensate(inputs)
        else:
            removal = await self._remove(inputs, f"remove the children of {self.ref.key}")
        # Repeat the removal for each other name of the target cluster, because children may be labeled with any of
        # them.
        for name in admission.names:
            if not removal.finished:
                break
            named = inputs.model_copy(update={"ref": self.ref.under(name)})
            removal = await self._remove(named, f"remove what {self.ref.key} made on {name}")
        if removal.finished:
            await self.step(payloads.RELEASE, inputs, f"release {self.ref.key}")
            workflow.set_current_details(display.details_of_deleted(self._fates))
            raise RunFinished
        if removal.blockers:
            await self._run_platform_steps(admission)
            await self.report(Outcome(verdicts=removal.blockers))
            return
        remaining = removal.remaining or _UNCONFIRMED
        self._record_obstacles(remaining)
        outcome = Outcome(verdicts=(), retried=removal.retried)
        await self.report(outcome, note=f"Deletion waits for {'; '.join(remaining)}")

    async def _run_platform_steps(self, admission: payloads.AdmissionResult) -> None:
        """Applies the platform team's rules meanwhile, because a tenant can make a deletion wait forever."""
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admission.plane)
        for step in due_platform_steps(self.kind, inputs):
            await self.step(payloads.Activity(step.name, Outcome), inputs, step.summary.format(order=self.ref.key))

    async def _compensate(self, inputs: payloads.StepInput) -> payloads.RemovalOutcome:
        try:
            return await self._compensations.reconcile(self.compensate, inputs)
        finally:
            self.result = replace(self.result, waits_in=self._compensations.waits_in)

    async def _execute(self, compensation: str, inputs: payloads.StepInput) -> payloads.RemovalOutcome:
        activity = payloads.Activity(compensation, payloads.RemovalOutcome)
        outcome = await self.step(activity, inputs, f"remove the children of {self.ref.key}")
        self._attempt.has_run_step = True
        self._fates += [fate for fate in outcome.data if fate not in self._fates]
        return outcome

    async def _remove_orphans(self, inputs: payloads.StepInput) -> None:
        """Removes the children of an order that vanished before its finalizer took effect."""
        removal = await self._remove(inputs, f"remove the children of {self.ref.key}, which is gone")
        if removal.finished:
            raise RunFinished
        blockers = tuple(verdict.message for verdict in removal.blockers)
        self._record_obstacles(removal.remaining or blockers or _UNCONFIRMED)

    async def _remove(self, inputs: payloads.StepInput, summary: str) -> payloads.RemovalOutcome:
        """Runs all compensations in one activity."""
        assert self.kind.removal is not None, "only a kind with a removal has a teardown"
        # Use the full retry policy if the ControlPlane is gone, because no later reconciliation repeats a failed
        # removal.
        retry = None if inputs.plane else retries.RETRY
        return await self.step(
            payloads.Activity(self.kind.removal.activity, payloads.RemovalOutcome), inputs, summary, retry
        )

    def _record_obstacles(self, remaining: tuple[str, ...]) -> None:
        self.result = replace(self.result, remaining=remaining)


# -- rotation ----------------------------------------------------------------------------------------------------------
# The base class of the workflows that rotate a credential, at the update `rotate` or at an order's annotation.


class RotatingWorkflow(ProvisioningWorkflow):
    """Records each request for a rotation on a child, where it outlasts the run. The steps then make the credential."""

    _plane: ControlPlane | None = None
    _generation = 0
    _gate_message = ""
    _recorded_request: tuple[str, bool] | None = None

    @property
    def _is_request_recorded(self) -> bool:
        """True if this run has already recorded the rotation that the order's annotation requests."""
        return self._recorded_request == (self.order.replaces, self.order.revokes)

    def no_credential(self) -> str:
        """Returns the error message of `rotate` for an order without a credential."""
        return f"{self.ref.key} has no credential yet; see its {self.kind.condition_types[0]} condition"

    def on_annotation(self) -> None:
        """Requests an inspection for the resync annotation, unless the order also requests a new rotation.

        Only one inspection a minute is allowed, and a rotation is not to use it up.
        """
        is_rotation = bool(self.order.replaces) and not self._is_request_recorded
        if not is_rotation:
            super().on_annotation()

    async def outcome(self, admission: payloads.AdmissionResult) -> Outcome:
        self._plane = admission.plane
        self._gate_message = _first_obstacle(admission.refused)
        if self._has_new_request(admission):
            outcome = await self._outcome_with_request(admission)
        else:
            outcome = await super().outcome(admission)
        self._generation = self._generation_in(outcome)
        return outcome

    def _has_new_request(self, admission: payloads.AdmissionResult) -> bool:
        """True if the order's annotation requests a rotation that has to be recorded now."""
        order = self.order
        if not order.replaces or order.paused or admission.refused:
            return False
        # Record an annotation's request only once, because each repetition would skip another failed generation. A
        # manual resync records it again.
        return self.requests.is_manual or not self._is_request_recorded

    async def _outcome_with_request(self, admission: payloads.AdmissionResult) -> Outcome:
        """Records the requested rotation, and then runs the steps."""
        # Discard the result of the read-only check, so that the steps run even if the order is Ready.
        unchecked = admission.model_copy(update={"found": None})
        try:
            await self._request_rotation(self._generation_in(Outcome(verdicts=())))
        except StepFailed:
            # The steps still run, because they may repair the child on which the request is recorded.
            outcome = await super().outcome(unchecked)
            if all(verdict.status for verdict in outcome.verdicts):
                # Fail so that the rotation request is retried, because a Ready order would not be reconciled again.
                raise
            return outcome
        self._recorded_request = (self.order.replaces, self.order.revokes)
        return await super().outcome(unchecked)

    async def _request_rotation(self, generation: int) -> None:
        """Runs the activity that records a request for the credential after this generation."""
        assert self.kind.rotation is not None, "only a kind with a rotation extends this class"
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=self._plane)
        await self.step(
            payloads.Activity(self.kind.rotation.activity, type(None)),
            payloads.RotationRequest(inputs=inputs, generation=generation),
            f"rotate {self.ref.key}",
        )

    def _generation_in(self, outcome: Outcome) -> int:
        """Returns the generation of the live credential according to the status and this outcome."""
        assert self.kind.credential is not None, "only a kind with a credential extends this class"
        return self.kind.credential(self.order.spec, {**self.order.status, **outcome.fields}).generation

    @workflow.update(description="Rotate the credential. Returns its generation and anything blocking its delivery.")
    async def rotate(self) -> Rotated:
        # The credential is unknown until the run's first reconciliation has ended.
        await self.requests.until_ended(1)
        self._check_may_rotate()
        # Keep the workflow from continuing as new while this update is in progress.
        self.requests.reserve_next()
        before = self._generation
        try:
            await self._request_rotation(before)
        except (StepFailed, OrderChanged) as error:
            raise ApplicationError(f"not rotated: {error}", type="NotRotated") from None
        await self.next_reconcile()
        waits_on = self._delivery_obstacle(before)
        return Rotated(generation=self._generation, delivered=not waits_on, waits_on=waits_on)

    @rotate.validator
    def _may_rotate(self) -> None:
        if self.requests.ended_count:
            self._check_may_rotate()

    def _check_may_rotate(self) -> None:
        if reason := self._why_not_rotatable():
            raise ApplicationError(reason, type="NotRotated")

    def _why_not_rotatable(self) -> str | None:
        if self.requests.closing:
            return f"this workflow run of {self.ref.key} is finishing; try again"
        if not self.order.uid:
            # The first reconciliation has failed to read the order.
            return f"{self.ref.key} could not be read yet ({self.result.note}); try again"
        if self.order.paused:
            return f"{self.ref.key} cannot be rotated: {self.order.paused}"
        if self._gate_message:
            return f"{self.ref.key} is not being reconciled: {self._gate_message}"
        if self._plane is None or not self._generation:
            return self.no_credential()
        return None

    def _delivery_obstacle(self, old_generation: int) -> str:
        """Returns why the credential after `old_generation` is not delivered yet, or "" if it is."""
        verdicts = tuple(verdict for verdict in self.result.verdicts if verdict.type in self.kind.credential_conditions)
        if obstacle := _first_obstacle(verdicts):
            return obstacle
        if verdicts and self._generation > old_generation:
            return ""
        if self.result.note:
            return self.result.note
        return verdicts[0].message if verdicts else "the next reconciliation"


def _first_obstacle(verdicts: tuple[Verdict, ...]) -> str:
    """Returns reason and message of the first False verdict, or "" if all are True."""
    return next((f"{verdict.reason}: {verdict.message}" for verdict in verdicts if not verdict.status), "")
