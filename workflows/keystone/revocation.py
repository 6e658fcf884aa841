"""Makes sure that a deleted child's resource is gone from Keystone.

K-ORC takes a failed list, a failed read of an application credential and a gateway's 404 for a missing resource. It
then releases the object, and the access stays. So the deletion of a role assignment or a credential has three stages:

1. A probe records the child's resource. The child is deleted once Keystone has answered the login that will delete.
2. Once the child is gone, a search for that resource must find nothing, and a proof must follow (`answers`).
3. If the search finds the resource, a child that can only adopt it is created and deleted, and the search is repeated.

K-ORC deletes a credential with the user's own login. The plane's admin takes its place if that login is refused, is
withdrawn, or has never made the credential. That is not the default, because K-ORC then searches all users. Keystone
refuses an admin who logs in with a restricted application credential. The user's login is then tried again, once each
time that `workflows.logins.login` offers it.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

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
from workflows.children.state import ChildState
from workflows.keystone import korc
from workflows.keystone.answers import (
    ANSWER,
    PROBE,
    SEARCH,
    decide_absent,
    decide_answer,
    helper,
    importing,
    proof,
    waiting,
)
from workflows.keystone.child import decide_spec, switch_login
from workflows.reconcile.decision import Act, Write, annotate, patch, write
from workflows.reconcile.observed import Body, Key, Seen, reference, reference_to
from workflows.reconcile.ownership import Marks
from workflows.reconcile.times import rfc3339

LOGIN = korc.USERS_LOGIN
"""The Secret with the user's password login. Keystone lets only the user create the user's credentials."""
RELEASE_REQUESTED = "c5c3.io/release-requested-at"

REVOKES = "c5c3.io/revokes"
"""Annotation of a probe: the filter that finds the resource of the child that is being revoked, as JSON."""

_ADOPTER = "-adopter-probe"

_RETURNED = "c5c3.io/returned-to-login"
"""Annotation of a credential: the version of the user's login that was tried after the admin's refusal."""
_SINCE = "c5c3.io/revoking-since"

_NO_ID = "0" * 32
"""Imported if no id is known. The probe then only records the resource."""

PROBED = {
    KORC_ROLE_ASSIGNMENT: (KORC_ROLE, "roleID", "the role stays granted until Keystone responds"),
    KORC_APPLICATION_CREDENTIAL: (KORC_PROJECT, "projectID", "the credential stays valid until Keystone responds"),
}
"""For each kind: the kind of its probes, the status field with the id to import, and the message."""

_SEARCHED_BY = ("roleRef", "userRef", "groupRef", "projectRef", "domainRef", "description")


def decide_revocation(child: Child, proved: ChildState, marks: Marks, plane: ControlPlane, seen: Seen) -> ChildState:
    """The first stage. READY once the child may be deleted. `proved` is the state of the admin's proof."""
    probe = _recording_probe(child, marks, seen)
    id_ = probe["spec"]["import"]["id"]
    message = PROBED[child.kind][2]
    if child.kind == KORC_APPLICATION_CREDENTIAL and id_ != _NO_ID and korc.has_users_login(child):
        # A user may read only their own project, so that import is the proof.
        login = {**child.spec["cloudCredentialsRef"], "cloudName": plane.cloud_name}
        state = decide_answer(importing(probe, login, {"id": id_}), message, marks, seen)
        if state.child is not None and not state.ready and login_refused(state.child):
            return replace(state, writes=switch_login(child, plane.managed_cred_ref))
        if state.child is not None and korc.read_probe(state.child) is korc.Probe.ABSENT:
            # Keystone answers 404 to a token for a deleted project. The admin's proof rules out a gateway.
            if proved.ready:
                return replace(state, writes=switch_login(child, plane.managed_cred_ref))
            state = replace(state, writes=(*state.writes, *proved.writes))
        return _with_start_recorded(state, child, seen.of(probe))
    recorded = decide_spec(importing(probe, plane.managed_cred_ref, {"id": id_}), marks, seen)
    if recorded.ready:
        return proved
    return ChildState(
        phase=recorded.phase, message=f"{message}: {recorded.message}", writes=(*recorded.writes, *proved.writes)
    )


def _with_start_recorded(state: ChildState, child: Child, probe: Child | None) -> ChildState:
    """The probe's age is that of the revocation. So the child records the start before the probe is replaced."""
    started_at = probe.metadata.creation_timestamp if probe else None
    is_replaced = any(each.act is Act.DELETE for each in state.writes)
    if not is_replaced or started_at is None or _SINCE in child.metadata.annotations:
        return state
    return replace(state, writes=(annotate(reference_to(child), _SINCE, rfc3339(started_at)), *state.writes))


