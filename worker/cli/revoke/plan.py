"""Finds the planes from which a namespace has access, and the orders that a lockout would act on.

Only the management cluster is read. The orders come from their children's labels, as they do in the worker.
"""

from __future__ import annotations

import asyncio
import difflib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from activities.clients.kube.cluster import Cluster
from activities.lockout.owners import find_orders
from worker.cli.arguments import MANAGEMENT
from worker.cli.errors import NotDone
from worker.cli.names import place, some
from worker.cli.revoke.projects import Project, read_projects
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import CONTROL_PLANE, LEASE
from workflows.api.lockout import NAMESPACE_LABEL, Lockout
from workflows.declaration.kind import Registry
from workflows.reconcile.order import OrderRef


@dataclass(frozen=True)
class Plan:
    """What `revoke` will do in one namespace that has ControlPlanes.

    request   the lockout to write
    recorded  the lockout that is there already
    orders    the orders that have children there
    projects  the projects of those orders, if the request is to disable them
    """

    request: Lockout
    recorded: Lockout | None
    planes: tuple[ControlPlane, ...]
    orders: tuple[OrderRef, ...]
    projects: tuple[Project, ...]

    @property
    def applies(self) -> bool:
        """True if the tenant's namespace has access from these planes, or had it."""
        return bool(self.recorded or self.orders) or any(_consents(plane, self.request) for plane in self.planes)


async def plans(
    management: Cluster,
    registry: Registry,
    namespace: str,
    cluster: str,
    plane: str,
    *,
    undo: bool,
    disable_projects: bool,
) -> list[Plan]:
    """Returns what `revoke` will do: one `Plan` for each namespace whose ControlPlanes give the tenant access.

    The tenant is `namespace` on `cluster`. Raises NotDone if no plane gives it access, or has done so.

    plane  the option --plane: NAMESPACE/NAME, NAME, or empty for all
    """
    named_namespace = plane.partition("/")[0] if "/" in plane else None
    listed = await management.list(CONTROL_PLANE, named_namespace)
    planes = [ControlPlane.model_validate(raw) for raw in listed["items"]]
    leases = await management.list(LEASE, named_namespace, labels={NAMESPACE_LABEL: namespace})
    # A Lease in any other namespace may be a tenant's invention. So a lockout without a plane has to be named.
    trusted = {named_namespace, *(other.namespace for other in planes)}
    lockouts = [
        lockout for lockout in map(Lockout.of, leases["items"]) if lockout and lockout.plane_namespace in trusted
    ]
    recorded = {lockout.plane_namespace: lockout for lockout in lockouts if lockout.cluster == cluster}

    plane_namespaces = {other.namespace for other in planes if plane in ("", other.key, other.metadata.name)}
    if named_namespace:
        plane_namespaces.update(recorded)
    if not plane_namespaces:
        hint = f". Available ControlPlanes: {some([other.key for other in planes])}" if planes else ""
        raise NotDone(f"there is no ControlPlane {plane}".rstrip() + hint)

    all_plans = []
    now = datetime.now(UTC)
    for plane_namespace in sorted(plane_namespaces):
        before = recorded.get(plane_namespace)
        since = before.since if before and before.undo == undo else now  # a repeated request keeps its date
        has_disabled_projects = before is not None and before.closed and before.covers_projects
        request = Lockout(
            plane_namespace=plane_namespace,
            namespace=namespace,
            cluster=cluster,
            undo=undo,
            disable_projects=disable_projects or has_disabled_projects,
            since=since,
            requested=now,
        )
        beside = tuple(other for other in planes if other.namespace == plane_namespace)
        searches = [find_orders(management, kind, request, with_traces=False) for kind in registry]
        by_kind = await asyncio.gather(*searches)
        orders = tuple(order for of_kind in by_kind for order in of_kind)
        projects: tuple[Project, ...] = ()
        if request.disable_projects and not undo and orders:
            projects = await read_projects(management, registry, plane_namespace, orders)
        all_plans.append(Plan(request, before, beside, orders, projects))
    if applying := [plan for plan in all_plans if plan.applies]:
        return applying
    raise NotDone(_unknown(namespace, cluster, planes, lockouts))


def elsewhere(all_plans: Sequence[Plan]) -> list[str]:
    """Returns NAMESPACE@CLUSTER for each other cluster on which these planes assign a namespace of the same name."""
    request = all_plans[0].request
    entries = (entry for plan in all_plans for plane in plan.planes for entry in plane.spec.namespace_assignments)
    clusters = {entry.place[1] for entry in entries if entry.namespace == request.namespace} - {request.cluster}
    return [place(request.namespace, cluster) for cluster in sorted(clusters)]


def _consents(plane: ControlPlane, lockout: Lockout) -> bool:
    may_register = not lockout.cluster and plane.registers(lockout.namespace)
    return may_register or plane.assigns(lockout.namespace, lockout.cluster)


def _unknown(namespace: str, cluster: str, planes: Sequence[ControlPlane], lockouts: Sequence[Lockout]) -> str:
    """Returns the error for a namespace without access, with a hint at the typing error."""
    known = {entry.place for plane in planes for entry in plane.spec.namespace_assignments}
    known.update((lockout.namespace, lockout.cluster) for lockout in lockouts)
    known.update((name, "") for plane in planes for name in plane.spec.korc.service_registrations.allowed_namespaces)
    known.discard((namespace, cluster))
    typed = place(namespace, cluster)
    error = f"nothing was changed: no ControlPlane has an assignment or provisioned resources for {typed}."

    if cluster and all(other != cluster for _, other in known):
        error += f" No ControlPlane refers to cluster {cluster}."
    # A namespace of the same name on another cluster may be another team's, so it is named and not suggested.
    if its_clusters := sorted(other or MANAGEMENT for name, other in known if name == namespace):
        return f"{error} A namespace named {namespace} has access on these clusters: {', '.join(its_clusters)}."
    if similar := difflib.get_close_matches(typed, [place(*other) for other in known]):
        return f"{error} Did you mean {' or '.join(similar)}?"
    return error
