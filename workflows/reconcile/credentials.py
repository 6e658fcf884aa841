"""Decides on the writes and the condition for an order's application credentials. `generations` has the rules."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from workflows.api.rotation import CredentialStatus
from workflows.reconcile import korc
from workflows.reconcile.child import ChildState, Phase, Seen, decide_child, the, write
from workflows.reconcile.clouds import CACERT
from workflows.reconcile.generations import CREDENTIAL, KIND, LOGIN, VALUE, Generations, Series, failed
from workflows.reconcile.manifests import Manifests
from workflows.reconcile.ownership import includes, refusal
from workflows.reconcile.removal import Removing, decide_removal
from workflows.reconcile.revocation import revocations
from workflows.reconcile.states import blocked
from workflows.reconcile.times import nearest
from workflows.reconcile.verdict import WAIT_SECONDS, Act, Decision, Verdict, Write

KINDS = (KIND, "Project", "Secret")
"""The kinds of a series' children. A Project import checks the login before a credential is deleted."""

_NUMBERED = re.compile(f"({CREDENTIAL}|{VALUE})([0-9]+)((-[a-z]+)?-probe)?")


@dataclass(frozen=True)
class Reporting:
    """The condition on which a kind reports its credentials, and its reason for each phase."""

    type: str
    reasons: Mapping[Phase, str]


def generation_in(suffix: str) -> int:
    """The generation to which the child with this suffix belongs, or 0."""
    found = _NUMBERED.fullmatch(suffix)
    return int(found[2]) if found else 0


def decide_login(children: Manifests, content: Mapping[str, str], seen: Seen) -> ChildState:
    """Keeps K-ORC's login current, even while its Secret is being deleted. `content` has the values' fingerprints."""
    body = children.child("Secret", LOGIN)
    live = seen.of(body)
    if live is not None and not children.marks.own(live.metadata):
        return ChildState(phase=Phase.REFUSED, message=refusal("Secret", live.metadata.namespace, live.metadata.name))
    if live is None or not includes(live.data, content):
        do = write(Act.APPLY, body)
    elif CACERT in live.data and CACERT not in content:
        do = write(Act.PATCH, body).model_copy(update={"body": {"data": {CACERT: None}}})
    else:
        return ChildState(phase=Phase.READY)
    return ChildState(phase=Phase.WAITING, message=f"{the(body)} has yet to be written.", do=(do,))


def decide_credentials(
    series: Series, status: CredentialStatus, login: Mapping[str, str], reporting: Reporting, seen: Seen
) -> Decision:
    """The condition, the next writes, and the fields of `CredentialStatus`."""
    plane = series.children.plane
    now = Generations(series, status, seen).recovered()
    if not (state := decide_login(series.children, login, seen)).ready:
        decision = blocked(reporting.type, plane, state, reporting.reasons)
        return decision.model_copy(update={"do": state.do, "fields": _fields(now)})
    wanted = now.wanted
    state = _observed(now, wanted) if wanted == now.live else _made(now, wanted)
    if state.ready and wanted != now.live:
        now = now.switched(wanted, seen.now)
    removing = _removal(now, wanted)
    if (blocker := _blocker(now, state)) is not None:
        decision = blocked(reporting.type, plane, blocker, reporting.reasons)
    else:
        message = f"Generation {now.live} (id {now.reported().id}) logs in as {series.holder}."
        decision = _working(now, reporting, message, state.message or _pending(now, removing))
    return decision.model_copy(update={"do": (*state.do, *removing.do), "fields": _fields(now)})


def decide_retirement(series: Series, status: CredentialStatus, reporting: Reporting, seen: Seen) -> Decision:
    """Removes the credentials of an order that no longer declares any. The delivered one gets its grace period."""
    now = Generations(series, status, seen).recovered()
    now = now.switched(0, seen.now) if now.live else now
    removing = _removal(now, 0)
    decision = _working(now, reporting, "The application credential is being retired.", _pending(now, removing))
    return decision.model_copy(
        update={"do": removing.do, "fields": _fields(now) if now.previous or removing.left else {}}
    )


