"""Determines which orders an edit of a ControlPlane changes.

An order's view of its plane is the part that its reconciliation reads: pause, consent, gates, the entry of its own
namespace, and the shared fields that its kind uses. The order is signalled if its view differs. A field that
`ControlPlane` gains counts for every kind whose `PlaneRequirements` does not ignore it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.api.controlplane import ControlPlane, parse_plane, with_namespace_lists
from workflows.api.plane_spec import NamespaceAssignment
from workflows.api.prefixes import matching_entry_names
from workflows.api.tenant_store import MISSING_STORES
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.gates import check_admin_credential
from workflows.reconcile.order import OrderRef


class PlaneViews:
    """Computes, for one version of a plane, a digest of the part that each order reads: the order's *view*."""

    def __init__(self, body: Object, registry: Registry) -> None:
        whole = parse_plane(body).lean()
        self.plane = plane = with_namespace_lists(whole, (), ())
        self._registry = registry
        self._allowed = frozenset(whole.spec.korc.service_registrations.allowed_namespaces)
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
            return [shared]
        unread = {"retain_projects", "quotas", "project_quotas"}
        if kind.plane is None or not kind.plane.reads_roles:
            unread |= {"allowed_roles", "allowed_groups"}
        facts: list[object] = [shared, entry.model_dump(exclude=unread)]
        if kind.plane is None or not kind.plane.manages_projects:
            return facts
        # Add only the fields that are set, so that a release with a new field does not signal every project.
        if services := entry.quota_services:
            facts += [entry.quotas.by_service, plane.spec.quota_endpoints.model_dump(include=services)]
        if further := entry.model_dump(include={"retain_projects", "project_quotas"}):
            facts.append(further)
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
