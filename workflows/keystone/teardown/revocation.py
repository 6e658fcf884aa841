"""Makes sure that a deleted child's resource is gone from Keystone.

K-ORC takes a failed list, a failed read of an application credential and a gateway's 404 for a missing resource. It
then releases the object, and the access stays. So the deletion of a role assignment or a credential has three stages:

1. A probe records the child's resource. The child is deleted once a proof has resolved with the login that deletes.
2. Once the child is gone, the resource is looked up (`lookup`).
3. If it is found, a child that can only adopt it is created and deleted, and the lookup is repeated.

This module has the first stage and the record. `confirmation` has the other two stages, and `users_login` chooses the
login that deletes a credential.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, NamedTuple

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    Kind,
)
from workflows.children.state import ChildState
from workflows.keystone import korc
from workflows.keystone.child import decide_spec, switch_credentials_ref
from workflows.keystone.lookup import (
    BY_FILTER,
    PROBE,
    PROOF_AFTER,
    confirm_resource_exists,
    is_fresh,
    pending_lookup,
    temporary_child,
    with_import_spec,
)
from workflows.keystone.provision import adoption
from workflows.keystone.teardown.users_login import login_is_unusable
from workflows.reconcile.decision import Write, WriteOperation, annotate
from workflows.reconcile.observed import Body, Observed, reference, reference_to
from workflows.reconcile.ownership import OwnershipMarks
from workflows.reconcile.times import parse_rfc3339, rfc3339

REVOKES = "c5c3.io/revokes"
"""Annotation of a probe: the filter that finds the resource of the child that is being revoked, as JSON."""
ON_PROJECT = "c5c3.io/revokes-on-project"
"""Annotation of that probe: the id of the project, if the role is on the project of another order.

On a RoleAssignment, it overrides the project that K-ORC reports.
"""
OF_GROUP = "c5c3.io/revokes-of-group"
"""Annotation of that probe: the id of the group, if the role is a group's."""

SUBSTITUTES = {"roleRef": (KORC_ROLE, "-role-probe"), "groupRef": (KORC_KEYSTONE_GROUP, "-group-probe")}
"""Kind and suffix of the import that stands in for a deleted import of the order, by the field that refers to it."""
PROJECT_SUBSTITUTE = "-project-probe"
"""Suffix of the import that stands in for the object of another order's project."""
ADOPTER = "-adopter-probe"
"""Suffix of the child that adopts a resource which K-ORC has left in Keystone, in order to delete it."""

_SINCE = "c5c3.io/revoking-since"
"""Annotation of a credential: when its revocation began."""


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


def revocation_marker(kind: Kind) -> tuple[Kind, str]:
    """Returns the kind and annotation of the probe that exists until the revocation of such a child is confirmed."""
    return PROBED[kind].probe_kind, REVOKES


def decide_revocation(
    child: Child, proof_state: ChildState, marks: OwnershipMarks, plane: ControlPlane, observed: Observed
) -> ChildState:
    """Prepares the deletion of a role assignment or credential (stage 1 above). Returns READY once it may be deleted.

    By then a probe records how to find the resource, and Keystone has answered the login that will delete it.

    proof_state  the state of the proof that Keystone answers the plane's admin
    """
    probe = _tracking_probe_manifest(child, marks, observed)
    id_ = probe["spec"]["import"]["id"]
    if child.kind == KORC_APPLICATION_CREDENTIAL and id_ != korc.NO_ID and korc.authenticates_as_user(child):
        return _verify_user_credential(child, probe, proof_state, marks, plane, observed)

    recorded = decide_spec(with_import_spec(probe, plane.managed_cred_ref, {"id": id_}), marks, observed)
    message = PROBED[child.kind].message
    if not recorded.ready or recorded.child is None:
        return ChildState(phase=recorded.phase, message=f"{message}: {recorded.message}", writes=recorded.writes)
    # A recently resolved probe already shows that Keystone accepts the admin credential, so no separate check is
    # needed.
    if is_fresh(recorded.child, observed.now):
        return recorded
    if not (recorded.child.status.id or recorded.child.status.conditions):
        # K-ORC has not reconciled the probe yet, so keep waiting.
        return pending_lookup(message, recorded.child).state()
    return proof_state


