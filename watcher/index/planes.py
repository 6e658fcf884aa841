"""Determines which orders an edit of a ControlPlane changes.

An order's view of its plane is the part that its reconciliation reads: pause, consent, gates, the entry of its own
namespace, and the shared fields that its kind uses. The order is signalled if its view differs. A field that
`ControlPlane` gains counts for every kind whose `PlaneUse` does not ignore it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.api.controlplane import ControlPlane, narrowed
from workflows.api.plane_spec import NamespaceAssignment
from workflows.api.tenant_store import MISSING_STORES
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.gates import admin_credential
from workflows.reconcile.order import OrderRef


class PlaneViews:
    """One version of a plane. Raises ValueError if the plane is malformed."""

    def __init__(self, found: Object, registry: Registry) -> None:
        whole = ControlPlane.model_validate(found).lean()
        self.plane = plane = narrowed(whole, (), ())
        self._registry = registry
        self._allowed = frozenset(whole.spec.korc.service_registrations.allowed_namespaces)
        self._entries: dict[str, list[Object]] = {}
        for entry in (found.get("spec") or {}).get("namespaceAssignments") or ():
            self._entries.setdefault(entry["namespace"], []).append(entry)
        self._life = (plane.metadata.uid, plane.metadata.deletion_timestamp is None, plane.paused)
        login = changes.probed_login(found).partition(f" {MISSING_STORES}")[0]
        self._shared = {
            (kind.name, remote): changes.digest(_shared(plane, kind, login, remote=remote))
            for kind in registry
            for remote in (False, True)
        }
        self._views: dict[tuple[str, str, str], bytes] = {}

    def view(self, ref: OrderRef) -> bytes:
        """A digest of the order's view."""
        key = ref.kind, ref.cluster, ref.namespace
        if key not in self._views:
            self._views[key] = changes.digest([self._life, self._consented(ref)])
        return self._views[key]

    def changed(self, before: PlaneViews, orders: Iterable[OrderRef]) -> frozenset[OrderRef]:
        """The orders whose view differs from the earlier version's."""
        if (self._life, self._shared, self.plane.spec) == (before._life, before._shared, before.plane.spec):
            orders = (ref for ref in orders if self._listed(ref.namespace) != before._listed(ref.namespace))
        return frozenset(ref for ref in orders if self.view(ref) != before.view(ref))

    def _listed(self, namespace: str) -> tuple[list[Object], frozenset[str]]:
        return self._entries.get(namespace, []), self._allowed & {namespace}

    def _consented(self, ref: OrderRef) -> object:
        kind = self._registry[ref.kind]
        entries, allowed = self._listed(ref.namespace)
        plane = narrowed(self.plane, map(NamespaceAssignment.model_validate, entries), allowed)
        if refusal := kind.consent(ref, plane.key, plane):
            return refusal.message
        shared = self._shared[ref.kind, ref.cluster != self.plane.keystone_cluster]
        entry = plane.assignment(ref.namespace, ref.cluster)
        needs_entry = kind.consent(ref, plane.key, narrowed(plane, (), allowed)) is not None
        if entry is None or not needs_entry:
            return [shared]
        reads_roles = kind.plane is not None and kind.plane.reads_roles
        return [shared, entry.model_dump(exclude=None if reads_roles else {"allowed_roles", "allowed_groups"})]


def _shared(plane: ControlPlane, kind: OrderKind, login: str, *, remote: bool) -> object:
    """The gates and fields that a kind reads. A `remote` order is not on Keystone's cluster."""
    if kind.plane is None:
        return None
    spec: dict[str, Any] = plane.spec.model_dump()
    spec["services"] = {"keystone": spec["services"]["keystone"]}  # the other services only affect the consent
    for path in kind.plane.ignores if remote else (*kind.plane.ignores, *kind.plane.remote_only):
        *parents, field = path.split(".")
        part = spec
        for parent in parents:
            part = part[parent]
        del part[field]
    if login and admin_credential in kind.plane.gates:
        return [spec, kind.gate(plane), login]
    return [spec, kind.gate(plane)]
