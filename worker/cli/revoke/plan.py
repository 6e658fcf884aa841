"""Finds what `revoke` would act on."""

import asyncio
import difflib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, LEASE, NAMESPACE, Kind
from activities.api.kubernetes.meta import Model
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane, parse_plane
from activities.api.planes.prefixes import is_prefix, matching_entry_names
from activities.api.revoke.request import NAMESPACE_LABEL, RevokeRequest
from activities.api.steps.decision import parse_child
from activities.api.text.times import rfc3339
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.engine.cluster_names import ClusterNames
from activities.keystone.children import adoption
from activities.keystone.projects import imported_id
from activities.revoke.cutoffs import keystone_decisions
from activities.revoke.orders import find_orders
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster.clients import describe_error
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli, with_cluster_options

# -- projects ----------------------------------------------------------------------------------------------------------
# Finds the projects that `revoke --disable-projects` disables or leaves enabled, and the other tenants that use them.
#
# It reads K-ORC's Projects. An order of another namespace uses a project if its child imports the same id.


class Project(Model):
    """The project of one of the namespace's orders.

    order           such as `KeystoneProject shop`
    made            an order of the namespace has made it, so it is disabled
    also_locks_out  the other namespaces whose orders use it, if it is disabled
    """

    order: str
    name: str
    id: str
    made: bool
    also_locks_out: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        return keystone_decisions.title(self.name)

    @property
    def side_effect(self) -> str:
        return f"disabling {self.title} also locks out the orders of {', '.join(self.also_locks_out)}"

    @property
    def exemption(self) -> str:
        return f"Project {self.name} ({self.id}) is not disabled, because {self.order} did not create it."


async def read_projects(
    management: Cluster, registry: DeclaredKinds, plane_namespace: str, orders: Sequence[OrderRef]
) -> tuple[Project, ...]:
    """Returns the projects of these orders, whose children are in `plane_namespace`."""
    used: list[tuple[OrderRef, Child]] = []
    for raw in await _list_projects(management, plane_namespace):
        child = parse_child(KORC_PROJECT, raw)
        used += [(order, child) for order in _orders_of_project(child, registry) if _id_of(child)]

    labelled = {(order.kind, order.labelled_cluster, order.namespace, order.name) for order in orders}
    own, others = [], []
    for order, child in used:
        is_own = (order.kind, order.cluster, order.namespace, order.name) in labelled
        if is_own and child.metadata.namespace == plane_namespace:
            own.append((order, child))
        elif not is_own:
            others.append((order, child))

    made_ids = {child.status.id for _, child in own if keystone_decisions.is_created_by_order(child)}
    tenants = {qualified_namespace(order.namespace, order.cluster) for order, _ in own}
    found = []
    for order, child in own:
        title = f"{order.kind} {order.name}"
        project_id = _id_of(child)
        if keystone_decisions.is_created_by_order(child):
            users = {
                qualified_namespace(other.namespace, other.cluster)
                for other, its in others
                if _id_of(its) == project_id
            }
            name = adoption.name_of(child)
            revoked = tuple(sorted(users - tenants))
            found.append(Project(order=title, name=name, id=project_id, made=True, also_locks_out=revoked))
        elif project_id not in made_ids:
            name = str(child.status.resource.get("name") or project_id)
            found.append(Project(order=title, name=name, id=project_id, made=False))
    return tuple(found)


async def _list_projects(management: Cluster, plane_namespace: str) -> list[Object]:
    """Lists the Projects of all planes, or those of one plane for a person who may not read all namespaces."""
    try:
        return await list_in_plane_namespaces(management, KORC_PROJECT, plane_namespace)
    except NotServed:
        return []
    except ClusterError as error:
        if error.status != 403:
            raise
    print_stderr(
        "warning: orders of other ControlPlanes may also use the projects; you do not have permission to list K-ORC"
        " Projects in all namespaces"
    )
    return list((await management.list(KORC_PROJECT, plane_namespace))["items"])


def _id_of(child: Child) -> str:
    return child.status.id or imported_id(child)


def _orders_of_project(child: Child, registry: DeclaredKinds) -> Iterator[OrderRef]:
    """Yields the order whose project the child stands for. A probe has no such order."""
    for kind in registry:
        order = kind.labelled_order(child.metadata.labels)
        if order and child.metadata.name == kind.marks(order, "").prefix + keystone_decisions.SUFFIX:
            yield order


# -- orders ------------------------------------------------------------------------------------------------------------
# Finds the planes from which a namespace has access, and the orders that a revoke request would act on.
#
# The orders come from their children's labels, as they do in the worker. So a target cluster is read only to check the
# name of a namespace that has no children and that only a prefix allows.


