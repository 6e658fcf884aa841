"""Checks for children and claims whose order is gone.

Children are listed before their orders are read, and each suspect is read again. An order that is deleted during the
check therefore causes no false alarm.

The advice is never to delete the children, because only the order's teardown also revokes their credentials.
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from activities.api.children.naming import ownership_labels
from activities.api.children.removal import ChildLocation
from activities.api.kubernetes.kinds import BROKER_VHOST, KEYSTONE_SERVICE, KORC_GROUP, LEASE, SECRET, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.kubernetes.secret import SOURCE_SECRET
from activities.api.orders.declaration import DeclaredKinds, OrderKind
from activities.api.orders.identity import OrderRef, holder_identity
from activities.api.orders.origin import REJECTED_UID
from activities.api.planes.controlplane import ControlPlane
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from worker.cli.cluster.clients import describe_error, is_forbidden
from worker.cli.cluster.reads import in_batches, list_control_planes
from worker.cli.doctor.check import Check, as_administrator, fail, ok, warn
from worker.cli.explain.children import child_kinds_in
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli

AREA = "orders"
_NAMED = 10
"""The number of objects that a finding names."""
_PLATFORM_GROUPS = (KORC_GROUP, BROKER_VHOST.group)
"""The API groups of the children that the role `edit` cannot write."""
_Location = tuple[Cluster, str | None, tuple[Kind, ...]]
"""Where to search: a cluster, a namespace there or None for all, and the kinds of children."""


class LeftoverSearchResult(NamedTuple):
    """The result of `search`.

    findings       one finding for each missing order that has left children or claims, also in an earlier namespace
    checked_count  the number of all children and claims
    forbidden      what the user may not list
    failed         what could not be read on a target cluster, and the orders whose existence could not be checked
    forgeable      the findings whose objects are all in a tenant's namespace, where the tenant can have made them
    unlisted       the error of each kind that the management cluster has failed to list
    """

    findings: list[Check]
    checked_count: int
    forbidden: list[str]
    failed: list[str]
    forgeable: list[Check]
    unlisted: dict[Kind, ClusterError]


class _LabelledObject(NamedTuple):
    """An object that has the labels of the order `ref`."""

    cluster: Cluster
    kind: Kind
    meta: Object
    ref: OrderRef


async def check_orphaned_children(
    clusters: Clusters, registry: DeclaredKinds, existing_orders: Collection[OrderRef] = ()
) -> list[Check]:
    """Reports each missing order that has left objects. What could not be checked is a warning."""
    searched = await search(clusters, registry, existing_orders)
    checks = [warn(AREA, text, as_administrator()) for text in searched.forbidden]
    forgeable = {check.text for check in searched.forgeable}
    checks += [
        warn(AREA, check.text, check.remedy) if check.text in forgeable else check for check in searched.findings
    ]
    checks += [warn(AREA, text, f"correct the cause, and run `{cli()} doctor` again") for text in searched.failed]
    checks += [
        warn(AREA, f"the search for orphaned children is incomplete, because {describe_unlisted(kind, error)}")
        for kind, error in searched.unlisted.items()
    ]
    return checks or [ok(AREA, f"no orphaned child objects or name claims ({searched.checked_count} checked)")]


def describe_unlisted(kind: Kind, error: ClusterError) -> str:
    return f"{kind.kind} objects ({kind.plural}.{kind.group or 'core'}) cannot be listed: {error}"


async def search(
    clusters: Clusters, registry: DeclaredKinds, existing_orders: Collection[OrderRef] = ()
) -> LeftoverSearchResult:
    """Finds the children and claims whose order is gone, on the management cluster and beside each plane's Keystone.

    existing_orders  orders that need not be read again
    """
    planes = await list_control_planes(clusters)
    failed: dict[str, None] = {}
    hidden: dict[str, dict[str, None]] = {}
    unlisted: dict[Kind, ClusterError] = {}

    async def labelled(cluster: Cluster, namespace: str | None, kind: Kind, order: OrderKind) -> list[_LabelledObject]:
        where = (namespace or "all namespaces") + (f" on cluster {cluster.name}" if cluster.name else "")
        try:
            return await _list_labelled_objects(cluster, namespace, kind, order)
        except Exception as error:
            if is_forbidden(error):
                hidden.setdefault(where, {})[kind.plural] = None
            elif cluster.name:
                failed[f"child objects in {where} could not be listed: {describe_error(error)}"] = None
            elif isinstance(error, ClusterError):
                unlisted[kind] = error
            else:
                raise
            return []

    places: list[_Location] = [(clusters.management, None, (*child_kinds_in(registry, *ChildLocation), LEASE))]
    for plane in planes:
        if not plane.keystone_cluster:
            continue
        try:
            cluster = await clusters.get(plane.keystone_cluster)
            places.append((cluster, plane.keystone_namespace, child_kinds_in(registry, ChildLocation.KEYSTONE)))
        except Exception as error:
            failed[
                f"child objects on cluster {plane.keystone_cluster} could not be listed: {describe_error(error)}"
            ] = None
    lists = await in_batches(
        labelled(cluster, namespace, kind, order)
        for cluster, namespace, kinds in places
        for kind in kinds
        for order in registry
        if kind is LEASE or kind in child_kinds_in([order], *ChildLocation)
    )
    candidates = [
        candidate for listed in lists for candidate in listed if not _is_replicated_secret(candidate, registry)
    ]
    trusted = _trusted_namespaces(planes, candidates)
    genuine = [
        child for child in candidates if child.meta["namespace"] in trusted or _is_beside_its_order(child, registry)
    ]
    # An order in a later namespace has the same name, but does not manage these objects.
    rejected = {
        child.ref for child in genuine if child.kind == LEASE and REJECTED_UID in (child.meta.get("annotations") or {})
    }
    withheld = [
        _report_earlier_namespace([child for child in genuine if child.ref == ref])
        for ref in sorted(rejected, key=lambda ref: ref.workflow_id)
    ]
    suspects = [child for child in genuine if child.ref not in existing_orders and child.ref not in rejected]
    proven = {child.ref for child in suspects if child.meta["namespace"] in trusted}
    unread: dict[OrderRef, Exception] = {}
    left = await _find_orphans(clusters, registry, [child for child in suspects if child.ref in proven], unread)
    unproven = [child for child in suspects if child.ref not in proven]
    forgeable = await _find_orphans(clusters, registry, unproven, unread)
    refused = [f"you are not allowed to list {', '.join(kinds)} in {where}" for where, kinds in hidden.items()]
    return LeftoverSearchResult(
        [*withheld, *left, *forgeable], len(genuine), refused, [*failed, *_describe_unread(unread)], forgeable, unlisted
    )


def _describe_unread(unread: Mapping[OrderRef, Exception]) -> Iterator[str]:
    """Yields one sentence for each cluster, because an outage concerns all of its orders."""
    for cluster in sorted({ref.cluster for ref in unread}):
        refs = sorted((ref for ref in unread if ref.cluster == cluster), key=lambda ref: ref.workflow_id)
        names = join_truncated([ref.workflow_id for ref in refs])
        yield f"could not check whether the child objects of {names} are orphaned: {describe_error(unread[refs[0]])}"


async def _list_labelled_objects(
    cluster: Cluster, namespace: str | None, kind: Kind, order: OrderKind
) -> list[_LabelledObject]:
    labels = {f"c5c3.io/{order.name.lower()}-name": None}
    candidates = []
    with suppress(NotServed):
        async for page in cluster.pages(kind, namespace, labels=labels, metadata_only=True):
            for item in page["items"]:
                # Drop managedFields to save memory, because it makes up most of the metadata.
                meta = {**item["metadata"], "managedFields": ()}
                if ref := order.labelled_order(meta.get("labels") or {}):
                    candidates.append(_LabelledObject(cluster, kind, meta, ref))
    return candidates


def _is_replicated_secret(candidate: _LabelledObject, registry: DeclaredKinds) -> bool:
    """True for a Secret that a replicator has copied, with its labels, out of a KeystoneService's namespace.

    A copy of another kind's Secret is never a candidate, because it lacks the label that names the order's cluster.
    """
    ref = candidate.ref
    if candidate.kind != SECRET or ref.kind != KEYSTONE_SERVICE.kind or candidate.meta["namespace"] == ref.namespace:
        return False
    name: str = candidate.meta["name"]
    prefix = registry[ref.kind].marks(ref, "").prefix
    return name == prefix + SOURCE_SECRET or not name.startswith(prefix)


def _trusted_namespaces(planes: Sequence[ControlPlane], objects: Sequence[_LabelledObject]) -> set[str]:
    """Returns the namespaces of planes and of their Keystones, in which tenants cannot forge an order's labels."""
    namespaces = {name for plane in planes for name in (plane.namespace, plane.keystone_namespace)}
    # Also trust namespaces with children of kinds that tenants cannot write, to cover deleted ControlPlanes.
    return namespaces | {
        candidate.meta["namespace"] for candidate in objects if candidate.kind.group in _PLATFORM_GROUPS
    }


