"""Gives each grant one owner. A **grant** is the role of a user or group on a project, as Keystone's ids identify it.

Different names can lead to one grant: a group may be renamed, and several namespaces may use one project. K-ORC adopts
a grant that exists, and revokes it with any of the RoleAssignments that have adopted it. So an order creates a Lease
for the three ids before it creates its RoleAssignment, and keeps the Lease until the grant is proved gone. A second
order waits for the Lease, and then grants the role again.

A RoleAssignment can also exist without a Lease, after an upgrade or a restore. Its order then takes the Lease. If
another order has it, the RoleAssignment is detached and deleted, which leaves the grant to that order.

Planes that share a Keystone can grant the same role to a group or person, and each has its Leases in its own namespace.
So such an order reads the Leases of that name beside all planes, and again right after it has created its own. The
oldest counts, and the other orders release theirs. An ordered user has roles from one plane only.

A Lease belongs to the order whose labels it has. They stay the same if the order's cluster gets another name.
"""

from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS, GRANT, claim_name
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_KEYSTONE_GROUP, KORC_ROLE_ASSIGNMENT, LEASE
from activities.api.orders.identity import OrderRef
from activities.api.steps.decision import (
    Body,
    Observed,
    Write,
    WriteOperation,
    mention,
    patch,
    reference,
    reference_to,
    write,
)
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children.ids import GRANT_IDS, Grant, recorded_grant, reported_grant
from activities.keystone.children.lifecycle import detach, detach_without_login
from activities.keystone.deletion import revocation
from activities.keystone.lookups.existence import PROBE
from activities.kinds.keystoneroleassignment.manifests import SUBJECTS

_LEFT = "stopped managing a role assignment: another order owns it, so it is kept in Keystone"


# -- the grant --------------------------------------------------------------------------------------------------------


def assignment_of(children: ChildManifests, observed: Observed) -> Child | None:
    return children.find_owned(KORC_ROLE_ASSIGNMENT, "assignment", observed)


def resolved_grant(referenced_children: list[Body], observed: Observed) -> Grant | None:
    """Returns the grant that the objects for a role, an actor and a project stand for, once each has its id."""
    ids = [live.status.id for live in map(observed.get, referenced_children) if live is not None and live.status.id]
    match ids:
        case [role, actor, project]:
            return Grant(
                role, actor, project, to_group=any(body["kind"] == KORC_KEYSTONE_GROUP for body in referenced_children)
            )
        case _:
            return None


def current_references(children: ChildManifests, observed: Observed) -> Body:
    """Returns the fields, such as `userRef`, of the order's RoleAssignment, or of its revocation once that is gone."""
    if assignment := assignment_of(children, observed):
        return korc.declared_resource(assignment)
    return next((revoking.filter for revoking in revocation.revocations(children.marks, observed)), {})


def currently_referenced_objects(children: ChildManifests, observed: Observed) -> list[Body]:
    """Returns the objects that `current_references` names."""
    return revocation.referenced_objects(current_references(children, observed), children.plane.namespace)


def current_grant(children: ChildManifests, observed: Observed) -> Grant | None:
    """Returns the grant that the order's children keep or are revoking. None without such children, or without ids."""
    assignment = assignment_of(children, observed)
    reported = reported_grant(assignment) if assignment else None
    return reported or resolved_grant(currently_referenced_objects(children, observed), observed)


def is_to_subject(children: ChildManifests, grant: Grant, observed: Observed) -> bool:
    """True if the grant is a group's or a person's, so that the orders of other planes can make it too."""
    if grant.to_group or korc.names_person(current_references(children, observed)):
        return True
    return children.find_owned(*SUBJECTS["user"], observed) is not None


# -- the Lease --------------------------------------------------------------------------------------------------------


def lease(children: ChildManifests, grant: Grant) -> dict[str, Any]:
    """Identifies the grant's Lease. Its name omits the plane's, which `revoke` cannot tell from the children."""
    name = claim_name("", KORC_ROLE_ASSIGNMENT.kind, grant.project, f"{grant.actor}/{grant.role}", case_sensitive=True)
    return reference(LEASE, children.plane.namespace, name)


def own_leases(children: ChildManifests, observed: Observed) -> list[Child]:
    claims = (live for live in observed.of_kind(LEASE) if live.metadata.labels.get(CLAIMS) == GRANT)
    return [live for live in claims if _is_own(live, children)]


def _is_own(live: Child, children: ChildManifests) -> bool:
    # Check the namespace too: in another ControlPlane's namespace, the same labels belong to an earlier order with this
    # name.
    return live.metadata.namespace == children.plane.namespace and children.marks.owns(live.metadata)


def foreign_lease(children: ChildManifests, grant: Grant | None, observed: Observed) -> Child | None:
    """Returns the grant's oldest Lease if another order has it."""
    if grant is None:
        return None
    name = lease(children, grant)["metadata"]["name"]
    leases = [live for live in observed.of_kind(LEASE) if live.metadata.name == name]
    if not leases:
        return None
    # Creation timestamps have one-second resolution, so break ties by resourceVersion.
    oldest = min(leases, key=lambda live: (live.metadata.creation_timestamp, int(live.metadata.resource_version)))
    return None if _is_own(oldest, children) else oldest