@dataclass(frozen=True)
class RevokePlan:
    """What `revoke` will do in one namespace that has ControlPlanes.

    request   the revoke request to write
    recorded  the revoke request that is there already
    orders    the orders that have children there
    projects  the projects of those orders, if the request is to disable them
    unlisted  the error of each kind of children that could not be listed, so that `orders` may be incomplete
    """

    request: RevokeRequest
    recorded: RevokeRequest | None
    planes: tuple[ControlPlane, ...]
    orders: tuple[OrderRef, ...]
    projects: tuple[Project, ...]
    unlisted: Mapping[Kind, ClusterError]

    @property
    def applies(self) -> bool:
        """True if the tenant's namespace has or had access from these planes, not counting prefixes."""
        return bool(self.recorded or self.orders) or any(
            _allows_namespace(plane, self.request) for plane in self.planes
        )

    @property
    def prefixes(self) -> list[str]:
        """The assigned prefixes that match the tenant's namespace, including those that another entry overrides."""
        request = self.request
        names = filter(is_prefix, matching_entry_names(request.namespace, request.plane_namespace))
        return [name for name in names if any(plane.entry_named(name, request.cluster) for plane in self.planes)]


async def plan_revocation(
    clusters: Clusters,
    registry: DeclaredKinds,
    namespace: str,
    cluster: str,
    plane: str,
    *,
    undo: bool,
    disable_projects: bool,
) -> list[RevokePlan]:
    """Returns what `revoke` will do: one `RevokePlan` for each namespace whose ControlPlanes give the tenant access.

    The tenant is `namespace` on `cluster`. Raises CommandError if no plane gives it access, or has done so.

    plane  the option --plane: NAMESPACE/NAME, NAME, or empty for all
    """
    management = clusters.management
    named_namespace = plane.partition("/")[0] if "/" in plane else None
    listed = await management.list(CONTROL_PLANE, named_namespace)
    # Include the invalid ControlPlanes, because their tenants have access too.
    planes = [parse_plane(raw) for raw in listed["items"]]
    leases = await management.list(LEASE, named_namespace, labels={NAMESPACE_LABEL: namespace})
    # Tenants can forge a Lease, so trust only those in a ControlPlane's namespace or in the namespace that the user
    # named.
    trusted = {named_namespace, *(other.namespace for other in planes)}
    revoke_requests = [
        revoke_request
        for revoke_request in map(RevokeRequest.from_lease, leases["items"])
        if revoke_request and revoke_request.plane_namespace in trusted
    ]
    recorded = {
        revoke_request.plane_namespace: revoke_request
        for revoke_request in revoke_requests
        if revoke_request.cluster == cluster
    }

    plane_namespaces = {other.namespace for other in planes if plane in ("", other.key, other.metadata.name)}
    if named_namespace:
        plane_namespaces.update(recorded)
    if not plane_namespaces:
        hint = f". Available ControlPlanes: {join_truncated([other.key for other in planes])}" if planes else ""
        raise CommandError(f"there is no ControlPlane {plane}".rstrip() + hint)

    cluster_names = ClusterNames(clusters, registry)
    all_plans = []
    now = datetime.now(UTC)
    for plane_namespace in sorted(plane_namespaces):
        before = recorded.get(plane_namespace)
        # Keep the original timestamp if the same request is repeated.
        since = before.since if before and before.undo == undo else now
        has_disabled_projects = before is not None and before.is_closed and before.covers_projects
        request = RevokeRequest(
            plane_namespace=plane_namespace,
            namespace=namespace,
            cluster=cluster,
            undo=undo,
            disable_projects=disable_projects or has_disabled_projects,
            since=since,
            requested=now,
            other_names=await _other_names(cluster_names, plane_namespace, namespace, cluster),
        )
        if undo and not (before and before.is_closed):
            _reject_undo_under_other_name(request, revoke_requests)
        beside = tuple(other for other in planes if other.namespace == plane_namespace)
        if undo:
            _reject_undo_after_end_date(request, beside)
        searches = [find_orders(management, kind, request, with_traces=False) for kind in registry]
        by_kind = await asyncio.gather(*searches)
        orders = tuple(order for found in by_kind for order in found.orders)
        unlisted = {kind: error for found in by_kind for kind, error in found.unlisted.items()}
        if denied := next((error for error in unlisted.values() if error.status == 403), None):
            raise denied
        projects: tuple[Project, ...] = ()
        if request.disable_projects and not undo and orders and KORC_PROJECT not in unlisted:
            projects = await read_projects(management, registry, plane_namespace, orders)
        all_plans.append(RevokePlan(request, before, beside, orders, projects, unlisted))
    if not any(plan.applies or plan.prefixes for plan in all_plans):
        message = _unknown_namespace_message(namespace, cluster, planes, revoke_requests)
        if hidden := sorted({kind.kind for plan in all_plans for kind in plan.unlisted}):
            message += f" If the name is correct, try again once these kinds can be listed: {', '.join(hidden)}."
        raise CommandError(message)
    # A kind that cannot be listed may hide access from further planes.
    applying = [plan for plan in all_plans if plan.applies or plan.prefixes or plan.unlisted]
    # If only a prefix matches, check that the namespace exists. Otherwise, revoking a mistyped name would report
    # success while the tenant keeps its access.
    if not any(plan.applies for plan in applying):
        await _require_namespace(clusters, namespace, cluster)
    return applying


