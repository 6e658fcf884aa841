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
from activities.api.planes.plane_spec import Subject
from activities.api.steps.decision import Body
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.membership import Membership, SubjectMembership

marks = partial(default_ownership_marks, "roleassignment")

SUBJECTS = {"group": (KORC_KEYSTONE_GROUP, "group"), "user": (KORC_USER, "person")}
"""The kind and suffix of a subject's import, by the field of the spec."""


def role(children: ChildManifests, name: str) -> Body:
    return import_manifest(children, KORC_ROLE, "role", {"name": name})


def domain(children: ChildManifests, named: Subject) -> Body:
    return import_manifest(children, KORC_DOMAIN, "domain", {"name": named.domain_name})


def subject(children: ChildManifests, named: Subject) -> Body:
    filter_ = {"name": named.name, "domainRef": children.name("domain")}
    return import_manifest(children, *SUBJECTS[named.noun], filter_)


def assignment(children: ChildManifests, membership: Membership | SubjectMembership) -> Body:
    """Returns the manifest of the RoleAssignment, which refers to the role, the user or group, and the project."""
    references = assignment_references(children, membership)
    resource = {f"{field.removesuffix('ID')}Ref": body["metadata"]["name"] for field, body in references.items()}
    return managed_manifest(children, KORC_ROLE_ASSIGNMENT, "assignment", resource)


def assignment_references(children: ChildManifests, membership: Membership | SubjectMembership) -> dict[str, Body]:
    """Returns the objects that the assignment refers to, by the field of its status that has their id."""
    if isinstance(membership, SubjectMembership):
        noun = membership.subject.noun
        actor = {f"{noun}ID": children.child(*SUBJECTS[noun])}
    else:
        actor = {"userID": membership.user_children.child(KORC_USER, "user")}
    return {
        "roleID": children.child(KORC_ROLE, "role"),
        **actor,
        "projectID": membership.project_children.child(KORC_PROJECT, "project"),
    }
