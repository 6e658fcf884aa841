"""Finds the planes from which a namespace has access, and the orders that a lockout would act on.

Only the management cluster is read. The orders come from their children's labels, as they do in the worker.
"""

from __future__ import annotations

import asyncio
import difflib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.arguments import MANAGEMENT
from worker.cli.errors import NotDone
from worker.cli.plane.names import place, some
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import CONTROL_PLANE, LEASE, Kind
from workflows.api.lockout import NAMESPACE_LABEL, Lockout
from workflows.declaration import owners
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.order import OrderRef


@dataclass(frozen=True)
class Plan:
    """The work in one namespace of planes.

    request   the lockout to write
    recorded  the lockout that is there already
    orders    the orders that have children there
    """

    request: Lockout
    recorded: Lockout | None
    planes: tuple[ControlPlane, ...]
    orders: tuple[OrderRef, ...]

    @property
    def applies(self) -> bool:
        """True if the namespace has or had access there."""
        return bool(self.recorded or self.orders) or any(_consents(plane, self.request) for plane in self.planes)


async def plans(
    management: Cluster, registry: Registry, namespace: str, cluster: str, plane: str, *, undo: bool
) -> list[Plan]:
    """Raises NotDone if the namespace is unknown. `plane` is NAMESPACE/NAME, NAME, or empty for all."""
    within = plane.partition("/")[0] if "/" in plane else None
    listed = await management.list(CONTROL_PLANE, within)
    planes = [ControlPlane.model_validate(each) for each in listed["items"]]
    leases = await management.list(LEASE, within, labels={NAMESPACE_LABEL: namespace})
    lockouts = list(filter(None, map(Lockout.of, leases["items"])))
    recorded = {each.plane_namespace: each for each in lockouts if each.cluster == cluster}

    plane_namespaces = {each.namespace for each in planes if plane in ("", each.key, each.metadata.name)}
    if not plane or within:
        plane_namespaces.update(recorded)  # a lockout outlasts its plane
    if not plane_namespaces:
        hint = f". The planes are {some([each.key for each in planes])}" if planes else ""
        raise NotDone(f"there is no ControlPlane {plane}".rstrip() + hint)

    found = []
    now = datetime.now(UTC)
    for plane_namespace in sorted(plane_namespaces):
        before = recorded.get(plane_namespace)
        since = before.since if before and before.undo == undo else now
        request = Lockout(
            plane_namespace=plane_namespace, namespace=namespace, cluster=cluster, undo=undo, since=since, requested=now
        )
        beside = tuple(each for each in planes if each.namespace == plane_namespace)
        by_kind = await asyncio.gather(*(_orders(management, kind, request) for kind in registry if kind.cutoffs))
        found.append(Plan(request, before, beside, tuple(order for orders in by_kind for order in orders)))
    if applying := [each for each in found if each.applies]:
        return applying
    raise NotDone(_unknown(namespace, cluster, planes, lockouts))


def elsewhere(found: Sequence[Plan]) -> list[str]:
    """The places of the same namespace on other clusters that these planes assign."""
    request = found[0].request
    entries = (entry for plan in found for plane in plan.planes for entry in plane.spec.namespace_assignments)
    clusters = {entry.place[1] for entry in entries if entry.namespace == request.namespace} - {request.cluster}
    return [place(request.namespace, cluster) for cluster in sorted(clusters)]


def _consents(plane: ControlPlane, lockout: Lockout) -> bool:
    may_register = not lockout.cluster and plane.registers(lockout.namespace)
    return may_register or plane.assigns(lockout.namespace, lockout.cluster)


async def _orders(management: Cluster, kind: OrderKind, lockout: Lockout) -> list[OrderRef]:
    labels = owners.selector(kind, lockout)
    children: list[Object] = []
    for cutoff in kind.cutoffs:
        children += await _list(management, cutoff.child, lockout.plane_namespace, labels)
    return owners.owners(kind, lockout, children, await _list(management, LEASE, lockout.plane_namespace, labels))


async def _list(management: Cluster, kind: Kind, namespace: str, labels: Mapping[str, str]) -> list[Object]:
    try:
        return list((await management.list(kind, namespace, labels=labels))["items"])
    except NotServed:
        return []


def _unknown(namespace: str, cluster: str, planes: Sequence[ControlPlane], lockouts: Sequence[Lockout]) -> str:
    """Returns the error for a namespace without access, with a hint at the typing error."""
    known = {entry.place for plane in planes for entry in plane.spec.namespace_assignments}
    known.update((lockout.namespace, lockout.cluster) for lockout in lockouts)
    known.update((name, "") for plane in planes for name in plane.spec.korc.service_registrations.allowed_namespaces)
    known.discard((namespace, cluster))
    typed = place(namespace, cluster)
    error = f"nothing was changed: no plane assigns {typed}, and none has children of its orders."

    if cluster and all(other != cluster for _, other in known):
        error += f" No plane names a cluster {cluster}."
    # A namespace of the same name on another cluster may be another team's, so it is named and not suggested.
    if its_clusters := sorted(other or MANAGEMENT for name, other in known if name == namespace):
        return f"{error} A namespace {namespace} has access on these clusters: {', '.join(its_clusters)}."
    if similar := difflib.get_close_matches(typed, [place(*other) for other in known]):
        return f"{error} Did you mean {' or '.join(similar)}?"
    return error
