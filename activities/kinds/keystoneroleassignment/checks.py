"""The checks that can reject a KeystoneRoleAssignment."""

import json
from collections.abc import Mapping, Sequence

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key, order_from_labels
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_ROLE, KORC_ROLE_ASSIGNMENT, Kind
from activities.api.orders.identity import OrderRef
from activities.api.orders.references import Spec, name_at, referenced_orders
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import Person, Subject
from activities.api.specs.keystoneroleassignment import KeystoneRoleAssignmentSpec
from activities.api.steps.decision import Body, Observed, WriteOperation, write
from activities.api.steps.payloads import StepInput
from activities.keystone import korc, membership, projects
from activities.keystone.children import adoption
from activities.keystone.children.ids import reported_grant
from activities.keystone.children.lifecycle import import_manifest
from activities.keystone.lookups import collisions, existence
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, ResourceGone, look_up
from activities.keystone.messages import Edits, describe_edits, differences
from activities.kinds.keystoneroleassignment import claim, manifests, reasons
from activities.kinds.keystoneroleassignment.subject import subject_key, subject_of

# -- refusals ----------------------------------------------------------------------------------------------------------
# Refuses a KeystoneRoleAssignment before any child is read. A refusal leaves an existing assignment in place.

LONGEST_ROLE = 64
"""K-ORC's limit for the name of a role."""
References = Mapping[str, Sequence[Body]]


def check_role_and_subject_allowed(inputs: StepInput) -> Verdict | None:
    """Refuses a role, group or person that the plane does not allow for the order's namespace."""
    if refused := _role_not_allowed(inputs):
        return refused
    subject = subject_of(inputs.order.spec, inputs.admitted_plane)
    if subject is None:
        return None
    return _person_not_allowed(inputs, subject) if isinstance(subject, Person) else _group_not_allowed(inputs, subject)


def _role_not_allowed(inputs: StepInput) -> Verdict | None:
    """Refuses a role that is not, with exactly this spelling, in `allowedRoles` of the namespace's entry."""
    ref = inputs.ref
    plane = inputs.admitted_plane
    role = inputs.order.spec["role"]
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = entry.allowed_roles if entry else ()
    if role in allowed:
        return None
    admitted = json.dumps(allowed, ensure_ascii=False)
    refused = json.dumps(role, ensure_ascii=False)
    return rejection_verdict(
        reasons.NOT_ALLOWED,
        f'Role {refused} is not allowed in namespace "{ref.namespace}" on {ref.location}. ControlPlane {plane.key}'
        f" allows roles {admitted}. The order is frozen until the role is added to the namespace's allowedRoles in"
        " spec.namespaceAssignments. Order an allowed role instead, or ask the platform team to allow this one.",
    )


def _group_not_allowed(inputs: StepInput, group: Subject) -> Verdict | None:
    """Refuses a group that is not, with this exact name and domain, in `allowedGroups` of the namespace's entry."""
    ref = inputs.ref
    plane = inputs.admitted_plane
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = [listed.with_default(plane.admin_domain) for listed in entry.allowed_groups] if entry else []
    if group in allowed:
        return None
    message = (
        f'ControlPlane {plane.key} does not allow the {group} for namespace "{ref.namespace}" on {ref.location}. The'
        " order is frozen until the group is added to the namespace's allowedGroups in spec.namespaceAssignments."
    )
    if namesake := next((each for each in allowed if each.name == group.name), None):
        message += (
            " If you mean the allowed group of that name, delete this order, and create it again with"
            f" spec.group.domainName: {namesake.domain_name!r}."
        )
    if allowed:
        message += f" Allowed: {', '.join(map(str, allowed))}."
    else:
        message += " No group is allowed yet, so ask the platform team."
    return rejection_verdict(reasons.GROUP_NOT_ALLOWED, message)


