"""Serves the children and claims that earlier releases have left. A new installation never has them.

- **Nameless children.** A User or Service was created without `spec.resource.name`, so K-ORC named the resource after
  the object. Such a child gets the interim name while it has no id (`activities.keystone.children.adoption`).
- **Shared users.** Another order could ask for that object's name. K-ORC then adopted one user for both orders.
- **Folded claims.** The claim on a service's name covered all its spellings, although Keystone distinguishes them.
"""

from dataclasses import replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import EXACT
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.steps.decision import Observed, Write, annotate, mention
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import detach_and_delete
from activities.keystone.lookups.collisions import ManagedResource

SHARED = "c5c3.io/shared-user"
"""Annotation of a User that was found to report the same id as another order's."""


def is_nameless(child: Child) -> bool:
    return not adoption.declares_name(child)


def keep_nameless(desired: dict[str, Any], child: Child, *, adopt: bool) -> dict[str, Any]:
    """Returns `desired` without a name if the child declares none, has a resource, and is not Available yet.

    That resource may be another order's, so it must not be renamed to the interim name. It gets its real name once the
    child is Available. For any other child, `desired` is returned unchanged.
    """
    if adopt or child.kind == KORC_PROJECT or not is_nameless(child):
        return desired
    if not child.status.id or korc.is_available(child):
        return desired
    resource = dict(desired["spec"]["resource"])
    del resource["name"]
    return {**desired, "spec": {**desired["spec"], "resource": resource}}


def is_shared(child: Child, observed: Observed) -> bool:
    """True if another managed child has the same resource in Keystone, under its real name."""
    if not child.status.id:
        return False
    for other in observed.of_kind(child.kind):
        if other.metadata.uid == child.metadata.uid or other.status.id != child.status.id:
            continue
        if not adoption.keeps_resource_on_delete(other) and not adoption.declares_temporary_name(other):
            return True
    return False


def check_shared(resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Stops an order whose user is also another order's. Returns None for any other child."""
    is_marked = SHARED in child.metadata.annotations
    if not is_marked and not is_shared(child, observed):
        return None
    if adoption.declares_temporary_name(child):
        # The user still has its temporary name, so no password has been delivered and the order can start over.
        message = (
            f"{mention(resource.child)} has adopted the resource of another order. The operator will recreate the"
            " object, and leave that resource in Keystone."
        )
        return ChildState(phase=Phase.WAITING, message=message, writes=(detach_and_delete(child, resource.child),))

    message = (
        f"{resource.wording.subject} ({child.status.id}) is shared by two orders, so the owners of both may have its"
        " password. Neither order is being reconciled. Delete both orders and create this one again; the last deletion"
        " removes the user."
    )
    # Annotate the User so that the collision is still reported after the other order is deleted, because that order's
    # owner may know the password.
    marking = () if is_marked else (annotate(resource.child, SHARED, "true"),)
    return ChildState(phase=Phase.COLLISION, message=message, writes=marking)


def with_folded_claim(claim: Write, legacy_claim: str) -> Write:
    """Returns the write `claim`, extended to respect another order's Lease of the name `legacy_claim`.

    Earlier releases made that Lease, which claims a service's name in all its spellings.
    """
    labels = {**claim.body["metadata"]["labels"], EXACT: "true"}
    return replace(claim, body={"metadata": {"labels": labels}, "folded": legacy_claim})
