"""Names and manifests of a KeystoneRoleAssignment's children."""

from __future__ import annotations

from workflows.children.manifests import Manifests
from workflows.keystone.binding import ASSIGNMENT
from workflows.keystone.child import Body
from workflows.keystone.membership import Membership
from workflows.reconcile.naming import child_prefix, ownership_labels
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks


def marks(order: OrderRef, _uid: str) -> Marks:
    return Marks(labels=ownership_labels(order), prefix=child_prefix(order, "roleassignment"))


def role(children: Manifests, name: str) -> Body:
    return children.imported("Role", "role", {"name": name})


def assignment(children: Manifests, membership: Membership) -> Body:
    resource = {
        "roleRef": children.name("role"),
        "userRef": membership.user_children.name("user"),
        "projectRef": membership.project_children.name("project"),
    }
    return children.managed(ASSIGNMENT, "assignment", resource)


def joined(children: Manifests, membership: Membership) -> dict[str, Body]:
    """The objects that the assignment refers to, by the field of its status that has their id."""
    return {
        "roleID": children.child("Role", "role"),
        "userID": membership.user_children.child("User", "user"),
        "projectID": membership.project_children.child("Project", "project"),
    }
