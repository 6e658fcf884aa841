"""The context of one step: its input, clients that can only read, and the writer."""

import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, fields
from datetime import UTC, datetime
from functools import partial
from typing import Protocol, Self

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ChildDeclaration, ChildLocation
from activities.api.kubernetes.kinds import CONTROL_PLANE, EVENT, POD, Kind
from activities.api.orders.declaration import DeclaredKinds, Inspection, OrderKind, own_claim
from activities.api.orders.verdict import REFRESH_SECONDS, Outcome
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Decision, Fate, ObjectKey, fingerprint
from activities.api.steps.payloads import STEP_DEADLINE, StepInput
from activities.api.text.times import rfc3339
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import ClusterReader, Object
from activities.clients.kube.clusters import ClusterReaders
from activities.clients.openbao.sessions import OpenBao
from activities.clients.openstack.sessions import OpenStackLogin
from activities.engine import claims
from activities.engine.child_prefixes import ChildPrefix
from activities.engine.decision_writer import ControllerRetries, ControllerWaker, Fill, WriteHooks
from activities.engine.errors import ReadOnlyWrite
from activities.engine.guard import WriteGuard
from activities.engine.projection import Projection
from activities.engine.reader import Cache, Elsewhere, Reader
from activities.engine.writer import Writer

_log = logging.getLogger(__name__)


# -- options -----------------------------------------------------------------------------------------------------------
# The worker's settings that steps read.


@dataclass(frozen=True, kw_only=True)
class StepOptions:
    """The settings that steps read. `worker.settings` has their variables.

    backup                credentials are copied to OpenBao before they are delivered
    evict_pods            pods that use a replaced credential are evicted
    operator_namespace    where the operator keeps its own Leases
    reference_namespace   where CobaltCore would hold its Lease
    openbao_url           the address in the stores of served planes; empty if they get no stores
    shared_types          the service types of which the catalog may have several
    vhost_limits          `spec.limits` of new Vhosts
    database_connections  the most connections of one SQL login; 0 sets no limit
    target_check          the seconds between two checks of an order on a target cluster
    """

    backup: bool = True
    evict_pods: bool = True
    operator_namespace: str = "c5c3-system"
    reference_namespace: str = "c5c3-system"
    openbao_url: str = ""
    shared_types: frozenset[str] = frozenset()
    vhost_limits: Mapping[str, int] = field(default_factory=dict)
    database_connections: int = 0
    target_check: float = REFRESH_SECONDS


# -- probe filter ------------------------------------------------------------------------------------------------------
# Hides the probes of a kind's inspection from its steps, which would delete them as undeclared children.


@dataclass
class ProbeFilter:
    """Keeps the probes of a `resync` out of an ordinary step's view, because the step would delete them.

    An *inspection* is the check of an order's resources in Keystone that `resync` requests, and a *finding* is a
    difference that it has recorded on a child. If the step comes across either, the inspection must run afterwards.
    """

    inspection: Inspection | None
    marks: OwnershipMarks
    needs_inspection: bool = False

    def admit(self, child: Child) -> bool:
        """Returns False for a probe of the inspection, which the step must not receive.

        It sets `needs_inspection` if the child is such a probe, or has a finding.
        """
        if self.inspection is None or not self.marks.owns(child.metadata):
            return True
        inspector = self.inspection.inspector
        if inspector.is_probe(child) or inspector.has_finding(child):
            self.needs_inspection = True
        return not inspector.is_probe(child)

    def outcome(self, decision: Decision) -> Outcome:
        """Returns the decision's outcome, with `needs_inspection` set."""
        # Request the inspection if the resource stays in use despite a False condition. Otherwise the workflow would
        # skip the resync of an order that has no True condition.
        stays_in_use = (
            self.inspection is not None and decision.verdict.reason in self.inspection.inspector.inspected_reasons
        )
        return decision.outcome.model_copy(update={"needs_inspection": self.needs_inspection or stays_in_use})


# -- context -----------------------------------------------------------------------------------------------------------


class OtherKinds(Protocol):
    """Gives a step access to the other kinds. A CredentialRotation needs that to rotate the order that it names."""

    @property
    def registry(self) -> DeclaredKinds: ...

    async def request_rotation(self, ctx: StepContext, inputs: StepInput, generation: int) -> None:
        """Requests a new credential for the order in `inputs`, as `rotate` does. The write guard is that of `ctx`."""


