"""What the index knows about ControlPlanes."""

import asyncio
import logging
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from itertools import chain
from typing import Any

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_ROLE, SECRET_STORE, STORE_KINDS, Kind
from activities.api.orders import gates
from activities.api.orders.declaration import DeclaredKinds, OrderKind
from activities.api.orders.gates import check_admin_credential
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane, parse_plane, with_namespace_lists
from activities.api.planes.openbao import MISSING_STORES, TENANT_STORE
from activities.api.planes.plane_spec import NamespaceAssignment
from activities.api.planes.prefixes import matching_entry_names
from activities.api.steps.decision import parse_child
from activities.clients.kube.cluster import Object
from activities.kinds.controlplane import eligibility, manifests, probe
from watcher import changes

_log = logging.getLogger(__name__)


# -- dependencies ------------------------------------------------------------------------------------------------------
# Tracks the objects that ControlPlanes depend on, so that a change to one can be mapped to orders.
#
# There are two levels. A ControlPlane refers to a secret store, to Secrets, and to *servers* such as a MariaDB or a
# RabbitmqCluster. A server can refer to further Secrets, such as its TLS certificate.

Plane = tuple[str, str]
"""Namespace and name of a ControlPlane, which is always on the management cluster."""

Place = tuple[str, str]
"""A cluster's name and a namespace there."""


Dependency = tuple[Kind, str, str, str]
"""Kind, cluster, namespace and name of an object that a ControlPlane or a server refers to."""


class Dependencies:
    """Stores what each ControlPlane and server refers to, and where each ControlPlane runs its Keystone."""

    def __init__(self) -> None:
        self.changed = asyncio.Event()
        """Is set when the result of `all` may have changed."""
        self._keystones: dict[Plane, Place] = {}
        self._of_plane: dict[Plane, frozenset[Dependency]] = {}
        self._of_server: dict[Dependency, frozenset[Dependency]] = {}

    def __contains__(self, dependency: Dependency) -> bool:
        return any(dependency in group for group in chain(self._of_plane.values(), self._of_server.values()))

    def all(self) -> frozenset[Dependency]:
        return frozenset[Dependency]().union(*self._of_plane.values(), *self._of_server.values())

    def of_plane(self, plane: Plane, *, skip: Collection[Kind]) -> Iterator[Dependency]:
        """Yields a ControlPlane's dependencies on both levels, without servers of the kinds `skip` or their Secrets."""
        for dependency in self._of_plane.get(plane, ()):
            kind, _, _, _ = dependency
            if kind not in skip:
                yield dependency
                yield from self._of_server.get(dependency, ())

    def planes_that_use(self, dependency: Dependency) -> list[Plane]:
        """Returns the ControlPlanes that refer to the object directly."""
        return [plane for plane, dependencies in self._of_plane.items() if dependency in dependencies]

    def servers_that_use(self, secret: Dependency) -> list[Dependency]:
        return [server for server, secrets in self._of_server.items() if secret in secrets]

    def planes_with_keystone_on(self, cluster: str) -> list[Plane]:
        return [plane for plane, (where, _) in self._keystones.items() if where == cluster]

    def keystone_cluster(self, plane: Plane) -> str:
        """Returns the cluster of a ControlPlane's Keystone. It is empty for the management cluster, or if unknown."""
        cluster, _ = self._keystones.get(plane, ("", ""))
        return cluster

    def has_keystone(self, cluster: str, namespace: str) -> bool:
        """True if some ControlPlane has its Keystone in this namespace.

        The MariaDB for that ControlPlane's orders is there too.
        """
        return (cluster, namespace) in self._keystones.values()

    def record_keystone(self, plane: Plane, keystone: Place | None) -> None:
        """Records cluster and namespace of a ControlPlane's Keystone. None removes the record."""
        self._keystones.pop(plane, None)
        if keystone is not None:
            self._keystones[plane] = keystone

    def record_plane(self, plane: Plane, references: frozenset[Dependency]) -> None:
        """Records the objects that a ControlPlane names."""
        self._of_plane[plane] = references
        if not references:
            del self._of_plane[plane]
        self.changed.set()

    def record_server(self, server: Dependency, secrets: frozenset[Dependency]) -> None:
        """Records the Secrets that the spec of a server, such as a MariaDB, names."""
        if secrets == self._of_server.get(server, frozenset()):
            return
        self._of_server[server] = secrets
        if not secrets:
            del self._of_server[server]
        self.changed.set()


