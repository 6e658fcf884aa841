"""Makes sure that a deleted child's resource is gone from Keystone.

K-ORC takes a failed list, a failed read of an application credential and a gateway's 404 for a missing resource. It
then releases the object, and the access stays. So the deletion of a role assignment or a credential has three stages:

1. A probe records the child's resource. The child is deleted once a proof has resolved with the login that deletes.
2. Once the child is gone, the resource is looked up (`lookup`).
3. If it is found, a child that can only adopt it is created and deleted, and the lookup is repeated.

A project may outlive its K-ORC object, because it is retained or was only imported. So if the probe for a role cannot
use that object, the revocation imports the project by its id. It does the same for the role or the group if the order's
import of it has been deleted, which K-ORC does not delay for a probe. K-ORC cannot import an LDAP group by its id, so
the missing import of such a group counts as the end of the access.

K-ORC deletes a credential with the user's own login. The plane's admin takes its place if that login is refused, is
withdrawn, or has never made the credential. That is not the default, because K-ORC then searches all users. Keystone
refuses an admin who logs in with a restricted application credential. The user's login is then tried again, once each
time that `workflows.logins.login` offers it.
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
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    SECRET,
    Kind,
)
from workflows.children.removal import SWEPT_WITH
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc
from workflows.keystone.child import decide_spec, switch_login
from workflows.keystone.lookup import (
    BY_FILTER,
    PROBE,
    PROOF_AFTER,
    Asking,
    Found,
    Lookup,
    asking,
    helper,
    importing,
    is_fresh,
    is_given_up,
    is_importable,
    look_up,
    proof_for,
    prove,
)
from workflows.keystone.provision import adoption
from workflows.reconcile.decision import Act, Write, annotate, patch, write
from workflows.reconcile.observed import Body, Key, Seen, reference, reference_to
from workflows.reconcile.ownership import Marks
from workflows.reconcile.times import parsed, rfc3339

LOGIN = korc.USERS_LOGIN
"""The Secret with the user's password login. Keystone lets only the user create the user's credentials."""
RELEASE_REQUESTED = "c5c3.io/release-requested-at"
"""Annotation of that Secret: the minute in which K-ORC was last woken to release it."""

REVOKES = "c5c3.io/revokes"
"""Annotation of a probe: the filter that finds the resource of the child that is being revoked, as JSON."""
_ON_PROJECT = "c5c3.io/revokes-on-project"
"""Annotation of that probe: the id of the project, if the role is on the project of another order.

On a RoleAssignment, it overrides the project that K-ORC reports.
"""
_OF_GROUP = "c5c3.io/revokes-of-group"
"""Annotation of that probe: the id of the group, if the role is a group's."""

_SUBSTITUTES = {"roleRef": (KORC_ROLE, "-role-probe"), "groupRef": (KORC_KEYSTONE_GROUP, "-group-probe")}
"""Kind and suffix of the import that stands in for a deleted import of the order, by the field that refers to it."""
_PROJECT = "-project-probe"
"""Suffix of the import that stands in for the object of another order's project."""
_ADOPTER = "-adopter-probe"
"""Suffix of the child that adopts a resource which K-ORC has left in Keystone, in order to delete it."""

_RETURNED = "c5c3.io/returned-to-login"
"""Annotation of a credential: the version of the user's login that was tried after the admin's refusal."""
_SINCE = "c5c3.io/revoking-since"
"""Annotation of a credential: when its revocation began."""


class Revocable(NamedTuple):
    """Describes the probe that records the revocation of a role assignment, or of an application credential.

    probe_kind  the kind of the probe that records the revocation
    id_field    the field of the child's `status.resource` with the id that this probe imports
    message     what the order reports until Keystone has answered
    """

    probe_kind: Kind
    id_field: str
    message: str


PROBED = {
    KORC_ROLE_ASSIGNMENT: Revocable(KORC_ROLE, "roleID", "the role stays granted until Keystone responds"),
    KORC_APPLICATION_CREDENTIAL: Revocable(
        KORC_PROJECT, "projectID", "the credential stays valid until Keystone responds"
    ),
}
"""The kinds of children whose deletion is a revocation."""

