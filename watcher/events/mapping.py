"""Pure functions from a watched object to the orders that it concerns."""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass

from activities.api.children.naming import order_from_labels
from activities.api.children.removal import Keeps
from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_SERVICE, SECRET, SECRET_STORE, STORE_KINDS, Kind
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.gates import AwaitedDependency
from activities.api.orders.identity import OrderRef, finalizer
from activities.api.planes.controlplane import parse_plane_without_entries
from activities.api.planes.openbao import CLIENT, PLANE_NAME, PLANE_NAMESPACE
from activities.api.validation.order import is_addressable
from activities.clients.kube.cluster import Object
from watcher import changes
from watcher.index.orders import OrderIndex
from watcher.index.planes import Dependency, Place, PlaneViews

Mapper = Callable[[str, Object], Iterable[OrderRef]]
"""A function that takes a cluster name and an object, and returns the orders that the object refers to."""

Lookup = Callable[[str, Object, OrderIndex], Iterable[OrderRef]]
"""Like `Mapper`, but finds the indexed orders that depend on an object without being named by it."""


Near = Callable[[OrderRef, Place, OrderIndex], bool]
"""A function that returns True if an order can have children in a given cluster and namespace."""


def no_orders(*_: object) -> Iterable[OrderRef]:
    return ()


def never(_: object) -> bool:
    return False


def in_plane_or_order_namespace(ref: OrderRef, place: Place, index: OrderIndex) -> bool:
    """True if the order can have children in this place: its own namespace, or its ControlPlane's.

    True everywhere for an unknown order, so that the children of a deleted order are noticed.
    """
    plane = index.plane(ref)
    return plane is None or place in (("", plane[0]), (ref.cluster, ref.namespace))


def in_keystone_namespace(_: OrderRef, place: Place, index: OrderIndex) -> bool:
    """True in a namespace in which a ControlPlane has its Keystone. The Databases of orders are there."""
    return index.dependencies.has_keystone(*place)


def keeps_all_children(_: OrderRef, __: Object) -> Keeps | None:
    """The default for `EventSource.children_to_keep`.

    Returns None, which means that all of an order's children may stay.
    """
    return None


@dataclass(frozen=True)
class EventSource:
    """One watched kind: which changes count, and which orders they affect.

    facts                  returns the fields of an object that count as a change
    named_orders           the orders that an object names; they are also signaled when it stops naming them
    may_have_children_in   whether a named order can have children in a place; elsewhere its labels may be forged
    dependent_orders       the orders that depend on an object without being named
    waiting_orders         the orders whose wait an event of the object may end, even if `facts` are unchanged
    always_snapshot        whether to keep a snapshot of an object of this name even if it concerns no order
    on_targets             the kind is watched on target clusters too
    is_followed            the objects are servers that ControlPlanes name, such as a MariaDB; their Secrets count too
    is_child               the objects are created for the orders that they affect
    irrelevant_when_ready  whether a Ready order can ignore this state, if only the controller changed the object
    children_to_keep       returns an order's predicate for the names of children that may stay; others are removed
    """

    kind: Kind
    facts: Callable[[Object], object]
    named_orders: Mapper = no_orders
    may_have_children_in: Near = in_plane_or_order_namespace
    dependent_orders: Lookup = no_orders
    waiting_orders: Lookup = no_orders
    always_snapshot: Callable[[str], bool] = never
    on_targets: bool = False
    is_order: bool = False
    is_followed: bool = False
    is_child: bool = False
    irrelevant_when_ready: Callable[[Object], bool] = never
    children_to_keep: Callable[[OrderRef, Object], Keeps | None] = keeps_all_children

    @property
    def metadata_only(self) -> bool:
        """True for Secrets, so that the watcher never receives their data."""
        return self.kind == SECRET

    @property
    def is_plane(self) -> bool:
        """True if this source watches ControlPlanes as the objects that orders depend on.

        If c5c3-orders manages ControlPlanes itself, a second source watches them as orders, and returns False.
        """
        return self.kind == CONTROL_PLANE and not self.is_order


def by_own_name(kind: Kind, is_managed: Callable[[Object], bool] = lambda _body: True) -> Mapper:
    """Maps an order's object to its own reference, or to nothing if this installation does not manage it."""

    def orders(cluster: str, body: Object) -> Iterable[OrderRef]:
        if is_addressable(_namespace(body), body["metadata"]["name"]) and is_managed(body):
            yield OrderRef(kind=kind.kind, cluster=cluster, namespace=_namespace(body), name=body["metadata"]["name"])

    return orders