def _verify_user_credential(
    credential: Child,
    probe: Body,
    proof_state: ChildState,
    marks: OwnershipMarks,
    plane: ControlPlane,
    observed: Observed,
) -> ChildState:
    """Returns READY once Keystone has answered the user's own login, with which K-ORC will delete the credential.

    If that login does not work, the credential is switched to the login of the plane's admin.
    """
    # A user can read only its own project, so the probe that imports this project also tests whether Keystone responds.
    login = {**credential.spec["cloudCredentialsRef"], "cloudName": plane.cloud_name}
    as_user = with_import_spec(probe, login, probe["spec"]["import"])
    state = confirm_resource_exists(as_user, PROBED[credential.kind].message, marks, observed)
    live_probe = state.child

    if live_probe is not None and not state.ready and login_is_unusable(live_probe):
        return replace(state, writes=switch_credentials_ref(credential, plane.managed_cred_ref))
    if live_probe is not None and korc.read_probe(live_probe) is korc.ImportResult.ABSENT:
        # The 404 means either a deleted project or a broken gateway. If the admin can reach Keystone, the project is
        # gone, so delete the credential as the admin.
        if proof_state.ready:
            return replace(state, writes=switch_credentials_ref(credential, plane.managed_cred_ref))
        state = replace(state, writes=(*state.writes, *proof_state.writes))
    return _with_start_recorded(state, credential, observed.get(probe))


def _with_start_recorded(state: ChildState, credential: Child, probe: Child | None) -> ChildState:
    """Copies the first probe's creation time to the credential before that probe is replaced.

    That time is the start of the revocation, which the order reports if it takes long.
    """
    started_at = probe.metadata.creation_timestamp if probe else None
    is_replaced = any(next_write.operation is WriteOperation.DELETE for next_write in state.writes)
    if not is_replaced or started_at is None or _SINCE in credential.metadata.annotations:
        return state
    recording = annotate(reference_to(credential), _SINCE, rfc3339(started_at))
    return replace(state, writes=(recording, *state.writes))


def recorded_start(credential: Child) -> datetime | None:
    """Returns when the credential's revocation began, if `_with_start_recorded` has stored that time, or None.

    Until then the first probe still exists, and its creation time is the start.
    """
    return parse_rfc3339(credential.metadata.annotations.get(_SINCE, ""))


def set_revocation_project(assignment: Child, project_id: str) -> tuple[Write, ...]:
    """Returns the write after which the assignment's revocation searches on this project, and revokes what it finds."""
    if assignment.metadata.annotations.get(ON_PROJECT) == project_id:
        return ()
    return (annotate(reference_to(assignment), ON_PROJECT, project_id),)


def projects_of_other_orders(marks: OwnershipMarks, observed: Observed) -> list[Body]:
    """Returns the Projects of other orders on which this order has a role. A revocation checks that they are usable."""
    projects: list[Body] = []
    for assignment in observed.of_kind(KORC_ROLE_ASSIGNMENT):
        name = korc.declared_resource(assignment).get("projectRef", marks.prefix)
        if not name.startswith(marks.prefix):
            projects.append(reference(KORC_PROJECT, assignment.metadata.namespace, name))
    return projects


def _tracking_probe_manifest(child: Child, marks: OwnershipMarks, observed: Observed) -> dict[str, Any]:
    """Returns the manifest of the probe that records how to find the child's resource. The caller adds a login."""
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
    if group_id := recorded.get(OF_GROUP) or child.status.resource.get("groupID"):
        probe["metadata"]["annotations"][OF_GROUP] = group_id

    # Reuse the ID in an existing probe, because K-ORC clears the child's status after a failed reconciliation. If no ID
    # is known, the probe finds nothing and only tracks the revocation.
    id_ = imported_id(live) or child.status.resource.get(revocable.id_field) or korc.NO_ID
    return with_import_spec(probe, {}, {"id": id_})


def probes_of(child: Child) -> set[str]:
    """Returns the names of the children that revoking this child needs: its probe, and its role and group imports."""
    return {child.metadata.name + PROBE} | _import_names(korc.declared_resource(child))


def _import_names(references: Body) -> set[str]:
    """Returns the names of the order's own imports that an assignment refers to."""
    return {references[field] for field in ("roleRef", "groupRef") if field in references}


def domain_of(group: Child) -> str:
    """Returns the name of the Domain that K-ORC needs to resolve this import of a group."""
    return str(korc.import_filter(group).get("domainRef", ""))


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
        helpers = {self.name + suffix for suffix in (PROBE, BY_FILTER, PROOF_AFTER, ADOPTER, PROJECT_SUBSTITUTE)}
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
