"""Chooses the credential that deletes a child, and builds the confirmation of a revoked role or credential."""

import json
from dataclasses import dataclass
from typing import Any, NamedTuple

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import SWEPT_WITH
from activities.api.children.state import ChildState
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    Kind,
)
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, ObjectKey, Observed, Write, annotate, reference, reference_to
from activities.keystone import korc
from activities.keystone.children import adoption, ids
from activities.keystone.children.lifecycle import NO_LOGIN
from activities.keystone.deletion.confirmation import ADOPTER, SUFFIXES, confirm_gone, decide_record
from activities.keystone.lookups.existence import (
    BY_FILTER,
    PROBE,
    PROOF_AFTER,
    Lookup,
    is_importable,
    proof_for,
    temporary_child,
    with_import_spec,
)

# -- revocation --------------------------------------------------------------------------------------------------------
# The first stage of `confirmation` for a role assignment or an application credential. Its record is a probe for the
# role or the project, with the filter that finds the resource.

REVOKES = "c5c3.io/revokes"
"""Annotation of a probe: the filter that finds the resource of the child that is being revoked, as JSON."""
ON_PROJECT = "c5c3.io/revokes-on-project"
"""Annotation of that probe: the id of the project, if the role is on the project of another order.

On a RoleAssignment, it overrides the project that K-ORC reports.
"""
OF_SUBJECT = "c5c3.io/revokes-of-group"
"""Annotation of that probe: the id of the group or person, if the role is theirs."""

SUBSTITUTES = {
    "roleRef": (KORC_ROLE, "-role-probe"),
    "groupRef": (KORC_KEYSTONE_GROUP, "-group-probe"),
    "userRef": (KORC_USER, "-user-probe"),
}
"""Kind and suffix of the import that stands in for an unusable object, by the field that refers to that object."""
PROJECT_SUBSTITUTE = "-project-probe"
"""Suffix of the import that stands in for the project's object."""
NEVER_CREATED = "c5c3-never-created"
"""The `secretRef` of a credential that K-ORC may find and delete, but cannot create."""


class RevocationProbe(NamedTuple):
    """Describes the probe that records the revocation of a role assignment, or of an application credential.

    probe_kind  the kind of the probe that records the revocation
    id_field    the field of the child's `status.resource` with the id that this probe imports
    message     what the order reports until Keystone has answered
    """

    probe_kind: Kind
    id_field: str
    message: str


PROBED = {
    KORC_ROLE_ASSIGNMENT: RevocationProbe(
        KORC_ROLE, "roleID", "revoking requires Keystone, so the role stays granted until Keystone responds"
    ),
    KORC_APPLICATION_CREDENTIAL: RevocationProbe(
        KORC_PROJECT, "projectID", "revoking requires Keystone, so the credential stays valid until Keystone responds"
    ),
}
"""The kinds of children whose deletion is a revocation."""

_FILTERED_BY = ("roleRef", "userRef", "groupRef", "projectRef", "domainRef", "description")


def set_revocation_project(assignment: Child, project_id: str) -> tuple[Write, ...]:
    """Returns the write after which the assignment's revocation searches on this project, and revokes what it finds."""
    if assignment.metadata.annotations.get(ON_PROJECT) == project_id:
        return ()
    return (annotate(reference_to(assignment), ON_PROJECT, project_id),)


def children_of_other_orders(kind: Kind, marks: OwnershipMarks, observed: Observed) -> list[Body]:
    """Returns the other orders' Users or Projects that this order's roles refer to."""
    return [
        body
        for assignment in observed.of_kind(KORC_ROLE_ASSIGNMENT)
        for body in referenced_objects(korc.declared_resource(assignment), assignment.metadata.namespace)
        if body["kind"] == kind and not body["metadata"]["name"].startswith(marks.prefix)
    ]


