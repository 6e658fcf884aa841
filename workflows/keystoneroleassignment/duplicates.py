"""Finds the orders of one namespace that ask for the same grant. `claim` decides between namespaces."""

from __future__ import annotations

from collections.abc import Sequence

from workflows.api.kinds import KORC_ROLE_ASSIGNMENT, Kind
from workflows.api.orders.keystoneroleassignment import KeystoneRoleAssignmentSpec
from workflows.children.manifests import ChildManifests
from workflows.declaration.references import Spec, name_at
from workflows.keystone import membership
from workflows.keystone.ids import reported_grant
from workflows.keystone.provision import adoption
from workflows.keystoneroleassignment import claim, reasons
from workflows.keystoneroleassignment.group import group_key, group_of
from workflows.keystoneroleassignment.refusals import rejection_verdict
from workflows.reconcile.naming import keystone_name_key, order_from_labels
from workflows.reconcile.observed import Body, Observed
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Verdict

IS_OLDER = "is older and specifies the same"
_RENAMED_COPY = (
    "A likely cause is a renamed copy, such as a Kustomize overlay, whose references still name the original orders."
    " Check the references of both orders and of any copied application credential, which would have access to the"
    " original project. Recreate the copies with corrected references, or delete this order if it is redundant."
)


def normalized_group_name(spec: Spec) -> str:
    """Returns one name for all spellings of the order's group, or an empty string for a user's role."""
    return keystone_name_key(name_at(spec, "group"))


def desired_grant(ref: OrderRef, spec: KeystoneRoleAssignmentSpec) -> dict[Kind, str]:
    """Returns who gets the role, so that the watcher can find the orders that may wait for this one's claim.

    The claim is on ids, and two orders have different names for them after a rename in Keystone. So the names of the
    project, the role and a group are left out.
    """
    holder = f"{ref.namespace}/{spec.user_ref.name}" if spec.user_ref else "a group"
    return {KORC_ROLE_ASSIGNMENT: holder}


def check_duplicate(inputs: StepInput, siblings: Sequence[Body]) -> Verdict | None:
    """Refuses all but the oldest of the orders that have the same names for the actor, the project and the role."""
    duplicates = [order for order in _orders_with_same_role(inputs, siblings) if _has_same_user_or_group(inputs, order)]
    if not duplicates:
        return None
    oldest = membership.oldest_duplicate(duplicates)["metadata"]
    if oldest["name"] == inputs.ref.name:
        return None
    actor = "group" if "group" in inputs.order.spec else "user"
    message = f"KeystoneRoleAssignment {inputs.ref.namespace}/{oldest['name']} {IS_OLDER} {actor}, project and role."
    if oldest.get("deletionTimestamp"):
        message += " That order is being deleted."
    else:
        message += f" {_RENAMED_COPY}"
    waiting = [order for order in duplicates if order["metadata"]["name"] != oldest["name"]]
    if waiting and membership.oldest_duplicate(waiting)["metadata"]["name"] == inputs.ref.name:
        message += " Deleting only the older order does not remove the access, because this order then grants the role."
    return rejection_verdict(reasons.DUPLICATE, message)


def possible_sharers(inputs: StepInput, siblings: Sequence[Body]) -> set[str]:
    """Returns the names of the other orders that may have the same grant, and are not being deleted."""
    metadata = (order["metadata"] for order in _orders_with_same_role(inputs, siblings))
    return {meta["name"] for meta in metadata if not meta.get("deletionTimestamp")} - {inputs.ref.name}


def is_shared(order: OrderRef, children: ChildManifests, sharers: set[str], observed: Observed) -> bool:
    """True if the assignment of one of these orders keeps the same grant. The teardown then leaves it to that order.

    Such an assignment is from an earlier release or a backup, and its order is paused, frozen or not reconciled yet.
    """
    own = claim.assignment_of(children, observed)
    grant = claim.current_grant(children, observed)
    if own is None or own.deleting or grant is None:
        return False
    for other in observed.of_kind(KORC_ROLE_ASSIGNMENT):
        owner = order_from_labels(order.kind, other.metadata.labels)
        if owner is None or owner.cluster != order.labelled_cluster or owner.name not in sharers:
            continue
        if not other.deleting and not adoption.keeps_resource_on_delete(other) and reported_grant(other) == grant:
            return True
    return False


def _orders_with_same_role(inputs: StepInput, siblings: Sequence[Body]) -> list[Body]:
    """Returns the orders for the same role on the same project, for the same user or for any group."""
    role = keystone_name_key(inputs.order.spec["role"])
    return [order for order in siblings if keystone_name_key(order["spec"]["role"]) == role]


def _has_same_user_or_group(inputs: StepInput, sibling: Body) -> bool:
    """True if both orders name the same user, or the same group."""
    own_group = group_of(inputs.order.spec, inputs.admitted_plane)
    other_group = group_of(sibling["spec"], inputs.admitted_plane)
    if own_group is None or other_group is None:
        # The orders are for a user, and `siblings` contains only orders with the same `userRef`.
        return True
    if group_key(own_group) == group_key(other_group):
        return True
    # Compare the IDs too, because an earlier release may have granted the role under two names of the same group.
    own_id = inputs.order.status.get("groupID")
    return own_id is not None and own_id == (sibling.get("status") or {}).get("groupID")