# -- edits -------------------------------------------------------------------------------------------------------------
# Determines which orders an edit of a ControlPlane changes.
#
# An order's view of its plane is the part that its reconciliation reads: pause, consent, gates, the entry of its own
# namespace, and the shared fields that its kind uses. The order is signalled if its view differs. A field that
# `ControlPlane` gains counts for every kind whose `PlaneRequirements` does not ignore it.


class PlaneViews:
    """Computes, for one version of a plane, a digest of the part that each order reads: the order's *view*."""

    def __init__(self, body: Object, registry: DeclaredKinds) -> None:
        whole = parse_plane(body).lean()
        self.plane = plane = with_namespace_lists(whole, (), ())
        self._registry = registry
        self._allowed = frozenset(whole.spec.korc.service_registrations.allowed_namespaces)
        self.dated_entries = [entry for entry in whole.spec.namespace_assignments if entry.expires_at]
        self._entries: dict[str, list[NamespaceAssignment]] = {}
        for entry in whole.spec.namespace_assignments:
            self._entries.setdefault(entry.namespace, []).append(entry)
        self._life = (plane.metadata.uid, plane.metadata.deletion_timestamp is None, plane.paused)
        login = changes.probed_login(body).partition(f" {MISSING_STORES}")[0]
        self._shared = {
            (kind.name, remote): changes.digest(_shared_spec_digest(plane, kind, login, remote=remote))
            for kind in registry
            for remote in (False, True)
        }
        self._without_entries = (self._life, self._shared, plane.spec, plane.invalid)
        self._views: dict[tuple[str, str, str], bytes] = {}

    def view(self, ref: OrderRef) -> bytes:
        """Returns a digest of the part of the plane that this order reads."""
        key = ref.kind, ref.cluster, ref.namespace
        if key not in self._views:
            self._views[key] = changes.digest([self._life, self._order_facts(ref)])
        return self._views[key]

    def allows(self, ref: OrderRef) -> bool:
        """True if the plane allows the order's namespace, so that the order is not frozen."""
        entries, allowed = self._namespace_entries(ref.namespace)
        plane = with_namespace_lists(self.plane, entries, allowed)
        return self._registry[ref.kind].check_assignment(ref, plane.key, plane) is None

    def assignment(self, ref: OrderRef) -> NamespaceAssignment | None:
        """Returns the entry that applies to the order's namespace."""
        plane = with_namespace_lists(self.plane, *self._namespace_entries(ref.namespace))
        return plane.assignment(ref.namespace, ref.cluster)

    def changed(self, before: PlaneViews, orders: Iterable[OrderRef]) -> frozenset[OrderRef]:
        """Returns those of the `orders` whose view of this version of the plane differs from their view of `before`."""
        if self._without_entries == before._without_entries:
            # At most the namespace lists have changed. Filter the orders by their entries in those lists first, which
            # is cheaper than building each order's view.
            orders = (
                ref
                for ref in orders
                if self._namespace_entries(ref.namespace) != before._namespace_entries(ref.namespace)
            )
        return frozenset(ref for ref in orders if self.view(ref) != before.view(ref))

    def _namespace_entries(self, namespace: str) -> tuple[list[NamespaceAssignment], frozenset[str]]:
        names = matching_entry_names(namespace, self.plane.namespace)
        return [entry for name in names for entry in self._entries.get(name, ())], self._allowed & {namespace}

    def _order_facts(self, ref: OrderRef) -> object:
        kind = self._registry[ref.kind]
        entries, allowed = self._namespace_entries(ref.namespace)
        plane = with_namespace_lists(self.plane, entries, allowed)
        # A frozen order reports only why its namespace is not allowed, so other edits of the
        # ControlPlane do not affect it.
        if refusal := kind.check_assignment(ref, plane.key, plane):
            return refusal.message
        shared: object = self._shared[ref.kind, ref.cluster != self.plane.keystone_cluster]
        # Only the worker knows whether the order is new, so an unknown key counts for every order.
        if refusal := kind.check_assignment(ref, plane.key, plane.as_for_new_order()):
            shared = [shared, refusal.message]
        entry = plane.assignment(ref.namespace, ref.cluster)
        # If the order would be allowed even without a namespace assignment, edits of that assignment do not affect it.
        needs_entry = kind.check_assignment(ref, plane.key, with_namespace_lists(plane, (), allowed)) is not None
        if entry is None or not needs_entry:
            is_retaining = entry and entry.retain_projects and kind.plane and kind.plane.retains_projects
            view = [shared, "retainProjects"] if is_retaining else [shared]
            return [*view, entry.expires_at] if entry and entry.expires_at else view
        unread = {"retain_projects", "quotas", "project_quotas", "quota_class", "class_quotas", "project_tags"}
        if kind.plane is None or not kind.plane.reads_roles:
            unread |= {"allowed_roles", "allowed_groups", "allowed_user_domains"}
        facts: list[object] = [shared, entry.model_dump(exclude=unread)]
        if kind.plane is None or not kind.plane.manages_projects:
            return facts
        # Add only the fields that are set, so that a release with a new field does not signal every project.
        if services := entry.quota_services:
            facts += [entry.shared_quotas.by_service, plane.spec.quota_endpoints.model_dump(include=services)]
        if plane.spec.quota_endpoints.by_service:
            # The order's message says whether a project that is in use is retained.
            facts.append("usage")
        if further := entry.model_dump(include={"retain_projects", "project_quotas", "project_tags"}):
            facts.append(further)
        if entry.lacks_class:
            facts.append(entry.quota_class)
        return facts


