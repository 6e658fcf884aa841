"""The inputs and results of activities, and their time limits. None of them carries a secret."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from typing import Any, Self

from pydantic import Field

from activities.api.kubernetes.meta import Model
from activities.api.kubernetes.secret import SecretMetadata
from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import InheritedMetadata
from activities.api.orders.verdict import REFRESH_SECONDS, Outcome, Verdict
from activities.api.planes.controlplane import ControlPlane

# -- steps and teardowns -----------------------------------------------------------------------------------------------
# The inputs and results of activities, their time limits and their retries. None of them carries a secret.

STEP_DEADLINE = timedelta(seconds=15)
"""A step begins no write after this deadline.

A write takes at most 10 seconds and so ends within START_TO_CLOSE. Two attempts therefore never write concurrently.
"""
START_TO_CLOSE = timedelta(seconds=25)
LONGEST_SLOW_STEP = timedelta(minutes=10)
"""The time limit for a step of a kind that `is_slow`. It needs a heartbeat within every START_TO_CLOSE."""
POLL_START_TO_CLOSE = timedelta(seconds=30)

FINISHING = 2
"""The priority of activities that finish a running reconciliation. Lower runs first, and Temporal's default is 3."""

MOVED = "OrderMoved"
"""Error type of a step that found its order gone, replaced, being deleted or paused before its first write."""

TRANSPORT_RETRY_FAILED = "TransportErrorRetryFailed"
"""Error type and condition reason of a step that lacks permission to make K-ORC retry after a network error."""

OPENBAO = "OpenBaoError"
"""Error type of a step whose request to OpenBao was rejected, or got no response."""


class LifecycleState(Enum):
    """Whether an order exists, is being deleted, or is gone."""

    GONE = "gone"
    DELETING = "deleting"
    PRESENT = "present"


class PrefixState(Enum):
    """What the admission has found out about the order's child prefix. If another order has it, no step runs."""

    UNKNOWN = "unknown"
    FREE = "free"
    OWN = "own"


class ObservedOrder(Model):
    """The order as a reconciliation read it.

    namespace_uid  empty without permission to read the namespace
    plane_key      `namespace/name` of its ControlPlane
    finalized      it has our finalizer
    prefix         unless it is `OWN`, a step claims the child prefix before its first write
    owns_nothing   whatever has the order's name may be an earlier namespace's, so its teardown removes nothing
    paused         the reason why writes are suspended, or empty
    restoring      the order's pause is ignored, because it has to replace the credentials that a revoke request has
                   revoked
    created        its creation timestamp
    deleted        its deletion timestamp
    evicts         pods that use a replaced credential are evicted
    refresh        value of the annotation that requests a new database credential
    resync         value of the annotation that requests a reconciliation
    replaces       the name of the live credential, if an annotation requests its replacement
    revokes        that credential and all older ones are revoked without a grace period
    check_every    on a target cluster, the seconds between two checks without an event
    invalid        which rules of its CRD the order breaks, or empty. Such an order is frozen, and retains its data
    spec, status   without their invalid values (`activities.api.validation.order`). A ControlPlane's spec lacks its
                   lists of namespaces, and a status lacks what `activities.engine.status` leaves out
    """

    uid: str = ""
    namespace_uid: str = ""
    generation: int = 0
    resource_version: str = ""
    plane_key: str = ""
    finalized: bool = False
    prefix: PrefixState = PrefixState.UNKNOWN
    owns_nothing: bool = Field(False, exclude_if=lambda owns_nothing: not owns_nothing)
    paused: str = ""
    restoring: bool = False
    created: datetime | None = None
    deleted: datetime | None = None
    evicts: bool = False
    inherited: InheritedMetadata = InheritedMetadata()
    refresh: str = ""
    resync: str = ""
    replaces: str = ""
    revokes: bool = False
    check_every: float = REFRESH_SECONDS
    invalid: str = Field("", exclude_if=lambda problems: not problems)
    spec: dict[str, Any] = Field(default_factory=dict)
    status: dict[str, Any] = Field(default_factory=dict)

    @property
    def was_ready(self) -> bool:
        """True if the order is Ready at its current generation."""
        return any(
            condition.get("type") == "Ready"
            and condition.get("status") == "True"
            and condition.get("observedGeneration") == self.generation
            for condition in self.status.get("conditions") or []
        )

    @property
    def secret_metadata(self) -> InheritedMetadata:
        """The inherited and explicit labels and annotations for the order's delivered Secret."""
        return self.inherited.overridden_by(SecretMetadata.model_validate(self.spec.get("secret") or {}))

    @property
    def plane_namespace(self) -> str:
        return self.plane_key.partition("/")[0]


