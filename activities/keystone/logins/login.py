"""Decides on the Secret with a user's password login, with which K-ORC makes and deletes application credentials.

Keystone may lock a user out after a few wrong passwords, and K-ORC repeats a refused login within milliseconds. So
the Secret has its `clouds.yaml` only while that is safe to use. The document is withdrawn while the password is being
replaced, and once Keystone has refused it. K-ORC then fails without a request, and the plane's admin does the
deleting.

A refused login is recorded on the Secret, and is offered again once the password or the user's roles have changed, or
when a retry is due (see above). Keystone returns the same error for a disabled user or project. Two
imports detect that case, which ends once both are enabled.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.ownership import includes
from activities.api.children.state import ChildState, Phase, check_foreign
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_USER, SECRET, Kind
from activities.api.steps.decision import (
    Body,
    Observed,
    Write,
    WriteOperation,
    annotate,
    fingerprint,
    mention,
    patch,
    write,
)
from activities.api.text.times import rfc3339
from activities.keystone import korc
from activities.keystone.children.lifecycle import force_korc_retry
from activities.keystone.deletion.choice_of_login import LOGIN, has_failed_unreported, was_admin_denied
from activities.keystone.logins.clouds import CACERT, DOCUMENT
from activities.keystone.logins.rejected_passwords import (
    CAUSE,
    NO_REFUSAL,
    REFUSED,
    REFUSED_AT,
    RejectedPasswordRetries,
)
from activities.keystone.lookups import existence

_PASSWORD = "password"  # noqa: S105
_DISABLED = ("user", "project")

_PATIENCE = timedelta(minutes=1)
"""How long a new credential waits for a password rotation that is due but has not begun."""


class PasswordState(Enum):
    """How near the user's password is to being replaced."""

    CURRENT = "no rotation is due"
    DUE = "a rotation can begin at any moment"
    CHANGING = "K-ORC may have sent the next password to Keystone"


@dataclass(frozen=True, kw_only=True)
class Login:
    """The user's password login on a project, which K-ORC is to use.

    order_id        the order's workflow id, for suggested commands
    user_order_id   the workflow id of the order that has created the user
    content         the fingerprints of the values that the Secret is to have
    grace_period    that of the order's credentials
    grants_version  a text that changes whenever a role of the user is bound
    """

    children: ChildManifests
    order_id: str
    user_order_id: str
    content: Mapping[str, str]
    user_id: str
    project_id: str
    grace_period: timedelta
    grants_version: str = ""
    password: PasswordState = PasswordState.CURRENT

    @property
    def secret(self) -> Body:
        return self.children.child(SECRET, LOGIN)

    def digest(self, document: str) -> str:
        """Returns a hash of `document`, which is the fingerprint of a `clouds.yaml`, and of `grants_version`.

        A refused login is recorded under this hash, so it is tried again once the document or the user's roles change.
        """
        return fingerprint(f"{document}/{self.grants_version}".encode())[:16]

    def rejection_retries(self, observed: Observed) -> RejectedPasswordRetries | None:
        """Returns the refusal that the Secret records, unless its cause is a disabled user or project."""
        secret = observed.get(self.secret)
        if secret is None or not password_may_be_wrong(secret):
            return None
        return RejectedPasswordRetries(secret, self.grace_period, observed)


def decide_login(
    login: Login, observed: Observed, *, needed_since: datetime | None = None, revoking: bool = False
) -> ChildState:
    """Puts the user's login into its Secret, or takes it out while it is unsafe. READY means that K-ORC may use it.

    A Secret that is being deleted can be READY too, because K-ORC still reads it.

    needed_since  when a new credential or a revocation began to wait for the login
    revoking      a credential is about to be deleted
    """
    live = observed.get(login.secret)
    if foreign := check_foreign(live, login.children.marks):
        return foreign
    # `offered` is the fingerprint of the clouds.yaml that K-ORC can currently read, or empty if there is none.
    offered = live.data.get(DOCUMENT, "") if live else ""
    wanted = login.content[DOCUMENT]
    senders = _children_using_password(login.children, observed)

    if (
        live
        and offered
        and (any(map(korc.is_authentication_rejected, senders)) or has_failed_unreported(live, observed))
    ):
        # Remove the rejected password from the Secret immediately, because K-ORC would retry it until Keystone locks
        # the user out.
        return _rejected_state(login, "", observed, _record_refusal(login, offered, observed.now))
    if live is not None and not offered and live.metadata.annotations.get(REFUSED) == login.digest(wanted):
        # Keystone has already rejected this exact credential, so look for the cause instead of giving it to K-ORC
        # again.
        return _diagnose_rejection(login, live, observed)

    if _waits_for_password(login, needed_since, observed.now):
        # Remove the old password only if K-ORC is about to use it, because an unused password cannot cause a failed
        # attempt.
        may_be_sent = bool(senders) or revoking
        writes = (_remove_clouds_yaml(login.secret),) if offered and may_be_sent else ()
        return ChildState(phase=Phase.WAITING, message="Waiting for the user's password to be rotated.", writes=writes)
    if senders and offered != wanted:
        return _retire_old_password(login, senders, observed, is_offered=bool(offered))
    return _decide_content(login, live)