def _person_not_allowed(inputs: StepInput, person: Person) -> Verdict | None:
    """Refuses a person whose domain is not in `allowedUserDomains`, and the names of the plane's own users."""
    ref = inputs.ref
    plane = inputs.admitted_plane
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = entry.allowed_user_domains if entry else ()
    if person.domain_name not in allowed:
        message = (
            f"ControlPlane {plane.key} does not allow users of domain {person.domain_name!r} for namespace"
            f' "{ref.namespace}" on {ref.location}. The order is frozen until the domain is added to the namespace\'s'
            f" allowedUserDomains in spec.namespaceAssignments. Allowed: {', '.join(map(repr, allowed)) or 'none'}."
        )
        return rejection_verdict(reasons.USER_NOT_ALLOWED, message)
    if "," in person.name:
        return rejection_verdict(reasons.ERROR, "K-ORC cannot search for a name with a comma. Use a group instead.")
    key = keystone_name_key(person.name)
    # `admin` is Keystone's first administrator, also if the ControlPlane has another.
    if key == "admin" or plane.reserves_user(person.name) or key.startswith(adoption.INTERIM):
        return not_a_person(person)
    return None


def not_a_person(person: Subject) -> Verdict:
    """Refuses a user that is not a person's, because a role that a stranger adds would change its credentials."""
    message = (
        f"The {person} is reserved, or is managed by a ControlPlane or an order, so spec.user cannot name it. Delete"
        " this order. To give a role to a KeystoneUser of this namespace, use spec.userRef."
    )
    return rejection_verdict(reasons.USER_NOT_ALLOWED, message)


def check_order(inputs: StepInput, references: References) -> Verdict | None:
    """Refuses an order whose user or project is not ready, or whose role is too long."""
    refused = membership.check_references(reasons.ASSIGNMENT_READY, inputs, references)
    return refused or _check_role_length(inputs.order.spec["role"])


def _check_role_length(role: str) -> Verdict | None:
    if len(role) <= LONGEST_ROLE:
        return None
    message = f"spec.role has {len(role)} characters, but K-ORC accepts at most {LONGEST_ROLE}; order another role."
    return rejection_verdict(reasons.ERROR, message)


def rejection_verdict(reason: str, message: str) -> Verdict:
    return not_ready(reasons.ASSIGNMENT_READY, reason, message, REFRESH_SECONDS)


# -- existing projects -------------------------------------------------------------------------------------------------
# Applies the rules for a role on an existing project, which no order has made.
#
# Such a project needs the plane's consent, and its team's group often has the ordered role already. K-ORC would adopt
# that grant and revoke it with the order. So a group's grant is looked up before the order claims it, unless the entry
# has `adoptRoles`. A person's grant is looked up on any project.

_PROBE = f"assignment-existing{existence.BY_FILTER}"
_PROOF = f"assignment-existing{existence.PROOF_AFTER}"


def check_project_allowed(order: OrderRef, plane: ControlPlane, project: Child | None) -> Verdict | None:
    """Refuses a role on an imported project whose id the namespace's entry does not list.

    The KeystoneProject checks that too, but it may be paused, and the owner of a target cluster can write its status.
    """
    if project is None or not projects.is_import(project):
        return None
    ids = {projects.imported_id(project), project.status.id} - {""}
    is_reserved = projects.is_reserved(plane, project.status.resource.get("name", ""))
    if ids and not is_reserved and all(projects.is_project_allowed(plane, order, id_) for id_ in ids):
        return None
    message = (
        f"ControlPlane {plane.key} does not allow the existing project with ID {projects.imported_id(project)!r} for"
        f' namespace "{order.namespace}" on {order.location}. The order is frozen until the project is added to the'
        " namespace's allowedProjects in spec.namespaceAssignments. A project with a reserved name is never allowed."
    )
    return not_ready(reasons.ASSIGNMENT_READY, reasons.PROJECT_NOT_ALLOWED, message, REFRESH_SECONDS)


