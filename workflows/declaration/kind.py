"""The types in which a kind of order is declared, and the registry of declarations.

A declaration is data, in `workflows/<kind>/kind.py`. The workflows run its steps, the worker derives its activities
from it, the watcher its event sources, and the command line its kinds. docs/adding-a-kind.md has a complete example.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from types import ModuleType
from typing import Any, ClassVar, Protocol

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import SECRET, Kind
from workflows.api.meta import Model
from workflows.keystone.child import Body, Seen
from workflows.reconcile.gates import Gate, admin_credential, assignment
from workflows.reconcile.order import OrderRef, finalizer
from workflows.reconcile.ownership import Marks
from workflows.reconcile.payloads import OrderSeen, StepInput
from workflows.reconcile.verdict import Decision, Outcome, Verdict

Spec = Mapping[str, Any]
Keeps = Callable[[str], bool]
"""True if the child of this name stays."""


class Beside(Enum):
    """Where a child lives."""

    PLANE = "the plane's namespace on the management cluster"
    KEYSTONE = "Keystone's namespace on Keystone's cluster"
    ORDER = "the order's namespace on the order's cluster"


@dataclass(frozen=True)
class Children:
    """An order's children of one kind in one place. A change to any of them requests a reconciliation.

    name      of a single child that is found by name; otherwise children are found by the order's labels
    optional  the cluster need not serve the kind, and then has no such children
    possible  False if the order cannot have any, which saves a request
    """

    resource: Kind
    beside: Beside = Beside.PLANE
    name: Callable[[OrderRef], str] | None = None
    optional: bool = False
    possible: Callable[[StepInput, Seen], bool] = lambda _inputs, _seen: True


@dataclass(frozen=True)
class ConditionType:
    """A condition of the order's status. `Ready` is True when all of them are.

    metric      the label `sub_reconciler` of the steps that report on it
    error       its reason when a step fails
    invalid     its reason when the order's name cannot be served; `error` by default
    undeclared  its outcome if the spec leaves out the block that it is about, else None
    """

    type: str
    metric: str
    error: str
    invalid: str = ""
    undeclared: Callable[[Spec], Outcome | None] = lambda _spec: None


@dataclass(frozen=True)
class Step:
    """One activity of a reconciliation: `reads` and `decide`, or else the function of its name in `activities`.

    name     the activity type. Histories store it, so it never changes
    summary  its line in the Temporal UI, with `{order}` for namespace and name
    after    the step whose condition has to be True first. Steps without one run side by side
    skipped  its verdict while that step is not True; not needed if both report on one condition
    despite  True if it runs although that step is not True
    when     False if the order does not need it; the steps after it then follow the step before it
    errors   the error types that `condition` reports, by default all. `Ready` reports the others
    reads    the objects to read. It is called again with the result until it names no new ones
    decide   the verdict and the next writes. It is called again after every write until it wants none
    """

    name: str
    summary: str
    condition: ConditionType
    after: Step | None = None
    skipped: Callable[[Verdict], Verdict] | None = None
    despite: Callable[[StepInput], bool] = lambda _inputs: False
    when: Callable[[StepInput], bool] = lambda _inputs: True
    errors: tuple[str, ...] | None = None
    reads: Callable[[StepInput, Seen], Iterable[Body | Children]] = lambda _inputs, _seen: ()
    decide: Callable[[StepInput, Seen], Decision] | None = None


@dataclass(frozen=True)
class Delete:
    """A stage of a removal that deletes these children, dependents first, and waits until they are gone.

    spares  the children that are left to a later stage, by name
    """

    children: tuple[Children, ...]
    spares: Keeps = lambda _name: False


@dataclass(frozen=True)
class Call:
    """A stage of a removal that runs the function of this name in `activities`."""

    function: str


AWAIT_CONSUMERS = Call("await_consumers")
"""The first stage of a kind that delivers a Keystone login."""

RELEASE_CLAIMS = Call("release_claims")
"""The last stage of a kind that claims names in Keystone."""


@dataclass(frozen=True)
class Reference:
    """A reference from one order to another in the same namespace.

    fields  one field of the spec that names the target, or several whose values both orders have in common
    hold    the reason on the target's first condition while its deletion waits; empty if it does not wait
    noun    the target in that message: "their project"
    why     a sentence for that message
    only    True if the target of this name is held, given all targets with the same key. By default each is held
    """

    source: Kind
    fields: tuple[str, ...]
    target: Kind
    hold: str
    noun: str
    why: str = ""
    only: Callable[[str, Sequence[Body]], bool] | None = None

    def source_key(self, spec: Spec) -> tuple[str, ...]:
        """Equals the `target_key` of the orders that this spec refers to."""
        refs = (spec.get(field) for field in self.fields)
        return tuple(str(ref.get("name") or "") if isinstance(ref, Mapping) else "" for ref in refs)

    def target_key(self, name: str, spec: Spec) -> tuple[str, ...]:
        return (name,) if len(self.fields) == 1 else self.source_key(spec)


@dataclass(frozen=True)
class NextRotation:
    """An order's next rotation, as far as spec and status show it.

    dates      the scheduled times, as the status has them
    requested  the spec declares a later generation than the live one
    """

    dates: tuple[str | None, ...] = ()
    requested: bool = False


@dataclass(frozen=True, kw_only=True)
class OrderKind:
    """The declaration of one kind of order.

    reasons          the module whose constants are the kind's reasons; metrics report any other as `Other`
    on_targets       orders may live on target clusters too
    consent          the first gate. An order without consent is frozen
    gates            the gates after it, in order
    finalizer_first  a frozen order gets the finalizer too
    marks            the labels and name prefix of the children, given the order and its uid
    keeps            the children that stay while the order exists. A step that reads `Children` deletes the others
    ids              the Keystone ids in an order's status, by the kind of their child
    claim            the Lease for the identity in an order's status; it finds the children after a cluster is renamed
    removal          the activity type of the removal, which runs `stages` in order
    rotation         the activity type that requests the next credential, if the kind has the update `rotate`
    next_rotation    for the metric of overdue rotations, given spec and status
    """

    resource: Kind
    spec: type[Model]
    reasons: ModuleType
    on_targets: bool = True
    consent: Callable[[OrderRef, str, ControlPlane | None], Gate | None] = assignment
    gates: tuple[Callable[[ControlPlane], Gate | None], ...] = (admin_credential,)
    finalizer_first: bool = False
    references: tuple[Reference, ...] = ()
    steps: tuple[Step, ...]
    children: tuple[Children, ...]
    marks: Callable[[OrderRef, str], Marks]
    keeps: Callable[[StepInput, Seen], Keeps] | None = None
    ids: Callable[[Mapping[str, Any]], Mapping[str, str]] = lambda _status: {}
    claim: Callable[[OrderRef, OrderSeen, ControlPlane | None], str] = lambda _ref, _order, _plane: ""
    removal: str
    stages: tuple[Delete | Call, ...]
    rotation: str = ""
    next_rotation: Callable[[Spec, Mapping[str, Any]], NextRotation] = lambda _spec, _status: NextRotation()

    def __post_init__(self) -> None:
        """Children without a name reach their cluster by their kind, so that kind can be on one cluster only."""
        for each in self.children:
            remote = each.beside is Beside.KEYSTONE or (each.beside is Beside.ORDER and self.on_targets)
            twice = any(other.resource == each.resource and other.beside is not each.beside for other in self.children)
            if remote and twice and each.name is None:
                raise ValueError(f"{self.name}: the {each.resource.kind} in {each.beside.value} needs a `name`")

    @property
    def name(self) -> str:
        """The kind, which is also the type of its workflow."""
        return self.resource.kind

    @property
    def finalizer(self) -> str:
        return finalizer(self.name)

    @property
    def conditions(self) -> tuple[ConditionType, ...]:
        return tuple(dict.fromkeys(step.condition for step in self.steps))

    @property
    def condition_types(self) -> tuple[str, ...]:
        return tuple(condition.type for condition in self.conditions)

    @property
    def delivers(self) -> bool:
        """True if the kind delivers a Secret beside the order."""
        return any(each.resource is SECRET and each.beside is Beside.ORDER for each in self.children)

    def gate(self, plane: ControlPlane) -> Gate | None:
        """The first of `gates` that refuses."""
        return next(filter(None, (gate(plane) for gate in self.gates)), None)

    def undeclared(self, spec: Spec) -> Outcome:
        """The verdicts and status fields of the blocks that the spec leaves out."""
        return Outcome.merged(filter(None, (condition.undeclared(spec) for condition in self.conditions)))

    def refused(self, spec: Spec, gate: Gate) -> tuple[Verdict, ...]:
        """A gate's refusal on the condition of every declared block."""
        shared = gate.model_dump(exclude={"type", "reason"})
        every = (Verdict(type=c.type, reason=gate.reason or c.invalid or c.error, **shared) for c in self.conditions)
        return Outcome.merged([Outcome(verdicts=tuple(every)), self.undeclared(spec)]).verdicts


class KindWorkflow(Protocol):
    """A workflow class, which carries the declaration of its kind."""

    kind: ClassVar[OrderKind]


class Registry:
    """The kinds that a program serves, given by their workflow classes."""

    def __init__(self, *workflows: type[KindWorkflow]) -> None:
        self.workflows = workflows
        self._kinds = {each.kind.name: each.kind for each in workflows}
        self.references = tuple(reference for kind in self for reference in kind.references)

    def __iter__(self) -> Iterator[OrderKind]:
        return iter(self._kinds.values())

    def __getitem__(self, name: str) -> OrderKind:
        return self._kinds[name]

    @property
    def resources(self) -> dict[str, Kind]:
        """The resources of the served kinds, by name."""
        return {kind.name: kind.resource for kind in self}

    def definitions(self, *, on_target: bool = False) -> tuple[Kind, ...]:
        """The resources that the management cluster, or a target cluster, has to serve."""
        return tuple(kind.resource for kind in self if kind.on_targets or not on_target)
