"""Builds the names and manifests of a KeystoneRoleAssignment's children."""

from functools import partial

from activities.api.children.manifests import ChildManifests, default_ownership_marks
from activities.api.kubernetes.kinds import (
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
)
from activities.api.planes.plane_spec import Group
from activities.api.steps.decision import Body
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.membership import GroupMembership, Membership

marks = partial(default_ownership_marks, "roleassignment")


def role(children: ChildManifests, name: str) -> Body:
    return import_manifest(children, KORC_ROLE, "role", {"name": name})


def domain(children: ChildManifests, group_spec: Group) -> Body:
    return import_manifest(children, KORC_DOMAIN, "domain", {"name": group_spec.domain_name})


def group(children: ChildManifests, group_spec: Group) -> Body:
    return import_manifest(
        children, KORC_KEYSTONE_GROUP, "group", {"name": group_spec.name, "domainRef": children.name("domain")}
    )


def assignment(children: ChildManifests, membership: Membership | GroupMembership) -> Body:
    """Returns the manifest of the RoleAssignment, which refers to the role, the user or group, and the project."""
    references = assignment_references(children, membership)
    resource = {f"{field.removesuffix('ID')}Ref": body["metadata"]["name"] for field, body in references.items()}
    return managed_manifest(children, KORC_ROLE_ASSIGNMENT, "assignment", resource)


def assignment_references(children: ChildManifests, membership: Membership | GroupMembership) -> dict[str, Body]:
    """Returns the objects that the assignment refers to, by the field of its status that has their id."""
    if isinstance(membership, GroupMembership):
        actor = {"groupID": children.child(KORC_KEYSTONE_GROUP, "group")}
    else:
        actor = {"userID": membership.user_children.child(KORC_USER, "user")}
    return {
        "roleID": children.child(KORC_ROLE, "role"),
        **actor,
        "projectID": membership.project_children.child(KORC_PROJECT, "project"),
    }
