"""Decides on the writes for an order's application credentials. `generations` has the rules."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import datetime

from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from workflows.api.rotation import CredentialStatus
from workflows.children.manifests import Manifests
from workflows.children.removal import Removing, decide_removal
from workflows.children.state import ChildState, Phase
from workflows.delivery.overlap import CREDENTIAL, VALUE
from workflows.keystone import korc
from workflows.keystone.child import blocked, decide_child, switch_login
from workflows.keystone.declared import CREDENTIALS, PROJECTS, SECRETS, USERS
from workflows.keystone.revocation import LOGIN, revocations
from workflows.logins import condition
from workflows.logins.condition import Reporting
from workflows.logins.generations import ROLES, Generations, Series, failed
from workflows.logins.login import Login, decide_login, is_probed, withdraw
from workflows.reconcile.decision import Act, Decision, Write, annotate, write
from workflows.reconcile.observed import Seen, reference_to
from workflows.reconcile.ownership import refusal

CHILDREN = (CREDENTIALS, PROJECTS, USERS, SECRETS)
"""The children of a series. Projects and Users are probes."""

_NUMBERED = re.compile(f"({CREDENTIAL}|{VALUE})([0-9]+)((-[a-z]+)?-probe)?")


def generation_in(suffix: str) -> int:
    """The generation to which the child with this suffix belongs, or 0."""
    found = _NUMBERED.fullmatch(suffix)
    return int(found[2]) if found else 0


def decide_credentials(
    series: Series, status: CredentialStatus, login: Login, reporting: Reporting, seen: Seen
) -> Decision:
    """The condition, the next writes, and the fields of `CredentialStatus`."""
    generations = Generations(series, status, seen).recovered()
    if series.barred and not generations.live:
        return Decision(verdict=series.barred, writes=withdraw(series.children, seen), fields=_fields(generations))
    access = _access(generations, login)
    if access.phase is Phase.REFUSED:
        decision = blocked(reporting.type, series.children.plane, access, reporting.reasons)
        return replace(decision, fields=_fields(generations))

    wanted = generations.wanted
    if wanted == generations.live:
        state = _observed(generations, wanted, access)
    else:
        state = _made(generations, wanted, access)
        if state.ready:
            generations = generations.switched(wanted, seen.now)

    removing = _removal(generations, wanted)
    if not removing.left:
        generations = generations.with_revocation_confirmed()

    if series.barred and wanted != generations.live:
        decision = Decision(verdict=series.barred)
    elif blocker := condition.blocker(generations, state, removing):
        decision = blocked(reporting.type, series.children.plane, blocker, reporting.reasons)
    else:
        pending = state.message or condition.pending(generations, removing)
        decision = condition.working(generations, reporting, condition.summary(generations, access), pending)

    # After a refused login, the step waits for the imports that find the cause.
    finds_cause = access.phase is Phase.FAILED and condition.korc_is_busy(seen)
    writes = (*access.writes, *state.writes, *removing.writes, *_roles_recorded(generations))
    return replace(decision, writes=writes, fields=_fields(generations), linger=decision.linger or finds_cause)


def decide_retirement(series: Series, status: CredentialStatus, reporting: Reporting, seen: Seen) -> Decision:
    """Removes the credentials of an order that no longer declares any. The delivered one gets its grace period."""
    generations = Generations(series, status, seen).recovered()
    if generations.live:
        generations = generations.switched(0, seen.now)
    removing = _removal(generations, 0)
    pending = condition.pending(generations, removing)
    if removing.left and condition.revocation_is_overdue(generations):
        overdue = ChildState(phase=Phase.FAILED, message=f"A retired credential is not revoked. {pending}")
        decision = blocked(reporting.type, series.children.plane, overdue, reporting.reasons)
    else:
        decision = condition.working(generations, reporting, "The application credential is being retired.", pending)
    has_credentials = bool(generations.previous or removing.left)
    return replace(decision, writes=removing.writes, fields=_fields(generations) if has_credentials else {})


def decide_revocations(children: Manifests, login: Login | None, deleted: datetime | None, seen: Seen) -> Removing:
    """Revokes the credentials of a deleted order. The user's login is kept current, or withdrawn if it is unknown."""
    secret = children.own(SECRET, LOGIN, seen)

    def keeps(name: str) -> bool:
        return not name.removeprefix(children.marks.prefix).startswith(CREDENTIAL)

    removing = decide_removal((CREDENTIALS, PROJECTS), children.marks, children.plane, seen, keeps, deleted)
    if not removing.left:
        return removing
    if login is None or secret is None:
        access = ChildState(phase=Phase.WAITING, writes=withdraw(children, seen, revoking=True))
    else:
        access = decide_login(login, seen, needed_since=deleted, revoking=True)
    if access.phase is Phase.FAILED:
        removing = replace(removing, left=(*removing.left, f"the user's login. {access.message}"))
    if access.writes or access.ready:
        return replace(removing, writes=(*access.writes, *removing.writes))
    # K-ORC needs a login even to set its finalizer on a restored child.
    to_admin: list[Write] = []
    for child in children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, seen).values():
        if not child.deleting:
            to_admin += switch_login(child, children.plane.managed_cred_ref)
    return replace(removing, writes=tuple(to_admin) or removing.writes)