def _reject_undo_under_other_name(request: RevokeRequest, revoke_requests: Sequence[RevokeRequest]) -> None:
    """Raises CommandError if the namespace was revoked under another name of its cluster, which has its own Lease."""
    for revoke_request in revoke_requests:
        is_beside = revoke_request.plane_namespace == request.plane_namespace
        if is_beside and revoke_request.is_closed and revoke_request.cluster in request.other_names:
            raise CommandError(
                f"nothing was changed: the namespace was revoked under the cluster name {revoke_request.cluster}. To"
                f" restore its access, run `{with_cluster_options(revoke_request.undo_command)}`."
            )


def _reject_undo_after_end_date(request: RevokeRequest, planes: Sequence[ControlPlane]) -> None:
    for plane in planes:
        entry = plane.assignment(request.namespace, request.cluster)
        if entry and entry.expires_at and entry.has_expired(request.requested):
            raise CommandError(
                f"nothing was changed, because the entry {qualified_namespace(*entry.place)} of ControlPlane"
                f" {plane.key} has expiresAt: {rfc3339(entry.expires_at)}, which has passed. First move that date with"
                f" `{cli()} plane assign --expires`, or remove it with `{cli()} plane unassign --expires`."
            )


async def _other_names(names: ClusterNames, plane_namespace: str, namespace: str, cluster: str) -> frozenset[str]:
    """Returns the other names of a target cluster for the preview. The worker looks them up itself."""
    if not cluster:
        return frozenset()
    try:
        return frozenset(await names.of_namespace(plane_namespace, namespace, cluster) - {cluster})
    except ClusterError:
        # Revoking access requires no permission to read the registrations.
        return frozenset()


async def _require_namespace(clusters: Clusters, namespace: str, cluster: str) -> None:
    problem = (
        f"nothing was changed: {qualified_namespace(namespace, cluster)} matches a prefix, but has no"
        f" provisioned resources"
    )
    try:
        live = await (await clusters.get(cluster)).get(NAMESPACE, None, namespace)
    except (ClusterError, BadKubeconfig, UnregisteredCluster) as error:
        raise CommandError(
            f"{problem}, and the namespace cannot be read: {describe_error(error)}. If the name is correct,"
            " give it its own entry with"
            f" `{cli()} plane assign`, and then revoke it."
        ) from None
    if live is None:
        raise CommandError(f"{problem}, and the namespace does not exist. Check its name and cluster.")


def same_name_on_other_clusters(all_plans: Sequence[RevokePlan]) -> list[str]:
    """Returns NAMESPACE@CLUSTER for each other cluster on which these planes assign a namespace of the same name."""
    request = all_plans[0].request
    planes = (plane for plan in all_plans for plane in plan.planes)
    clusters = {cluster for plane in planes for cluster in _assigned_clusters(plane, request.namespace)}
    revoked = {name for plan in all_plans for name in plan.request.cluster_names}
    return [f"{request.namespace}@{cluster or MANAGEMENT}" for cluster in sorted(clusters - revoked)]


def _assigned_clusters(plane: ControlPlane, namespace: str) -> set[str]:
    names = matching_entry_names(namespace, plane.namespace)
    return {entry.target_cluster_ref.name for entry in plane.spec.namespace_assignments if entry.namespace in names}


def _allows_namespace(plane: ControlPlane, revoke_request: RevokeRequest) -> bool:
    may_register = not revoke_request.cluster and plane.registers(revoke_request.namespace)
    return may_register or plane.entry_named(revoke_request.namespace, revoke_request.cluster) is not None


def _unknown_namespace_message(
    namespace: str, cluster: str, planes: Sequence[ControlPlane], revoke_requests: Sequence[RevokeRequest]
) -> str:
    """Returns the error for a namespace without access, with a hint at the typing error."""
    known = {entry.place for plane in planes for entry in plane.spec.namespace_assignments}
    known.update((revoke_request.namespace, revoke_request.cluster) for revoke_request in revoke_requests)
    known.update((name, "") for plane in planes for name in plane.spec.korc.service_registrations.allowed_namespaces)
    known.discard((namespace, cluster))
    typed = qualified_namespace(namespace, cluster)
    error = f"nothing was changed: no ControlPlane has an assignment or provisioned resources for {typed}."

    if cluster and all(other != cluster for _, other in known):
        error += f" No ControlPlane refers to cluster {cluster}."
    # Mention namespaces with this name on other clusters, but do not suggest revoking them: they may belong to other
    # teams.
    assigned_on = {other for plane in planes for other in _assigned_clusters(plane, namespace)} - {cluster}
    assigned_on.update(other for name, other in known if name == namespace)
    if its_clusters := sorted(other or MANAGEMENT for other in assigned_on):
        return f"{error} A namespace named {namespace} has access on these clusters: {', '.join(its_clusters)}."
    if similar := difflib.get_close_matches(
        typed, [qualified_namespace(name, other) for name, other in known if not is_prefix(name)]
    ):
        return f"{error} Did you mean {' or '.join(similar)}?"
    return error
