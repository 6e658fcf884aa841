"""The declaration of a kind of order, in `activities/kinds/<kind>/kind.py`.

A declaration is data, and imports no client. From it, the watcher derives its event sources, and the CLI its list of
kinds. `activities.engine.steps` declares the functions that do the work. docs/adding-a-kind.md has an example.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from types import ModuleType
from typing import Any

from activities.api.children.manifests import default_ownership_marks
from activities.api.children.model import Child
from activities.api.children.naming import claim_name, order_from_labels
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ChildDeclaration, ChildLocation, Keeps
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.kubernetes.meta import Model
from activities.api.orders.gates import GateFailure, PlaneRequirements
from activities.api.orders.identity import OrderRef, finalizer
from activities.api.orders.references import Reference, Spec
from activities.api.orders.requests import LiveCredential
from activities.api.orders.rotation import Lifetime
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.planes.controlplane import ControlPlane
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Body, Write
from activities.api.steps.payloads import ObservedOrder, StepInput

# -- conditions, removal and rotation ----------------------------------------------------------------------------------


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
    is_read_at_resync   its step reads the external system at a resync, so it then runs even for a Ready order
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
    is_read_at_resync: bool = False


@dataclass(frozen=True)
class Removal:
    """The teardown of a deleted order. Its finalizer stays until every compensation has finished.

    activity     the activity type that runs all compensations. A kind's only compensation has this name too
    deletes      what a user loses, to complete "That deletes …" in advice
    when_frozen  an order gets the finalizer even if the ControlPlane does not allow its namespace
    by_name      a compensation finds something by a name derived from the child prefix, and not by the order's labels.
                 It must leave that alone if `StepContext.has_collided`
    """

    activity: str
    deletes: str = "its resources"
    when_frozen: bool = False
    by_name: bool = False


@dataclass(frozen=True, eq=False)
class RetentionCheck:
    """Declares the check for a retained resource that has neither a child nor a claim."""


@dataclass(frozen=True, eq=False)
class AccessCutoff:
    """Declares how `c5c3-orders revoke` revokes one type of access, for example by disabling the order's user.

    purpose      for the command's preview
    child        the kind of the children by which the revoke request finds the order
    trace_kinds  other kinds by which it finds the order, because the work goes on after those children are gone
    runs_first   it runs before the other cutoffs of all orders
    applies      False for a revoke request that does not include it
    for_orphans  the revoke request of a single order whose children have outlived it includes it too
    by_name      it finds the access by a name derived from the child prefix, so it is skipped if another order has that
    """

    purpose: str
    child: Kind
    trace_kinds: tuple[Kind, ...] = ()
    runs_first: bool = False
    applies: Callable[[RevokeRequest], bool] = lambda _revoke_request: True
    for_orphans: bool = True
    by_name: bool = False


def cutoffs_for(revoke_request: RevokeRequest, cutoffs: Sequence[AccessCutoff]) -> list[AccessCutoff]:
    """Returns those of a kind's cutoffs that this revoke request includes."""
    return [
        cutoff
        for cutoff in cutoffs
        if cutoff.applies(revoke_request) and (cutoff.for_orphans or not revoke_request.order)
    ]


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


# -- inspection --------------------------------------------------------------------------------------------------------
# A kind's inspection finds manual changes in the external system, which the children's controller does not notice.
#
# It follows the steps as an activity of its own, and may turn their True verdicts False. It runs at a resync, while an
# earlier inspection is unfinished, and while a child has a finding. The steps notice a finding on the children that
# they read anyway, so any other reconciliation costs nothing more.

Claims = Callable[[StepInput], Mapping[Kind, Write]]


@dataclass(frozen=True, eq=False)
class Inspector:
    """Declares the activity that inspects one external system, such as Keystone. Several kinds may share it.

    activity           the activity type
    summary            its name in the message of a failure
    is_probe           True for a child that the inspection has made. Steps would remove it as undeclared, so it is
                       hidden
    has_finding        True for a child on which it has recorded a finding
    spec_hint          describes values in a spec that the system may reject without giving a cause. Empty if there are
                       none
    inspected_reasons  the reasons of False conditions that are inspected like True ones, because the resources stay in
                       use
    """

    activity: str
    summary: str
    _: KW_ONLY
    is_probe: Callable[[Child], bool]
    has_finding: Callable[[Child], bool]
    spec_hint: Callable[[Mapping[str, Any]], str]
    inspected_reasons: Collection[str]


