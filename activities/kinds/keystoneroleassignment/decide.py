"""Decides on the children and condition of a KeystoneRoleAssignment that has passed the `checks`."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial

from activities.api.children import ownership
from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key, order_from_labels
from activities.api.children.ownership import OwnershipMarks, includes
from activities.api.children.removal import decide_removal
from activities.api.children.state import ChildState, Phase, has_apply_write, worst_unready_state, writes_of
from activities.api.kubernetes.kinds import (
    KEYSTONE_ROLE_ASSIGNMENT,
    KORC_DOMAIN,
    KORC_GROUP,
    KORC_KEYSTONE_GROUP,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
)
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.plane_spec import Group, Person, Subject
from activities.api.steps.decision import Body, Decision, Observed, mention, reference_to
from activities.keystone import korc, role_assignment
from activities.keystone.children import adoption
from activities.keystone.children.ids import Grant, known_id
from activities.keystone.children.lifecycle import PROBING, blocked_decision, decide_child
from activities.keystone.declared import ASSIGNMENTS, GROUPS, PROJECTS, PROOFS, USERS
from activities.keystone.deletion.revocation import revocations
from activities.keystone.lookups import findings
from activities.keystone.lookups.existence import PROBE
from activities.keystone.membership import WAITING_FOR_PROJECT, WAITING_FOR_USER, Membership, SubjectMembership
from activities.kinds.keystoneroleassignment import checks, claim, manifests, reasons
from activities.kinds.keystoneroleassignment.checks import rejection_verdict
from activities.kinds.keystoneroleassignment.subject import decide_subject, imports_other_subject

CHILDREN = (ASSIGNMENTS, GROUPS, USERS, PROJECTS, *PROOFS)
"""`PROOFS` covers the imports of the role and of a subject's domain. A revocation may import a user or project."""

_IMPORTS = {KORC_ROLE: "role", **dict(manifests.SUBJECTS.values())}
_SUFFIXES = {**_IMPORTS, KORC_DOMAIN: "domain", KORC_ROLE_ASSIGNMENT: "assignment"}

_REASONS = {Phase.REFUSED: reasons.ERROR, Phase.FAILED: reasons.FAILED, Phase.WAITING: reasons.WAITING}
_PROBE_REASONS = _REASONS | {Phase.WAITING: PROBING, Phase.COLLISION: reasons.COLLISION}
_SUBJECT_REASONS = {
    "group": _REASONS | {Phase.WAITING: reasons.WAITING_FOR_GROUP, Phase.COLLISION: reasons.GROUP_MISMATCH},
    "user": _REASONS | {Phase.WAITING: reasons.WAITING_FOR_PERSON, Phase.COLLISION: reasons.USER_MISMATCH},
}


@dataclass(frozen=True, kw_only=True)
class RoleRequest:
    """What an admitted order asks for.

    duplicate  the refusal if an older order in the namespace has the same names
    managed    for the ID of a person that has been checked, whether a managed K-ORC User has it
    """

    order: OrderRef
    role: str
    children: ChildManifests
    membership: Membership | SubjectMembership
    duplicate: Verdict | None
    managed: Mapping[str, bool] = field(default_factory=dict)

    @property
    def subject(self) -> Subject | None:
        return self.membership.subject if isinstance(self.membership, SubjectMembership) else None

    @property
    def assignment(self) -> Body:
        return manifests.assignment(self.children, self.membership)

    @property
    def referenced_children(self) -> dict[str, Body]:
        return manifests.assignment_references(self.children, self.membership)

    def grant(self, observed: Observed) -> Grant | None:
        """Returns the grant of the existing children, or else the one to make. None while an id is unknown."""
        if claim.currently_referenced_objects(self.children, observed):
            return claim.current_grant(self.children, observed)
        return claim.resolved_grant(list(self.referenced_children.values()), observed)


def decide(request: RoleRequest, observed: Observed) -> Decision:
    """Returns the order's condition, status and next writes."""
    obstacle = (
        _check_referenced_owners(request, observed)
        or _check_prerequisites(request, observed)
        or _check_former_children(request, observed)
        or _check_other_owner(request, observed)
    )
    if obstacle:
        return obstacle
    return _claim_grant_if_unclaimed(request, _decide_children(request, observed), observed)


def decide_import(role: Body, marks: OwnershipMarks, observed: Observed) -> Decision:
    """Creates the role's import if it is missing. Its result is left to `decide`."""
    writes = () if observed.get(role) else decide_child(role, marks, observed).writes
    return Decision(verdict=_waiting_verdict("The role is being looked up."), writes=writes)