def _made(now: Generations, number: int) -> ChildState:
    """Makes a generation: first its Secret, then its credential. Neither is written again."""
    series, child = now.series, now.credentials.get(number)
    secret, credential = series.secret(number), series.credential(number, now.seen)
    for body in (secret, credential):
        if (live := now.seen.of(body)) is not None and not series.children.marks.own(live.metadata):
            message = refusal(body["kind"], live.metadata.namespace, live.metadata.name)
            return ChildState(phase=Phase.REFUSED, message=message)
    if child is not None:
        again = ChildState(phase=Phase.WAITING, message=f"Generation {number} is unusable and is made again.")
        return again if now.spoiled(number) else _observed(now, number)
    if credential["metadata"]["name"] in (each.name for each in revocations(series.children.marks, now.seen)):
        return ChildState(phase=Phase.WAITING, message=f"Generation {number} is made again once it is revoked.")
    if now.has_secret(number):
        lost = now.live and not now.has_secret(now.live)
        log = f"the secret of credential generation {now.live} is lost; rotating" if lost else ""
        do = write(Act.CREATE, credential, log=log)
    else:
        do = write(Act.DELETE if now.seen.of(secret) else Act.CREATE, secret)
    return ChildState(phase=Phase.WAITING, message=f"Generation {number} is about to be made.", do=(do,))


def _observed(now: Generations, number: int) -> ChildState:
    """The state that K-ORC reports. A latched transport error is a wait, because it is cleared."""
    children, child = now.series.children, now.credentials.get(number)
    if child is None:
        return ChildState(phase=Phase.WAITING)
    unspecified = {"kind": KIND, "metadata": {"name": child.metadata.name, "namespace": child.metadata.namespace}}
    state = decide_child(unspecified, children.marks, now.seen)
    if state.ready and child.status.id:
        return state
    if failed(child):
        message = f"Generation {number} has failed, and only a higher generation replaces it. {state.message}"
        return state.model_copy(update={"message": message})
    message = f"Generation {number} is being made. {state.message}".strip()
    return state.model_copy(update={"phase": Phase.WAITING, "message": message})


def _blocker(now: Generations, state: ChildState) -> ChildState | None:
    """The condition stays True while the live generation works and its successor can still succeed."""
    if not now.live or state.phase in (Phase.REFUSED, Phase.FAILED):
        return state
    if now.defect:
        message = f"Generation {now.live} {now.defect}. {state.message}".strip()
        return state.model_copy(update={"phase": Phase.WAITING, "message": message})
    return None


def _pending(now: Generations, removing: Removing) -> str:
    """Describes a wait that no date ends."""
    if removing.left:
        return f"The order waits for {removing.left[0]}."
    if now.previous and not now.in_grace:
        return f"Generation {now.previous} is kept, because the delivered Secret still holds it."
    return f"Generation {now.wanted} follows." if now.live and now.wanted != now.live else ""


def _working(now: Generations, reporting: Reporting, message: str, pending: str) -> Decision:
    if now.in_grace:
        message += f" Generation {now.previous} is deleted at {now.status.previous_delete_at:%Y-%m-%dT%H:%M:%SZ}."
        message += " The next rotation waits until then." if now.live and now.due else ""
    verdict = Verdict(
        type=reporting.type,
        status=True,
        reason=reporting.reasons[Phase.READY],
        message=f"{message} {pending}".strip(),
        requeue_after=WAIT_SECONDS if pending else None,
        until=nearest(now.seen.now, now.replace_at, now.status.previous_delete_at, now.status.expires_at),
    )
    busy = any(each.spec and not korc.idle(each) for each in now.seen.children.values())
    return Decision(verdict=verdict, stays=busy)


def _removal(now: Generations, wanted: int) -> Removing:
    """Removes the generations that are neither live, wanted, delivered nor in their grace period."""
    children = now.series.children
    kept = {now.live, 0 if now.spoiled(wanted) else wanted, now.delivered, now.previous if now.in_grace else 0}

    def keeps(name: str) -> bool:
        suffix = name.removeprefix(children.marks.prefix)
        if not (number := generation_in(suffix)):
            return suffix != LOGIN or bool(wanted or now.credentials)
        stays = number in kept or (suffix.startswith(VALUE) and number in now.credentials)
        return stays and not suffix.endswith("-probe")

    removing = decide_removal(KINDS, children.marks, children.plane, now.seen, keeps)
    return removing.model_copy(update={"do": tuple(_logged(now, each) for each in removing.do)})


def _logged(now: Generations, do: Write) -> Write:
    if (do.act, do.kind) != (Act.DELETE, KIND):
        return do
    if do.name == now.series.children.name(f"{CREDENTIAL}{now.previous}"):
        log = f"deleted superseded credential generation {now.previous} (id {now.status.previous_id})"
        return do.model_copy(update={"log": log})
    return do.model_copy(
        update={"log": "removing a stray credential generation", "doing": "deleting stray credential generation"}
    )


def _fields(now: Generations) -> dict[str, object]:
    return now.reported().model_dump(mode="json", by_alias=True)