class AdmissionResult(Model):
    """The result of the activities `admit` and `examine`, which read the order and its ControlPlane.

    refused  the verdicts of the gate that has rejected the order
    found    the outcome of the read-only check, if the order was Ready and still is. No step has to run then
    broken   the order was Ready, but the read-only check shows that its delivered credential may not work
    trouble  the message of a failure that occurred after the order was read
    begun    this admission has added the finalizer
    unknown  `state` is GONE although the object may exist: its cluster is not registered, the order is managed under an
             older name of that cluster, or another operator manages it
    made_on  the cluster name that its children carry, if it differs from the current one
    names    for a deleted order, other names of its cluster under which it may have children

    is_examined  `admit` has found the order deleted, and returns what `examine` would
    """

    state: LifecycleState
    order: ObservedOrder = ObservedOrder()
    plane: ControlPlane | None = None
    refused: tuple[Verdict, ...] = ()
    found: Outcome | None = None
    broken: bool = False
    trouble: str = ""
    begun: bool = False
    unknown: bool = False
    made_on: str = ""
    names: tuple[str, ...] = ()
    is_examined: bool = False


class RemovalOutcome(Model):
    """The result of the compensations that have run. The finalizer stays until it is `finished`.

    During an upgrade, a workflow of the previous release takes a result without `left` and `held` for finished, so
    those keys must not be renamed.

    finished             nothing is left. A result from another release that lacks this field never counts as finished
    remaining            describes each child that still exists
    blockers             the verdicts that block the deletion, such as a reference from another order
    retried              a child is failing, and the order has its controller try again about once a minute
    waits_in             the name of the compensation that the deletion waits in
    blocks_later         False if the later compensations may start although something remains
    done                 the work that a later compensation of this reconciliation need not repeat
    data                 what this activity has done with the order's project, schema or vhost, for people
    """

    finished: bool = False
    remaining: tuple[str, ...] = Field(default=(), alias="left")
    blockers: tuple[Verdict, ...] = Field(default=(), alias="held")
    retried: bool = False
    waits_in: str = ""
    blocks_later: bool = Field(default=True, alias="blocks")
    done: tuple[str, ...] = ()
    data: tuple[str, ...] = Field(default=(), exclude_if=lambda data: not data)
    due: bool = Field(default=False, exclude=True)
    """True if a read-only check has left out a write. Such a result stays inside its activity."""


FINISHED = RemovalOutcome(finished=True)


class StepInput(Model):
    """The input of a kind's step.

    gone           the order vanished before its children could be removed
    resync         a person has requested this reconciliation
    compensations  the names of the compensations that a teardown's activity runs. Empty for all of them
    earlier        the outcome of the compensations that came before those in this reconciliation
    """

    ref: OrderRef
    order: ObservedOrder
    plane: ControlPlane | None = None
    gone: bool = False
    resync: bool = False
    compensations: tuple[str, ...] = Field((), exclude_if=lambda names: not names)
    earlier: RemovalOutcome = Field(FINISHED, exclude_if=lambda outcome: outcome == FINISHED)

    @property
    def admitted_plane(self) -> ControlPlane:
        """The order's ControlPlane. Raises ValueError if it is gone, which can happen only in a removal."""
        if self.plane is None:
            raise ValueError("a step runs only after the gate that reads the plane")
        return self.plane

    def with_status(self, fields: Mapping[str, Any]) -> Self:
        """Returns a copy with these fields added to the order's status, to pass a step's results to the next."""
        order = self.order.model_copy(update={"status": {**self.order.status, **fields}})
        return self.model_copy(update={"order": order})