def _is_beside_its_order(candidate: _LabelledObject, registry: DeclaredKinds) -> bool:
    """True if the object is in its order's own namespace, and the teardown would have deleted it there."""
    order = registry[candidate.ref.kind]
    if candidate.ref.cluster or candidate.meta["namespace"] != candidate.ref.namespace:
        return False
    if candidate.kind not in child_kinds_in([order], ChildLocation.ORDER):
        return False
    return order.marks(candidate.ref, "").may_sweep(candidate.kind, Meta.model_validate(candidate.meta))


async def _find_orphans(
    clusters: Clusters, registry: DeclaredKinds, suspects: Sequence[_LabelledObject], unread: dict[OrderRef, Exception]
) -> list[Check]:
    """Returns one finding for each of the suspects' orders that is missing. Adds each failure to `unread`."""
    children: dict[OrderRef, list[_LabelledObject]] = {}
    for suspect in suspects:
        children.setdefault(suspect.ref, []).append(suspect)

    async def finding(ref: OrderRef) -> Check | None:
        is_registered = True
        try:
            order_cluster = await clusters.get(ref.cluster)
            if await order_cluster.get(registry[ref.kind].resource, ref.namespace, ref.name):
                return None
        except UnregisteredCluster:
            if await _may_be_on_renamed_cluster(clusters, registry[ref.kind].resource, ref):
                return None
            is_registered = False
        remaining = [child for child in children[ref] if await _still_exists(child)]
        return _report_orphans(registry[ref.kind], remaining, is_registered=is_registered) if remaining else None

    async def attempt(ref: OrderRef) -> Check | None:
        try:
            return await finding(ref)
        except Exception as error:
            unread[ref] = error
            return None

    async def findings_on(cluster: str) -> list[Check | None]:
        return await in_batches(attempt(ref) for ref in children if ref.cluster == cluster)

    # Clusters are read concurrently, so that one that does not answer delays no other.
    found = await asyncio.gather(*map(findings_on, sorted({ref.cluster for ref in children})))
    return [check for checks in found for check in checks if check is not None]