def _access(generations: Generations, login: Login) -> ChildState:
    """READY if K-ORC may make a credential with the user's login."""
    series = generations.terms
    if series.barred and generations.wanted != generations.live:
        return ChildState(phase=Phase.WAITING, writes=withdraw(series.children, generations.seen))
    revoking = bool(_removal(generations, generations.wanted).left)
    needed_since = generations.wanted_since or condition.revoking_since(generations)
    return decide_login(login, generations.seen, needed_since=needed_since, revoking=revoking)


def _made(generations: Generations, number: int, access: ChildState) -> ChildState:
    """Makes a generation: first its Secret, then its credential. Neither is written again."""
    series = generations.terms
    secret = series.secret(number, generations.leftovers)
    credential = series.credential(number, generations.seen)
    for body in (secret, credential):
        if (live := generations.seen.of(body)) is not None and not series.children.marks.own(live.metadata):
            message = refusal(body["kind"], live.metadata.namespace, live.metadata.name)
            return ChildState(phase=Phase.REFUSED, message=message)
    if number in generations.credentials:
        return _begun(generations, number, access)
    if series.barred:
        return ChildState(phase=Phase.WAITING)
    if credential["metadata"]["name"] in (each.name for each in revocations(series.children.marks, generations.seen)):
        return ChildState(phase=Phase.WAITING, message=f"Generation {number} is made again once it is revoked.")
    if not generations.has_secret(number) and generations.seen.of(secret):
        writes = write(Act.DELETE, secret)
    elif not generations.has_secret(number):
        writes = write(Act.CREATE, secret, log=condition.leftovers_remark(generations, generations.leftovers))
    elif not access.ready:
        return _without_login(number, access)
    else:
        lost = generations.live and not generations.has_secret(generations.live)
        log = f"the secret of credential generation {generations.live} is lost; rotating" if lost else ""
        writes = write(Act.CREATE, credential, log=log)
    return ChildState(phase=Phase.WAITING, message=f"Generation {number} is about to be made.", writes=(writes,))


def _begun(generations: Generations, number: int, access: ChildState) -> ChildState:
    """The state of a successor whose child exists."""
    if generations.is_unusable(number):
        return ChildState(phase=Phase.WAITING, message=f"Generation {number} is unusable and is made again.")
    state = _observed(generations, number, access)
    restored = next(filter(generations.undecided, generations.credentials), 0)
    if state.ready and restored:
        message = f"K-ORC has yet to find generation {restored}: {korc.words(generations.credentials[restored])}"
        return ChildState(phase=Phase.WAITING, message=message, child=generations.credentials[restored])
    return state


def _observed(generations: Generations, number: int, access: ChildState) -> ChildState:
    """The state that K-ORC reports. A latched transport error is a wait, because it is cleared."""
    child = generations.credentials.get(number)
    if child is None:
        return ChildState(phase=Phase.WAITING)
    state = decide_child(reference_to(child), generations.terms.children.marks, generations.seen)
    if state.ready and child.status.id:
        return state
    if failed(child):
        message = f"Generation {number} has failed, and only a higher generation replaces it. {state.message}"
        return replace(state, message=message)
    if not access.ready:
        return ChildState(phase=Phase.READY) if number == generations.live else _without_login(number, access)
    message = f"Generation {number} is being made. {state.message}".strip()
    return replace(state, phase=Phase.WAITING, message=message)


def _without_login(number: int, access: ChildState) -> ChildState:
    return ChildState(phase=access.phase, message=f"Generation {number} cannot be made yet. {access.message}")


def _roles_recorded(generations: Generations) -> tuple[Write, ...]:
    """A credential of an earlier release is taken to have the current roles, so that an upgrade rotates nothing."""
    child = generations.credentials.get(generations.live)
    if child is None or child.deleting or ROLES in child.metadata.annotations or not generations.terms.roles:
        return ()
    live = generations.terms.children.child(KORC_APPLICATION_CREDENTIAL, f"{CREDENTIAL}{generations.live}")
    return (annotate(live, ROLES, generations.terms.role_list),)


def _removal(generations: Generations, wanted: int) -> Removing:
    """Removes the generations that are neither live, wanted, delivered nor in their grace period."""
    children = generations.terms.children
    kept = generations.kept(wanted)

    def keeps(name: str) -> bool:
        suffix = name.removeprefix(children.marks.prefix)
        if suffix.startswith(f"{LOGIN}-"):
            return bool(wanted) and is_probed(children.own(SECRET, LOGIN, generations.seen))
        if not (number := generation_in(suffix)):
            return suffix != LOGIN or bool(wanted or generations.credentials)
        linger = number in kept or (suffix.startswith(VALUE) and number in generations.credentials)
        return linger and not suffix.endswith("-probe")

    removing = decide_removal(CHILDREN, children.marks, children.plane, generations.seen, keeps)
    return replace(removing, writes=tuple(_logged(generations, each) for each in removing.writes))


def _logged(generations: Generations, writes: Write) -> Write:
    if (writes.act, writes.kind) != (Act.DELETE, KORC_APPLICATION_CREDENTIAL):
        return writes
    if writes.name == generations.terms.children.name(f"{CREDENTIAL}{generations.previous}"):
        log = f"deleted superseded credential generation {generations.previous} (id {generations.status.previous_id})"
        return replace(writes, log=log)
    return replace(writes, log="removing a stray credential generation", context="deleting stray credential generation")


def _fields(generations: Generations) -> dict[str, object]:
    return generations.reported().model_dump(mode="json", by_alias=True)
