"""Runs steps, inspections, compensations and rotations as activities."""

import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from opentelemetry import metrics
from temporalio import activity
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.api.orders.conditions import READY, is_reported_true
from activities.api.orders.declaration import ConditionType, Inspector, OrderKind, Rotation
from activities.api.orders.verdict import Outcome
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Decision
from activities.api.steps.payloads import (
    START_TO_CLOSE,
    InspectionInput,
    InspectionResult,
    PrefixState,
    RemovalOutcome,
    RotationRequest,
    StepInput,
)
from activities.clients import slots
from activities.clients.kube.clusters import Clusters
from activities.clients.openbao.sessions import OpenBao
from activities.clients.openstack.sessions import OpenStack
from activities.clients.telemetry import BUCKETS
from activities.engine import teardown
from activities.engine.context import ProbeFilter, StepContext, StepOptions
from activities.engine.errors import StepObsolete, as_application_errors
from activities.engine.guard import WriteGuard
from activities.engine.steps import FUNCTIONS, Declaration, Registry, Step, compensations_of, steps_of

# -- metrics -----------------------------------------------------------------------------------------------------------
# Metrics for the duration and errors of steps.
#
# Label sets are closed and name no order. A refusal or a wait is a result, so it is timed but not counted as an error.

_meter = metrics.get_meter("c5c3.steps")
_seconds = _meter.create_histogram(
    "c5c3_operator_reconcile_duration_seconds",
    description="Duration of a reconciliation step, including failed ones.",
    explicit_bucket_boundaries_advisory=BUCKETS,
)
_errors = _meter.create_counter(
    "c5c3_operator_reconcile_errors_total",
    description="Errors of a reconciliation step. Rejected and waiting orders are not counted.",
)


@contextmanager
def instrument(condition: ConditionType) -> Iterator[None]:
    """Measures one step, under the metric name of its condition. Gates and removals are not measured."""
    started_at = time.perf_counter()
    try:
        yield
    except Exception as error:
        if not _is_expected(error):
            _errors.add(1, {"sub_reconciler": condition.metric, "condition_type": condition.type})
        raise
    finally:
        observe(condition.metric, time.perf_counter() - started_at)


def observe(metric: str, seconds: float) -> None:
    """Records the duration of one step."""
    _seconds.record(seconds, {"sub_reconciler": metric})


def _is_expected(error: Exception) -> bool:
    """True if the error is not to be counted: the order has changed meanwhile, or the error is marked benign."""
    benign = isinstance(error, ApplicationError) and error.category is ApplicationErrorCategory.BENIGN
    return benign or isinstance(error, StepObsolete)


# -- activities --------------------------------------------------------------------------------------------------------
# Turns the declarations of a registry into activities: one for each step, inspection, compensation and rotation.
#
# An activity's context has a write guard, and therefore a writer. The read-only checks run the same code without them,
# and report whether it would write.


@dataclass(frozen=True)
class CheckResult:
    """The result of a read-only check. `due` is True if a step would write now."""

    outcome: Outcome
    due: bool