@dataclass(frozen=True)
class StepContext:
    """Gives a step its order, its clients and its writer. A kind may subclass it to add accessors for its spec.

    order_cluster  the order's cluster
    guard          None if the context is `read_only`. Steps use it through `writer`
    retries        the step's projections record here whether a child is failing, and whether a write was left out
    probe_filter   hides an inspection's probes from the step. None in a removal and in the inspection itself
    has_collided   in a teardown, whatever is named after the child prefix may belong to another order
    fates          what this activity has done with the data of a deleted order, by resource
    """

    kind: OrderKind
    inputs: StepInput
    clusters: ClusterReaders
    order_cluster: ClusterReader
    openbao: OpenBao
    openstack: OpenStackLogin
    kinds: OtherKinds
    guard: WriteGuard | None = None
    options: StepOptions = field(default_factory=StepOptions)
    retries: ControllerRetries = field(default_factory=ControllerRetries)
    probe_filter: ProbeFilter | None = None
    has_collided: bool = False
    fates: dict[str, Fate] = field(default_factory=dict)
    _responses: dict[tuple[ClusterReader, ObjectKey], Object | None] = field(default_factory=dict, repr=False)

    @classmethod
    def from_context(cls, ctx: StepContext) -> Self:
        """Returns the same context as an instance of this subclass."""
        return cls(**{member.name: getattr(ctx, member.name) for member in fields(StepContext)})

    @property
    def management(self) -> ClusterReader:
        return self.clusters.management

    @property
    def read_only(self) -> bool:
        """True in a read-only check and for a paused order."""
        return self.guard is None

    @property
    def writer(self) -> Writer:
        """Returns the writer for the management cluster. Raises `ReadOnlyWrite` if the context is read-only."""
        return Writer(self.management, self._required_guard.check)

    @property
    def unclaiming_writer(self) -> Writer:
        """Like `writer`, but does not claim the child prefix, which a rejected order must leave free."""
        return Writer(self.management, self._required_guard.check_order)

    @property
    def seconds_left(self) -> float:
        """Returns the time until the step's deadline. A read-only context always has a whole step's time."""
        return STEP_DEADLINE.total_seconds() if self.guard is None else self.guard.seconds_left

    @property
    def _required_guard(self) -> WriteGuard:
        if self.guard is None:
            raise ReadOnlyWrite(f"a read-only step of {self.inputs.ref.workflow_id} tried to write")
        return self.guard

    @property
    def plane(self) -> ControlPlane:
        return self.inputs.admitted_plane

    @property
    def marks(self) -> OwnershipMarks:
        return self.kind.marks(self.inputs.ref, self.inputs.order.uid)

    @property
    def children(self) -> ChildManifests:
        """Returns a manifest builder for children in the ControlPlane's namespace. They get no owner reference."""
        return ChildManifests(self.marks, self.plane)

    @property
    def prefix(self) -> ChildPrefix:
        return ChildPrefix(self.management, self.kind, self.inputs)

    @property
    def log(self) -> dict[str, str]:
        return {"order": self.inputs.ref.workflow_id}

    @property
    def plane_is_gone(self) -> bool:
        return self.kind.plane is not None and self.inputs.plane is None

    def runs(self, compensation: str) -> bool:
        """True if this activity of a teardown includes the compensation of this name."""
        return not self.inputs.compensations or compensation in self.inputs.compensations

    def namespace_of(self, declaration: ChildDeclaration) -> str:
        """Returns the namespace of these children.

        Once the ControlPlane is gone, its namespace is used instead of Keystone's.
        """
        if declaration.location is ChildLocation.ORDER:
            return self.inputs.ref.namespace
        if declaration.location is ChildLocation.KEYSTONE and self.inputs.plane is not None:
            return self.inputs.plane.keystone_namespace
        return self.inputs.order.plane_namespace

    async def read_once(self, cluster: ClusterReader, kind: Kind, namespace: str, name: str) -> Object | None:
        """Reads an object, unless this activity has already read it through this method.

        The steps of a read-only check share these requests, and so do the compensations that one activity runs.
        The result does not show later writes.
        """
        key = (cluster, ObjectKey(kind, namespace, name))
        if key not in self._responses:
            self._responses[key] = await cluster.get(kind, namespace, name)
        return self._responses[key]

    def replace_read(self, cluster: ClusterReader, kind: Kind, namespace: str, name: str, live: Object | None) -> None:
        """Makes `read_once` return the result of a write."""
        self._responses[cluster, ObjectKey(kind, namespace, name)] = live

    def forget_reads(self) -> None:
        """Makes `read_once` read every object again."""
        self._responses.clear()

    def note_skipped_write(self) -> None:
        """Makes a read-only check report that a reconciliation is due, for a write that no decision lists."""
        self.retries.due = True

    def note_fate(self, fate: Fate) -> None:
        """Keeps the first fate of each resource, because a later write no longer knows the cause."""
        self.fates.setdefault(fate.resource, fate)

    async def record_cluster(self) -> None:
        """Records the name of the order's target cluster in a Lease. Call it before creating a child."""
        ref = self.inputs.ref
        if not ref.cluster or self.guard is None:
            return
        namespace = self.plane.namespace
        name = own_claim(ref, self.inputs.order)
        if await claims.holder_of(self.management, namespace, name) is None:
            # This Lease is named after the order's uid, so a rejected order need not take the child prefix for it.
            await claims.claim(self.unclaiming_writer, namespace, name, ref.workflow_id, self.marks.labels)

    async def projection(self, *, fill: Fill = lambda body: body, optional_kinds: Collection[Kind] = ()) -> Projection:
        """Returns an empty `Projection` that reads and writes each declared child on that child's cluster.

        fill            adds the values to a Secret just before it is written
        optional_kinds  kinds that count as empty if their CRD is missing, besides the optional children
        """
        ref = self.inputs.ref
        plane = self.inputs.plane
        clusters = {ChildLocation.ORDER: ref.cluster, ChildLocation.KEYSTONE: plane.keystone_cluster if plane else ""}
        elsewhere: dict[Kind | tuple[Kind, str], ClusterReader] = {}
        for declaration in self.kind.children:
            if cluster := clusters.get(declaration.location):
                key = (declaration.resource, declaration.name(ref)) if declaration.name else declaration.resource
                elsewhere[key] = await self.clusters.get(cluster)
        return self.projection_over(elsewhere, fill=fill, optional_kinds=optional_kinds)

    def projection_over(
        self, elsewhere: Elsewhere, *, fill: Fill = lambda body: body, optional_kinds: Collection[Kind] = ()
    ) -> Projection:
        """Returns an empty `Projection` on the management cluster. `elsewhere` names the kinds on other clusters."""
        order = self.inputs.order
        marks = self.marks
        optional = {declaration.resource for declaration in self.kind.children if declaration.optional}
        should_record = self.probe_filter.admit if self.probe_filter else None
        departed = self.management.watches.last_messages
        cache = Cache(self.inputs, self.kind.identity.ids(order.status), departed, should_record)
        reader = Reader(self.management, elsewhere, cache, marks.labels, {*optional, *optional_kinds})
        waker = ControllerWaker(self.kind.children, marks, self.retries, is_teardown=order.deleted is not None)
        hooks = WriteHooks(fill, partial(record_plane_event, self), self.note_fate)
        return Projection(reader, self.inputs, marks, self.guard, hooks, waker)