def may_adopt(order: OrderRef, plane: ControlPlane, subject: Subject | None, project: Child | None) -> bool:
    """True if the order may take over a role that its user, group or person already has on the project."""
    if isinstance(subject, Person):
        return False
    if subject is None or project is None or not projects.is_import(project):
        return True
    entry = plane.assignment(order.namespace, order.cluster)
    return any(each.adopt_roles and each.id == project.status.id for each in (entry.allowed_projects if entry else ()))


def check_not_already_granted(
    assignment: Body, description: str, children: ChildManifests, observed: Observed
) -> ChildState:
    """Returns READY once Keystone is shown to lack the grant that `assignment` would make, and COLLISION if it has it.

    description  the grant, for messages: `role 'member' of group …`
    """
    plane = children.plane
    probe = import_manifest(children, KORC_ROLE_ASSIGNMENT, _PROBE, assignment["spec"]["resource"])
    proof = existence.proof_for(children.name(_PROOF), KORC_ROLE_ASSIGNMENT, children.marks, plane, plane.cred_ref)
    message = f"Checking whether the {description} is already assigned in Keystone"
    match look_up(Lookup(probes=[probe], proof=proof, marks=children.marks, message=message), observed):
        case LookupPending() as asking:
            return asking.state()
        case ResourceFound(live):
            repeat = collisions.delete_stale_probe(probe, live, observed)
            return ChildState(
                phase=Phase.COLLISION, message=_describe_collision(assignment, description), writes=repeat
            )
        case ResourceGone(proved) if korc.age(proved, observed.now) > 2 * existence.TRUST:
            # The result is too old to trust because the reconciliation was interrupted, so repeat the probe.
            return LookupPending(message, (write(WriteOperation.DELETE, probe),)).state()
        case _:
            return ChildState(phase=Phase.READY)


def _describe_collision(assignment: Body, description: str) -> str:
    option = ""
    if "groupRef" in assignment["spec"]["resource"]:
        option = " The platform team can also let the order adopt it, with adoptRoles: true in allowedProjects."
    return (
        f"The {description} is already assigned in Keystone, directly or as an inherited role, and no order has granted"
        " it. The assignment is left unchanged, even if this order is deleted. If the existing assignment is all you"
        " need, delete this order. If an administrator removes the assignment, the order grants the role within"
        f" minutes.{option}"
    )


# -- edits -------------------------------------------------------------------------------------------------------------
# Compares the spec of a KeystoneRoleAssignment, which is immutable, with its children.


def check_not_edited(inputs: StepInput, children: ChildManifests, observed: Observed) -> Verdict | None:
    """Freezes an order whose children are for another role, user, group or project."""
    edits = find_edits(inputs, children, observed)
    return rejection_verdict(reasons.ERROR, describe_edits(edits, "role assignment")) if edits else None


def find_edits(inputs: StepInput, children: ChildManifests, observed: Observed) -> Edits:
    """Returns the fields that differ from the children. A field is left out while no child has a value for it."""
    references = claim.current_references(children, observed)
    orders = referenced_orders(references)
    provisioned = {f"{field}.name": name for field, name in orders.items()}
    if role := _searched_name(KORC_ROLE, "role", children, observed):
        provisioned["role"] = role
    noun = _provisioned_field(references, children, observed)
    if noun:
        provisioned |= {field: "" for field in ("userRef", *manifests.SUBJECTS) if field != noun}
    else:
        # At most the domain is imported so far, which does not show whether it is a group's or a person's.
        noun = "user" if "user" in inputs.order.spec else "group"
    if noun in manifests.SUBJECTS and (names := _provisioned_subject(noun, inputs, children, observed)):
        provisioned |= {**names, "userRef": ""}
    return differences(inputs.order.spec, provisioned)


