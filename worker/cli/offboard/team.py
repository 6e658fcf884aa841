"""Finds a team's projects in the audit's inventory and in Keystone, and decides which of them may be deleted."""

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from activities.api.children.model import Child
from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import Model
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.clients.kube.cluster import Object
from activities.keystone import projects
from activities.keystone.lookups.existence import PROBE
from worker.cli.audit.inventory import Inventory, OwnedChild
from worker.cli.keystone.lists import Row
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.report.rows import project_children, project_id

_RECORD = "c5c3.io/offboarding"
"""Annotation of a revocation's Lease: a `Record` as JSON."""


class Record(Model):
    """What a later run needs once the orders are gone.

    namespace_uid  that of the namespace on the management cluster when the offboarding began
    projects       the IDs of the projects that the team's KeystoneProjects have created
    """

    namespace_uid: str = ""
    projects: frozenset[str] = frozenset()

    @classmethod
    def of(cls, lease: Object | None) -> Record | None:
        text = ((lease or {}).get("metadata", {}).get("annotations") or {}).get(_RECORD)
        return cls.model_validate_json(text) if text else None

    @property
    def as_patch(self) -> Object:
        return {"metadata": {"annotations": {_RECORD: self.model_dump_json(by_alias=True)}}}


class ManualRole(NamedTuple):
    """A role on a project that no order has granted. `noun` is `user` or `group`."""

    project_id: str
    noun: str
    subject: Row
    role: Row
    is_inherited: bool

    def __str__(self) -> str:
        return f"role {self.role.get('name')!r} of {self.noun} {self.subject.get('name')!r}"

    @property
    def removal(self) -> str:
        options = ["--project", self.project_id, f"--{self.noun}", self.subject["id"]]
        return shlex.join(
            ["openstack", "role", "remove", *options, *["--inherited"] * self.is_inherited, self.role["id"]]
        )


@dataclass(frozen=True)
class TeamProject:
    """A project that the team has created, or whose tag says so.

    obstacle  why it is never deleted. Empty if it may be
    """

    id: str
    name: str
    plane: ControlPlane
    obstacle: str = ""
    manual_roles: tuple[ManualRole, ...] = ()
    usage: str = ""

    def __str__(self) -> str:
        return f"project {self.name!r} ({self.id})"

    def why_kept(self, named: Collection[str]) -> str:
        """Returns why the project stays, or an empty string. `named` are the IDs that the administrator has named."""
        if self.obstacle or not self.manual_roles or self.id in named:
            return self.obstacle
        return f"it has a manually granted role. To delete it anyway, add --project {self.id}"


@dataclass(frozen=True)
class Team:
    """One namespace, as the children in the namespace of some ControlPlanes show it.

    clusters  all names of the namespace's cluster
    """

    namespace: str
    clusters: frozenset[str]
    planes: Sequence[ControlPlane]
    inventory: Inventory
    registry: DeclaredKinds

    def is_own(self, owned: OwnedChild) -> bool:
        is_beside = owned.child.metadata.namespace == self.planes[0].namespace
        return is_beside and self.includes(owned.ref.namespace, owned.ref.cluster)

    @property
    def children(self) -> list[OwnedChild]:
        """The K-ORC Projects by which its orders have their projects."""
        return list(filter(self.is_own, project_children(self.inventory, self.registry)))

    @property
    def created_ids(self) -> frozenset[str]:
        return frozenset(
            project_id(owned.child)
            for owned in self.children
            if owned.ref.kind == kinds.KEYSTONE_PROJECT.kind and not projects.is_import(owned.child)
        )

    @property
    def unretained(self) -> list[OwnedChild]:
        """The children whose deletion could still delete a project."""
        managed = (owned for owned in self.children if not projects.is_import(owned.child))
        return [owned for owned in managed if projects.RETENTION_RECORD not in owned.child.metadata.annotations]

    @property
    def owner_tags(self) -> list[str]:
        refs = (OrderRef(kind="", cluster=each, namespace=self.namespace, name="") for each in sorted(self.clusters))
        return [projects.owner_tag(ref) for ref in refs]

    def plane_of(self, owned: OwnedChild | None) -> ControlPlane:
        named = owned.order.control_plane if owned and owned.order else ""
        return min(self.planes, key=lambda plane: plane.key != named)

    def project(self, row: Row, recorded: Collection[str], roles: Sequence[Row]) -> TeamProject:
        """Returns the project of this row of Keystone. `roles` are its role assignments, with names."""
        own = [owned for owned in self.children if project_id(owned.child) == row["id"]]
        found = TeamProject(row["id"], row["name"], self.plane_of(next(iter(own), None)))
        return replace(
            found, obstacle=self._obstacle(row, own, recorded), manual_roles=tuple(self._manual_roles(row["id"], roles))
        )

    def includes(self, namespace: str, cluster: str) -> bool:
        return namespace == self.namespace and cluster in self.clusters

    def _obstacle(self, row: Row, own: Sequence[OwnedChild], recorded: Collection[str]) -> str:
        if others := sorted(set(self._other_users(row["id"]))):
            return f"it is shared with {join_truncated(others)}"
        if any(owned.ref.kind != kinds.KEYSTONE_PROJECT.kind for owned in own):
            return "a KeystoneService has it, so other services may use it too"
        if row["id"] not in self.created_ids and row["id"] not in recorded:
            return "only a tag shows that it was this team's"
        if not row["enabled"]:
            return "it is disabled, so nobody can clean it up"
        return ""

    def _other_users(self, id_: str) -> Iterator[str]:
        """Yields each other namespace whose order uses the project, or whose assignment allows it."""
        for owned in self.inventory.children:
            if _stands_for(owned.child, id_) and not self.is_own(owned):
                yield qualified_namespace(owned.ref.namespace, owned.ref.cluster)
        for plane in self.inventory.planes:
            for entry in plane.spec.namespace_assignments:
                if any(each.id == id_ for each in entry.allowed_projects) and not self.includes(*entry.place):
                    yield qualified_namespace(*entry.place)

    def _manual_roles(self, id_: str, roles: Sequence[Row]) -> Iterator[ManualRole]:
        ordered = {
            _grant(owned.child.status.resource)
            for owned in self.inventory.children
            # The probe of a rejected order has found a role that no order has granted.
            if owned.child.kind == kinds.KORC_ROLE_ASSIGNMENT and not owned.child.spec.get("import")
        }
        for row in roles:
            noun = "user" if "user" in row else "group"
            is_inherited = "OS-INHERIT:inherited_to" in row["scope"]
            if is_inherited or (id_, row[noun]["id"], row["role"]["id"]) not in ordered:
                yield ManualRole(id_, noun, row[noun], row["role"], is_inherited)


def _stands_for(child: Child, id_: str) -> bool:
    if child.kind != kinds.KORC_PROJECT:
        return False
    if child.metadata.name.endswith(PROBE):
        # A tenant can probe for any name. Only a probe with this label precedes an import that is allowed.
        return child.metadata.labels.get(projects.IMPORTS) == id_
    return id_ in (project_id(child), projects.imported_id(child))


def _grant(resource: Mapping[str, str]) -> tuple[str, str, str]:
    subject = resource.get("userID") or resource.get("groupID", "")
    return resource.get("projectID", ""), subject, resource.get("roleID", "")