def combine_mappers(*mappings: Mapper) -> Mapper:
    """Returns a mapping to the orders of all these mappings."""

    def orders(cluster: str, body: Object) -> Iterable[OrderRef]:
        return (ref for mapping in mappings for ref in mapping(cluster, body))

    return orders


def by_labels(kind: Kind, *, management_only: bool = False) -> Mapper:
    """Returns a mapping from a child to the order of this kind that the child's labels name.

    The labels for name, namespace and cluster are all required, though the cluster may be empty. With
    `management_only`, the kind is supported only on the management cluster and has no cluster label.
    """

    def orders(_: str, body: Object) -> Iterable[OrderRef]:
        if ref := order_from_labels(kind.kind, body["metadata"].get("labels") or {}, management_only=management_only):
            yield ref

    return orders


def on_management(mapping: Mapper) -> Mapper:
    """Limits a mapping to the management cluster, because tenants can write any label on a target cluster."""

    def orders(cluster: str, body: Object) -> Iterable[OrderRef]:
        return () if cluster else mapping(cluster, body)

    return orders


def keystone_of(body: Object) -> Place:
    """Returns the cluster and the namespace of a ControlPlane's Keystone."""
    keystone = ((body.get("spec") or {}).get("services") or {}).get("keystone") or {}
    cluster = (keystone.get("targetClusterRef") or {}).get("name") or ""
    return cluster, (keystone.get("namespace") or {}).get("name") or _namespace(body)


def by_owner(kind: Kind) -> Mapper:
    """Maps a child to the order in its controller owner reference, in any API version."""

    def orders(cluster: str, body: Object) -> Iterable[OrderRef]:
        for owner in body["metadata"].get("ownerReferences") or ():
            group, slash, _ = owner["apiVersion"].partition("/")
            is_of_kind = bool(slash) and group == kind.group and owner["kind"] == kind.kind
            # An API server accepts any text as an owner's name, and that name becomes part of a workflow ID.
            if is_of_kind and owner.get("controller") is True and is_addressable(_namespace(body), owner["name"]):
                yield OrderRef(kind=kind.kind, cluster=cluster, namespace=_namespace(body), name=owner["name"])

    return orders