class StepRunner:
    """Runs the steps of every kind in a registry. `activities` has them by activity type."""

    def __init__(
        self,
        clusters: Clusters,
        openbao: OpenBao,
        registry: Registry,
        options: StepOptions | None = None,
    ) -> None:
        self.registry = registry
        self.options = options or StepOptions()
        self.clusters = clusters
        self.openbao = openbao
        self.openstack = OpenStack()
        self.activities: dict[str, Callable[..., Any]] = {}
        for kind in registry:
            self._define_activities(kind)
        for inspector in {kind.inspection.inspector for kind in registry if kind.inspection}:
            self.activities[inspector.activity] = activity.defn(name=inspector.activity)(
                self._inspection_activity(inspector)
            )

    async def check(self, inputs: StepInput) -> CheckResult:
        """Runs the order's steps without writing. Returns their outcome, and whether any wants to write."""
        ctx = await self._context(inputs)
        due = False

        async def execute(step: Step, inputs: StepInput) -> Outcome:
            nonlocal due
            probe_filter = ProbeFilter(ctx.kind.inspection, ctx.marks)
            decision = await step(replace(ctx, inputs=inputs, probe_filter=probe_filter))
            if decision.writes:
                due = True
            return probe_filter.outcome(_with_hint(decision, ctx))

        outcome = await self.registry.run_steps(inputs, execute)
        return CheckResult(_with_retries(outcome, ctx), due or ctx.retries.due)

    async def check_removal(self, inputs: StepInput) -> RemovalOutcome:
        """Runs a deleted order's removal without writing, and returns what is left."""
        return await teardown.remove(await self._context(inputs), self.registry)

    async def has_retained_resource(self, inputs: StepInput) -> bool:
        """True if the kind's `Identity.retained` finds a resource for the order."""
        check = self.registry[inputs.ref.kind].identity.retained
        return check is not None and bool(await FUNCTIONS[check](await self._context(inputs)))

    async def request_rotation(self, ctx: StepContext, inputs: StepInput, generation: int) -> None:
        """Requests a rotation of the order in `inputs`, under the write guard of another order's step."""
        kind = self.registry[inputs.ref.kind]
        if kind.rotation is None:
            raise ValueError(f"{kind.name} declares no rotation")
        await FUNCTIONS[kind.rotation](replace(ctx, kind=kind, inputs=inputs), generation)

    def _define_activities(self, kind: OrderKind) -> None:
        needed: list[Declaration | None] = [kind.rotation, kind.identity.retained, *kind.cutoffs]
        needed += [child.controller for child in kind.children if kind.removal and child.controller.needs_reads]
        needed += [kind.inspection.inspector] if kind.inspection else []
        for declaration in filter(None, needed):
            if declaration not in FUNCTIONS:
                raise ValueError(f"{kind.name}: no imported function implements {declaration}")
        defined: dict[str, Callable[..., Any]] = {step.name: self._step_activity(step) for step in steps_of(kind)}
        defined |= {compensation.name: self._removal_activity() for compensation in compensations_of(kind)}
        if kind.removal:
            defined[kind.removal.activity] = self._removal_activity()
        if kind.rotation:
            defined[kind.rotation.activity] = self._rotation_activity(kind.rotation)
        for name, function in defined.items():
            if name in self.activities:
                raise ValueError(f"{kind.name} declares the activity type {name!r}, which another kind has")
            self.activities[name] = activity.defn(name=name)(function)

    def _step_activity(self, step: Step) -> Callable[[StepInput], Awaitable[Outcome]]:
        async def run(inputs: StepInput) -> Outcome:
            with as_application_errors(), instrument(step.condition):
                if step.is_platform_rule:
                    return (await step(await self.writing(_for_platform_step(inputs)))).outcome
                ctx = await self.writing(inputs)
                probe_filter = ProbeFilter(ctx.kind.inspection, ctx.marks)
                decision = await step(replace(ctx, probe_filter=probe_filter))
                if ctx.guard is not None and not decision.verdict.status:
                    # The obstacle may be a child that an order with the same prefix has just created.
                    await ctx.guard.check_prefix_not_lost()
                return _with_retries(probe_filter.outcome(_with_hint(decision, ctx)), ctx)

        return run

    def _inspection_activity(self, inspector: Inspector) -> Callable[[InspectionInput], Awaitable[InspectionResult]]:
        async def inspect(request: InspectionInput) -> InspectionResult:
            with as_application_errors():
                result: InspectionResult = await FUNCTIONS[inspector](await self.writing(request.inputs), request)
                return result

        return inspect

    def _removal_activity(self) -> Callable[[StepInput], Awaitable[RemovalOutcome]]:
        async def remove(inputs: StepInput) -> RemovalOutcome:
            with as_application_errors():
                if inputs.order.paused:
                    return RemovalOutcome(remaining=(inputs.order.paused,))
                ctx = await self.writing(inputs, deleting=True)
                outcome = await teardown.remove(ctx, self.registry)
                return outcome.model_copy(update={"data": tuple(map(str, ctx.fates.values()))})

        return remove

    def _rotation_activity(self, rotation: Rotation) -> Callable[[RotationRequest], Awaitable[None]]:
        async def rotate(request: RotationRequest) -> None:
            with as_application_errors():
                await FUNCTIONS[rotation](await self.writing(request.inputs), request.generation)

        return rotate

    async def _context(self, inputs: StepInput) -> StepContext:
        order_cluster = await self.clusters.get(inputs.ref.cluster)
        kind = self.registry[inputs.ref.kind]
        return StepContext(
            kind, inputs, self.clusters, order_cluster, self.openbao, self.openstack, self, options=self.options
        )

    async def writing(self, inputs: StepInput, *, deleting: bool = False) -> StepContext:
        """Returns the context with a write guard, unless the order is paused. The deadline counts from this call."""
        started_at = time.monotonic()
        slots.mark_activity_as_writing()
        ctx = await self._context(inputs)
        if inputs.order.paused:
            return ctx
        check_plane = partial(_check_same_assignment if deleting else _check_assigned, ctx)
        # A removal claims the prefix itself, because it has to go on if another order has it.
        must_claim = not deleting and inputs.order.prefix is not PrefixState.OWN
        guard = WriteGuard(
            ctx.order_cluster,
            ctx.kind.resource,
            inputs.ref,
            inputs.order.uid,
            deleting=deleting or inputs.order.deleted is not None,
            gone=inputs.gone,
            generation=inputs.order.generation,
            started_at=started_at,
            planes=ctx.management,
            plane=inputs.order.plane_key if inputs.plane is not None else "",
            extends_until=_latest_extension(ctx, started_at),
            check_plane=check_plane if inputs.plane is not None else None,
            restoring=inputs.order.restoring,
            revokes=inputs.order.replaces if inputs.order.revokes else "",
            prefix=ctx.prefix if must_claim else None,
        )
        return replace(ctx, guard=guard)


