"""Decides on the Secret with a user's password login, with which K-ORC makes and deletes application credentials.

Keystone may lock a user out after a few wrong passwords, and K-ORC repeats a refused login within milliseconds. So the
Secret has its `clouds.yaml` only while that is safe to use. The document is withdrawn while the password is being
replaced, and once Keystone has refused it. K-ORC then fails without a request, and the plane's admin does the deleting.

A refused login is recorded on the Secret, and is not tried again until the password or the user's roles have changed.
Keystone refuses a disabled user or project in the same words. Two imports show that case, which ends once both are
enabled.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from workflows.api.child import Child
from workflows.api.kinds import KORC_PROJECT, KORC_USER, SECRET, Kind
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, writes_of
from workflows.keystone import answers, korc
from workflows.keystone.child import unlatch
from workflows.keystone.revocation import LOGIN
from workflows.logins.clouds import CACERT, DOCUMENT
from workflows.reconcile.decision import Act, Write, annotate, patch, write
from workflows.reconcile.observed import Body, Seen, fingerprint, mention
from workflows.reconcile.ownership import includes, refusal

REFUSED = "c5c3.io/refused-login"
"""Annotation of the Secret: the digest of the login that Keystone has refused."""

CAUSE = "c5c3.io/refused-for"
"""Annotation of the Secret: `user` or `project` if that was disabled, else `password`."""

_PASSWORD = "password"  # noqa: S105

TURN = timedelta(minutes=1)
"""How long a credential leaves the first turn to a password rotation that is due and has not begun."""


class Password(Enum):
    """The state of the user's password."""

    CURRENT = "no rotation is due"
    DUE = "a rotation can begin at any moment"
    CHANGING = "K-ORC may have sent the next one"


@dataclass(frozen=True, kw_only=True)
class Login:
    """A user's login on a project.

    content  the fingerprints of the Secret's values
    grants   changes whenever a role of the user is bound
    """

    children: Manifests
    content: Mapping[str, str]
    user_id: str
    project_id: str
    grants: str = ""
    password: Password = Password.CURRENT

    @property
    def secret(self) -> Body:
        return self.children.child(SECRET, LOGIN)

    def digest(self, document: str) -> str:
        """Identifies an attempt with the document of this fingerprint."""
        return fingerprint(f"{document}/{self.grants}".encode())[:16]


def decide_login(
    login: Login, seen: Seen, *, needed_since: datetime | None = None, revoking: bool = False
) -> ChildState:
    """READY if K-ORC may use the Secret. It is kept current even while it is being deleted.

    needed_since  when the next credential began to wait for it
    revoking      a credential is about to be deleted
    """
    live = seen.of(login.secret)
    if live is not None and not login.children.marks.own(live.metadata):
        return ChildState(phase=Phase.REFUSED, message=refusal(SECRET, live.metadata.namespace, live.metadata.name))
    held, users = live.data.get(DOCUMENT, "") if live else "", _in_use_by(login.children, seen)
    if held and any(korc.login_refused(child) for child in users):
        record = {"metadata": {"annotations": {REFUSED: login.digest(held), CAUSE: None}}}
        return _refused(login, "", _emptied(login.secret, record, log="Keystone has refused the user's login"))
    if (
        live is not None
        and not held
        and live.metadata.annotations.get(REFUSED) == login.digest(login.content[DOCUMENT])
    ):
        return _after_refusal(login, live, seen)
    has_waited = needed_since is not None and seen.now - needed_since >= TURN
    if login.password is Password.CHANGING or (login.password is Password.DUE and not has_waited):
        writes = (_emptied(login.secret),) if held and (users or revoking) else ()
        return ChildState(phase=Phase.WAITING, message="The user's password is replaced first.", writes=writes)
    if users and held != login.content[DOCUMENT]:
        return _after_former_login(login, users, seen, held=bool(held))
    return _written(login, live)


def withdraw(children: Manifests, seen: Seen, *, revoking: bool = False) -> tuple[Write, ...]:
    """Takes the login from K-ORC, if it is at work with it or is about to delete a credential."""
    live = children.own(SECRET, LOGIN, seen)
    in_use = live is not None and DOCUMENT in live.data and (revoking or _in_use_by(children, seen))
    return (_emptied(children.child(SECRET, LOGIN)),) if in_use else ()


