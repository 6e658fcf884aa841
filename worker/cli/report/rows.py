"""Builds the rows of `report` from the audit's inventory and the claims. Orders prove nothing about ownership."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Literal

from pydantic import Field

from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS, PREFIX
from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import Model
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.identity import OrderRef, holder_of
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import NamespaceAssignment
from activities.api.planes.prefixes import matching_entry_names
from activities.api.specs.mariadbdatabase import default_schema_name
from activities.clients.kube.cluster import Object
from activities.keystone import korc, projects
from activities.keystone.children import adoption, ids
from activities.kinds.mariadbdatabase.manifests import SCHEMA_NAME, claim_of
from activities.kinds.rabbitmqvhost.topology import RETAINED_VHOST
from worker.cli.arguments import MANAGEMENT
from worker.cli.audit.inventory import Inventory, OwnedChild
from worker.cli.cluster.orders import Order


class Usage(Model):
    """One quota. A limit of -1 is unlimited."""

    used: int
    limit: int

    @property
    def is_exceeded(self) -> bool:
        return 0 <= self.limit < self.used


class Row(Model):
    """A project, schema or vhost, or an assignment that has none.

    name       None for a schema whose claim does not show its name
    state      active, existing, retained, revoked, deleting, orphaned, missing, unused, or unknown
    ownership  `tag` if only a tag, which an administrator can set, names the namespace
    quotas     by service and key. None for a service that could not be read
    exceeded   each SERVICE.KEY whose usage is above its limit
    people     like `groups`, each ordered role as NAME@DOMAIN=ROLE. None if the roles could not be listed
    claim      the Lease that reserves the name of a schema or vhost
    """

    control_plane: str
    namespace: str
    cluster: str
    type: Literal["project", "schema", "vhost", "assignment"]
    name: str | None = ""
    id: str = ""
    state: str
    ownership: Literal["children", "claim", "tag", "assignment"]
    quota_class: str = ""
    quotas: dict[str, dict[str, Usage] | None] = Field(default_factory=dict)
    exceeded: tuple[str, ...] = ()
    people: tuple[str, ...] | None = ()
    groups: tuple[str, ...] | None = ()
    tags: tuple[str, ...] | None = ()
    expires_at: datetime | None = None
    claim: str = Field("", exclude=True)

    @property
    def place(self) -> tuple[str, str]:
        return self.namespace, "" if self.cluster == MANAGEMENT else self.cluster


def project_children(inventory: Inventory, registry: DeclaredKinds) -> Iterator[OwnedChild]:
    """Yields the child by which each order has its project, once that has an ID."""
    for owned in inventory.children:
        if owned.child.kind != kinds.KORC_PROJECT or not project_id(owned.child):
            continue
        if owned.child.metadata.name == registry[owned.ref.kind].marks(owned.ref, "").prefix + "project":
            yield owned


def project_id(child: Child) -> str:
    return ids.recorded_id(child) or child.status.id


class RowBuilder:
    """Builds the rows that need no request to OpenStack."""

    def __init__(self, inventory: Inventory, registry: DeclaredKinds, now: datetime) -> None:
        self._inventory = inventory
        self._registry = registry
        self._now = now
        self._planes: dict[str, list[ControlPlane]] = defaultdict(list)
        self._entries: dict[tuple[str, str, str], NamespaceAssignment] = {}
        for plane in inventory.planes:
            self._planes[plane.namespace].append(plane)
            for entry in plane.spec.namespace_assignments:
                self._entries.setdefault((plane.key, *entry.place), entry)

    def projects(self) -> Iterator[Row]:
        subjects = self._subjects()
        knows_roles = self._inventory.has_all(
            kinds.KORC_ROLE_ASSIGNMENT, kinds.KORC_ROLE, kinds.KORC_USER, kinds.KORC_KEYSTONE_GROUP, kinds.KORC_DOMAIN
        )
        for owned in project_children(self._inventory, self._registry):
            child, meta = owned.child, owned.child.metadata
            if not (plane := self._plane_of(meta.namespace, owned.ref, owned.order)):
                continue
            is_existing = projects.is_import(child)
            people, groups = (tuple(sorted(subjects[meta.namespace, meta.name, noun])) for noun in ("user", "group"))
            yield self._row(
                plane,
                owned.ref,
                type="project",
                name=child.status.resource.get("name", "") if is_existing else adoption.name_of(child),
                id=project_id(child),
                state=self._state(plane, owned.ref, owned.order, "existing" if is_existing else "active"),
                ownership="children",
                people=people if knows_roles else None,
                groups=groups if knows_roles else None,
                tags=None,
            )

    def retained_project(self, plane: ControlPlane, project: Mapping[str, Any]) -> Row | None:
        """Returns the row for a project in Keystone that no child stands for, if an order has created it."""
        tags = project.get("tags") or ()
        if not any(map(adoption.is_order_tag, tags)) and not projects.tagged_owner(tags):
            return None
        namespace, _, cluster = projects.tagged_owner(tags).partition("@")
        owner = OrderRef(kind="", cluster=cluster, namespace=namespace, name="")
        return self._row(
            plane, owner, type="project", name=project["name"], id=project["id"], state="retained", ownership="tag"
        )

    def claimed(self, leases: Iterable[Object]) -> Iterator[Row]:
        """Yields the schemas and vhosts that the Leases beside the ControlPlanes stand for."""
        vhosts: dict[tuple[str, str], Row] = {}
        for lease in leases:
            meta = lease["metadata"]
            labels, holder = meta.get("labels") or {}, holder_of(lease)
            if holder is None or holder.kind not in (kinds.MARIADB_DATABASE.kind, kinds.RABBITMQ_VHOST.kind):
                continue
            labelled = self._registry.labelled_order(labels)
            order = self._inventory.by_labels.get(labelled) if labelled else None
            ref = self._inventory.refs[order.ref] if order else holder
            if not (plane := self._plane_of(meta["namespace"], ref, order)):
                continue
            state = self._state(plane, ref, order, "active") if labelled else "retained"
            fields = {"state": state, "ownership": "claim", "claim": meta["name"]}
            if ref.kind == kinds.MARIADB_DATABASE.kind:
                if meta["name"].startswith("c5c3-claim-") and labels.get(CLAIMS) != PREFIX:
                    yield self._row(plane, ref, type="schema", name=self._schema_name(lease, ref, order), **fields)
            elif labelled and labels.get(CLAIMS) == PREFIX:
                name = self._registry[ref.kind].marks(labelled, "").prefix.removesuffix("-vhost-")
                vhosts[plane.namespace, name] = self._row(plane, ref, type="vhost", name=name, **fields)
            elif RETAINED_VHOST in labels:
                # This record stays while a later order uses the vhost again.
                name = meta["name"].removeprefix("c5c3-vhost-").rpartition("-")[0]
                vhosts.setdefault((plane.namespace, name), self._row(plane, ref, type="vhost", name=name, **fields))
        yield from vhosts.values()

    def unused_assignments(self, planes: Iterable[ControlPlane], rows: Iterable[Row], *, is_certain: bool) -> list[Row]:
        """Returns a row for each assignment that applies to none of the rows."""
        by_key = {plane.key: plane for plane in planes}
        places = {(row.control_plane, *row.place) for row in rows if row.ownership != "tag"}
        used = {(key, *entry.place) for key, *place in places if (entry := self._entry(by_key[key], *place))}
        unused = []
        for (key, namespace, cluster), entry in self._entries.items():
            if key in by_key and (key, namespace, cluster) not in used:
                ref = OrderRef(kind="", cluster=cluster, namespace=namespace, name="")
                is_revoked = entry.has_expired(self._now) or self._is_revoked(by_key[key], ref)
                state = "revoked" if is_revoked else "unused" if is_certain else "unknown"
                unused.append(self._row(by_key[key], ref, type="assignment", state=state, ownership="assignment"))
        return unused

    def _row(self, plane: ControlPlane, owner: OrderRef, **fields: Any) -> Row:
        entry = self._entry(plane, owner.namespace, owner.cluster) if fields["state"] != "retained" else None
        has_class = entry and (fields["type"], fields["state"]) != ("project", "existing") and "claim" not in fields
        return Row(
            control_plane=plane.key,
            namespace=owner.namespace,
            cluster=owner.cluster or (MANAGEMENT if owner.namespace else ""),
            quota_class=entry.quota_class if entry and has_class else "",
            expires_at=entry.expires_at if entry else None,
            **fields,
        )

    def _entry(self, plane: ControlPlane, namespace: str, cluster: str) -> NamespaceAssignment | None:
        """Like `ControlPlane.assignment`, which searches all entries."""
        names = (namespace, *matching_entry_names(namespace, plane.namespace))
        return next(filter(None, (self._entries.get((plane.key, name, cluster)) for name in names)), None)

    def _plane_of(self, namespace: str, ref: OrderRef, order: Order | None) -> ControlPlane | None:
        """Returns the ControlPlane of a child in this namespace. The child does not name it."""
        named = order.control_plane if order else ""
        planes = self._planes.get(namespace, ())
        return min(
            planes,
            key=lambda plane: (plane.key != named, not self._entry(plane, ref.namespace, ref.cluster)),
            default=None,
        )

    def _state(self, plane: ControlPlane, ref: OrderRef, order: Order | None, usual: str) -> str:
        if self._is_revoked(plane, ref):
            return "revoked"
        if order is None:
            is_unread = any(failure.cluster == (ref.cluster or MANAGEMENT) for failure in self._inventory.failed_lists)
            return "unknown" if is_unread else "orphaned"
        return "deleting" if order.deleting else usual

    def _is_revoked(self, plane: ControlPlane, ref: OrderRef) -> bool:
        requests = self._inventory.revoke_requests
        found = (requests.get((plane.namespace, name, ref.namespace)) for name in (ref.cluster, ref.labelled_cluster))
        return any(request and request.is_closed for request in found)

    def _schema_name(self, lease: Object, ref: OrderRef, order: Order | None) -> str | None:
        """Returns the name whose hash the claim has: the recorded one, the order's, or the default for the order."""
        meta = lease["metadata"]
        names = (
            (meta.get("annotations") or {}).get(SCHEMA_NAME),
            order.spec.get("databaseName") if order else None,
            default_schema_name(ref.name),
        )
        for plane in self._planes[meta["namespace"]]:
            server = (
                plane.keystone_cluster,
                plane.keystone_namespace,
                plane.database.cluster_ref.name if plane.database else "",
            )
            for name in names:
                if isinstance(name, str) and claim_of(plane.key, *server, name) == meta["name"]:
                    return name
        return None

    def _subjects(self) -> defaultdict[tuple[str, str, str], set[str]]:
        """Returns the ordered roles of people and groups, by the project's child and `user` or `group`."""
        children = [owned.child for owned in self._inventory.children]
        filters = {(child.metadata.namespace, child.metadata.name): korc.import_filter(child) for child in children}
        found = defaultdict[tuple[str, str, str], set[str]](set)
        for child in children:
            declared, namespace = korc.declared_resource(child), child.metadata.namespace
            noun = "user" if korc.names_person(declared) else "group"
            if child.kind != kinds.KORC_ROLE_ASSIGNMENT or f"{noun}Ref" not in declared or child.deleting:
                continue
            role, subject = (filters.get((namespace, declared[field]), {}) for field in ("roleRef", f"{noun}Ref"))
            domain = filters.get((namespace, subject.get("domainRef", "")), {})
            text = f"{subject.get('name', '?')}@{domain.get('name', '?')}={role.get('name', '?')}"
            found[namespace, declared.get("projectRef", ""), noun].add(text)
        return found