def _shared_spec_digest(plane: ControlPlane, kind: OrderKind, login: str, *, remote: bool) -> object:
    """Returns the part of a plane that every order of this kind reads: fields of its spec, and the gates' result.

    login   the text that names the plane's admin login, or ""
    remote  the orders are on another cluster than the plane's Keystone
    """
    if kind.plane is None:
        return None
    # The URLs for quotas count only for the orders that have quotas, and unknown keys for those that they can freeze.
    excluded: dict[str, Any] = {"quota_endpoints": True, "korc": {"service_registrations": {"unknown_keys"}}}
    spec: dict[str, Any] = plane.spec.model_dump(exclude=excluded)
    # Drop the other services, because they only affect which namespaces are allowed, which is compared separately.
    spec["services"] = {"keystone": spec["services"]["keystone"]}
    ignored = kind.plane.ignored_fields
    if not remote:
        ignored += kind.plane.remote_only_fields
    for path in ignored:
        *parents, field = path.split(".")
        part = spec
        for parent in parents:
            part = part[parent]
        del part[field]
    # Include the admin credential, so that replacing it signals the orders even if the spec and gates are unchanged.
    if login and check_admin_credential in kind.plane.gates:
        return [spec, kind.check_gates(plane), login]
    return [spec, kind.check_gates(plane)]


# -- health ------------------------------------------------------------------------------------------------------------
# Finds the faults of ControlPlanes that no order reports, from the events of the streams. It sends no requests.
#
# Ready orders do not notice that K-ORC has stopped, that a secret store fails, or that their ControlPlane is no longer
# managed. The ControlPlane's own status stays Ready too, so only the metrics of this module can raise an alert.