def decide_revocation(child: Child, marks: OwnershipMarks, observed: Observed) -> ChildState:
    """Returns READY with the write that records how to find the resource of a role assignment or credential."""
    revocable = PROBED[child.kind]
    probe = temporary_child(revocable.probe_kind, child.metadata.name + PROBE, child.metadata.namespace, marks)

    declared = korc.declared_resource(child)
    filter_ = {field: declared[field] for field in _FILTERED_BY if field in declared}
    if child.kind == KORC_APPLICATION_CREDENTIAL:
        filter_["name"] = adoption.name_of(child)
    probe["metadata"]["annotations"] = {REVOKES: json.dumps(filter_, sort_keys=True)}
    is_on_other_project = not filter_.get("projectRef", marks.prefix).startswith(marks.prefix)
    live = observed.get(probe)
    recorded = live.metadata.annotations if live else {}
    project_id = recorded.get(ON_PROJECT) or child.metadata.annotations.get(ON_PROJECT)
    project_id = project_id or child.status.resource.get("projectID")
    if child.kind == KORC_ROLE_ASSIGNMENT and is_on_other_project and project_id:
        probe["metadata"]["annotations"][ON_PROJECT] = project_id
    id_field = "userID" if korc.names_person(filter_) else "groupID"
    if subject_id := recorded.get(OF_SUBJECT) or child.status.resource.get(id_field):
        probe["metadata"]["annotations"][OF_SUBJECT] = subject_id

    # Reuse the ID in an existing probe, because K-ORC clears the child's status after a failed reconciliation. If no ID
    # is known, the probe finds nothing and only tracks the revocation.
    id_ = imported_id(live) or child.status.resource.get(revocable.id_field) or korc.NO_ID
    return decide_record(with_import_spec(probe, NO_LOGIN, {"id": id_}), child, marks, observed)


def probes_of(child: Child) -> set[str]:
    """Returns the names of the children that revoking this child needs: its probe, and its own imports."""
    return {child.metadata.name + PROBE} | _import_names(korc.declared_resource(child))


def _import_names(references: Body) -> set[str]:
    """Returns the names of the order's own imports that an assignment refers to."""
    fields = ("roleRef", "userRef" if korc.names_person(references) else "groupRef")
    return {references[field] for field in fields if field in references}


def domain_of(subject: Child) -> str:
    """Returns the name of the Domain that K-ORC needs to resolve this import of a group or person."""
    return str(korc.import_filter(subject).get("domainRef", ""))


@dataclass(frozen=True)
class Revocation:
    """The revocation of a role assignment or credential that has begun and is not confirmed yet.

    All its facts come from the probe that was created before the deletion, because the child itself may be gone.
    """

    kind: Kind
    probe: Child
    marks: OwnershipMarks

    @property
    def name(self) -> str:
        """Returns the name of the child that is being revoked."""
        return self.probe.metadata.name.removesuffix(PROBE)

    @property
    def filter(self) -> dict[str, str]:
        """Returns the filter with which an import finds the resource that is being revoked."""
        return dict(json.loads(self.probe.metadata.annotations[REVOKES]))

    @property
    def needed_children(self) -> set[str]:
        """Returns the names of the children that stay until the revocation is over."""
        helpers = {self.name + suffix for suffix in (*SUFFIXES, PROJECT_SUBSTITUTE)}
        helpers |= {self.name + suffix for _, suffix in SUBSTITUTES.values()}
        return helpers | _import_names(self.filter)

    @property
    def referenced_children(self) -> list[Body]:
        """Returns the role, user, group and project that the filter refers to. They may be other orders' children."""
        return referenced_objects(self.filter, self.probe.metadata.namespace)

    def child(self, suffix: str = "") -> dict[str, Any]:
        """Returns a manifest without a spec for the revoked child, or for its helper with this suffix."""
        kind = PROBED[self.kind].probe_kind if suffix == PROBE else self.kind
        return temporary_child(kind, self.name + suffix, self.probe.metadata.namespace, self.marks)


def referenced_objects(names: Body, namespace: str) -> list[Body]:
    """Returns the role, the user or group, and the project that the fields of a role assignment name, in this order."""
    kinds = {"roleRef": KORC_ROLE, "userRef": KORC_USER, "groupRef": KORC_KEYSTONE_GROUP, "projectRef": KORC_PROJECT}
    return [reference(kind, namespace, names[field]) for field, kind in kinds.items() if field in names]


