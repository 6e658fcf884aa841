"""The context of one step: its input, the clients, and the write guard."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field, fields
from typing import Protocol, Self

from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import Clusters
from activities.clients.openbao.sessions import OpenBao
from activities.projection import claims
from activities.projection.cache import Cache
from activities.projection.guard import WriteGuard
from activities.projection.projection import Projection
from activities.projection.reader import Elsewhere, Reader
from activities.projection.waking import Retries, Waker
from activities.projection.writes import Fill
from activities.step.options import Options
from activities.step.screen import Screen
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import Kind
from workflows.children.declared import Beside, Children
from workflows.children.manifests import Manifests
from workflows.declaration.kind import OrderKind, Registry, own_claim
from workflows.reconcile.observed import Seen
from workflows.reconcile.ownership import Marks
from workflows.reconcile.payloads import StepInput


class Kinds(Protocol):
    """All served kinds, for a step that acts on an order of another kind."""

    @property
    def registry(self) -> Registry: ...

    async def request_rotation(self, ctx: StepContext, inputs: StepInput, generation: int) -> None:
        """Does for the order of `inputs` what its update `rotate` does, under the write guard of `ctx`."""


@dataclass(frozen=True)
class StepContext:
    """Everything that a step works with. A kind may subclass it to add accessors for its spec.

    home     the order's cluster
    guard    None in a read-only check and for a paused order: the step then only reads
    earlier  in a read-only check, the objects that earlier steps have read
    retries  is filled by the step's projections
    screen   None in a removal and in an inspection, which receive all children
    """

    kind: OrderKind
    inputs: StepInput
    clusters: Clusters
    home: Cluster
    openbao: OpenBao
    kinds: Kinds
    guard: WriteGuard | None = None
    earlier: list[Seen] = field(default_factory=list)
    options: Options = field(default_factory=Options)
    retries: Retries = field(default_factory=Retries)
    screen: Screen | None = None

    @classmethod
    def of(cls, ctx: StepContext) -> Self:
        """The same context as an instance of this subclass."""
        return cls(**{each.name: getattr(ctx, each.name) for each in fields(StepContext)})

    @property
    def management(self) -> Cluster:
        return self.clusters.management

    @property
    def plane(self) -> ControlPlane:
        return self.inputs.admitted_plane

    @property
    def marks(self) -> Marks:
        return self.kind.marks(self.inputs.ref, self.inputs.order.uid)

    @property
    def children(self) -> Manifests:
        """Builds the children in the plane's namespace, without owner references."""
        return Manifests(self.marks, self.plane)

    @property
    def log(self) -> dict[str, str]:
        return {"order": self.inputs.ref.workflow_id}

    @property
    def plane_is_gone(self) -> bool:
        return self.kind.plane is not None and self.inputs.plane is None

    def namespace_of(self, children: Children) -> str:
        """Without the plane, Keystone is assumed to have been in the plane's namespace."""
        if children.beside is Beside.ORDER:
            return self.inputs.ref.namespace
        if children.beside is Beside.KEYSTONE and self.inputs.plane is not None:
            return self.inputs.plane.keystone_namespace
        return self.inputs.order.plane_namespace

    async def record_cluster(self) -> None:
        """Claims the Lease that keeps the name of the order's target cluster. Call it before making a child."""
        ref, namespace = self.inputs.ref, self.plane.namespace
        name = own_claim(ref, self.inputs.order)
        if ref.cluster and self.guard and await claims.holder_of(self.management, namespace, name) is None:
            await self.guard.check()
            await claims.claim(self.management, namespace, name, ref.workflow_id, self.marks.labels)

    async def projection(self, *, fill: Fill = lambda body: body, may_lack: Collection[Kind] = ()) -> Projection:
        """An empty view that reaches each declared child on its own cluster.

        may_lack  kinds that count as empty if they are not served, besides the optional children
        """
        ref, plane = self.inputs.ref, self.inputs.plane
        clusters = {Beside.ORDER: ref.cluster, Beside.KEYSTONE: plane.keystone_cluster if plane else ""}
        elsewhere: dict[Kind | tuple[Kind, str], Cluster] = {}
        for children in self.kind.children:
            if cluster := clusters.get(children.beside):
                key = (children.resource, children.name(ref)) if children.name else children.resource
                elsewhere[key] = await self.clusters.get(cluster)
        return self.projection_over(elsewhere, fill=fill, may_lack=may_lack)

    def projection_over(
        self, elsewhere: Elsewhere, *, fill: Fill = lambda body: body, may_lack: Collection[Kind] = ()
    ) -> Projection:
        """Like `projection`, for a step that connects to the other clusters itself."""
        order, marks = self.inputs.order, self.marks
        optional = {children.resource for children in self.kind.children if children.optional}
        cache = Cache(
            order.uid,
            self.kind.identity.ids(order.status),
            resync=self.inputs.resync,
            admin_since=self.inputs.plane.admin_credential_ready_since if self.inputs.plane else None,
            admit=self.screen.admit if self.screen else None,
        )
        reader = Reader(self.management, elsewhere, cache, marks.labels, {*optional, *may_lack})
        waker = Waker(self.kind.children, marks, self.retries, removing=order.deleted is not None)
        return Projection(reader, self.inputs, marks, self.guard, fill, waker)