@dataclass(frozen=True)
class Inspection:
    """A kind's use of an inspector.

    condition_of  returns the condition type that reports a child's findings, given the child and the order's name
                  prefix. It returns "" for a child that is not inspected
    claims        returns the writes that restore the order's lost claims, by the kind of their child
    """

    inspector: Inspector
    condition_of: Callable[[Child, str], str]
    claims: Claims | None = None


# -- kinds -------------------------------------------------------------------------------------------------------------


def _default_marks(order: OrderRef, _uid: str) -> OwnershipMarks:
    return default_ownership_marks(order.kind.lower(), order)


def own_claim(_ref: OrderRef, order: ObservedOrder, _plane: ControlPlane | None = None) -> str:
    """Returns the name of a Lease that only records the order's cluster. A kind passes this as `Identity.claim`.

    It is for the kinds that claim no name in Keystone. Their step creates the Lease by `ctx.record_cluster()`.
    A tenant can copy a UID, so the Lease proves nothing. It only keeps an order from starting over with new children
    when its cluster is renamed without `previousNames`.
    """
    return claim_name(order.plane_key, "Order", "", order.uid)


def _uses_admin_credential(child: Child, plane: ControlPlane) -> bool:
    secret = (child.spec.get("cloudCredentialsRef") or {}).get("secretName")
    return secret == plane.managed_cred_ref["secretName"]


@dataclass(frozen=True, kw_only=True)
class Identity:
    """The functions that identify an order's children and the external resources behind them.

    marks             returns the labels and name prefix of the children, given the order and its uid
    children_to_keep  returns a function that is True for the name of each child that spec and status declare. The
                      watcher signals the order when it has any other child
    ids               returns the external ids in an order's status, by the kind of their child
    claim             returns the name of the order's claim. The order is frozen if that is held under another cluster
    retains_claim     that claim can outlast the order, and then reserves a resource for the next order of this name
    records_plane     True if this child shows that the order was provisioned through this ControlPlane
    retained          finds a retained resource that has neither a child nor a claim, and whose name depends on the
                      cluster's. A new order on a renamed cluster reclaims it under the previous name
    referenced_ids    returns the ids of other owners' resources that the status names. Their deletion signals the order
    names             returns the names that other orders may want too, by the kind of their child, given the order and
                      its parsed spec. A service's name is its type here. The order's deletion signals the orders that
                      wait for one of them

    `fixed_children` lists kind and name suffix of the main children in the ControlPlane's namespace. If two orders have
    the same child prefix, it belongs to the owner of the first of these that exists (`activities.engine.claims`).
    """

    marks: Callable[[OrderRef, str], OwnershipMarks] = _default_marks
    children_to_keep: Callable[[OrderRef, ObservedOrder], Keeps] | None = None
    ids: Callable[[Mapping[str, Any]], Mapping[Kind, str]] = lambda _status: {}
    claim: Callable[[OrderRef, ObservedOrder, ControlPlane | None], str] = lambda _ref, _order, _plane: ""
    retains_claim: bool = False
    records_plane: Callable[[Child, ControlPlane], bool] = _uses_admin_credential
    retained: RetentionCheck | None = None
    referenced_ids: Callable[[Mapping[str, Any]], frozenset[str]] = lambda _status: frozenset()
    names: Callable[[OrderRef, Any], Mapping[Kind, str]] | None = None
    fixed_children: tuple[tuple[Kind, str], ...] = ()