def revocations(marks: OwnershipMarks, observed: Observed) -> list[Revocation]:
    """Returns the order's revocations that have begun and are not finished."""
    begun = []
    for kind, revocable in PROBED.items():
        for probe in observed.of_kind(revocable.probe_kind):
            if probe.deleting or REVOKES not in probe.metadata.annotations:
                continue
            if marks.may_sweep(probe.kind, probe.metadata):
                begun.append(Revocation(kind, probe, marks))
    return begun


def imported_id(probe: Child | None) -> str:
    if probe is None:
        return ""
    return str((probe.spec.get("import") or {}).get("id") or "")


# -- confirmation ------------------------------------------------------------------------------------------------------
# The lookup and the adopter with which `confirmation` makes sure that a role assignment or credential is gone.
#
# A project may outlive its K-ORC object, because it is retained or was only imported. So if the probe for a role cannot
# use that object, the revocation imports the project by its id. It does the same for the role, group or person if the
# order's import of it has been deleted, which K-ORC does not delay for a probe. K-ORC cannot import an LDAP group by
# its id, so the missing import of such a group counts as the end of the access.
#
# The user or project is also imported if K-ORC has given up its object after a 404, which a gateway may have sent.


def confirm_revocation(revocation: Revocation, plane: ControlPlane, observed: Observed) -> ChildState:
    """Confirms a revocation after the child's deletion. READY means that the resource is gone."""
    search = _lookup_of(revocation, plane, observed)
    resource = dict(search.probes[-1]["spec"]["import"]["filter"])
    if revocation.kind == KORC_APPLICATION_CREDENTIAL:
        resource["secretRef"] = NEVER_CREATED
    spec = {"cloudCredentialsRef": plane.managed_cred_ref, "managementPolicy": "managed", "resource": resource}
    return confirm_gone(search, {**revocation.child(ADOPTER), "spec": spec}, observed)


def _lookup_of(revocation: Revocation, plane: ControlPlane, observed: Observed) -> Lookup:
    """Returns the lookup for the revoked resource, which its last probe imports."""
    login = plane.managed_cred_ref
    filter_ = revocation.filter
    probes = []
    if project := _project_import(revocation, login, observed):
        # Repeat the project's import together with the main probe, because a gateway's 404 looks like a deleted
        # project.
        probes.append(project)
        filter_["projectRef"] = project["metadata"]["name"]
    for field, substitute in substitute_imports(revocation, login, observed).items():
        probes.append(substitute)
        filter_[field] = substitute["metadata"]["name"]
    probes.append(with_import_spec(revocation.child(BY_FILTER), login, {"filter": filter_}))
    knows_project = project is not None or ON_PROJECT in revocation.probe.metadata.annotations

    def is_empty(probe: Child) -> bool:
        only_serves_search = probe.kind != revocation.kind
        return only_serves_search or _found_nothing(probe, observed, knows_project=knows_project)

    return Lookup(
        probes=probes,
        proof=proof_for(revocation.name + PROOF_AFTER, revocation.kind, revocation.marks, plane, login),
        marks=revocation.marks,
        message=PROBED[revocation.kind].message,
        is_empty=is_empty,
    )


def _project_import(revocation: Revocation, login: Body, observed: Observed) -> dict[str, Any] | None:
    """Returns the import of a role's project, if the probe cannot use the project's own object. Otherwise None."""
    marks = revocation.marks
    namespace = revocation.probe.metadata.namespace
    name = revocation.filter.get("projectRef")
    if revocation.kind != KORC_ROLE_ASSIGNMENT or name is None:
        return None
    body = temporary_child(KORC_PROJECT, revocation.name + PROJECT_SUBSTITUTE, namespace, marks)
    body["metadata"]["annotations"] = {SWEPT_WITH: KORC_ROLE_ASSIGNMENT.kind}
    ordered = reference(KORC_PROJECT, namespace, name)
    if not observed.has_read(ordered):
        # The revocation has just started, so the Project has not been read yet. The next attempt reads it.
        return None
    project = observed.get(ordered)
    if name.startswith(marks.prefix):
        id_ = imported_id(observed.get(body)) or _id_if_given_up(project)
        return with_import_spec(body, login, {"id": id_}) if id_ else None
    id_ = revocation.probe.metadata.annotations.get(ON_PROJECT) or imported_id(project)
    if project is not None and not project.deleting and not _will_not_resolve(project):
        # Compare the IDs, because a recreated order with the same name may have a different Keystone project.
        is_same = not id_ or project.status.id in ("", id_)
        if is_same and observed.get(body) is None:
            return None
    id_ = id_ or (project.status.id if project else "")
    return with_import_spec(body, login, {"id": id_}) if id_ else None


