"""The context of one step: its input, the clients, and the write guard."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, field, fields
from typing import Any, Self

from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from activities.clients.openbao.sessions import OpenBao
from activities.projection.guard import WriteGuard
from activities.projection.projection import Projection
from workflows.api.controlplane import ControlPlane
from workflows.children.manifests import Manifests
from workflows.declaration.kind import OrderKind
from workflows.keystone.child import Seen
from workflows.reconcile.ownership import Marks
from workflows.reconcile.payloads import StepInput

Functions = Mapping[str, Callable[..., Awaitable[Any]]]
"""The functions that declarations name: steps, stages of a removal and rotations. Each receives the context."""


@dataclass(frozen=True)
class StepContext:
    """Everything that a step works with. A kind may subclass it to add accessors for its spec.

    home     the order's cluster
    guard    None in a read-only check and for a paused order: the step then only reads
    earlier  in a read-only check, the objects that earlier steps have read
    """

    kind: OrderKind
    inputs: StepInput
    clusters: Clusters
    home: Cluster
    openbao: OpenBao
    guard: WriteGuard | None = None
    earlier: list[Seen] = field(default_factory=list)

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

    def projection(
        self,
        elsewhere: Mapping[str, Cluster] | None = None,
        *,
        fill: Callable[[Object], Object] = lambda body: body,
        may_lack: Collection[str] = (),
    ) -> Projection:
        """An empty view of the order's children. `Projection` describes the parameters."""
        order, children = self.inputs.order, self.kind.children
        return Projection(
            self.management,
            self.inputs.ref,
            self.marks,
            self.guard,
            fill,
            elsewhere,
            may_lack={*may_lack, *(each.resource.kind for each in children if each.optional)},
            uid=order.uid,
            ids=self.kind.ids(order.status),
            resources=[each.resource for each in children],
        )
