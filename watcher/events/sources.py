"""The watcher's event sources, derived from the registry. Each watched kind is one stream on each cluster."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from activities.api.children.removal import ChildDeclaration, ChildLocation, Keeps
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import KORC_GROUP, Kind
from activities.api.orders.declaration import DeclaredKinds, OrderKind
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import ObservedOrder
from activities.clients.kube.cluster import Object
from watcher import changes
from watcher.events.mapping import (
    EventSource,
    Mapper,
    by_awaited_certificate,
    by_awaited_store,
    by_deleted_id,
    by_labels,
    by_own_name,
    by_owner,
    by_plane,
    by_reference,
    by_secret_name,
    by_store,
    combine_mappers,
    filter_by_kinds,
    has_consumer_name,
    in_keystone_namespace,
    in_plane_or_order_namespace,
    on_management,
)

_SPECIAL: dict[Kind, tuple[Callable[[Object], object], Callable[[Object], bool]]] = {
    kinds.KORC_USER: (changes.korc_user_facts, changes.is_korc_child_healthy),
    kinds.PUSH_SECRET: (changes.secret_sync_facts, changes.is_ready_and_live),
    kinds.EXTERNAL_SECRET: (changes.secret_sync_facts, changes.is_ready_and_live),
    kinds.VAULT_DYNAMIC_SECRET: (changes.ready_child_facts, changes.not_deleted),
    kinds.SECRET: (changes.secret_facts, changes.not_deleted),
}
"""Overrides by kind of child: a function that returns the fields that count as a change, and a health check."""


def sources_of(registry: DeclaredKinds) -> tuple[EventSource, ...]:
    """Returns one source for each watched kind: orders, ControlPlanes, their dependencies, and children."""
    return (
        *(_order_source(registry, kind) for kind in registry),
        EventSource(
            kinds.CONTROL_PLANE, changes.plane_facts, dependent_orders=by_plane, always_snapshot=lambda _: True
        ),
        *(
            EventSource(
                store,
                changes.spec_facts,
                dependent_orders=by_store(store),
                waiting_orders=by_awaited_store,
                always_snapshot=lambda _: True,
            )
            for store in kinds.STORE_KINDS.values()
        ),
        *(_server_source(registry, resource) for resource in registry.followed_kinds),
        *(_child_source(registry, resource) for resource in registry.child_kinds),
    )


def _order_source(registry: DeclaredKinds, kind: OrderKind) -> EventSource:
    names = by_own_name(kind.resource, partial(registry.manages, kind.name))
    keeps = partial(_keep_predicate, kind)
    return EventSource(
        kind.resource,
        changes.order_facts,
        names,
        on_targets=kind.on_targets,
        is_order=True,
        children_to_keep=keeps,
    )


def _server_source(registry: DeclaredKinds, resource: Kind) -> EventSource:
    following = [kind.name for kind in registry if kind.plane and resource in kind.plane.follows]
    lookup = filter_by_kinds(following, by_reference(resource))
    return EventSource(
        resource, changes.server_facts, dependent_orders=lookup, always_snapshot=lambda _: True, is_followed=True
    )


def _keep_predicate(kind: OrderKind, ref: OrderRef, body: Object) -> Keeps | None:
    """Returns a predicate that is False for the name of a child that the order's next reconciliation would delete.

    Such a name has the form of this order's children, but the order does not declare it, as after a restored backup.
    Returns None if the kind has no rule for which children stay.
    """
    if kind.identity.children_to_keep is None:
        return None
    declared = kind.identity.children_to_keep(
        ref, ObservedOrder(spec=body.get("spec") or {}, status=body.get("status") or {})
    )
    marks = kind.marks(ref, "")
    prefix = marks.prefix
    others = tuple(name for _, name in marks.unprefixed_children)
    return lambda name: declared(name) or not (name.startswith(prefix) or name in others)


def _child_source(registry: DeclaredKinds, resource: Kind) -> EventSource:
    declared = [
        (kind, declaration) for kind in registry for declaration in kind.children if declaration.resource == resource
    ]
    default = (
        (changes.korc_child_facts, changes.is_korc_child_healthy)
        if resource.group == KORC_GROUP
        else (changes.ready_child_facts, changes.is_ready_and_live)
    )
    facts, healthy = _SPECIAL.get(resource, default)
    beside_keystone = any(declaration.location is ChildLocation.KEYSTONE for _, declaration in declared)
    places = {
        in_keystone_namespace if declaration.location is ChildLocation.KEYSTONE else in_plane_or_order_namespace
        for _, declaration in declared
    }
    beside_remote_order = any(
        kind.on_targets and declaration.location is ChildLocation.ORDER for kind, declaration in declared
    )
    source = EventSource(
        resource,
        facts,
        combine_mappers(*(mapper for kind, declaration in declared for mapper in _mappings(kind, declaration))),
        may_have_children_in=lambda *where: any(near(*where) for near in places),
        on_targets=beside_keystone or beside_remote_order,
        is_child=True,
        irrelevant_when_ready=healthy,
    )
    if resource is kinds.KORC_SERVICE:
        return replace(source, waiting_orders=by_deleted_id)
    if resource is not kinds.SECRET:
        return source
    by_name = by_secret_name([kind.name for kind in registry if kind.delivers_secret])
    return replace(
        source,
        dependent_orders=by_name,
        waiting_orders=by_awaited_certificate,
        always_snapshot=has_consumer_name,
    )


def _mappings(kind: OrderKind, declaration: ChildDeclaration) -> Iterator[Mapper]:
    """Yields the mappings from these children to their order.

    Every child is mapped by its labels. A child in the order's own namespace is also mapped by its owner reference.
    """
    # Tenants can write any label on a target cluster, so labels are trusted there only in Keystone's namespace.
    labels = by_labels(kind.resource, management_only=not kind.on_targets)
    yield labels if declaration.location is ChildLocation.KEYSTONE else on_management(labels)
    if declaration.location is ChildLocation.ORDER:
        owner = by_owner(kind.resource)
        yield owner if kind.on_targets else on_management(owner)