class PlaneHealth:
    """Tracks unserved ControlPlanes, unanswered probes and failing stores. `planes` are the indexed ControlPlanes."""

    def __init__(self, registry: DeclaredKinds, planes: Mapping[Plane, PlaneViews]) -> None:
        self._registry = registry
        self._planes = planes
        self._served: set[Plane] = set()
        self._unserved: set[Plane] = set()
        self._unanswered: dict[tuple[str, str], tuple[Plane, datetime]] = {}
        self._failing_stores: set[tuple[str, str, str]] = set()

    def record(self, kind: Kind, key: tuple[str, str], body: Object | None) -> None:
        """Records an object of the management cluster. `body` is None if the object is gone."""
        if kind == CONTROL_PLANE:
            self._record_plane(key, body)
        elif kind == KORC_ROLE:
            self._record_role(key, body)
        elif kind.kind in STORE_KINDS:
            self._record_store((kind.kind, *key), body)

    def unserved_planes(self) -> int:
        """Counts the ControlPlanes that c5c3-orders has reconciled, and that are outside the served namespaces."""
        return len(self._unserved)

    def oldest_unanswered_probe(self) -> float:
        """Returns for how many seconds K-ORC has not answered the probe of a served, unpaused ControlPlane, or zero."""
        probed = {key for key, views in self._planes.items() if key in self._served and not views.plane.paused}
        now = datetime.now(UTC)
        oldest = min([now, *(since for plane, since in self._unanswered.values() if plane in probed)])
        return (now - oldest).total_seconds()

    def unready_stores(self) -> int:
        """Counts the ControlPlanes' secret stores that External Secrets reports as not Ready.

        The copies in tenants' namespaces are left out, because a tenant can break those.
        """
        stores = set()
        for (namespace, _), views in self._planes.items():
            ref = views.plane.store_ref
            if ref["kind"] == SECRET_STORE.kind:
                stores.add((SECRET_STORE.kind, namespace, ref["name"]))
            else:
                stores.add((ref["kind"], "", ref["name"]))
                # External Secrets never validates a ClusterSecretStore that authenticates as each namespace. It does
                # validate the default store, which `setup-eso-tenant` creates along with the ServiceAccount.
                stores.add((SECRET_STORE.kind, namespace, TENANT_STORE))
        return len(stores & self._failing_stores)

    def _record_plane(self, key: Plane, body: Object | None) -> None:
        was_unserved = key in self._unserved
        self._served.discard(key)
        self._unserved.discard(key)
        if body is None or not changes.not_deleted(body):
            return
        if CONTROL_PLANE.kind in self._registry.resources and self._registry.manages(CONTROL_PLANE.kind, body):
            self._served.add(key)
        elif eligibility.has_our_status(body):
            self._unserved.add(key)
            if not was_unserved:
                namespace, name = key
                text = "ControlPlane %s/%s %s. To fix this, %s"
                _log.warning(text, namespace, name, eligibility.UNSERVED, gates.manage_namespace_hint(namespace))

    def _record_role(self, key: tuple[str, str], body: Object | None) -> None:
        self._unanswered.pop(key, None)
        # Check the label before parsing, because almost all Roles belong to orders.
        plane_name = (body["metadata"].get("labels") or {}).get(manifests.NAME_LABEL) if body else None
        if body is None or not plane_name:
            return
        if since := probe.unanswered_since(parse_child(KORC_ROLE, body)):
            # Use the probe's own namespace, because a tenant can write any label.
            namespace, _ = key
            self._unanswered[key] = (namespace, plane_name), since

    def _record_store(self, store: tuple[str, str, str], body: Object | None) -> None:
        self._failing_stores.discard(store)
        conditions = changes.raw_conditions(body) if body else ()
        if any(condition.get("type") == "Ready" and condition.get("status") == "False" for condition in conditions):
            self._failing_stores.add(store)
