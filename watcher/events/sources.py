"""The watcher's event sources, derived from the registry. Each watched kind is one stream on each cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from activities.clients.kube.cluster import Object
from watcher import changes
from watcher.events import mapping
from watcher.events.mapping import EventSource, Mapper
from workflows.api import kinds
from workflows.api.kinds import KORC_GROUP, Kind
from workflows.children.controller import Keeps
from workflows.children.declared import Beside, Children
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen

_SPECIAL: dict[Kind, tuple[Callable[[Object], object], Callable[[Object], bool]]] = {
    kinds.KORC_USER: (changes.user, changes.healthy),
    kinds.PUSH_SECRET: (changes.delivery, changes.delivered),
    kinds.EXTERNAL_SECRET: (changes.delivery, changes.delivered),
    kinds.VAULT_DYNAMIC_SECRET: (changes.served, changes.not_deleted),
    kinds.SECRET: (changes.secret, changes.not_deleted),
}
"""The fields that count as a change, and the test for a healthy child, of kinds that differ from the default."""


def sources_of(registry: Registry) -> tuple[EventSource, ...]:
    """Orders, planes, the objects that planes name, and children."""
    return (
        *(_orders(registry, kind) for kind in registry),
        EventSource(kinds.CONTROL_PLANE, changes.plane, looked_up=mapping.by_plane, kept=lambda _: True),
        *(
            EventSource(
                store,
                changes.declared,
                looked_up=mapping.by_store(store),
                awaited_by=mapping.awaiting_store,
                kept=lambda _: True,
            )
            for store in kinds.STORE_KINDS.values()
        ),
        *(_followed(registry, resource) for resource in registry.followed_kinds),
        *(_children(registry, resource) for resource in registry.child_kinds),
    )


def _orders(registry: Registry, kind: OrderKind) -> EventSource:
    names, keeps = mapping.itself(kind.resource, partial(registry.serves, kind.name)), partial(_keeps, kind)
    return EventSource(kind.resource, changes.order, names, on_targets=kind.on_targets, is_order=True, keeps=keeps)


def _followed(registry: Registry, resource: Kind) -> EventSource:
    following = [kind.name for kind in registry if kind.plane and resource in kind.plane.follows]
    lookup = mapping.of_kinds(following, mapping.by_reference(resource))
    return EventSource(resource, changes.followed, looked_up=lookup, kept=lambda _: True, is_followed=True)


def _keeps(kind: OrderKind, ref: OrderRef, found: Object) -> Keeps | None:
    """The names that a reconciliation would not delete: declared children, and names that no child can have."""
    if kind.identity.keeps is None:
        return None
    declared = kind.identity.keeps(ref, OrderSeen(spec=found.get("spec") or {}, status=found.get("status") or {}))
    marks = kind.marks(ref, "")
    prefix, others = marks.prefix, tuple(name for _, name in marks.also)
    return lambda name: declared(name) or not (name.startswith(prefix) or name in others)


def _children(registry: Registry, resource: Kind) -> EventSource:
    declared = [(kind, each) for kind in registry for each in kind.children if each.resource == resource]
    default = (changes.child, changes.healthy) if resource.group == KORC_GROUP else (changes.served, changes.delivered)
    facts, healthy = _SPECIAL.get(resource, default)
    keystone = any(each.beside is Beside.KEYSTONE for _, each in declared)
    places = {
        mapping.beside_keystone if each.beside is Beside.KEYSTONE else mapping.beside_plane_or_order
        for _, each in declared
    }
    source = EventSource(
        resource,
        facts,
        mapping.either(*(one for kind, each in declared for one in _mappings(kind, each))),
        near=lambda *where: any(near(*where) for near in places),
        on_targets=keystone or any(kind.on_targets and each.beside is Beside.ORDER for kind, each in declared),
        is_child=True,
        irrelevant_when_ready=healthy,
    )
    if resource is kinds.KORC_SERVICE:
        return replace(source, awaited_by=mapping.citing_deleted)
    if resource is not kinds.SECRET:
        return source
    by_name = mapping.by_secret_name([kind.name for kind in registry if kind.delivers])
    return replace(
        source,
        looked_up=by_name,
        awaited_by=mapping.awaiting_certificate,
        kept=mapping.has_consumer_name,
    )


def _mappings(kind: OrderKind, children: Children) -> Iterator[Mapper]:
    """On a target cluster tenants can write any label, so labels count there only beside Keystone."""
    labels = mapping.by_labels(kind.resource, at_home=not kind.on_targets)
    yield labels if children.beside is Beside.KEYSTONE else mapping.at_home(labels)
    if children.beside is Beside.ORDER:
        owner = mapping.by_owner(kind.resource)
        yield owner if kind.on_targets else mapping.at_home(owner)