def is_outdated(login: Login, observed: Observed) -> bool:
    """True if the Secret needs the current login, so that K-ORC can still delete the existing credentials.

    A withdrawn login is offered again only for a deletion, because K-ORC would recreate restored credentials with it.
    """
    live = login.children.find_owned(SECRET, LOGIN, observed)
    if live is None:
        return False
    wanted = login.content[DOCUMENT]
    if DOCUMENT in live.data:
        return live.data[DOCUMENT] != wanted
    was_rejected = live.metadata.annotations.get(REFUSED) == login.digest(wanted)
    return not was_rejected and any(map(was_admin_denied, observed.children.values()))


def withdraw_user_password(
    children: ChildManifests, observed: Observed, *, revoking: bool = False
) -> tuple[Write, ...]:
    """Returns the patch that removes `clouds.yaml` from the login's Secret, so that K-ORC stops logging in as the user.

    There is no patch unless K-ORC is using the login, or is about to use it to delete a credential (`revoking`).
    """
    live = children.find_owned(SECRET, LOGIN, observed)
    if live is None or DOCUMENT not in live.data:
        return ()
    if revoking or _children_using_password(children, observed):
        return (_remove_clouds_yaml(children.child(SECRET, LOGIN)),)
    return ()


def is_password_rejected(secret: Child | None) -> bool:
    """True if Keystone has refused the login, and the Secret has not got another since."""
    return secret is not None and REFUSED in secret.metadata.annotations and DOCUMENT not in secret.data


def password_may_be_wrong(secret: Child) -> bool:
    """True if Keystone has refused the login, and neither the user nor the project is known to be disabled."""
    return is_password_rejected(secret) and secret.metadata.annotations.get(CAUSE) not in _DISABLED


def needs_disabled_check(secret: Child | None) -> bool:
    """True if Keystone has refused the login in this Secret, and a disabled user or project may be the cause.

    The imports of the user and of the project, which show that, are kept for as long as this is True.
    """
    return secret is not None and is_password_rejected(secret) and secret.metadata.annotations.get(CAUSE) != _PASSWORD


def _children_using_password(children: ChildManifests, observed: Observed) -> list[Child]:
    """Returns the children that use the user's login, and on which K-ORC is at work or reports that it was refused."""
    secret_name = children.name(LOGIN)
    senders = []
    for child in observed.children.values():
        credentials_ref = child.spec.get("cloudCredentialsRef") or {}
        if credentials_ref.get("secretName") != secret_name:
            continue
        # K-ORC's message mentions the Secret only if K-ORC cannot read a clouds.yaml from it.
        misses_document = secret_name in korc.latest_message(child)
        is_at_work = not korc.is_idle(child) and not misses_document
        if is_at_work or korc.is_authentication_rejected(child):
            senders.append(child)
    return senders


def _waits_for_password(login: Login, needed_since: datetime | None, now: datetime) -> bool:
    """True if the login must not be used now, because the user's password is being replaced or is about to be."""
    if login.password is PasswordState.DUE:
        # Wait only briefly, because the password rotation itself can be blocked for days.
        return needed_since is None or now - needed_since < _PATIENCE
    return login.password is PasswordState.CHANGING


def _retire_old_password(login: Login, senders: Sequence[Child], observed: Observed, *, is_offered: bool) -> ChildState:
    """Takes an outdated `clouds.yaml` out of the Secret, and waits until K-ORC reports it missing on each of `senders`.

    Only then is the new one written. Otherwise a refusal of the old login could be taken for one of the new login.

    is_offered  the Secret still has the outdated `clouds.yaml`
    """
    if is_offered:
        writes: tuple[Write, ...] = (_remove_clouds_yaml(login.secret),)
    else:
        # Make K-ORC retry the children that it has given up on, because they keep their old error until then.
        writes = tuple(force_korc_retry(child, observed.now) for child in senders if korc.is_idle(child))
    return ChildState(
        phase=Phase.WAITING, message="Waiting for K-ORC to stop using the user's previous credential.", writes=writes
    )