@dataclass(frozen=True, kw_only=True, eq=False)
class OrderKind:
    """The declaration of one kind of order.

    reasons     the module whose constants are the kind's reasons; metrics report any other as `Other`
    selects     False for an object of the kind that another operator manages
    plane       None if its orders name no ControlPlane
    conditions  in the order in which the status lists them
    inspection  None if a resync only runs the steps
    removal     None if a deletion leaves everything as it is. The orders then get no finalizer and no teardown
    rotation    None if the kind does not have the update `rotate`
    credential  returns the current credential, given spec and status. None if the kind has nothing to rotate
    lifetime    returns when the delivered credential expires, given spec and status. None if it never does
    cutoffs     the actions that `c5c3-orders revoke` takes for an order
    is_slow     its steps and compensations may need minutes, and extend their deadline while they make progress
    """

    resource: Kind
    spec: type[Model]
    reasons: ModuleType
    selects: Callable[[Body], bool] = lambda _body: True
    plane: PlaneRequirements | None
    references: tuple[Reference, ...] = ()
    conditions: tuple[ConditionType, ...]
    children: tuple[ChildDeclaration, ...] = ()
    identity: Identity = Identity()
    inspection: Inspection | None = None
    removal: Removal | None
    rotation: Rotation | None = None
    credential: Callable[[Spec, Mapping[str, Any]], LiveCredential] | None = None
    lifetime: Callable[[Spec, Mapping[str, Any]], Lifetime | None] | None = None
    cutoffs: tuple[AccessCutoff, ...] = ()
    is_slow: bool = False

    def __post_init__(self) -> None:
        """Raises ValueError if the cluster of a child would be ambiguous."""
        for declaration in self.children:
            if declaration.name is not None or not self._may_be_on_target(declaration):
                continue
            # Children without a declared name are routed to a cluster by kind alone, so that kind must have only one
            # location.
            places = {other.location for other in self.children if other.resource == declaration.resource}
            if len(places) > 1:
                raise ValueError(
                    f"{self.name}: the {declaration.resource.kind} in {declaration.location.value} needs a `name`"
                )

    def _may_be_on_target(self, declaration: ChildDeclaration) -> bool:
        if declaration.location is ChildLocation.ORDER:
            return self.on_targets
        return declaration.location is ChildLocation.KEYSTONE

    @property
    def name(self) -> str:
        """The kind's name, such as `KeystoneUser`. It is also the type of its workflow."""
        return self.resource.kind

    @property
    def on_targets(self) -> bool:
        """True if orders of the kind may live on target clusters too."""
        return self.resource.on_targets

    @property
    def finalizer(self) -> str:
        return finalizer(self.name)

    @property
    def condition_types(self) -> tuple[str, ...]:
        return tuple(condition.type for condition in self.conditions)

    @property
    def credential_conditions(self) -> tuple[str, ...]:
        """The condition types that must be True for the order's credential to count as delivered."""
        return tuple(condition.type for condition in self.conditions if condition.affects_credential)

    def conditions_of(self, spec: Spec) -> tuple[ConditionType, ...]:
        """Returns the conditions that every order with this spec has."""
        return tuple(each for each in self.conditions if each.applies(spec) and not each.on_request)

    def condition_types_of(self, spec: Spec, verdicts: Sequence[Verdict] = ()) -> tuple[str, ...]:
        """Returns the types of the conditions that count toward `Ready`, after a reconciliation with these verdicts."""
        unrequested = self.unrequested_conditions(verdicts)
        return tuple(each.type for each in self.conditions if each.applies(spec) and each.type not in unrequested)

    def unrequested_conditions(self, verdicts: Sequence[Verdict]) -> dict[str, str]:
        """Returns the type and the status field of each condition with `on_request` that has none of the verdicts."""
        decided = {verdict.type for verdict in verdicts}
        return {
            condition.type: condition.on_request.field
            for condition in self.conditions
            if condition.on_request and condition.type not in decided
        }

    def waiting_verdicts(self, inputs: StepInput, gate: GateFailure) -> tuple[Verdict, ...]:
        """Returns the verdicts on the conditions that the ControlPlane asks for, when a gate has rejected the order."""
        return tuple(
            condition.on_request.waiting_verdict.model_copy(update={"requeue_after": gate.requeue_after})
            for condition in self.conditions
            if condition.on_request and condition.on_request.is_requested(inputs)
        )

    @property
    def delivers_secret(self) -> bool:
        """True if the kind delivers a Secret beside the order."""
        return any(
            declaration.resource is SECRET and declaration.location is ChildLocation.ORDER
            for declaration in self.children
        )

    def marks(self, order: OrderRef, uid: str) -> OwnershipMarks:
        return self.identity.marks(order, uid)

    def labelled_order(self, labels: Mapping[str, str]) -> OrderRef | None:
        """Returns the order of this kind that a child's labels name, or None."""
        return order_from_labels(self.name, labels, management_only=not self.on_targets)

    def check_assignment(self, order: OrderRef, plane_key: str, plane: ControlPlane | None) -> GateFailure | None:
        """Returns a failed gate if the ControlPlane is missing or does not allow the order's namespace, else None."""
        return self.plane.check_assignment(order, plane_key, plane) if self.plane else None

    def check_gates(self, plane: ControlPlane) -> GateFailure | None:
        """Returns the first precondition that the ControlPlane fails, such as a working admin credential, or None."""
        if self.plane is None:
            return None
        for gate in self.plane.gates:
            if refusal := gate(plane):
                return refusal
        return None

    def undeclared_outcome(self, spec: Spec) -> Outcome:
        """Returns the fixed outcome of the optional blocks that the spec leaves out, such as `spec.catalog`."""
        return Outcome.merged(filter(None, (condition.undeclared(spec) for condition in self.conditions)))

    def rejection_verdicts(self, spec: Spec, gate: GateFailure, *, is_collision: bool = False) -> tuple[Verdict, ...]:
        """Returns one verdict for each of the order's conditions, with the gate's reason and message.

        A condition about an optional block that the spec leaves out keeps its `undeclared` verdict.
        """
        shared = gate.model_dump(exclude={"type", "reason"})
        verdicts = []
        for condition in self.conditions_of(spec):
            # The gates for a collision and for an invalid order name set no reason, so the condition uses its own.
            own_reason = condition.collision if is_collision else condition.invalid
            verdicts.append(Verdict(type=condition.type, reason=gate.reason or own_reason or condition.error, **shared))
        return Outcome.merged([Outcome(verdicts=tuple(verdicts)), self.undeclared_outcome(spec)]).verdicts


