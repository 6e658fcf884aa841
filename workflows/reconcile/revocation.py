"""Decides when a role assignment or an application credential may be deleted, so that Keystone revokes it.

K-ORC reads either before deleting it, and takes a failed request for a missing resource. An object that is deleted
during an outage disappears, and the access stays. So a fresh import has to reach Keystone first.

K-ORC deletes a credential with the user's own login. The plane's admin takes its place if that login is refused, is
being replaced, or has never made the credential. That is not the default, because K-ORC then searches all users.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.controlplane import ControlPlane
from workflows.api.korc import KorcObject
from workflows.reconcile import korc
from workflows.reconcile.binding import ASSIGNMENT
from workflows.reconcile.child import Body, ChildState, Phase, Seen, annotate, credited, decide_declared, write
from workflows.reconcile.generations import KIND, LOGIN
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import Act, Write

RESPONSE_TRUST = timedelta(seconds=30)
"""How long a response to a probe counts as proof that Keystone is up."""

RELEASE_REQUESTED = "c5c3.io/release-requested-at"

PROBED = {
    ASSIGNMENT: ("Role", "roleID", "the role stays granted until Keystone responds"),
    KIND: ("Project", "projectID", "the credential stays valid until Keystone responds"),
}
"""For each kind: the kind of its probe, the status field with the id to import, and the message."""


def decide_revocation(
    child: KorcObject, body: Body, name: str, marks: Marks, plane: ControlPlane, seen: Seen
) -> ChildState:
    """READY once the probe with this name has had a recent response."""
    kind, field, message = PROBED[body["kind"]]
    if not (id_ := child.status.resource.get(field)):
        return ChildState(phase=Phase.READY)
    login = child.spec["cloudCredentialsRef"] if body["kind"] == KIND else plane.cred_ref
    wanted = {
        "kind": kind,
        "metadata": {**body["metadata"], "name": name, "labels": marks.labels},
        "spec": {
            "cloudCredentialsRef": {**login, "cloudName": plane.cloud_name},
            "managementPolicy": "unmanaged",
            "import": {"id": id_},
        },
    }
    found = decide_declared(wanted, marks, seen)
    if not found.ready or found.child is None:
        return found.model_copy(update={"message": f"{message}: {found.message}"})
    if korc.read_probe(found.child) is korc.Probe.PENDING:
        do = as_admin(child, body, plane) if login_refused(found.child) else ()
        return ChildState(phase=Phase.WAITING, message=f"{message} (K-ORC: {korc.words(found.child)})", do=do)
    if seen.now - (korc.latched_since(found.child) or seen.now) > RESPONSE_TRUST:
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, wanted),))
    return found


def as_admin(child: KorcObject, body: Body, plane: ControlPlane) -> tuple[Write, ...]:
    """Gives the child the login of the plane's admin."""
    return credited(child, {**body, "spec": {"cloudCredentialsRef": plane.managed_cred_ref}})


def release_login(child: KorcObject, body: Body, now: datetime) -> tuple[Write, ...]:
    """Wakes K-ORC once a minute while it holds a deleted login Secret.

    K-ORC checks the Secret when an object that uses it is deleted, but not when that object gets the admin's login.
    """
    meta, minute = child.metadata, f"{now:%Y-%m-%dT%H:%MZ}"
    overdue = meta.name.endswith(LOGIN) and now - (meta.deletion_timestamp or now) > korc.JUST
    due = overdue and meta.annotations.get(RELEASE_REQUESTED) != minute
    return (annotate(body, RELEASE_REQUESTED, minute),) if due else ()


def login_refused(child: KorcObject) -> bool:
    """True if Keystone has refused the child's login, or K-ORC cannot use the Secret with the user's login."""
    message = korc.words(child)
    return korc.http_status(message) in (401, 403) or f"-{LOGIN}" in message


def needs(kind: str, name: str) -> bool:
    """True if the user's login depends on this child, which therefore stays until the credentials are gone."""
    identity = kind in (ASSIGNMENT, "Role", "User", "Project", "Domain") and not name.endswith("-probe")
    return identity or name.endswith(LOGIN)
