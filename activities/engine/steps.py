"""Declares the functions that do a kind's work, and runs them in the sequence that its workflows give.

    @step(KIND, PROJECT_READY, "provision project for {order}")
    async def provision_project(ctx: StepContext) -> Decision: ...

A workflow calls `await steps.run(provision_project)`. The function's name is the activity type, under which
`activities.engine.runner` registers it with Temporal.
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol, overload

from activities.api.children.removal import ControllerPolicy, RemovalDecision
from activities.api.orders.declaration import (
    AccessCutoff,
    ConditionType,
    DeclaredKinds,
    Inspector,
    OrderKind,
    RetentionCheck,
    Rotation,
)
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.revoke.progress import CutoffProgress
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Decision
from activities.api.steps.payloads import (
    FINISHED,
    AdmissionResult,
    InspectionInput,
    InspectionResult,
    RemovalOutcome,
    StepInput,
)
from activities.engine.cluster_names import may_have_children
from activities.engine.context import StepContext
from activities.engine.projection import Projection

# -- steps and compensations -------------------------------------------------------------------------------------------

StepFunction = Callable[[StepContext], Awaitable[Decision]]
CompensationFunction = Callable[[StepContext], Awaitable[RemovalDecision]]


@dataclass(frozen=True, eq=False)
class Step:
    """One activity of a reconciliation. `step` and `platform_step` describe the fields."""

    function: StepFunction
    condition: ConditionType
    summary: str
    errors: tuple[str, ...] | None
    is_platform_rule: Callable[[StepInput], bool] | None = None

    @property
    def name(self) -> str:
        return self.function.__name__

    async def __call__(self, ctx: StepContext) -> Decision:
        return await self.function(ctx)


@dataclass(frozen=True, eq=False)
class Compensation:
    """One activity of a teardown. `compensation` describes the fields."""

    function: CompensationFunction
    summary: str

    @property
    def name(self) -> str:
        return self.function.__name__

    async def __call__(self, ctx: StepContext) -> RemovalDecision:
        return await self.function(ctx)


_STEPS: defaultdict[str, list[Step]] = defaultdict(list)
_COMPENSATIONS: defaultdict[str, list[Compensation]] = defaultdict(list)


def step(
    kind: OrderKind, condition: ConditionType, summary: str, *, errors: tuple[str, ...] | None = None
) -> Callable[[StepFunction], Step]:
    """Declares a step of this kind, which reports on `condition`.

    summary  names the step in a timeout message, with `{order}` for namespace and name
    errors   the error types that `condition` reports, by default all. `Ready` reports the others
    """

    def declare(function: StepFunction) -> Step:
        _STEPS[kind.name].append(declared := Step(function, condition, summary, errors))
        return declared

    return declare


def platform_step(
    kind: OrderKind, condition: ConditionType, summary: str, *, applies: Callable[[StepInput], bool]
) -> Callable[[StepFunction], Step]:
    """Declares a step that applies the platform team's rules to an order that is paused, not ready or rejected.

    A tenant can cause each of those, so the step uses only the ControlPlane and the children, and ignores the order's
    pause and edits. It also runs while a deletion is paused or blocked.

    applies  True if the ControlPlane has such rules for the order
    """

    def declare(function: StepFunction) -> Step:
        _STEPS[kind.name].append(declared := Step(function, condition, summary, None, applies))
        return declared

    return declare


def due_platform_steps(kind: OrderKind, inputs: StepInput) -> list[Step]:
    """Returns the kind's platform steps that apply. None does if the ControlPlane is paused or rejects the order."""
    plane = inputs.plane
    if plane is None or plane.paused or inputs.order.owns_nothing:
        return []
    if kind.check_assignment(inputs.ref, inputs.order.plane_key, plane) or not may_have_children(
        inputs.ref, inputs.order
    ):
        return []
    return [step for step in _STEPS[kind.name] if step.is_platform_rule and step.is_platform_rule(inputs)]


def compensation(kind: OrderKind, summary: str) -> Callable[[CompensationFunction], Compensation]:
    """Declares a compensation of this kind. `summary` follows its name in the Temporal UI.

    Declare a kind's compensations in the order in which its teardown runs them. Each must be idempotent, because every
    reconciliation repeats it.
    """

    def declare(function: CompensationFunction) -> Compensation:
        _COMPENSATIONS[kind.name].append(declared := Compensation(function, summary))
        return declared

    return declare