async def _may_be_on_renamed_cluster(clusters: Clusters, resource: Kind, ref: OrderRef) -> bool:
    """True if the order may still exist, under a new name of its cluster.

    The sign for that is a claim that has the labels of `ref`, but another workflow id as its holder. A paused order
    transfers no claim, so it is also looked for on the clusters that list the name under `previousNames`.
    """
    try:
        for name in await clusters.registered():
            target = await clusters.target(name)
            is_successor = ref.cluster in target.previous_names and target.covers(ref.namespace)
            if is_successor and await (await clusters.get(name)).get(resource, ref.namespace, ref.name):
                return True
        claims = await clusters.management.list(LEASE, labels=ownership_labels(ref))
    except ClusterError, BadKubeconfig, UnregisteredCluster:
        # Assume that the order still exists, so that the doctor never advises a deletion without proof.
        return True
    return any(holder_identity(claim) != ref.workflow_id for claim in claims["items"])


async def _still_exists(candidate: _LabelledObject) -> bool:
    meta = candidate.meta
    listed = await candidate.cluster.list(candidate.kind, meta["namespace"], name=meta["name"], metadata_only=True)
    return any(raw["metadata"]["uid"] == meta["uid"] for raw in listed["items"])


def _report_orphans(order: OrderKind, children: Sequence[_LabelledObject], *, is_registered: bool) -> Check:
    """Returns the finding for one missing order. It is only a warning if all its children are being deleted."""
    ref = children[0].ref
    gone = "no longer exists" if is_registered else f"is on cluster {ref.cluster}, which is no longer registered"
    text = (
        f"{ref.workflow_id} {gone}, and has left behind"
        f" {join_truncated([_describe(child) for child in children], _NAMED)}"
    )
    if all(child.meta.get("deletionTimestamp") for child in children):
        finalizers = sorted({name for child in children for name in child.meta.get("finalizers") or ()})
        text += f". Their deletion is waiting for the finalizers {', '.join(finalizers)}"
        return warn(AREA, text, "check the conditions of those objects, and that their controllers are running")

    if is_registered:
        deletes = f" That deletes {order.removal.deletes}." if order.removal else ""
        remedy = (
            "apply the order's manifest again to resume managing these objects. To remove them, wait until the order"
            f" has a status, then delete the order.{deletes} Do not delete the objects manually,"
            " because credentials can stay valid. If the namespace was created again, the order first needs the"
            " `hand-over` command from its status."
        )
    else:
        remedy = (
            'register the cluster again, or follow "Rename a cluster" or "Retire a cluster" in'
            " docs/how-to/target-clusters.md. If you have already renamed it, apply the order's manifest again there."
        )
    revoke = f"{cli()} revoke {qualified_namespace(ref.namespace, ref.cluster)}"
    remedy += f" If the tenant has left, revoke all credentials of its namespace (no data is deleted): {revoke}"
    return fail(AREA, text, remedy)


def _report_earlier_namespace(children: Sequence[_LabelledObject]) -> Check:
    ref = children[0].ref
    tenant = qualified_namespace(ref.namespace, ref.cluster)
    text = (
        f"{ref.workflow_id} of an earlier namespace with this name has left behind"
        f" {join_truncated([_describe(child) for child in children], _NAMED)}. Its credentials may still work"
    )
    remedy = (
        f"if the namespace belongs to the same team, run `{cli()} hand-over {tenant}`. Otherwise, run `{cli()}"
        f" revoke {tenant}`, and then the same with --undo. That also interrupts the namespace's current orders, and"
        " replaces their credentials"
    )
    return fail(AREA, text, remedy)


def _describe(child: _LabelledObject) -> str:
    where = f" on cluster {child.cluster.name}" if child.cluster.name else ""
    return f"{child.kind.kind} {child.meta['namespace']}/{child.meta['name']}{where}"