def substitute_imports(revocation: Revocation, login: Body, observed: Observed) -> dict[str, dict[str, Any]]:
    """Returns an import by id for each role, group or user whose object is unusable, by the field of the filter."""
    meta = revocation.probe.metadata
    subject_id = meta.annotations.get(OF_SUBJECT, "")
    recorded_ids = {"roleRef": imported_id(revocation.probe), "groupRef": subject_id, "userRef": subject_id}
    imports = {}
    for field, (kind, suffix) in SUBSTITUTES.items():
        if field not in revocation.filter:
            continue
        original = reference(kind, meta.namespace, revocation.filter[field])
        is_gone = observed.has_read(original) and observed.get(original) is None
        id_ = recorded_ids.get(field, "") if is_gone else _id_if_given_up(observed.get(original))
        body = temporary_child(kind, revocation.name + suffix, meta.namespace, revocation.marks)
        body["metadata"]["annotations"] = {SWEPT_WITH: revocation.kind.kind}
        # Keep using an existing import by ID, because a recreated import by name could find a different resource.
        id_ = imported_id(observed.get(body)) or id_
        if id_ != korc.NO_ID and is_importable(id_):
            imports[field] = with_import_spec(body, login, {"id": id_})
    return imports


def _id_if_given_up(child: Child | None) -> str:
    """Returns the id of a child's resource if K-ORC will not make that child available again."""
    return ids.known_id(child) if child is not None and _will_not_resolve(child) else ""


def _found_nothing(probe: Child, observed: Observed, *, knows_project: bool) -> bool:
    """True if the probe shows that the access has ended.

    Either it has found nothing, or it cannot run because the role, user, group or project that it names is gone.

    knows_project  the project can be imported by its id, so a missing object for it proves nothing
    """
    if korc.import_found_nothing(probe):
        return True
    message = korc.latest_message(probe)
    references = referenced_objects(korc.import_filter(probe), probe.metadata.namespace)
    existing = [live for live in map(observed.get, references) if live is not None]
    awaits_import_by_id = f"{PROBE} to be created" in message or (knows_project and "Project/" in message)
    # K-ORC reads from a cache, so it may wait for an object that exists. It repeats the search once it sees the object.
    is_outdated = any(f"{live.kind.kind}/{live.metadata.name} to be created" in message for live in existing)
    if message.endswith(" to be created") and not awaits_import_by_id and not is_outdated:
        # K-ORC is waiting for a role, user, group or project whose object no longer exists, so treat the access as
        # revoked.
        return True
    return any(cannot_resolve(live, observed) for live in existing)


def cannot_resolve(child: Child, observed: Observed) -> bool:
    """True if K-ORC does not find the child's resource, or has given the child up."""
    return _will_not_resolve(child) or _lacks_domain(child, observed)


def _will_not_resolve(child: Child) -> bool:
    has_failed = korc.is_idle(child) and not korc.is_available(child)
    return has_failed or korc.import_found_nothing(child)


def _lacks_domain(child: Child, observed: Observed) -> bool:
    """True for the import of a group or person that cannot resolve, because its domain is missing."""
    if not korc.is_subject(child) or child.status.id or imported_id(child):
        return False
    domain = observed.children.get(ObjectKey(KORC_DOMAIN, child.metadata.namespace, domain_of(child)))
    return domain is None or _will_not_resolve(domain)