class DeclaredKinds:
    """The declarations of several kinds, without their workflows.

    only_in  limits a kind to some namespaces, as in `{"ControlPlane": ["my-cloud"]}`
    """

    def __init__(self, *kinds: OrderKind, only_in: Mapping[str, Collection[str]] | None = None) -> None:
        self.only_in = only_in or {}
        self._kinds = {kind.name: kind for kind in kinds}
        self.references = tuple(reference for kind in self for reference in kind.references)

    def __iter__(self) -> Iterator[OrderKind]:
        return iter(self._kinds.values())

    def __getitem__(self, name: str) -> OrderKind:
        return self._kinds[name]

    def labelled_order(self, labels: Mapping[str, str]) -> OrderRef | None:
        """Returns the order of any kind that a child's labels name, or None."""
        return next(filter(None, (kind.labelled_order(labels) for kind in self)), None)

    @property
    def resources(self) -> dict[str, Kind]:
        """The Kubernetes kinds of the orders, by name."""
        return {kind.name: kind.resource for kind in self}

    @property
    def child_kinds(self) -> tuple[Kind, ...]:
        return tuple(dict.fromkeys(declaration.resource for kind in self for declaration in kind.children))

    @property
    def followed_kinds(self) -> tuple[Kind, ...]:
        """The kinds of the objects that ControlPlanes refer to and orders wait for, such as MariaDB."""
        return tuple(dict.fromkeys(resource for kind in self if kind.plane for resource in kind.plane.follows))

    def definitions(self, *, on_target: bool = False) -> tuple[Kind, ...]:
        """Returns the kinds whose CRDs the management cluster, or a target cluster, must have."""
        return tuple(kind.resource for kind in self if kind.on_targets or not on_target)

    def manages(self, kind: str, body: Body) -> bool:
        """True if this installation manages the object: its namespace is in scope, and its kind selects it."""
        namespaces = self.only_in.get(kind)
        in_scope = namespaces is None or body["metadata"].get("namespace") in namespaces
        return in_scope and self[kind].selects(body)
