"""Pure functions from a watched object to the orders that it concerns. `watcher.sources` combines them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from activities.cluster import Object
from watcher.index import Dependency, Index, Place
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import (
    SECRET,
    SECRET_STORE,
    Kind,
)
from workflows.mariadbdatabase.delivery import ca_secret
from workflows.reconcile.kind import Keeps, Reference
from workflows.reconcile.naming import order_named
from workflows.reconcile.order import OrderRef, finalizer

Mapping = Callable[[str, Object], Iterable[OrderRef]]
"""From the cluster's name and the object to the orders that it names."""

Lookup = Callable[[str, Object, Index], Iterable[OrderRef]]
"""The same, to the orders there are at the moment that depend on it, though it names none."""


Near = Callable[[OrderRef, Place, Index], bool]
"""Whether an order that an object names can have children in that place, by what is known at the moment."""


def no_orders(*_: object) -> Iterable[OrderRef]:
    """No order."""
    return ()


def never(_: object) -> bool:
    """Of no object."""
    return False


def beside_plane_or_order(ref: OrderRef, place: Place, index: Index) -> bool:
    """Children are beside their order's plane, or beside the order itself. Of an order that is not known they may be
    anywhere: what is left of one that is gone has to be heard of.
    """
    plane = index.plane(ref)
    return plane is None or place in (("", plane[0]), (ref.cluster, ref.namespace))


def beside_keystone(_: OrderRef, place: Place, index: Index) -> bool:
    """Databases of orders are where a plane has its Keystone."""
    return index.has_keystone(*place)


def keeps_all(_: OrderRef, __: Object) -> Keeps | None:
    """Children whose names are always the same need no telling."""
    return None


@dataclass(frozen=True)
class Source:
    """One watched kind: what a change of it is, and whose news that is.

    names          the orders that it names. They are remembered, and hear of it when it names them no more
    near           where its objects are news to an order that they name: anybody may write labels
    looked_up      the orders that depend on it without being named
    kept           whether an object of this name is remembered though it names nobody, so that it is missed later
    on_targets     whether it is watched on target clusters too
    metadata_only  whether nothing but its metadata is heard
    born_silent    whether a first sight that `changes.unspoken` is no news to the orders it names
    is_child       whether it is made for the orders it concerns
    minor          whether it is, as it is now, nothing to an order that is Ready, unless somebody has written to it
    keeps          of an order: which children it declares. Another one with its labels came back out of a backup, say
    """

    kind: Kind
    facts: Callable[[Object], object]
    names: Mapping = no_orders
    near: Near = beside_plane_or_order
    looked_up: Lookup = no_orders
    kept: Callable[[str], bool] = never
    on_targets: bool = False
    metadata_only: bool = False
    ignores_creation: bool = False
    is_order: bool = False
    is_child: bool = False
    irrelevant_when_ready: Callable[[Object], bool] = never
    keeps: Callable[[OrderRef, Object], Keeps | None] = keeps_all


def itself(kind: Kind) -> Mapping:
    """An order is its own news."""

    def orders(cluster: str, found: Object) -> Iterable[OrderRef]:
        yield OrderRef(kind=kind.kind, cluster=cluster, namespace=_namespace(found), name=found["metadata"]["name"])

    return orders


def either(*mappings: Mapping) -> Mapping:
    """All that any of these says."""

    def orders(cluster: str, found: Object) -> Iterable[OrderRef]:
        return (ref for mapping in mappings for ref in mapping(cluster, found))

    return orders


def by_labels(kind: Kind, *, at_home: bool = False) -> Mapping:
    """A child names its order in labels, none of which may be missing: name, namespace, and the cluster, which may be
    empty (contracts 3.4). An order of a kind that is served at home alone has two (contracts 3.1).
    """

    def orders(_: str, found: Object) -> Iterable[OrderRef]:
        if ref := order_named(kind.kind, found["metadata"].get("labels") or {}, at_home=at_home):
            yield ref

    return orders