# -- events ------------------------------------------------------------------------------------------------------------
# Creates Kubernetes Events.


async def record_event(ctx: StepContext, about: Object, reason: str, message: str) -> bool:
    """Creates an Event, at most once for each order, reason and generation of the spec. True if it is the first.

    about  the Event's `involvedObject`, whose namespace gets the Event. A pod is on the order's cluster, and gets an
           Event of its own. Any other object is on the management cluster
    """
    if ctx.read_only:
        return False
    order = ctx.inputs.order
    now = rfc3339(datetime.now(UTC))
    # The uid alone does not identify the order, because the administrator of a target cluster can copy it.
    identity, writer = f"{ctx.inputs.ref.workflow_id} {order.uid}", ctx.writer
    if about["kind"] == POD.kind:
        identity, writer = f"{identity} {about['uid']}", writer.on(ctx.order_cluster)
    name = f"{fingerprint(identity.encode())[:32]}.{order.generation}.{reason.lower()}"
    body = {
        "metadata": {"name": name, "namespace": about["namespace"]},
        "involvedObject": about,
        "type": "Normal",
        "reason": reason,
        "message": message,
        "source": {"component": "c5c3-orders"},
        "count": 1,
        "firstTimestamp": now,
        "lastTimestamp": now,
    }
    try:
        await writer.create(EVENT, body)
    except Conflict:
        # An earlier attempt of this step has already created the Event.
        return False
    except ClusterError as error:
        # Only log the error, because an exceeded quota on Events, for example, must not stop the step.
        _log.warning("failed to record event %s: %s", reason, error, extra=ctx.log)
    return True


async def record_plane_event(ctx: StepContext, reason: str, message: str) -> bool:
    """Like `record_event`, for an Event about the order's ControlPlane."""
    namespace, _, name = ctx.inputs.order.plane_key.partition("/")
    about = {"apiVersion": CONTROL_PLANE.api_version, "kind": CONTROL_PLANE.kind, "namespace": namespace, "name": name}
    if ctx.inputs.plane is not None:
        about["uid"] = ctx.plane.metadata.uid
    return await record_event(ctx, about, reason, message)