def steps_of(kind: OrderKind) -> list[Step]:
    """Returns the kind's steps, sorted by condition."""
    return sorted(_STEPS[kind.name], key=lambda step: kind.conditions.index(step.condition))


def compensations_of(kind: OrderKind) -> list[Compensation]:
    return _COMPENSATIONS[kind.name]


# -- the functions that a kind's declaration needs ---------------------------------------------------------------------
# The CLI and the watcher read these declarations, so they cannot refer to their functions, which import the clients.

InspectorFunction = Callable[[StepContext, InspectionInput], Awaitable[InspectionResult]]
RotationFunction = Callable[[StepContext, int], Awaitable[None]]
"""Requests the credential that follows this generation."""
CutoffFunction = Callable[[StepContext, RevokeRequest], Awaitable[CutoffProgress]]
RetentionFunction = Callable[[StepContext], Awaitable[bool]]
ControllerFunction = Callable[[StepContext, Projection], Awaitable[None]]
"""Reads what a controller's policy needs for a removal, beyond the order's own children."""

Declaration = Inspector | Rotation | AccessCutoff | RetentionCheck | ControllerPolicy
FUNCTIONS: dict[Declaration, Any] = {}


@overload
def implements(declaration: Inspector) -> Callable[[InspectorFunction], InspectorFunction]: ...
@overload
def implements(declaration: Rotation) -> Callable[[RotationFunction], RotationFunction]: ...
@overload
def implements(declaration: AccessCutoff) -> Callable[[CutoffFunction], CutoffFunction]: ...
@overload
def implements(declaration: RetentionCheck) -> Callable[[RetentionFunction], RetentionFunction]: ...
@overload
def implements(declaration: ControllerPolicy) -> Callable[[ControllerFunction], ControllerFunction]: ...
def implements(declaration: Declaration) -> Callable[[Any], Any]:
    """Enters the function in `FUNCTIONS`. The declaration's type determines the function's signature."""

    def register(function: Any) -> Any:
        if FUNCTIONS.setdefault(declaration, function) is not function:
            raise ValueError(f"{function} is the second function of {declaration}")
        return function

    return register


# -- sequences ---------------------------------------------------------------------------------------------------------
# A workflow's `provision` is called in two places. In the workflow, `steps.run` executes one Temporal activity. In the
# read-only check, which is itself an activity, `steps.run` calls the same function directly and discards its writes.
#
# A compensation gets an activity of its own when the teardown first reaches it. If the deletion has to wait, the next
# reconciliation starts again at the first compensation, because a later one is safe only while the earlier ones still
# hold. It repeats them all in one activity, which is named after the compensation that waits. So a retry costs one
# activity, however many compensations have finished. Each activity receives the previous one's outcome, and adds to it.

Execute = Callable[[Step, StepInput], Awaitable[Outcome]]
ExecuteCompensation = Callable[[str, StepInput], Awaitable[RemovalOutcome]]
"""Executes the activity of this type."""


class Steps:
    """Runs the steps of one reconciliation, and collects their outcomes.

    inputs  the input of the next step. Its status includes the fields that the finished steps have returned
    """

    def __init__(self, kind: OrderKind, inputs: StepInput, execute: Execute) -> None:
        self.inputs = inputs
        self._conditions = kind.conditions
        self._execute = execute
        self._outcomes: dict[Step, Outcome] = {}

    async def run(self, step: Step) -> Verdict:
        """Runs the step, and returns its condition. `status` is False if the step failed or is still waiting."""
        outcome = await self._execute(step, self.inputs)
        self._outcomes[step] = outcome
        self.inputs = self.inputs.with_status(outcome.fields)
        (verdict,) = outcome.verdicts
        return verdict

    def skip(self, step: Step, verdict: Verdict) -> None:
        """Reports this verdict instead of running the step, so that its condition cannot stay True from before."""
        self._outcomes[step] = Outcome(verdicts=(verdict,))

    @property
    def outcome(self) -> Outcome:
        """The merged result. If several steps report on one condition, the one that ran last counts."""
        # Sort by condition, so that the status does not depend on which concurrent step finished first.
        steps = sorted(self._outcomes, key=lambda step: self._conditions.index(step.condition))
        later = Outcome(verdicts=())
        for step in reversed(steps):
            later = _merge_outcomes(self._outcomes[step], later)
        return later


def _merge_outcomes(earlier: Outcome, later: Outcome) -> Outcome:
    verdicts = tuple(_with_earlier_wait(earlier, verdict) for verdict in later.verdicts)
    return Outcome.merged([earlier, later.model_copy(update={"verdicts": verdicts})])


