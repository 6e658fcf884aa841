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
from workflows.reconcile.verdict import Outcome, Verdict

STEP_DEADLINE = timedelta(seconds=15)
"""After this a step begins no more write. One that it just began lasts 10 seconds at most, which is START_TO_CLOSE: so
two attempts never write at the same time."""
START_TO_CLOSE = timedelta(seconds=25)
RETRY = RetryPolicy(
    initial_interval=timedelta(milliseconds=500),
    backoff_coefficient=2.0,
    maximum_interval=timedelta(seconds=8),
    maximum_attempts=6,
)
"""About 20 seconds of trying; then the workflow says what failed and comes back after a pause."""

POLL_START_TO_CLOSE = timedelta(seconds=30)
POLL_RETRY = RetryPolicy(
    initial_interval=timedelta(seconds=10), backoff_coefficient=1.0, maximum_interval=timedelta(hours=1)
)
"""A look repeats until something moved; each says when the next is due (`next_retry_delay`), up to the maximum."""

MOVED = "OrderMoved"
"""Error type of a step that found its order gone, replaced, being deleted or paused before its first write."""

TRANSPORT_RETRY_FAILED = "TransportErrorRetryFailed"
"""Error type of a step that may not clear a latched transport error, and the reason that is read of it."""

OPENBAO = "OpenBaoError"
"""Error type of a step that OpenBao refused, or that could not ask it."""


class State(Enum):
    """What a read of the order found."""

    GONE = "gone"
    DELETING = "deleting"
    PRESENT = "present"


class OrderSeen(Model):
    """The order as a pass read it.

    plane_key     `namespace/name` of the ControlPlane it names
    finalized     whether our finalizer is on it
    paused        why nothing may be written for it, or empty
    deleted       when its deletion was asked for
    status, spec  as the API server holds them
    namespace_uid  of its namespace; empty where we may not read it
    refresh       value of the annotation that requests a new database credential
    """

    uid: str = ""
    namespace_uid: str = ""
    generation: int = 0
    resource_version: str = ""
    plane_key: str = ""
    finalized: bool = False
    paused: str = ""
    deleted: datetime | None = None
    inherited: Inherited = Inherited()
    refresh: str = ""
    spec: dict[str, Any] = Field(default_factory=dict)
    status: dict[str, Any] = Field(default_factory=dict)

    @property
    def was_ready(self) -> bool:
        """Whether it was Ready, for the generation that it has now."""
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
    """The answer of `admit` and `examine`.

    refused  verdicts of the gate that holds the order
    found    the outcome of the read-only check, if the order was Ready and still is; no step has to run then
    trouble  what could not be found out although the order itself could be read
    begun    this admission put the finalizer on
    unknown  the order is not served under this name: its cluster is not registered, or has an older registration
    made_on  the name of its cluster that its children carry, if that is another one
    names    of an order that is being deleted: other names of its cluster that a run may have served it under
    """

    state: State
    order: OrderSeen = OrderSeen()
    plane: ControlPlane | None = None
    refused: tuple[Verdict, ...] = ()
    found: Outcome | None = None
    trouble: str = ""
    begun: bool = False
    unknown: bool = False
    made_on: str = ""
    names: tuple[str, ...] = ()


class StepInput(Model):
    """What a step of a kind works on.

    gone  the order is no more, and nobody had a chance to take down what was made for it
    """

    ref: OrderRef
    order: OrderSeen
    plane: ControlPlane | None = None
    gone: bool = False

    @property
    def admitted_plane(self) -> ControlPlane:
        """The plane, which only a removal can lack."""
        if self.plane is None:
            raise ValueError("a step runs only after the gate that reads the plane")
        return self.plane

    def with_status(self, fields: Mapping[str, Any]) -> Self:
        """The same of an order whose status says this as well: what a step found, for the next one."""
        order = self.order.model_copy(update={"status": {**self.order.status, **fields}})
        return self.model_copy(update={"order": order})


class RotationRequest(Model):
    """Asks for the next password of an account that is at this generation."""

    inputs: StepInput = Field(alias="task")
    generation: int


class Removal(Model):
    """What is left of an order's children, in words; nothing means that the finalizer may go.

    held  verdicts of what keeps the deletion from starting at all
    """

    left: tuple[str, ...] = ()
    held: tuple[Verdict, ...] = ()


class Report(Model):
    """A JSON merge patch of `status`, to be written onto exactly the version that was judged."""

    ref: OrderRef
    uid: str
    resource_version: str
    status: dict[str, Any]


class Wait(Model):
    """What a settling order waits for: the looks go on while they find what is said here.

    every    seconds between looks
    refresh  seconds after which a whole pass is due in any case
    blind    no look can tell more than a whole pass: one follows after `every`
    """

    ref: OrderRef
    tearing_down: bool = False
    generation: int = 0
    paused: str = ""
    verdicts: tuple[Verdict, ...] = ()
    left: tuple[str, ...] = ()
    every: float
    refresh: float | None = None
    blind: bool = False
    words: str = ""


Result = TypeVar("Result")


@dataclass(frozen=True)
class Activity(Generic[Result]):
    """An activity type and the type of its result."""

    name: str
    result: type[Result]


# The activities that all kinds share; `activities.orders` implements them.
ADMIT = Activity("admit", Admitted)
EXAMINE = Activity("examine", Admitted)
REPORT = Activity("report", bool)
RELEASE = Activity("release", type(None))
POLL = Activity("settle", type(None))