def _provisioned_field(references: Body, children: ChildManifests, observed: Observed) -> str:
    """Returns which of `userRef`, `group` and `user` the children are for, or "" if they do not show it."""
    if "groupRef" in references:
        return "group"
    if "userRef" in references:
        return "user" if korc.names_person(references) else "userRef"
    return next((noun for noun, child in manifests.SUBJECTS.items() if children.find_owned(*child, observed)), "")


def _provisioned_subject(noun: str, inputs: StepInput, children: ChildManifests, observed: Observed) -> dict[str, str]:
    """Returns the names that the imports of the subject and its domain search for, by their paths in the spec."""
    name = _searched_name(*manifests.SUBJECTS[noun], children, observed)
    domain = _searched_name(KORC_DOMAIN, "domain", children, observed)
    values = {f"{noun}.name": name} if name else {}
    if domain and not (noun == "group" and _is_default_domain(inputs, name, domain)):
        values[f"{noun}.domainName"] = domain
    return values


def _is_default_domain(inputs: StepInput, name: str, domain: str) -> bool:
    """True if an order that omits `group.domainName` may have got this domain as the default."""
    if name_at(inputs.order.spec, "group.domainName"):
        return False
    plane = inputs.admitted_plane
    if domain == plane.admin_domain:
        return "group" in inputs.order.spec
    # The platform team can change the admin domain, which is no edit of the order. A tenant can only have named a
    # domain that `allowedGroups` names for this group.
    entry = plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    allowed = entry.allowed_groups if entry else ()
    return not any(group.domain_name == domain and name in ("", group.name) for group in allowed)


def _searched_name(kind: Kind, suffix: str, children: ChildManifests, observed: Observed) -> str:
    imported = children.find_owned(kind, suffix, observed)
    return str(korc.import_filter(imported).get("name", "")) if imported else ""


# -- duplicates --------------------------------------------------------------------------------------------------------
# Finds the orders of one namespace that ask for the same grant. `claim` decides between namespaces.

IS_OLDER = "is older and specifies the same"
_RENAMED_COPY = (
    "A likely cause is a renamed copy, such as a Kustomize overlay, whose references still name the original orders."
    " Check the references of both orders and of any copied application credential, which would have access to the"
    " original project. Recreate the copies with corrected references, or delete this order if it is redundant."
)


def normalized_subject_name(spec: Spec) -> str:
    """Returns one name for all spellings of the order's group or person, or an empty string for a `userRef`."""
    return keystone_name_key(name_at(spec, "group") or name_at(spec, "user"))


def desired_grant(ref: OrderRef, spec: KeystoneRoleAssignmentSpec) -> dict[Kind, str]:
    """Returns who gets the role, so that the watcher can find the orders that may wait for this one's claim.

    The claim is on ids, and two orders have different names for them after a rename in Keystone. So the names of the
    project, the role and a subject are left out.
    """
    holder = f"{ref.namespace}/{spec.user_ref.name}" if spec.user_ref else "a subject"
    return {KORC_ROLE_ASSIGNMENT: holder}


def check_duplicate(inputs: StepInput, siblings: Sequence[Body]) -> Verdict | None:
    """Refuses all but the oldest of the orders that have the same names for the actor, the project and the role."""
    duplicates = [order for order in _orders_with_same_role(inputs, siblings) if _has_same_actor(inputs, order)]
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


def _has_same_actor(inputs: StepInput, sibling: Body) -> bool:
    """True if both orders name the same ordered user, group or person."""
    own = subject_of(inputs.order.spec, inputs.admitted_plane)
    other = subject_of(sibling["spec"], inputs.admitted_plane)
    if own is None or other is None:
        # The orders are for an ordered user, and `siblings` contains only orders with the same `userRef`.
        return True
    if subject_key(own) == subject_key(other):
        return True
    # Compare the IDs too, because an earlier release may have granted the role under two names of the same group.
    own_id = inputs.order.status.get("groupID")
    return own_id is not None and own_id == (sibling.get("status") or {}).get("groupID")