def at_home(mapping: Mapping) -> Mapping:
    """What that says, of objects on the management cluster alone: on another one anybody may write labels."""

    def orders(cluster: str, found: Object) -> Iterable[OrderRef]:
        return () if cluster else mapping(cluster, found)

    return orders


def keystone_of(found: Object) -> Place:
    """Where a plane has its Keystone."""
    keystone = ((found.get("spec") or {}).get("services") or {}).get("keystone") or {}
    cluster = (keystone.get("targetClusterRef") or {}).get("name") or ""
    return cluster, (keystone.get("namespace") or {}).get("name") or _namespace(found)


def by_owner(kind: Kind) -> Mapping:
    """A child beside its order names it as its controller, in whatever version."""

    def orders(cluster: str, found: Object) -> Iterable[OrderRef]:
        for owner in found["metadata"].get("ownerReferences") or ():
            group, slash, _ = owner["apiVersion"].partition("/")
            if slash and group == kind.group and owner["kind"] == kind.kind and owner.get("controller") is True:
                yield OrderRef(kind=kind.kind, cluster=cluster, namespace=_namespace(found), name=owner["name"])

    return orders


def by_name_in_spec(reference: Reference) -> Mapping:
    """An object that refers to an order concerns the order of that name in its own namespace and cluster."""

    def orders(cluster: str, found: Object) -> Iterable[OrderRef]:
        (name,) = reference.source_key(found.get("spec") or {})
        if name:
            yield OrderRef(kind=reference.target.kind, cluster=cluster, namespace=_namespace(found), name=name)

    return orders


def by_plane(_: str, found: Object, index: Index) -> Iterable[OrderRef]:
    """A plane concerns every order that names it, wherever the order lives."""
    return index.of_plane((_namespace(found), found["metadata"]["name"]))


def has_consumer_name(name: str) -> bool:
    """Whether an order may deliver its credentials into a Secret of this name (contracts 1.4)."""
    return name.endswith(_CONSUMER)


def by_reference(kind: Kind) -> Lookup:
    """What planes name in their spec is built into their orders."""

    def orders(cluster: str, found: Object, index: Index) -> Iterable[OrderRef]:
        return index.built_from((kind.kind, cluster, _namespace(found), found["metadata"]["name"]))

    return orders


def references_of(found: Object) -> frozenset[Dependency]:
    """What a plane names that its orders are built from: stores, and the Secrets with authorities."""
    plane = ControlPlane.model_validate(found)
    store = plane.store_ref
    where = plane.namespace if store["kind"] == SECRET_STORE.kind else ""
    named = {
        (store["kind"], "", where, store["name"]),
        (SECRET.kind, "", plane.namespace, plane.cred_ref["secretName"]),
    }
    if authority := ca_secret(plane):
        named.add((SECRET.kind, plane.keystone_cluster, plane.keystone_namespace, authority))
    return frozenset(named)


def by_secret_name(delivering: Sequence[str]) -> Lookup:
    """An unlabelled Secret concerns the orders that deliver under its name, and those whose plane names it."""

    def orders(cluster: str, found: Object, index: Index) -> Iterable[OrderRef]:
        name = found["metadata"]["name"]
        for kind in delivering if has_consumer_name(name) else ():
            ref = OrderRef(kind=kind, cluster=cluster, namespace=_namespace(found), name=name.removesuffix(_CONSUMER))
            if ref in index:
                yield ref
        yield from by_reference(SECRET)(cluster, found, index)

    return orders


def wants_us(kind: Kind, found: Object) -> bool:
    """Whether a run may be started for an order: not for one on its way out that carries no finalizer of ours."""
    meta = found["metadata"]
    return not meta.get("deletionTimestamp") or finalizer(kind.kind) in (meta.get("finalizers") or ())


_CONSUMER = "-credentials"


def _namespace(found: Object) -> str:
    return found["metadata"].get("namespace") or ""