def _check_referenced_owners(request: RoleRequest, observed: Observed) -> Decision | None:
    """Waits unless the User and the Project belong to the referenced orders.

    Their names do not prove that, because another order can have the same child prefix. Neither does the status of a
    referenced order, which can be outdated, or written by the tenant on its own cluster.
    """
    membership = request.membership
    referenced = [("project", membership.project_children, WAITING_FOR_PROJECT)]
    if isinstance(membership, Membership):
        referenced.insert(0, ("user", membership.user_children, WAITING_FOR_USER))
    in_use = claim.current_references(request.children, observed)
    for noun, owner, reason in referenced:
        body = request.referenced_children[f"{noun}ID"]
        if not _stands_for_order(body, owner, in_use.get(f"{noun}Ref", ""), observed):
            message = (
                f"{mention(body)} does not belong to the Keystone{body['kind'].kind} that this order refers to, so the"
                " role is not granted. Check the conditions of that order."
            )
            return Decision(verdict=not_ready(reasons.ASSIGNMENT_READY, reason, message, REFRESH_SECONDS))
    return None


def _stands_for_order(body: Body, owner: ChildManifests, in_use: str, observed: Observed) -> bool:
    """False if this User or Project must not be taken for the resource of the referenced order.

    in_use  the name that the order's RoleAssignment refers to. Empty before the role is granted
    """
    live = observed.get(body)
    if live is None:
        # After a cluster's rename, the referenced order's spec helps to find the name. A wrong one must not make this
        # order revoke its role.
        return in_use in ("", body["metadata"]["name"])
    is_other_resource = bool(live.status.id) and not known_id(live)
    return owner.marks.owns(live.metadata) and (bool(in_use) or not is_other_resource)


def _check_prerequisites(request: RoleRequest, observed: Observed) -> Decision | None:
    """Refuses the order if K-ORC lacks a kind, or if the plane no longer allows its existing project."""
    if unserved := _check_crds_installed(request.role, request.subject, observed):
        return Decision(verdict=unserved)
    project = observed.get(request.referenced_children["projectID"])
    if frozen := checks.check_project_allowed(request.order, request.children.plane, project):
        return Decision(verdict=frozen)
    return None


def _check_former_children(request: RoleRequest, observed: Observed) -> Decision | None:
    """Removes the children that cannot serve the order, before it makes new ones."""
    children = request.children
    if _has_outdated_children(request.role, request.subject, request.assignment, children, observed):
        return _revoke_and_start_over(
            request, "The existing role assignment is for a different role, user, group or project.", observed
        )
    if _is_import_being_deleted(children, observed) or revocations(children.marks, observed):
        return _revoke_and_start_over(
            request, "The previous assignment must be revoked before the role is granted again.", observed
        )
    return None


def _check_other_owner(request: RoleRequest, observed: Observed) -> Decision | None:
    """Leaves the grant to the order that has its Lease, or to an older duplicate."""
    children = request.children
    if claim.foreign_lease(children, claim.current_grant(children, observed), observed):
        return _leave_grant_to_other_order(request, observed)
    if claim.own_leases(children, observed):
        # The order that has the Lease remains the owner regardless of age, because a restore can change which duplicate
        # is older.
        return None
    live = claim.assignment_of(children, observed)
    if live is not None and adoption.keeps_resource_on_delete(live):
        # The RoleAssignment is already detached, so finish removing it even though the other order's Lease is gone.
        return _leave_grant_to_other_order(request, observed)
    if request.duplicate is not None:
        return Decision(verdict=request.duplicate)
    return None


def _claim_grant_if_unclaimed(request: RoleRequest, decision: Decision, observed: Observed) -> Decision:
    """Claims a grant that the order has made without a Lease, before any other write.

    The verdict stays, so that an order from an earlier release stays Ready.
    """
    children = request.children
    grant = claim.current_grant(children, observed)
    if grant is None:
        return decision
    writes = claim.acquire_lease(request.order, children, grant, observed)
    if not writes:
        return decision
    live = claim.assignment_of(children, observed)
    if live is not None and request.subject is not None and not claim.own_leases(children, observed):
        # Request a drift check, because an order in another namespace may have owned and revoked this role while we had
        # no Lease.
        writes = (*findings.request_inspection(live), *writes)
    return replace(decision, writes=writes)