def _check_assigned(ctx: StepContext, plane: ControlPlane | None) -> str:
    gate = ctx.kind.check_assignment(ctx.inputs.ref, ctx.inputs.order.plane_key, plane)
    return gate.reason if gate else ""


def _check_same_assignment(ctx: StepContext, plane: ControlPlane | None) -> str:
    """A frozen order can still be deleted, but a change such as `retainProjects` makes its teardown decide again."""
    place = (ctx.inputs.ref.namespace, ctx.inputs.ref.cluster)
    is_same = plane is None or plane.assignment(*place) == ctx.plane.assignment(*place)
    return "" if is_same else "its namespace assignment has changed"


def _for_platform_step(inputs: StepInput) -> StepInput:
    """Returns the input with which the write guard ignores the order's pause and edits, and claims no child prefix."""
    ignored = {"paused": "", "restoring": True, "generation": 0, "prefix": PrefixState.OWN}
    return inputs.model_copy(update={"order": inputs.order.model_copy(update=ignored)})


def _latest_extension(ctx: StepContext, started_at: float) -> float:
    """Returns the last `time.monotonic()` at which the step may extend its deadline, or 0 if it never may."""
    # A Ready order's step ends in time, so that the status can report the work. Without the ControlPlane, no later
    # reconciliation would continue it.
    is_ready = is_reported_true(ctx.inputs.order.status, READY) and not ctx.plane_is_gone
    if not ctx.kind.is_slow or is_ready:
        return 0.0
    time_limit = activity.info().start_to_close_timeout or START_TO_CLOSE
    return started_at + (time_limit - START_TO_CLOSE).total_seconds()


def _with_hint(decision: Decision, ctx: StepContext) -> Decision:
    """Begins a False condition's message with the values in the spec that the external system may reject."""
    verdict = decision.verdict
    if verdict.status or ctx.kind.inspection is None:
        return decision
    hint = ctx.kind.inspection.inspector.spec_hint(ctx.inputs.order.spec)
    if not hint:
        return decision
    return replace(decision, verdict=verdict.model_copy(update={"message": f"{hint} {verdict.message}"}))


def _with_retries(outcome: Outcome, ctx: StepContext) -> Outcome:
    return outcome.model_copy(update={"retried": ctx.retries.in_progress})