def recorded_start(credential: Child) -> datetime | None:
    """When the credential's revocation began, if its first probe has been replaced since."""
    return korc.parse_time(credential.metadata.annotations.get(_SINCE, ""))


def _recording_probe(child: Child, marks: Marks, seen: Seen) -> dict[str, Any]:
    """The probe without its login. It keeps its id, because a failed reconciliation empties the child's status."""
    kind, field, _ = PROBED[child.kind]
    probe = helper(kind, child.metadata.name + PROBE, child.metadata.namespace, marks)
    earlier = seen.of(probe)
    id_ = (_imported_id(earlier) if earlier else "") or child.status.resource.get(field) or _NO_ID
    declared = child.spec.get("resource") or {}
    filter_ = {each: declared[each] for each in _SEARCHED_BY if each in declared}
    if child.kind == KORC_APPLICATION_CREDENTIAL:
        filter_["name"] = declared.get("name") or child.metadata.name
    probe["metadata"]["annotations"] = {REVOKES: json.dumps(filter_, sort_keys=True)}
    return importing(probe, {}, {"id": id_})


def login_to_delete(credential: Child, marks: Marks, plane: ControlPlane, seen: Seen) -> tuple[Write, ...]:
    """Gives a credential that is being deleted the login that can finish the deletion."""
    users_login = {"secretName": marks.prefix + LOGIN, "cloudName": plane.cloud_name}
    if korc.has_users_login(credential):
        may_delete = bool(credential.status.id) or _RETURNED in credential.metadata.annotations
        refused = korc.is_reported(credential) and login_refused(credential)
        return switch_login(credential, users_login if may_delete and not refused else plane.managed_cred_ref)
    secret = seen.children.get(Key(SECRET, credential.metadata.namespace, marks.prefix + LOGIN))
    if admin_refused(credential) and secret is not None and korc.CLOUDS_YAML in secret.data and not secret.deleting:
        offer = secret.metadata.resource_version
        if credential.metadata.annotations.get(_RETURNED) != offer:
            change = {"metadata": {"annotations": {_RETURNED: offer}}, "spec": {"cloudCredentialsRef": users_login}}
            return (patch(reference_to(credential), change),)
    return switch_login(credential, plane.managed_cred_ref)


def admin_refused(child: Child) -> bool:
    """True if Keystone has refused the admin's deletion of this credential."""
    if child.kind != KORC_APPLICATION_CREDENTIAL or korc.has_users_login(child):
        return False
    return korc.is_reported(child) and korc.http_status(korc.words(child)) == 403


def probes_of(child: Child) -> set[str]:
    """The names of the children that the first stage needs."""
    return {child.metadata.name + PROBE} | _imports(child.spec.get("resource") or {})


def _imports(references: Body) -> set[str]:
    """The names of the order's own imports that an assignment refers to."""
    return {references[field] for field in ("roleRef", "groupRef") if field in references}


def domain_of(group: Child) -> str:
    """The name of the Domain without which K-ORC cannot resolve this import of a group."""
    return str((group.spec.get("import") or {}).get("filter", {}).get("domainRef", ""))


@dataclass(frozen=True)
class Revocation:
    """The later stages, as the probe of the first has recorded them."""

    kind: Kind
    probe: Child
    marks: Marks

    @property
    def name(self) -> str:
        """The name of the child that is being revoked."""
        return self.probe.metadata.name.removesuffix(PROBE)

    @property
    def filter(self) -> dict[str, str]:
        return dict(json.loads(self.probe.metadata.annotations[REVOKES]))

    @property
    def uses(self) -> set[str]:
        """The names of the children that stay until the revocation is over."""
        helpers = {self.name + suffix for suffix in (PROBE, SEARCH, ANSWER, _ADOPTER)}
        return helpers | _imports(self.filter)

    @property
    def joined(self) -> list[Body]:
        """The objects that the search refers to. They may be children of other orders."""
        kinds = {
            "roleRef": KORC_ROLE,
            "userRef": KORC_USER,
            "groupRef": KORC_KEYSTONE_GROUP,
            "projectRef": KORC_PROJECT,
        }
        names = self.filter
        namespace = self.probe.metadata.namespace
        return [reference(kind, namespace, names[field]) for field, kind in kinds.items() if field in names]

    def child(self, suffix: str = "") -> dict[str, Any]:
        kind = PROBED[self.kind][0] if suffix == PROBE else self.kind
        return helper(kind, self.name + suffix, self.probe.metadata.namespace, self.marks)