def _decide_children(request: RoleRequest, observed: Observed) -> Decision:
    """Imports the subject and the role, claims the grant, and then creates the assignment."""
    children = request.children
    desired = request.assignment
    joined = request.referenced_children
    if request.subject is not None:
        subject_state = decide_subject(request.subject, desired, children, observed)
        if not subject_state.ready:
            return _blocked_by(subject_state, children, _SUBJECT_REASONS[request.subject.noun])

    # Check the referenced objects only for an existing assignment. For a new one, K-ORC itself waits until the user is
    # ready.
    is_new = observed.get(desired) is None
    assignment = decide_child(desired, children.marks, observed, None if is_new else joined)
    role = manifests.role(children, request.role)
    states = role_assignment.decide_binding(role, desired, assignment, children.marks, observed)
    is_created_now = is_new and has_apply_write(assignment) and len(states) > 1
    if is_created_now and (unclaimed := _claim_before_creating(request, states[0], observed)):
        return unclaimed

    cleanup = decide_removal(CHILDREN, children.marks, children.plane, observed, _is_not_probe)
    if blocker := worst_unready_state(states):
        decision = blocked_decision(reasons.ASSIGNMENT_READY, children.plane, blocker, _REASONS)
        return replace(decision, writes=(*cleanup.writes, *writes_of(states)))

    ids = assignment.child.status.resource if assignment.child else {}
    message = f"Role {request.role!r} is assigned to {request.membership}."
    assigned = Decision(
        verdict=Verdict(type=reasons.ASSIGNMENT_READY, status=True, reason=reasons.ASSIGNED, message=message),
        writes=cleanup.writes,
        fields={name: ids[name] for name in joined if ids.get(name)},
    )
    return ownership.with_remarks(
        assigned, ownership.describe(ownership.mentions(_unknown_children(children, observed)))
    )


def _claim_before_creating(request: RoleRequest, role: ChildState, observed: Observed) -> Decision | None:
    """Claims the grant before the assignment is created. Returns None once the order has the Lease.

    role  the state of the role's import
    """
    children = request.children
    if not role.ready:
        return _blocked_by(role, children, _REASONS)
    grant = request.grant(observed)
    if grant is None:
        missing = [mention(body) for body in request.referenced_children.values() if not _has_id(body, observed)]
        return Decision(
            verdict=_waiting_verdict(f"The role will be granted once K-ORC reports an ID for {' and '.join(missing)}.")
        )

    claiming = Decision(
        verdict=_waiting_verdict(
            f"Reserving this assignment of role {request.role!r} so that no other order can manage it."
        )
    )
    if isinstance(request.subject, Person) and request.managed.get(grant.actor) is not False:
        return Decision(verdict=checks.not_a_person(request.subject)) if grant.actor in request.managed else claiming
    if outdated := claim.release_other_leases(children, grant, observed):
        return replace(claiming, writes=outdated)
    if foreign := claim.foreign_lease(children, grant, observed):
        cleanup = decide_removal(CHILDREN, children.marks, children.plane, observed, _is_not_probe)
        verdict = _granted_by_another(request, foreign)
        writes = (*claim.release_all_leases(children, observed), *cleanup.writes)
        return Decision(verdict=verdict, writes=writes, fields=dict.fromkeys(request.referenced_children))

    lease = claim.lease(children, grant)
    project = observed.get(request.referenced_children["projectID"])
    if observed.get(lease) is None and not checks.may_adopt(request.order, children.plane, request.subject, project):
        if not observed.has_read(lease):
            # Wait until the Lease has been read, because a role assignment that already exists may belong to another
            # order.
            return claiming
        description = f"role {request.role!r} for {request.membership}"
        ungranted = checks.check_not_already_granted(request.assignment, description, children, observed)
        if not ungranted.ready:
            return replace(
                _blocked_by(ungranted, children, _PROBE_REASONS), fields=dict.fromkeys(request.referenced_children)
            )

    taking = claim.acquire_lease(request.order, children, grant, observed)
    return replace(claiming, writes=taking) if taking else None


def _leave_grant_to_other_order(request: RoleRequest, observed: Observed) -> Decision:
    """Removes the assignment of an order that has lost the Lease, and leaves the grant in Keystone."""
    children = request.children
    name = request.assignment["metadata"]["name"]
    removal = claim.decide_before_removal(request.order, children, observed)
    if not removal.remaining:
        removal = decide_removal((ASSIGNMENTS,), children.marks, children.plane, observed, lambda other: other != name)
    if foreign := claim.foreign_lease(children, claim.current_grant(children, observed), observed):
        verdict = _granted_by_another(request, foreign)
    else:
        verdict = _waiting_verdict(
            "This order no longer has the claim (Lease) on this assignment, so its RoleAssignment object is being"
            f" removed without revoking the role in Keystone. The order is waiting for {'; '.join(removal.remaining)}."
        )
    return Decision(
        verdict=verdict, writes=removal.writes, fields=dict.fromkeys(request.referenced_children), linger=True
    )