def _with_earlier_wait(earlier: Outcome, verdict: Verdict) -> Verdict:
    """Returns `verdict` merged with the True verdict that an earlier step has returned for the same condition.

    The earlier verdict's date, requeue and message are carried over, provided that it has a date or a requeue.

    For example, the scheduled rotation of a password must not be lost when the delivery reports after it.
    """
    before = next((other for other in earlier.verdicts if other.type == verdict.type and other.status), None)
    if before is None or not (before.until or before.requeue_after):
        return verdict
    return verdict.model_copy(
        update={
            "until": min(filter(None, (before.until, verdict.until)), default=None),
            "requeue_after": verdict.requeue_after or before.requeue_after,
            "message": f"{verdict.message} {before.message}" if verdict.status else verdict.message,
        }
    )


async def with_platform_steps(
    kind: OrderKind, inputs: StepInput, admission: AdmissionResult, outcome: Outcome, execute: Execute
) -> Outcome:
    """Runs the platform steps if the order's own steps, which have this outcome, may not have done their work."""
    collisions = {condition.collision for condition in kind.conditions}
    if admission.found or any(verdict.reason in collisions for verdict in admission.refused):
        # Either nothing is left to write, or the children are not this order's.
        return outcome
    for step in due_platform_steps(kind, inputs):
        # Only a condition that the platform team has requested, such as that of quotas, gets the step's verdict.
        type_ = step.condition.type if step.condition.on_request else ""
        if inputs.order.paused or not all(verdict.status or verdict.type == type_ for verdict in outcome.verdicts):
            result = await execute(step, inputs)
            if any(verdict.type == type_ for verdict in outcome.verdicts):
                outcome = Outcome.merged([outcome, result])
    return outcome


class _Blocked(Exception):
    """Ends `compensate`, because the later compensations have to wait."""


class Compensations:
    """Runs the compensations of one teardown, in all of its reconciliations.

    waits_in  the name of the compensation that has failed or has something left, or empty
    """

    def __init__(self, execute: ExecuteCompensation) -> None:
        self.waits_in = ""
        self._execute = execute
        self._started: list[str] = []
        self._outcome = FINISHED

    async def reconcile(
        self, compensate: Callable[[Compensations], Awaitable[None]], inputs: StepInput
    ) -> RemovalOutcome:
        """Calls `compensate`, and returns what the deletion still waits for."""
        self._inputs = inputs
        self._outcome = FINISHED
        with suppress(_Blocked):
            if self._started:
                await self._run_activity(self.waits_in or self._started[-1], tuple(self._started))
            await compensate(self)
        return self._outcome

    async def run(self, compensation: Compensation) -> None:
        """Runs the compensation. If it fails or blocks the later ones, the reconciliation ends here."""
        if compensation.name in self._started:
            # `reconcile` has already repeated it.
            return
        self._started.append(compensation.name)
        await self._run_activity(compensation.name, (compensation.name,))

    async def _run_activity(self, activity: str, compensations: tuple[str, ...]) -> None:
        inputs = self._inputs.model_copy(update={"compensations": compensations, "earlier": self._outcome})
        # Set this first, so that it names the activity if that fails.
        self.waits_in = activity
        self._outcome = await self._execute(activity, inputs)
        if self._outcome.finished:
            self.waits_in = ""
            return
        self.waits_in = self._outcome.waits_in or activity
        if self._outcome.blocks_later or not self._outcome.remaining:
            raise _Blocked


class KindWorkflow(Protocol):
    """A workflow class. Besides `kind`, it has either the method `provision` or, as a teardown, `compensate`."""

    kind: ClassVar[OrderKind]


class Registry(DeclaredKinds):
    """The kinds that a worker manages, built from their workflow classes."""

    def __init__(self, *workflows: type[KindWorkflow], only_in: Mapping[str, Collection[str]] | None = None) -> None:
        super().__init__(*(workflow.kind for workflow in workflows), only_in=only_in)
        self.workflows = workflows
        self._provision = {each.kind.name: each.provision for each in workflows if hasattr(each, "provision")}

    async def run_steps(self, inputs: StepInput, execute: Execute) -> Outcome:
        """Runs the `provision` of the order's workflow outside Temporal, with `execute` in place of activities."""
        steps = Steps(self[inputs.ref.kind], inputs, execute)
        await self._provision[inputs.ref.kind](steps)
        return steps.outcome