_FILTERED_BY = ("roleRef", "userRef", "groupRef", "projectRef", "domainRef", "description")


def decide_revocation(child: Child, proved: ChildState, marks: Marks, plane: ControlPlane, seen: Seen) -> ChildState:
    """Prepares the deletion of a role assignment or credential (stage 1 above). Returns READY once it may be deleted.

    By then a probe records how to find the resource, and Keystone has answered the login that will delete it.

    proved  the state of the proof that Keystone answers the plane's admin
    """
    probe = _recording_probe(child, marks, seen)
    id_ = probe["spec"]["import"]["id"]
    if child.kind == KORC_APPLICATION_CREDENTIAL and id_ != korc.NO_ID and korc.has_users_login(child):
        return _prove_users_login(child, probe, proved, marks, plane, seen)

    recorded = decide_spec(importing(probe, plane.managed_cred_ref, {"id": id_}), marks, seen)
    message = PROBED[child.kind].message
    if not recorded.ready or recorded.child is None:
        return ChildState(phase=recorded.phase, message=f"{message}: {recorded.message}", writes=recorded.writes)
    # The probe imports an id with the login that deletes, so it usually makes the proof needless.
    if is_fresh(recorded.child, seen.now):
        return recorded
    if not (recorded.child.status.id or recorded.child.status.conditions):
        return asking(message, recorded.child).state()  # K-ORC has not tried it yet
    return proved


def _prove_users_login(
    credential: Child, probe: Body, proved: ChildState, marks: Marks, plane: ControlPlane, seen: Seen
) -> ChildState:
    """Returns READY once Keystone has answered the user's own login, with which K-ORC will delete the credential.

    If that login does not work, the credential is switched to the login of the plane's admin.
    """
    # A user may read only their own project, so the probe, which imports that project, is also the proof.
    login = {**credential.spec["cloudCredentialsRef"], "cloudName": plane.cloud_name}
    as_user = importing(probe, login, probe["spec"]["import"])
    state = prove(as_user, PROBED[credential.kind].message, marks, seen)
    live_probe = state.child

    if live_probe is not None and not state.ready and _login_is_unusable(live_probe):
        return replace(state, writes=switch_login(credential, plane.managed_cred_ref))
    if live_probe is not None and korc.read_probe(live_probe) is korc.Probe.ABSENT:
        # Keystone answers 404 to a token for a deleted project. The admin's proof rules out a gateway.
        if proved.ready:
            return replace(state, writes=switch_login(credential, plane.managed_cred_ref))
        state = replace(state, writes=(*state.writes, *proved.writes))
    return _with_start_recorded(state, credential, seen.of(probe))


def _with_start_recorded(state: ChildState, credential: Child, probe: Child | None) -> ChildState:
    """Copies the first probe's creation time to the credential before that probe is replaced.

    That time is the start of the revocation, which the order reports if it takes long.
    """
    started_at = probe.metadata.creation_timestamp if probe else None
    is_replaced = any(due.act is Act.DELETE for due in state.writes)
    if not is_replaced or started_at is None or _SINCE in credential.metadata.annotations:
        return state
    recording = annotate(reference_to(credential), _SINCE, rfc3339(started_at))
    return replace(state, writes=(recording, *state.writes))


def recorded_start(credential: Child) -> datetime | None:
    """Returns when the credential's revocation began, if `_with_start_recorded` has stored that time, or None.

    Until then the first probe still exists, and its creation time is the start.
    """
    return parsed(credential.metadata.annotations.get(_SINCE, ""))


def searching_on(assignment: Child, project_id: str) -> tuple[Write, ...]:
    """Returns the write after which the assignment's revocation searches on this project, and revokes what it finds."""
    if assignment.metadata.annotations.get(_ON_PROJECT) == project_id:
        return ()
    return (annotate(reference_to(assignment), _ON_PROJECT, project_id),)