class RotationRequest(Model):
    """The input of a rotation's activity. It requests the credential that follows this generation.

    During an upgrade, a worker of the previous release requires the key `task`.
    """

    inputs: StepInput = Field(alias="task")
    generation: int


class StatusPatch(Model):
    """The input of `report`: a JSON merge patch of the order's status, valid only at this resource version."""

    ref: OrderRef
    uid: str
    resource_version: str
    status: dict[str, Any]


class PollInput(Model):
    """The input of the polling activity. Polling continues while the observed state equals this one.

    every       seconds between polls
    refresh     seconds until an unconditional reconciliation
    is_backoff  the wait is the pause after an error. Nothing is polled, and a reconciliation follows after `every`
    inspected   the status shows the verdicts of an inspection, so the poll does not compare it with `verdicts`
    summary     the cause of the wait, for the Temporal UI
    """

    ref: OrderRef
    tearing_down: bool = False
    generation: int = 0
    paused: str = ""
    verdicts: tuple[Verdict, ...] = ()
    left: tuple[str, ...] = ()
    every: float
    refresh: float | None = None
    is_backoff: bool = False
    inspected: bool = False
    summary: str = ""


def has_openbao_error(verdicts: tuple[Verdict, ...]) -> bool:
    """True if a step has failed at OpenBao, which the watcher then probes."""
    return any(verdict.reason == OPENBAO for verdict in verdicts)


@dataclass(frozen=True)
class Activity[Answer]:
    """An activity type and the type of its result."""

    name: str
    result: type[Answer]


# The activities that all kinds share; `activities.engine.activities` implements them.
ADMIT = Activity("admit", AdmissionResult)
EXAMINE = Activity("examine", AdmissionResult)
REPORT = Activity("report", bool)
RELEASE = Activity("release", type(None))
POLL = Activity("settle", type(None))


# -- inspections -------------------------------------------------------------------------------------------------------
# The input, result and workflow state of an inspection, which checks for drift at a resync.
#
# `activities.api.orders.declaration` explains how a kind declares one.


class InspectionState(Model):
    """The state of an order's inspections. One inspection may take several runs of its activity.

    The findings are stored on the children, so they outlast a loss of this state. Payloads have it under the key
    `question`, which a worker of the previous release requires.

    wanted         a resync has arrived since the last inspection began
    id             identifies the open inspection; empty between inspections
    asked_at       when the last inspection began
    failure        why the last inspection failed
    failing_since  since when inspections have failed
    refused        authentication has failed. It is retried only at a resync, or after a gate has stopped the order
    """

    wanted: bool = False
    id: str = ""
    asked_at: datetime | None = None
    failure: str = ""
    failing_since: datetime | None = None
    refused: bool = False

    @property
    def is_pending(self) -> bool:
        return self.wanted or bool(self.id)

    def needs_inspection(self, outcome: Outcome) -> bool:
        """True if the activity has to run after steps with this outcome."""
        if outcome.needs_inspection or self.id:
            # An earlier inspection has found drift that must be checked again, or is still in progress.
            return True
        if not any(verdict.status for verdict in outcome.verdicts):
            # All conditions are False, and such conditions are inspected only if their step requests it.
            return False
        return self.wanted or bool(self.failure)

    def dropped(self) -> Self:
        """Returns the state without its pending inspection, for an order that cannot be inspected now."""
        return self.model_copy(update={"wanted": False, "id": ""})


class InspectionInput(Model):
    """The input of an inspection. `inputs` includes the status fields that the steps have just returned."""

    inputs: StepInput
    verdicts: tuple[Verdict, ...]
    state: InspectionState = Field(alias="question")


class InspectionResult(Model):
    """The result of an inspection. Its `verdicts` replace those of the steps."""

    verdicts: tuple[Verdict, ...]
    state: InspectionState = Field(alias="question")
