"""The inputs and results of activities, their time limits and their retries. None of them carries a secret."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from typing import Any, Generic, Self, TypeVar

from pydantic import Field
from temporalio.common import RetryPolicy

from workflows.api.controlplane import ControlPlane
from workflows.api.meta import Model
from workflows.reconcile.inherited import Inherited
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import REFRESH_SECONDS, Outcome, Verdict

STEP_DEADLINE = timedelta(seconds=15)
"""A step begins no write after this deadline.

A write takes at most 10 seconds and so ends within START_TO_CLOSE. Two attempts therefore never write concurrently.
"""
START_TO_CLOSE = timedelta(seconds=25)
RETRY = RetryPolicy(
    initial_interval=timedelta(milliseconds=500),
    backoff_coefficient=2.0,
    maximum_interval=timedelta(seconds=8),
    maximum_attempts=6,
)
"""Retries for about 20 seconds. The workflow then reports the failure and tries again after a pause."""
ONCE = RetryPolicy(maximum_attempts=1)
"""For an order that has been failing for minutes. Retries within seconds would only add cost."""

POLL_START_TO_CLOSE = timedelta(seconds=30)
POLL_RETRY = RetryPolicy(
    initial_interval=timedelta(seconds=10), backoff_coefficient=1.0, maximum_interval=timedelta(hours=2)
)
"""A poll repeats until something changes. Each attempt sets `next_retry_delay`, up to the maximum."""

FINISHING = 2
"""The priority of activities that finish a begun reconciliation. Temporal's default is 3, and lower is earlier."""

MOVED = "OrderMoved"
"""Error type of a step that found its order gone, replaced, being deleted or paused before its first write."""

TRANSPORT_RETRY_FAILED = "TransportErrorRetryFailed"
"""Error type and condition reason of a step that is not permitted to clear a latched transport error."""

OPENBAO = "OpenBaoError"
"""Error type of a step that OpenBao refused, or that could not reach OpenBao."""


class State(Enum):
    """The lifecycle state of an order."""

    GONE = "gone"
    DELETING = "deleting"
    PRESENT = "present"


class OrderSeen(Model):
    """The order as a reconciliation read it.

    namespace_uid  empty without the right to read the namespace
    plane_key      `namespace/name` of its ControlPlane
    finalized      it has our finalizer
    paused         the reason why writes are suspended, or empty
    restoring      the order's own pause is lifted, while it replaces what a lockout has taken
    deleted        its deletion timestamp
    refresh        value of the annotation that requests a new database credential
    resync         value of the annotation that requests a reconciliation
    replaces       the name of the live credential, if an annotation requests its replacement
    revokes        that credential and all older ones are to end without a grace period
    check_every    on a target cluster, the seconds between two checks without an event
    spec, status   as stored by the API server, but a plane's spec lacks its lists of namespaces
    """

    uid: str = ""
    namespace_uid: str = ""
    generation: int = 0
    resource_version: str = ""
    plane_key: str = ""
    finalized: bool = False
    paused: str = ""
    restoring: bool = False
    deleted: datetime | None = None
    inherited: Inherited = Inherited()
    refresh: str = ""
    resync: str = ""
    replaces: str = ""
    revokes: bool = False
    check_every: float = REFRESH_SECONDS
    spec: dict[str, Any] = Field(default_factory=dict)
    status: dict[str, Any] = Field(default_factory=dict)

    @property
    def was_ready(self) -> bool:
        """True if the order is Ready at its current generation."""
        return any(
            each.get("type") == "Ready"
            and each.get("status") == "True"
            and each.get("observedGeneration") == self.generation
            for each in self.status.get("conditions") or []
        )

    @property
    def plane_namespace(self) -> str:
        return self.plane_key.partition("/")[0]


class Admitted(Model):
    """The result of `admit` and `examine`.

    refused  verdicts of the gate that holds the order
    found    the outcome of the read-only check, if the order was Ready and still is; no step has to run then
    broken   the order was Ready, but the read-only check found a fault in its credential
    trouble  a failure that occurred after the order was read
    begun    this admission added the finalizer
    unknown  the object is not served, or not under this name: its cluster is unregistered or has an older name
    made_on  the cluster name that its children carry, if it differs from the current one
    names    for a deleted order, other names of its cluster under which it may have been served
    """

    state: State
    order: OrderSeen = OrderSeen()
    plane: ControlPlane | None = None
    refused: tuple[Verdict, ...] = ()
    found: Outcome | None = None
    broken: bool = False
    trouble: str = ""
    begun: bool = False
    unknown: bool = False
    made_on: str = ""
    names: tuple[str, ...] = ()


class StepInput(Model):
    """The input of a kind's step.

    gone    the order vanished before its children could be removed
    resync  a person has requested this reconciliation
    """

    ref: OrderRef
    order: OrderSeen
    plane: ControlPlane | None = None
    gone: bool = False
    resync: bool = False

    @property
    def admitted_plane(self) -> ControlPlane:
        """The plane, which only a removal can lack."""
        if self.plane is None:
            raise ValueError("a step runs only after the gate that reads the plane")
        return self.plane

    def with_status(self, fields: Mapping[str, Any]) -> Self:
        """A copy with these fields added to the order's status. It passes one step's results to the next."""
        order = self.order.model_copy(update={"status": {**self.order.status, **fields}})
        return self.model_copy(update={"order": order})


class RotationRequest(Model):
    """Requests the password that follows this generation."""

    inputs: StepInput = Field(alias="task")
    generation: int


class Remains(Model):
    """Describes an order's remaining children. The finalizer can be removed once both fields are empty.

    held     verdicts that keep the deletion from starting
    retried  as in `Outcome`
    """

    left: tuple[str, ...] = ()
    held: tuple[Verdict, ...] = ()
    retried: bool = False
    due: bool = Field(default=False, exclude=True)
    """True if a read-only check has left out a write. Such a result stays inside its activity."""


class StatusPatch(Model):
    """A JSON merge patch of `status`, bound to the resource version on which it was decided."""

    ref: OrderRef
    uid: str
    resource_version: str
    status: dict[str, Any]


class Wait(Model):
    """The input of the polling activity. Polling continues while the observed state equals this one.

    every      seconds between polls
    refresh    seconds until an unconditional reconciliation
    is_backoff      polling cannot detect progress, so a reconciliation follows after `every`
    inspected  the status has the verdicts of an inspection in place of these
    """

    ref: OrderRef
    tearing_down: bool = False
    generation: int = 0
    paused: str = ""
    verdicts: tuple[Verdict, ...] = ()
    left: tuple[str, ...] = ()
    every: float
    refresh: float | None = None
    is_backoff: bool = Field(False, alias="blind")
    inspected: bool = False
    summary: str = Field("", alias="words")


Answer = TypeVar("Answer")


@dataclass(frozen=True)
class Activity(Generic[Answer]):
    """An activity type and the type of its result."""

    name: str
    result: type[Answer]


# The activities that all kinds share; `activities.orders.shared` implements them.
ADMIT = Activity("admit", Admitted)
EXAMINE = Activity("examine", Admitted)
REPORT = Activity("report", bool)
RELEASE = Activity("release", type(None))
POLL = Activity("settle", type(None))