def replaced_projects(seen: Seen) -> list[Body]:
    """Returns the Projects of the assignments that `searching_on` has marked. Read them before a revocation begins."""
    marked = (child for child in seen.of_kind(KORC_ROLE_ASSIGNMENT) if _ON_PROJECT in child.metadata.annotations)
    return [reference(KORC_PROJECT, each.metadata.namespace, each.spec["resource"]["projectRef"]) for each in marked]


def _recording_probe(child: Child, marks: Marks, seen: Seen) -> dict[str, Any]:
    """Returns the manifest of the probe that records how to find the child's resource. The caller adds a login."""
    revocable = PROBED[child.kind]
    probe = helper(revocable.probe_kind, child.metadata.name + PROBE, child.metadata.namespace, marks)

    declared = korc.declared_resource(child)
    filter_ = {field: declared[field] for field in _FILTERED_BY if field in declared}
    if child.kind == KORC_APPLICATION_CREDENTIAL:
        filter_["name"] = adoption.name_of(child)
    probe["metadata"]["annotations"] = {REVOKES: json.dumps(filter_, sort_keys=True)}
    is_on_other_project = not filter_.get("projectRef", marks.prefix).startswith(marks.prefix)
    live = seen.of(probe)
    recorded = live.metadata.annotations if live else {}
    project_id = recorded.get(_ON_PROJECT) or child.metadata.annotations.get(_ON_PROJECT)
    project_id = project_id or child.status.resource.get("projectID")
    if child.kind == KORC_ROLE_ASSIGNMENT and is_on_other_project and project_id:
        probe["metadata"]["annotations"][_ON_PROJECT] = project_id
    if group_id := recorded.get(_OF_GROUP) or child.status.resource.get("groupID"):
        probe["metadata"]["annotations"][_OF_GROUP] = group_id

    # An existing probe keeps its id, because a failed reconciliation empties the child's status. Without any id, the
    # probe finds nothing and only serves as the record.
    id_ = _imported_id(live) or child.status.resource.get(revocable.id_field) or korc.NO_ID
    return importing(probe, {}, {"id": id_})


def login_to_delete(credential: Child, marks: Marks, plane: ControlPlane, seen: Seen) -> tuple[Write, ...]:
    """Gives a credential that is being deleted the login that can finish the deletion."""
    users_login = {"secretName": marks.prefix + LOGIN, "cloudName": plane.cloud_name}
    if korc.has_users_login(credential):
        login = users_login if _user_can_delete(credential) else plane.managed_cred_ref
        return switch_login(credential, login)

    version = _version_of_users_login(credential, marks, seen)
    is_untried = version is not None and credential.metadata.annotations.get(_RETURNED) != version
    if admin_refused(credential) and is_untried:
        # Each version of the user's login is tried once, because refused logins can lock the user out.
        change = {"metadata": {"annotations": {_RETURNED: version}}, "spec": {"cloudCredentialsRef": users_login}}
        return (patch(reference_to(credential), change),)
    return switch_login(credential, plane.managed_cred_ref)


def _user_can_delete(credential: Child) -> bool:
    if korc.is_reported(credential) and _login_is_unusable(credential):
        return False
    # Without an id, the user's login has never worked. It is then tried only after Keystone has refused the admin.
    return bool(credential.status.id) or _RETURNED in credential.metadata.annotations


def _version_of_users_login(credential: Child, marks: Marks, seen: Seen) -> str | None:
    """Returns the resourceVersion of the Secret with the user's login, or None if that Secret has no login now."""
    secret = seen.children.get(Key(SECRET, credential.metadata.namespace, marks.prefix + LOGIN))
    if secret is None or secret.deleting or korc.CLOUDS_YAML not in secret.data:
        return None
    return secret.metadata.resource_version


def admin_refused(child: Child) -> bool:
    """True if Keystone has refused the admin's deletion of this credential."""
    if child.kind != KORC_APPLICATION_CREDENTIAL or korc.has_users_login(child):
        return False
    return korc.is_reported(child) and korc.http_status(korc.latest_message(child)) == 403