def _decide_content(login: Login, live: Child | None) -> ChildState:
    if live is None or not includes(live.data, login.content):
        update = write(WriteOperation.APPLY, login.secret)
    elif CACERT in live.data and CACERT not in login.content:
        # The ControlPlane no longer has a custom CA, so remove it from the Secret.
        update = patch(login.secret, {"data": {CACERT: None}})
    else:
        return ChildState(phase=Phase.READY)
    return ChildState(
        phase=Phase.WAITING, message=f"{mention(login.secret)} has not been written yet.", writes=(update,)
    )


def _record_refusal(login: Login, document: str, now: datetime) -> Write:
    """Removes the refused document from the Secret, and records it there, in one write."""
    annotations = {REFUSED: login.digest(document), CAUSE: None, REFUSED_AT: rfc3339(now)}
    change = {"data": {DOCUMENT: None}, "metadata": {"annotations": annotations}}
    return patch(login.secret, change, log="Keystone rejected authentication as the user")


def _diagnose_rejection(login: Login, live: Child, observed: Observed) -> ChildState:
    """Returns the FAILED state of a refused login, with the writes that find and record the cause.

    If the cause was a disabled user or project and both are enabled now, the record is removed, and the login is tried
    again. Otherwise the password counts as the cause.
    """
    recorded_cause = live.metadata.annotations.get(CAUSE, "")
    refusal = login.rejection_retries(observed)
    if refusal is not None and (retry := refusal.retry()):
        return _rejected_state(login, recorded_cause, observed, retry)
    if recorded_cause == _PASSWORD:
        return _rejected_state(login, recorded_cause, observed)
    user = _import_by_id(login, KORC_USER, login.user_id, observed)
    project = _import_by_id(login, KORC_PROJECT, login.project_id, observed)
    if not (user.ready and project.ready):
        return _rejected_state(login, recorded_cause, observed, *user.writes, *project.writes)

    if _is_disabled(user.child):
        cause = "user"
    elif _is_disabled(project.child):
        cause = "project"
    elif recorded_cause:
        # The user or project has been enabled again. Clear the recorded rejection, so that K-ORC retries.
        lift = patch(login.secret, {"metadata": {"annotations": dict(NO_REFUSAL)}})
        return _rejected_state(login, recorded_cause, observed, lift)
    else:
        cause = _PASSWORD

    if cause == recorded_cause:
        return _rejected_state(login, cause, observed)
    return _rejected_state(login, cause, observed, annotate(login.secret, CAUSE, cause))


def _import_by_id(login: Login, kind: Kind, id_: str, observed: Observed) -> ChildState:
    """Imports the user or the project by its id. Once the state is ready, its child shows whether that is enabled."""
    children = login.children
    if not existence.is_importable(id_):
        # K-ORC cannot import this ID, so assume that the resource is enabled.
        return ChildState(phase=Phase.READY)
    body = children.child(kind, f"{LOGIN}-{kind.kind.lower()}{existence.PROBE}")
    probe = existence.with_import_spec(body, children.plane.cred_ref, {"id": id_})
    state = existence.confirm_resource_exists(probe, "", children.marks, observed)
    if state.ready and state.child is not None and not korc.is_up_to_date(state.child):
        # Wait for the full status, because the ID alone does not show whether the resource is enabled.
        return ChildState(phase=Phase.WAITING)
    return state


def _is_disabled(probe: Child | None) -> bool:
    return probe is not None and probe.status.resource.get("enabled") is not True


def _rejected_state(login: Login, cause: str, observed: Observed, *writes: Write) -> ChildState:
    """Returns the failed state. `cause` is a value of the annotation `CAUSE`, or empty while that is unknown."""
    message = f"Keystone rejected authentication as user {login.user_id} on project {login.project_id} with 401"
    if cause in _DISABLED:
        message += f", because the {cause} is disabled. The order resumes once a Keystone administrator enables it."
    elif refusal := login.rejection_retries(observed):
        message += f". {refusal.message(login.order_id, login.user_order_id)}"
    else:
        # The rejection is not recorded on the Secret yet, so there is no retry time to report.
        message += "."
    return ChildState(phase=Phase.FAILED, message=message, writes=writes)


def _remove_clouds_yaml(secret: Body) -> Write:
    return patch(secret, {"data": {DOCUMENT: None}})