def revocations(marks: Marks, seen: Seen) -> list[Revocation]:
    """The order's revocations that have begun."""
    begun = []
    for kind, (probe_kind, _, _) in PROBED.items():
        for probe in seen.of_kind(probe_kind):
            if (
                REVOKES in probe.metadata.annotations
                and marks.sweeps(probe_kind, probe.metadata)
                and not probe.deleting
            ):
                begun.append(Revocation(kind, probe, marks))
    return begun


def decide_gone(revocation: Revocation, plane: ControlPlane, seen: Seen) -> ChildState:
    """The later stages, once the child is gone. READY once Keystone has shown that the resource is gone too."""
    login, message = plane.managed_cred_ref, PROBED[revocation.kind][2]
    search = importing(revocation.child(SEARCH), login, {"filter": revocation.filter})
    answer = proof(revocation.name + ANSWER, revocation.kind, revocation.marks, plane, login)
    adopter = revocation.child(_ADOPTER)
    searched = seen.of(search)
    adopting = seen.of(adopter)

    if adopting is not None and not adopting.deleting and (switch := switch_login(adopting, login)):
        return waiting(message, adopting, *switch)
    if searched is not None and not searched.deleting and korc.available(searched):
        if adopting is None:
            return waiting(message, None, write(Act.CREATE, _adopting(adopter, revocation, login)))
        return waiting(message, None, write(Act.DELETE, search))
    if adopting is not None:
        # K-ORC deletes a resource only with an object that it has begun with.
        begun = bool(adopting.status.conditions) and not adopting.deleting
        return waiting(message, adopting, *([write(Act.DELETE, adopter)] if begun else []))
    empty = searched is not None and _found_nothing(searched, revocation, seen)
    return decide_absent([search], answer, message, seen, empty=empty)


def _found_nothing(search: Child, revocation: Revocation, seen: Seen) -> bool:
    """A search that K-ORC can never make counts too: something that it names does not exist, so the access cannot."""
    if korc.pending_external(search) or korc.words(search).endswith(" to be created"):
        return True
    joined = [live for body in revocation.joined if (live := seen.of(body))]
    for group in [live for live in joined if live.kind == KORC_KEYSTONE_GROUP and not live.status.id]:
        domain = seen.children.get(Key(KORC_DOMAIN, group.metadata.namespace, domain_of(group)))
        if domain is None:
            return True
        joined.append(domain)
    return any(korc.pending_external(live) or (korc.idle(live) and not korc.available(live)) for live in joined)


def _adopting(body: Body, revocation: Revocation, login: Body) -> dict[str, Any]:
    """K-ORC cannot create a credential for this child, because its secret does not exist."""
    resource = revocation.filter | (
        {"secretRef": "c5c3-never-created"} if revocation.kind == KORC_APPLICATION_CREDENTIAL else {}
    )
    return {**body, "spec": {"cloudCredentialsRef": login, "managementPolicy": "managed", "resource": resource}}


def _imported_id(probe: Child) -> str:
    return str((probe.spec.get("import") or {}).get("id") or "")


def release_login(child: Child, now: datetime) -> tuple[Write, ...]:
    """Wakes K-ORC once a minute while it holds a deleted login Secret.

    K-ORC checks the Secret when an object that uses it is deleted, but not when that object gets the admin's login.
    """
    meta, minute = child.metadata, f"{now:%Y-%m-%dT%H:%MZ}"
    overdue = meta.name.endswith(LOGIN) and now - (meta.deletion_timestamp or now) > korc.JUST
    due = overdue and meta.annotations.get(RELEASE_REQUESTED) != minute
    return (annotate(reference_to(child), RELEASE_REQUESTED, minute),) if due else ()


def login_refused(child: Child) -> bool:
    """True if Keystone has refused the child's login, or K-ORC cannot use the Secret with the user's login."""
    message = korc.words(child)
    return korc.http_status(message) in (401, 403) or f"-{LOGIN}" in message


def login_needs(child: Child) -> bool:
    """True if the user's login depends on this child, which therefore stays until the credentials are gone."""
    name, kinds = child.metadata.name, (KORC_ROLE_ASSIGNMENT, KORC_ROLE, KORC_USER, KORC_PROJECT, KORC_DOMAIN)
    return name.endswith(LOGIN) or (child.kind in kinds and not name.endswith(PROBE))