def probes_of(child: Child) -> set[str]:
    """Returns the names of the children that revoking this child needs: its probe, and its role and group imports."""
    return {child.metadata.name + PROBE} | _imports(korc.declared_resource(child))


def _imports(references: Body) -> set[str]:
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
    marks: Marks

    @property
    def name(self) -> str:
        """Returns the name of the child that is being revoked."""
        return self.probe.metadata.name.removesuffix(PROBE)

    @property
    def filter(self) -> dict[str, str]:
        """Returns the filter with which an import finds the resource that is being revoked."""
        return dict(json.loads(self.probe.metadata.annotations[REVOKES]))

    @property
    def uses(self) -> set[str]:
        """Returns the names of the children that stay until the revocation is over."""
        helpers = {self.name + suffix for suffix in (PROBE, BY_FILTER, PROOF_AFTER, _ADOPTER, _PROJECT)}
        helpers |= {self.name + suffix for _, suffix in _SUBSTITUTES.values()}
        return helpers | _imports(self.filter)

    @property
    def joined(self) -> list[Body]:
        """Returns the role, user, group and project that the filter refers to. They may be other orders' children."""
        return joined_by(self.filter, self.probe.metadata.namespace)

    def child(self, suffix: str = "") -> dict[str, Any]:
        """Returns a manifest without a spec for the revoked child, or for its helper with this suffix."""
        kind = PROBED[self.kind].probe_kind if suffix == PROBE else self.kind
        return helper(kind, self.name + suffix, self.probe.metadata.namespace, self.marks)


def joined_by(names: Body, namespace: str) -> list[Body]:
    """Returns the role, the user or group, and the project that the fields of a role assignment name, in this order."""
    kinds = {"roleRef": KORC_ROLE, "userRef": KORC_USER, "groupRef": KORC_KEYSTONE_GROUP, "projectRef": KORC_PROJECT}
    return [reference(kind, namespace, names[field]) for field, kind in kinds.items() if field in names]


def revocations(marks: Marks, seen: Seen) -> list[Revocation]:
    """Returns the order's revocations that have begun and are not finished."""
    begun = []
    for kind, revocable in PROBED.items():
        for probe in seen.of_kind(revocable.probe_kind):
            if probe.deleting or REVOKES not in probe.metadata.annotations:
                continue
            if marks.sweeps(probe.kind, probe.metadata):
                begun.append(Revocation(kind, probe, marks))
    return begun


def decide_gone(revocation: Revocation, plane: ControlPlane, seen: Seen) -> ChildState:
    """Confirms a revocation after the child's deletion (stages 2 and 3 above). READY means that the resource is gone.

    If the resource is still found, a temporary child adopts it and is deleted, which deletes the resource.
    """
    login = plane.managed_cred_ref
    message = PROBED[revocation.kind].message
    wanted = _lookup_of(revocation, plane, seen)
    probe = wanted.probes[-1]
    adopter = revocation.child(_ADOPTER)
    live_adopter = seen.of(adopter)
    if live_adopter is not None and not live_adopter.deleting and (switch := switch_login(live_adopter, login)):
        return asking(message, live_adopter, *switch).state()  # the plane's login has changed

    match look_up(wanted, seen):
        case Found(live) if not korc.available(live):
            # Several resources match, or K-ORC has reported only the id so far.
            repeat = (write(Act.DELETE, probe),) if is_given_up(live, seen.now) else ()
            return asking(message, live, *repeat).state()
        case Found() if live_adopter is None:
            # K-ORC has released the child and left its resource. Only a managed child can delete it, so one adopts it.
            adopting = _adopting(adopter, probe["spec"]["import"]["filter"], login)
            return Asking(message, (write(Act.CREATE, adopting),)).state()
        case Found():
            return Asking(message, (write(Act.DELETE, probe),)).state()  # it is repeated once the adopter is gone
        case _ if live_adopter is not None:
            # K-ORC deletes the resource with the adopter only if it has reported on the adopter before.
            is_due = live_adopter.status.conditions and not live_adopter.deleting
            deletion = (write(Act.DELETE, adopter),) if is_due else ()
            return asking(message, live_adopter, *deletion).state()
        case Asking() as unfinished:
            return unfinished.state()
        case _:
            return ChildState(phase=Phase.READY)