def acquire_lease(order: OrderRef, children: ChildManifests, grant: Grant, observed: Observed) -> tuple[Write, ...]:
    """Returns the next write with which the order gets this grant's Lease, and no other. Empty once it has.

    The Lease must not be known to be foreign. If it turns out to be, its creation reads it instead.
    """
    desired = lease(children, grant)
    if outdated := release_other_leases(children, grant, observed):
        return outdated
    spec = {"holderIdentity": order.workflow_id}
    live = observed.get(desired)
    if live is None:
        labels = {**children.marks.labels, CLAIMS: GRANT}
        meta = {**desired["metadata"], "labels": labels, "annotations": {GRANT_IDS: str(grant)}}
        creation = write(WriteOperation.CREATE, {**desired, "metadata": meta, "spec": spec})
        reading = write(WriteOperation.READ_BESIDE_PLANES, desired)
        return (creation, reading) if is_to_subject(children, grant, observed) else (creation,)
    if live.spec.get("holderIdentity") != order.workflow_id:
        # Update the Lease's holder, because the workflow ID changes when the order's cluster is renamed.
        return (patch(desired, {"spec": spec}),)
    return ()


def release_other_leases(children: ChildManifests, grant: Grant, observed: Observed) -> tuple[Write, ...]:
    """Releases the Lease of the order's former grant, after its role, actor or project has got a new id."""
    name = lease(children, grant)["metadata"]["name"]
    return _delete_leases([live for live in own_leases(children, observed) if live.metadata.name != name])


def release_all_leases(children: ChildManifests, observed: Observed) -> tuple[Write, ...]:
    """Releases the order's Leases, after an order of another plane has come first."""
    return _delete_leases(own_leases(children, observed))


def _delete_leases(leases: list[Child]) -> tuple[Write, ...]:
    return tuple(write(WriteOperation.DELETE, reference_to(live)) for live in leases)


# -- leaving a grant --------------------------------------------------------------------------------------------------


def detach_from_grant(children: ChildManifests, observed: Observed) -> tuple[Write, ...]:
    """Returns the writes after which a removal of the order's children leaves the grant in Keystone."""
    writes = []
    for child in observed.of_kind(KORC_ROLE_ASSIGNMENT):
        if not children.marks.may_sweep(child.kind, child.metadata) or adoption.keeps_resource_on_delete(child):
            continue
        # Invalidate the child's `cloudCredentialsRef` while detaching it. Otherwise, K-ORC would grant the role again,
        # even if the owning order has just revoked it.
        writes.append(detach(child) if child.deleting else detach_without_login(child, _LEFT))
    for revoking in revocation.revocations(children.marks, observed):
        writes.append(write(WriteOperation.DELETE, revoking.child(PROBE)))
    return tuple(writes)


def decide_before_removal(
    order: OrderRef, children: ChildManifests, observed: Observed, *, keep_grant: bool = False
) -> RemovalDecision:
    """Makes sure that removing the order's children revokes only its own grant. Nothing is left once that is so.

    It also releases the Lease as soon as the grant is proved gone.

    keep_grant  the grant stays, because another order has it without a Lease
    """
    assignment = assignment_of(children, observed)
    held = own_leases(children, observed)
    grant = current_grant(children, observed)
    is_revoked = assignment is None and not revocation.revocations(children.marks, observed)
    is_detached = assignment is not None and adoption.keeps_resource_on_delete(assignment)

    if is_revoked:
        writes = _delete_leases(held)
    elif keep_grant or is_detached or foreign_lease(children, grant, observed):
        writes = (*detach_from_grant(children, observed), *_delete_leases(held))
    elif grant is not None and (former := _former_project(grant, children, observed)):
        # K-ORC revokes the role only on the new project, so make the revocation check the previous project.
        writes = revocation.set_revocation_project(assignment, former) if assignment else ()
    elif grant is not None:
        writes = acquire_lease(order, children, grant, observed)
    elif held:
        writes = ()
    else:
        return _await_ids(children, observed)
    return RemovalDecision(
        writes=writes, remaining=("ownership of the role assignment to be resolved",) if writes else ()
    )


def _former_project(grant: Grant, children: ChildManifests, observed: Observed) -> str:
    """Returns the id of the project on which the order first granted the role, if K-ORC has replaced that project.

    K-ORC does so after a restore if the project was renamed. `grant` then has the new id, and the order's Lease still
    has the former id. The result is empty otherwise.
    """
    for own in own_leases(children, observed):
        claimed = recorded_grant(own, to_group=grant.to_group)
        if claimed is None or claimed.project == grant.project:
            continue
        if claimed.role == grant.role and claimed.actor == grant.actor:
            return claimed.project
    return ""


def _await_ids(children: ChildManifests, observed: Observed) -> RemovalDecision:
    """Waits for the ids of a grant that may be another order's. It does not wait if one of them cannot be found."""
    joined = [observed.get(body) for body in currently_referenced_objects(children, observed)]
    existing = [live for live in joined if live is not None]
    if len(existing) < len(joined) or any(revocation.cannot_resolve(live, observed) for live in existing):
        return RemovalDecision()
    left = (
        f"{mention(reference_to(live))} to be found, because the role assignment may belong to another order"
        f" ({korc.quote_latest_message(live)})"
        for live in existing
        if not live.status.id
    )
    return RemovalDecision(remaining=tuple(left))
