"""The work that a kind declares: its steps, its compensations, its rotation and its cutoffs.

A function in `activities/kinds/` implements each of them, and names it in `@implements`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from activities.api.kinds import Kind
from activities.api.lockout import Lockout
from activities.api.payloads import StepInput
from activities.api.references import Spec
from activities.api.removal import ChildDeclaration
from activities.api.verdict import Outcome, Verdict


def _always_declared(_spec: Spec) -> Outcome | None:
    return None


def _always_applies(_spec: Spec) -> bool:
    return True


@dataclass(frozen=True, eq=False)
class OnRequest:
    """Declares that an order has a condition only while its ControlPlane asks for it.

    The condition is removed from the status by the first reconciliation that has no verdict on it.

    is_requested     returns a true value if the order has the condition
    waiting_verdict  its verdict while a gate rejects such an order
    field            the status field that is removed with it
    """

    is_requested: Callable[[StepInput], object]
    waiting_verdict: Verdict
    field: str


@dataclass(frozen=True)
class ConditionType:
    """Declares one condition of an order's status. `Ready` is True when all of a kind's conditions are.

    metric              the label `sub_reconciler` of the steps that report on it
    error               its reason when a step fails
    invalid             its reason when the order's name is invalid; `error` by default
    collision           its reason when another order has the same child prefix; `error` by default
    undeclared          returns its outcome if the spec omits its block, such as `spec.catalog`, and otherwise None
    applies             False if an order with this spec does not have the condition
    on_request          set if the ControlPlane decides that, instead of the spec
    affects_credential  False if the delivered credential works even while the condition is False
    """

    type: str
    metric: str
    error: str
    invalid: str = ""
    collision: str = ""
    undeclared: Callable[[Spec], Outcome | None] = _always_declared
    applies: Callable[[Spec], bool] = _always_applies
    on_request: OnRequest | None = None
    affects_credential: bool = True


@dataclass(frozen=True, eq=False)
class Step:
    """One activity of a reconciliation.

    name     the activity type
    summary  names the step in a timeout message, with `{order}` for namespace and name.
    errors   the error types that `condition` reports, by default all. `Ready` reports the others
    """

    name: str
    summary: str
    condition: ConditionType
    errors: tuple[str, ...] | None = None


@dataclass(frozen=True)
class Delete:
    """A stage of a compensation that deletes these children, dependents first, and waits until they are gone.

    children  keep K-ORC's objects and their Secrets in one stage, because K-ORC's policy decides on them together
    blocks    False if the later stages may start while children are left, or even at the same time
    """

    children: tuple[ChildDeclaration, ...]
    blocks: bool = True


@dataclass(frozen=True, eq=False)
class Lookup:
    """A yes-or-no question to another system, which a read-only function in `activities` answers."""

    question: str


@dataclass(frozen=True, eq=False)
class Stage:
    """A stage of a compensation that a function in `activities` implements. `purpose` only documents it."""

    purpose: str


RELEASE_CLAIMS = Stage("delete the order's claims")
"""The last stage of a kind that has claims. It is skipped while any other stage has something left."""


@dataclass(frozen=True, eq=False)
class Compensation:
    """One activity of a teardown.

    name             the activity type
    summary          follows the name in the Temporal UI
    stages           run in order. Each must be idempotent, because every reconciliation repeats it
    after_collision  replaces `stages` while another order has the child prefix. It is needed if a stage finds something
                     by a name derived from that prefix, and not by the order's labels
    """

    name: str
    summary: str
    stages: tuple[Delete | Stage, ...]
    after_collision: tuple[Delete | Stage, ...] | None = None

    def stages_for(self, *, has_collided: bool) -> tuple[Delete | Stage, ...]:
        if has_collided and self.after_collision is not None:
            return self.after_collision
        return self.stages


@dataclass(frozen=True)
class Removal:
    """The teardown of a deleted order. Its finalizer stays until every compensation has finished.

    activity       the activity type that runs all compensations. A kind's only compensation has this name too
    compensations  in the order in which the teardown's `compensate` runs them
    deletes        what a user loses, to complete "That deletes …" in advice
    when_frozen    an order gets the finalizer even if the ControlPlane does not allow its namespace
    """

    activity: str
    compensations: tuple[Compensation, ...]
    deletes: str = "its resources"
    when_frozen: bool = False


@dataclass(frozen=True, eq=False)
class AccessCutoff:
    """Declares how `c5c3-orders revoke` revokes one type of access, for example by disabling the order's user.

    purpose      for the command's preview
    child        the kind of the children by which the lockout finds the order
    trace_kinds  other kinds by which it finds the order, because the work goes on after those children are gone
    runs_first   it runs before the other cutoffs of all orders
    applies      False for a lockout that does not include it
    by_name      it finds the access by a name derived from the child prefix, so it is skipped if another order has that
    """

    purpose: str
    child: Kind
    trace_kinds: tuple[Kind, ...] = ()
    runs_first: bool = False
    applies: Callable[[Lockout], bool] = lambda _lockout: True
    by_name: bool = False


def cutoffs_for(lockout: Lockout, cutoffs: Sequence[AccessCutoff]) -> list[AccessCutoff]:
    """Returns those of a kind's cutoffs that this lockout includes."""
    return [cutoff for cutoff in cutoffs if cutoff.applies(lockout)]


@dataclass(frozen=True)
class NextRotation:
    """An order's next rotation, as far as spec and status show it.

    dates       the scheduled times, as the status has them
    requested   the spec declares a later generation than the live one
    unfinished  clients still use a credential whose grace period is over
    grace_ends  the end of the running grace period
    """

    dates: tuple[str | None, ...] = ()
    requested: bool = False
    unfinished: bool = False
    grace_ends: str | None = None


def read_next_rotation(generation_field: str, date_field: str, spec: Spec, status: Mapping[str, Any]) -> NextRotation:
    """Returns the next rotation of a kind that has one credential.

    generation_field  the field of both spec and status that has the generation, such as `passwordGeneration`
    date_field        the field of the status that has the scheduled time, such as `nextPasswordRotation`
    """
    live = status.get(generation_field) or 0
    declared = spec.get(generation_field, 1)
    return NextRotation(
        (status.get(date_field),), requested=0 < live < declared, grace_ends=status.get("previousCredentialDeleteAt")
    )


@dataclass(frozen=True, eq=False)
class Rotation:
    """Declares how a kind's credential is replaced on request, by the update `rotate` or by an annotation.

    activity       the activity type that requests the next credential
    next_rotation  for the metric of overdue rotations and the signal after a lost timer, given spec and status
    """

    activity: str
    next_rotation: Callable[[Spec, Mapping[str, Any]], NextRotation] = lambda _spec, _status: NextRotation()