def by_plane(_: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
    """Maps a ControlPlane to every order that names it, on any cluster."""
    return index.of_plane((_namespace(body), body["metadata"]["name"]))


def by_awaited_store(_: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
    """Maps a secret store that is Ready to the orders that wait for it."""
    if not changes.is_ready_and_live(body):
        return
    for ref in index.orders_waiting_for(AwaitedDependency.STORE):
        plane = index.plane(ref)
        views = index.planes.get(plane) if plane else None
        if views is None or views.plane.store_ref["name"] != body["metadata"]["name"]:
            continue
        if _namespace(body) in ("", ref.namespace, views.plane.namespace):
            yield ref


def by_awaited_certificate(cluster: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
    """Maps the Secret with a ControlPlane's OpenBao client certificate to the orders that are waiting for it."""
    if cluster or body["metadata"]["name"] != CLIENT:
        return ()
    waiting = index.orders_waiting_for(AwaitedDependency.CLIENT_CERTIFICATE)
    return (ref for ref in waiting if _plane_namespace(ref, index) == _namespace(body))


def _plane_namespace(ref: OrderRef, index: OrderIndex) -> str | None:
    plane = index.plane(ref)
    return plane[0] if plane else None


def by_deleted_id(_: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
    """Maps a K-ORC object that is being deleted to the orders whose status names its Keystone id.

    A KeystoneService names the other services of its type, and its status is outdated once one of them is gone.
    """
    return () if changes.not_deleted(body) else index.orders_that_refer_to(changes.ids(body)[0])


def has_consumer_name(name: str) -> bool:
    """True if a Secret of this name could be an order's delivered Secret, which ends in `-credentials`."""
    return name.endswith(_CONSUMER)


def by_reference(kind: Kind) -> Lookup:
    """Maps an object to the orders of all ControlPlanes that name it in their spec."""

    def orders(cluster: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
        return index.built_from((kind, cluster, _namespace(body), body["metadata"]["name"]))

    return orders


def by_store(kind: Kind) -> Lookup:
    """Maps a secret store to the orders of the ControlPlanes that name it.

    A ControlPlane's store also has a copy in each namespace that registers services. The deletion of a copy concerns
    the KeystoneServices there, and the ControlPlane itself if c5c3-orders manages it, because it creates the copies.
    """
    named = by_reference(kind)

    def orders(cluster: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
        yield from named(cluster, body, index)
        if kind != SECRET_STORE or changes.not_deleted(body):
            return
        store = {"kind": kind.kind, "name": body["metadata"]["name"]}
        for plane, views in index.planes.items():
            if views.plane.store_ref == store:
                yield from (ref for ref in index.of_plane(plane) if _uses_store_in(ref, body, views))

    return orders


def _uses_store_in(ref: OrderRef, store: Object, views: PlaneViews) -> bool:
    if ref.kind == CONTROL_PLANE.kind:
        labels = store["metadata"].get("labels") or {}
        is_labelled = (labels.get(PLANE_NAMESPACE), labels.get(PLANE_NAME)) == (ref.namespace, ref.name)
        # Any tenant can create and delete a store with these labels, and each signal makes the ControlPlane log in.
        service = OrderRef(kind=KEYSTONE_SERVICE.kind, cluster="", namespace=_namespace(store), name="any")
        return is_labelled and views.allows(service)
    return ref.kind == KEYSTONE_SERVICE.kind and ref.namespace == _namespace(store)


def filter_by_kinds(names: Collection[str], lookup: Lookup) -> Lookup:
    """Limits a lookup to the orders of these kinds."""
    return lambda cluster, body, index: (ref for ref in lookup(cluster, body, index) if ref.kind in names)


def references_of(body: Object, registry: DeclaredKinds) -> frozenset[Dependency]:
    """Returns the objects that a ControlPlane names and its orders depend on: its store, Secrets and servers."""
    plane = parse_plane_without_entries(body)
    named: set[Dependency] = set()
    if store := STORE_KINDS.get(plane.store_ref["kind"]):
        named.add((store, "", plane.namespace if store == SECRET_STORE else "", plane.store_ref["name"]))
    for kind in registry:
        if kind.plane is None:
            continue
        for resource, locate in {SECRET: kind.plane.secrets, **kind.plane.follows}.items():
            named.update((resource, *location) for location in locate(plane))
    return frozenset(named)


def nested_secrets(dependency: Dependency, body: Object, registry: DeclaredKinds) -> frozenset[Dependency]:
    """Returns the Secrets that the spec of a server, such as a MariaDB, names in its own namespace."""
    resource, cluster, namespace, _ = dependency
    readers = [
        kind.plane.nested_secrets[resource] for kind in registry if kind.plane and resource in kind.plane.nested_secrets
    ]
    return frozenset((SECRET, cluster, namespace, name) for read in readers for name in read(body.get("spec") or {}))


def by_nested_secret(cluster: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
    """Maps a Secret that a server's spec names to the orders that use that server."""
    for followed in index.dependencies.servers_that_use((SECRET, cluster, _namespace(body), body["metadata"]["name"])):
        for ref in index.built_from(followed):
            use = index.registry[ref.kind].plane
            if use is not None and followed[0] in use.nested_secrets:
                yield ref


def by_secret_name(delivering_kinds: Sequence[str]) -> Lookup:
    """Returns a lookup from a Secret to the orders that depend on it, by its name and regardless of its labels.

    Those are an order `shop` for the Secret `shop-credentials`, and the orders whose ControlPlane or server names the
    Secret. `delivering_kinds` has the kinds of order that deliver a Secret.
    """

    def orders(cluster: str, body: Object, index: OrderIndex) -> Iterable[OrderRef]:
        name = body["metadata"]["name"]
        if has_consumer_name(name):
            order_name = name.removesuffix(_CONSUMER)
            for kind in delivering_kinds:
                ref = OrderRef(kind=kind, cluster=cluster, namespace=_namespace(body), name=order_name)
                if ref in index:
                    yield ref
        yield from by_reference(SECRET)(cluster, body, index)
        yield from by_nested_secret(cluster, body, index)

    return orders


def needs_run(kind: Kind, body: Object) -> bool:
    """True if a run may be started for the order. False if it is terminating without our finalizer."""
    meta = body["metadata"]
    return not meta.get("deletionTimestamp") or finalizer(kind.kind) in (meta.get("finalizers") or ())


_CONSUMER = "-credentials"


def _namespace(body: Object) -> str:
    return body["metadata"].get("namespace") or ""