def is_refused(secret: Child | None) -> bool:
    return secret is not None and REFUSED in secret.metadata.annotations and DOCUMENT not in secret.data


def is_probed(secret: Child | None) -> bool:
    """True while the imports of user and project are needed."""
    return secret is not None and is_refused(secret) and secret.metadata.annotations.get(CAUSE) != _PASSWORD


def _in_use_by(children: Manifests, seen: Seen) -> list[Child]:
    """The children that may be sending the login, or report its refusal."""
    name, found = children.name(LOGIN), []
    for child in seen.children.values():
        if (child.spec.get("cloudCredentialsRef") or {}).get("secretName") != name:
            continue
        misses_it = name in korc.words(child)
        if korc.login_refused(child) or not (korc.idle(child) or misses_it):
            found.append(child)
    return found


def _after_former_login(login: Login, users: Sequence[Child], seen: Seen, *, held: bool) -> ChildState:
    """Waits until K-ORC misses the former document. Otherwise its refusal could be taken for that of the new one."""
    writes = [_emptied(login.secret)] if held else [unlatch(child, seen.now) for child in users if korc.idle(child)]
    return ChildState(
        phase=Phase.WAITING, message="K-ORC has yet to give up the user's former login.", writes=tuple(writes)
    )


def _written(login: Login, live: Child | None) -> ChildState:
    if live is None or not includes(live.data, login.content):
        writes = write(Act.APPLY, login.secret)
    elif CACERT in live.data and CACERT not in login.content:
        writes = patch(login.secret, {"data": {CACERT: None}})
    else:
        return ChildState(phase=Phase.READY)
    return ChildState(phase=Phase.WAITING, message=f"{mention(login.secret)} has yet to be written.", writes=(writes,))


def _after_refusal(login: Login, live: Child, seen: Seen) -> ChildState:
    """Finds out whether the user or the project is disabled, and lifts the refusal once that has ended."""
    cause = live.metadata.annotations.get(CAUSE, "")
    if cause == _PASSWORD:
        return _refused(login, cause)
    imports = {
        "user": _imported(login, KORC_USER, login.user_id, seen),
        "project": _imported(login, KORC_PROJECT, login.project_id, seen),
    }
    if not all(state.ready for state in imports.values()):
        return _refused(login, cause, *writes_of(list(imports.values())))
    disabled = next((noun for noun, state in imports.items() if _is_disabled(state.child)), "")
    if cause and not disabled:
        lifted = {"metadata": {"annotations": {REFUSED: None, CAUSE: None}}}
        return _refused(login, cause, patch(login.secret, lifted))
    found = disabled or _PASSWORD
    return _refused(login, found, *([] if found == cause else [annotate(login.secret, CAUSE, found)]))


def _imported(login: Login, kind: Kind, id_: str, seen: Seen) -> ChildState:
    children = login.children
    if len(id_) > answers.LONGEST_ID:
        return ChildState(phase=Phase.READY)
    body = children.child(kind, f"{LOGIN}-{kind.kind.lower()}{answers.PROBE}")
    probe = answers.importing(body, children.plane.cred_ref, {"id": id_})
    state = answers.decide_answer(probe, "", children.marks, seen)
    if state.ready and state.child is not None and not korc.up_to_date(state.child):
        return ChildState(phase=Phase.WAITING)  # an id alone does not show whether the resource is enabled
    return state


def _is_disabled(probe: Child | None) -> bool:
    return probe is not None and probe.status.resource.get("enabled") is not True


def _refused(login: Login, cause: str, *writes: Write) -> ChildState:
    message = f"Keystone has refused the login of user {login.user_id} on project {login.project_id} with 401"
    if cause in ("", _PASSWORD):
        message += (
            ". It is not tried again, because that could lock the user out. If the password was changed in Keystone,"
            " run `c5c3-orders rotate` for the KeystoneUser or KeystoneService that has made the user. Otherwise check"
            " that the user has a role on the project."
        )
    else:
        message += f", because the {cause} is disabled. The order goes on once Keystone's administrator has enabled it."
    return ChildState(phase=Phase.FAILED, message=message, writes=writes)


def _emptied(secret: Body, more: Body | None = None, log: str = "") -> Write:
    return patch(secret, {"data": {DOCUMENT: None}, **(more or {})}, log=log)