def _lookup_of(revocation: Revocation, plane: ControlPlane, seen: Seen) -> Lookup:
    """Returns the lookup for the revoked resource, which its last probe imports."""
    login = plane.managed_cred_ref
    filter_ = revocation.filter
    probes = []
    if project := _project_import(revocation, login, seen):
        # It is repeated with the other probe, because a gateway's 404 reads like a deleted project.
        probes.append(project)
        filter_["projectRef"] = project["metadata"]["name"]
    for field, substitute in substitutes(revocation, login, seen).items():
        probes.append(substitute)
        filter_[field] = substitute["metadata"]["name"]
    probes.append(importing(revocation.child(BY_FILTER), login, {"filter": filter_}))
    knows_project = project is not None or _ON_PROJECT in revocation.probe.metadata.annotations

    def is_empty(probe: Child) -> bool:
        only_serves_search = probe.kind != revocation.kind
        return only_serves_search or _found_nothing(probe, seen, knows_project=knows_project)

    return Lookup(
        probes=probes,
        proof=proof_for(revocation.name + PROOF_AFTER, revocation.kind, revocation.marks, plane, login),
        marks=revocation.marks,
        message=PROBED[revocation.kind].message,
        is_empty=is_empty,
    )


def _project_import(revocation: Revocation, login: Body, seen: Seen) -> dict[str, Any] | None:
    """Returns the import of a role's project, if the probe cannot use the project's own object. Otherwise None."""
    marks = revocation.marks
    namespace = revocation.probe.metadata.namespace
    name = revocation.filter.get("projectRef", marks.prefix)
    if revocation.kind != KORC_ROLE_ASSIGNMENT or name.startswith(marks.prefix):
        return None
    body = helper(KORC_PROJECT, revocation.name + _PROJECT, namespace, marks)
    body["metadata"]["annotations"] = {SWEPT_WITH: KORC_ROLE_ASSIGNMENT.kind}
    ordered = reference(KORC_PROJECT, namespace, name)
    if not seen.has_read(ordered):
        return None  # the revocation has only just begun, and the next pass reads the object
    project = seen.of(ordered)
    id_ = revocation.probe.metadata.annotations.get(_ON_PROJECT) or _imported_id(project)
    if project is not None and not project.deleting and not _will_not_resolve(project):
        # A later order of the same name may have another project.
        is_same = not id_ or project.status.id in ("", id_)
        if is_same and seen.of(body) is None:
            return None
    id_ = id_ or (project.status.id if project else "")
    return importing(body, login, {"id": id_}) if id_ else None


def substitutes(revocation: Revocation, login: Body, seen: Seen) -> dict[str, dict[str, Any]]:
    """Returns an import by id for the role or the group whose own import is gone, by the field of the filter."""
    meta = revocation.probe.metadata
    ids = {"roleRef": _imported_id(revocation.probe), "groupRef": meta.annotations.get(_OF_GROUP, "")}
    imports = {}
    for field, (kind, suffix) in _SUBSTITUTES.items():
        name = revocation.filter.get(field)
        id_ = ids[field]
        if name is None or id_ == korc.NO_ID or not is_importable(id_):
            continue
        own = reference(kind, meta.namespace, name)
        is_gone = seen.has_read(own) and seen.of(own) is None
        body = helper(kind, revocation.name + suffix, meta.namespace, revocation.marks)
        body["metadata"]["annotations"] = {SWEPT_WITH: KORC_ROLE_ASSIGNMENT.kind}
        # A substitute stays in use, because a new import of the same name may find another resource.
        if is_gone or seen.of(body) is not None:
            imports[field] = importing(body, login, {"id": id_})
    return imports


