"""Names and manifests of a KeystoneRoleAssignment's children."""

from __future__ import annotations

from workflows.api.kinds import KORC_PROJECT, KORC_ROLE, KORC_ROLE_ASSIGNMENT, KORC_USER
from workflows.children.manifests import Manifests
from workflows.keystone.manifests import imported, managed
from workflows.keystone.membership import Membership
from workflows.reconcile.naming import child_prefix, ownership_labels
from workflows.reconcile.observed import Body
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks


def marks(order: OrderRef, _uid: str) -> Marks:
    return Marks(labels=ownership_labels(order), prefix=child_prefix(order, "roleassignment"))


def role(children: Manifests, name: str) -> Body:
    return imported(children, KORC_ROLE, "role", {"name": name})


def assignment(children: Manifests, membership: Membership) -> Body:
    resource = {
        "roleRef": children.name("role"),
        "userRef": membership.user_children.name("user"),
        "projectRef": membership.project_children.name("project"),
    }
    return managed(children, KORC_ROLE_ASSIGNMENT, "assignment", resource)


def joined(children: Manifests, membership: Membership) -> dict[str, Body]:
    """The objects that the assignment refers to, by the field of its status that has their id."""
    return {
        "roleID": children.child(KORC_ROLE, "role"),
        "userID": membership.user_children.child(KORC_USER, "user"),
        "projectID": membership.project_children.child(KORC_PROJECT, "project"),
    }