def _granted_by_another(request: RoleRequest, lease: Child) -> Verdict:
    """Reports that another order has the grant. That order is named only if it is in the same namespace."""
    order = request.order
    owner = order_from_labels(KEYSTONE_ROLE_ASSIGNMENT.kind, lease.metadata.labels)
    named = "An order in another namespace or cluster"
    if owner is not None and (owner.cluster, owner.namespace) == (order.labelled_cluster, order.namespace):
        named = f"KeystoneRoleAssignment {owner.key}"
    message = (
        f"{named} has claimed role {request.role!r} for {request.membership}. This order will take over the assignment"
        " once the other order is deleted. If that order's finalizer was removed manually, the platform team must"
        f" delete the objects that it left behind, and then delete {mention(reference_to(lease))};"
        " `c5c3-orders doctor` lists them."
    )
    return not_ready(reasons.ASSIGNMENT_READY, reasons.DUPLICATE, message)


def _blocked_by(state: ChildState, children: ChildManifests, by_phase: Mapping[Phase, str]) -> Decision:
    return replace(blocked_decision(reasons.ASSIGNMENT_READY, children.plane, state, by_phase), writes=state.writes)


def _waiting_verdict(message: str) -> Verdict:
    return not_ready(reasons.ASSIGNMENT_READY, reasons.WAITING, message)


def _has_id(body: Body, observed: Observed) -> bool:
    live = observed.get(body)
    return live is not None and bool(live.status.id)


def _is_not_probe(name: str) -> bool:
    return not name.endswith(PROBE)


def _unknown_children(children: ChildManifests, observed: Observed) -> list[Child]:
    return ownership.unknown_children(children.marks, observed, partial(_is_supported_child, children))


def _check_crds_installed(role: str, subject: Subject | None, observed: Observed) -> Verdict | None:
    """Refuses the order if the management cluster lacks a CRD of K-ORC that it needs."""
    if KORC_ROLE_ASSIGNMENT in observed.missing_crds:
        return not_ready(reasons.ASSIGNMENT_READY, reasons.ERROR, f"Role {role!r} {role_assignment.UNSERVED}.")
    if isinstance(subject, Group) and KORC_KEYSTONE_GROUP in observed.missing_crds:
        message = f"The management cluster has no Group CRD ({KORC_GROUP}/v1alpha1). Install that CRD from K-ORC."
        return rejection_verdict(reasons.ERROR, message)
    return None


def _is_supported_child(children: ChildManifests, child: Child) -> bool:
    """True if a KeystoneRoleAssignment with some spec would create a child of this kind and name."""
    name = child.metadata.name
    return _SUFFIXES.get(child.kind) == name.removeprefix(children.marks.prefix) or name.endswith(PROBE)


def _has_outdated_children(
    role: str, subject: Subject | None, desired: Body, children: ChildManifests, observed: Observed
) -> bool:
    """True if the children are for another role, user, group or project, although the spec has not been edited.

    That happens if the order was recreated after its finalizer was removed, or if the plane's admin domain has changed.
    The children have to be replaced, because K-ORC keeps the id of an import whose filter changes.
    """
    if _imports_another_role(role, children, observed):
        return True
    if subject is not None and imports_other_subject(subject, children, observed):
        return True
    assignment = children.find_owned(KORC_ROLE_ASSIGNMENT, "assignment", observed)
    return assignment is not None and not includes(korc.declared_resource(assignment), desired["spec"]["resource"])


def _is_import_being_deleted(children: ChildManifests, observed: Observed) -> bool:
    """True if the import of the assignment's role or subject is being deleted.

    K-ORC holds the import until the assignment is gone. That needs a confirmed revocation, because the next import may
    not find the same role or subject, and nothing would then track the grant.
    """
    if claim.assignment_of(children, observed) is None:
        return False
    imports = (children.find_owned(kind, suffix, observed) for kind, suffix in _IMPORTS.items())
    return any(live is not None and live.deleting for live in imports)


def _imports_another_role(role: str, children: ChildManifests, observed: Observed) -> bool:
    imported = children.find_owned(KORC_ROLE, "role", observed)
    if imported is None:
        return False
    names = (korc.import_filter(imported).get("name"), imported.status.resource.get("name"))
    return any(keystone_name_key(name) != keystone_name_key(role) for name in names if name)


def _revoke_and_start_over(request: RoleRequest, cause: str, observed: Observed) -> Decision:
    """Revokes the grant and removes the children. Returns the False condition meanwhile, which begins with `cause`.

    Children that this kind would never create stay, unless they refer to a child that is removed.
    """
    children = request.children
    removal = claim.decide_before_removal(request.order, children, observed)
    if not removal.remaining:
        own_names = {children.name(suffix) for suffix in _SUFFIXES.values()}
        kept = ownership.names_to_keep(
            _unknown_children(children, observed), must_be_removed=lambda name: name in own_names
        )
        removal = decide_removal(CHILDREN, children.marks, children.plane, observed, lambda name: name in kept)
    message = f"{cause} The order is waiting for {'; '.join(removal.remaining)}."
    return Decision(
        verdict=_waiting_verdict(message),
        writes=removal.writes,
        fields=dict.fromkeys(request.referenced_children),
        linger=True,
    )