def _found_nothing(probe: Child, seen: Seen, *, knows_project: bool) -> bool:
    """True if the probe shows that the access has ended.

    Either it has found nothing, or it cannot run because the role, user, group or project that it names is gone.

    knows_project  the project can be imported by its id, so a missing object for it proves nothing
    """
    if korc.pending_external(probe):
        return True
    message = korc.latest_message(probe)
    awaits_import_by_id = f"{PROBE} to be created" in message or (knows_project and "Project/" in message)
    if message.endswith(" to be created") and not awaits_import_by_id:
        return True  # K-ORC waits for an object that the probe refers to, and which does not exist
    joined = map(seen.of, joined_by(korc.import_filter(probe), probe.metadata.namespace))
    return any(live is not None and cannot_resolve(live, seen) for live in joined)


def cannot_resolve(child: Child, seen: Seen) -> bool:
    """True if K-ORC does not find the child's resource, or has given the child up."""
    return _will_not_resolve(child) or _lacks_domain(child, seen)


def _will_not_resolve(child: Child) -> bool:
    has_failed = korc.idle(child) and not korc.available(child)
    return has_failed or korc.pending_external(child)


def _lacks_domain(child: Child, seen: Seen) -> bool:
    """True for the import of a group that cannot resolve, because its domain is missing."""
    if child.kind != KORC_KEYSTONE_GROUP or child.status.id or _imported_id(child):
        return False
    domain = seen.children.get(Key(KORC_DOMAIN, child.metadata.namespace, domain_of(child)))
    return domain is None or _will_not_resolve(domain)


def _adopting(body: Body, filter_: Body, login: Body) -> dict[str, Any]:
    """Returns the manifest of a managed child that adopts the revoked resource."""
    resource = dict(filter_)
    if body["kind"] == KORC_APPLICATION_CREDENTIAL:
        resource["secretRef"] = "c5c3-never-created"  # without this Secret, K-ORC cannot create a new credential
    return {**body, "spec": {"cloudCredentialsRef": login, "managementPolicy": "managed", "resource": resource}}


def _imported_id(probe: Child | None) -> str:
    if probe is None:
        return ""
    return str((probe.spec.get("import") or {}).get("id") or "")


def release_login(child: Child, now: datetime) -> tuple[Write, ...]:
    """Wakes K-ORC once a minute by an annotation, while its finalizer holds the deleted Secret of a user's login.

    K-ORC checks whether the Secret is still in use when an object that uses it is deleted. It does not when that object
    is switched to the admin's login, and would then hold the Secret forever.
    """
    meta = child.metadata
    if not meta.name.endswith(LOGIN) or meta.deletion_timestamp is None:
        return ()
    if now - meta.deletion_timestamp <= korc.RESPONSE_TIME:
        return ()
    minute = f"{now:%Y-%m-%dT%H:%MZ}"
    if meta.annotations.get(RELEASE_REQUESTED) == minute:
        return ()
    return (annotate(reference_to(child), RELEASE_REQUESTED, minute),)


def _login_is_unusable(child: Child) -> bool:
    """True if Keystone has refused the child's login, or K-ORC cannot use the Secret with the user's login.

    A 401 for a token does not count. Keystone revokes all tokens from the second in which a password was changed, even
    those for the new password, and K-ORC's next attempt succeeds.
    """
    message = korc.latest_message(child)
    return korc.login_refused(child) or korc.http_status(message) == 403 or f"-{LOGIN}" in message


def login_needs(child: Child) -> bool:
    """True if the user's login depends on this child, which therefore stays until the credentials are gone."""
    name = child.metadata.name
    if name.endswith(LOGIN):
        return True
    kinds = (KORC_ROLE_ASSIGNMENT, KORC_ROLE, KORC_USER, KORC_PROJECT, KORC_DOMAIN)
    return child.kind in kinds and not name.endswith(PROBE)
