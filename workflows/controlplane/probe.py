"""The imports with which K-ORC probes a login.

K-ORC never reads a resolved import again, so every reconciliation makes a new one, and deletes it afterwards. It asks
for the role `admin` by the recorded id, and has to resolve. "Not found" can come from another Keystone or from a
gateway, so a search for the role follows it. Only a search that finds the role is an answer.

K-ORC would repeat a refused password until Keystone locks the admin out. So a 401 to the login is recorded on a Lease,
and its probe is deleted. The next probe follows a change of the login, or a `resync`. An application credential cannot
be locked out, and is tried again. So is any login after any other failure.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.children.manifests import Manifests
from workflows.children.state import foreign_or_deleting
from workflows.controlplane import logins, manifests, reasons
from workflows.controlplane.manifests import LOGIN
from workflows.controlplane.probing import PATIENCE, Probing, stands, unanswered, working
from workflows.keystone import korc
from workflows.keystone.resync.probes import discard
from workflows.reconcile.decision import Act, Decision, Write, write
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.verdict import WAIT_SECONDS, Verdict, not_ready

_TYPE = reasons.ADMIN_CREDENTIAL_READY
_UNREACHABLE = "EndpointUnreachable"


def keystone_id(probing: Probing, seen: Seen) -> str:
    """The id that an import with this login has found, or empty. An id alone proves that the role exists."""
    for probe in _own_probes(probing.children, seen):
        if probe.status.id and not probe.deleting and probe.metadata.annotations.get(LOGIN) == probing.digest:
            return probe.status.id
    return ""


def is_refused(probing: Probing, seen: Seen) -> bool:
    """True if Keystone's refusal of this login is recorded."""
    refusal = seen.of(manifests.refusal(probing.children))
    return refusal is not None and refusal.metadata.annotations.get(LOGIN) == probing.digest


def decide_pending(probing: Probing, seen: Seen) -> Decision:
    """The condition and the next writes while no import has found an id."""
    children = probing.children
    if is_refused(probing, seen):
        return Decision(verdict=_refused(probing), writes=remove_probes(children, seen))
    if waiting := _without_secret(probing, seen):
        return waiting

    record = probing.record(seen)
    by_id = manifests.probe(children, probing.digest, record.keystone_id if record else "")
    if waiting := _without_result(probing, by_id, seen):
        return waiting

    search = manifests.search(children, probing.digest)
    if waiting := _without_result(probing, search, seen):
        return waiting

    message = (
        f"{probing.plane.auth_url} answers that the role admin does not exist, as a gateway without a route to Keystone"
        " does."
    )
    return _failing(probing, search, seen, _UNREACHABLE, message)


def until_next_probe(probing: Probing, since: Body, seen: Seen, reason: str, message: str) -> Decision:
    """A False condition. The probes are replaced once `since` is old, because K-ORC's pauses grow to 1,000 seconds."""
    end = _end_of_patience(since, seen)
    until = max(end, seen.now + timedelta(seconds=WAIT_SECONDS))
    verdict = Verdict(type=_TYPE, status=False, reason=reason, message=message, until=until)

    # The result is reported first. Otherwise the former condition would stand for the next probe too.
    is_reported = probing.before is not None and probing.before.reason == reason
    if is_reported and seen.now >= end:
        return Decision(verdict=verdict, writes=remove_probes(probing.children, seen))
    return Decision(verdict=verdict)


def _end_of_patience(body: Body, seen: Seen) -> datetime:
    probe = seen.of(body)
    made = probe.metadata.creation_timestamp if probe else None
    return (made or seen.now) + PATIENCE


def remove_probes(children: Manifests, seen: Seen) -> tuple[Write, ...]:
    return tuple(writes for probe in _own_probes(children, seen) for writes in discard(probe, seen))


def _own_probes(children: Manifests, seen: Seen) -> list[Child]:
    probes = (seen.of(body) for body in (manifests.probe(children), manifests.search(children)))
    return [probe for probe in probes if probe is not None and children.marks.own(probe.metadata)]


def _without_secret(probing: Probing, seen: Seen) -> Decision | None:
    """Writes the Secret from which the login is probed."""
    children = probing.children
    body = manifests.probes_login(children, probing.digest)
    live = seen.of(body)
    if live is not None and (obstacle := foreign_or_deleting(live, children.marks)):
        # The probes go too, because K-ORC holds the Secret for them.
        writes = (*remove_probes(children, seen), *discard(live, seen)) if children.marks.own(live.metadata) else ()
        return unanswered(probing, seen, obstacle.message, *writes)
    if writes := logins.outdated(children, (body,), probing.for_probe, seen):
        return unanswered(probing, seen, f"{mention(body)} is about to be written.", *writes)
    return None


def _without_result(probing: Probing, body: Body, seen: Seen) -> Decision | None:
    """None once the import has found nothing."""
    children = probing.children
    probe = seen.of(body)
    if probe is None:
        return unanswered(probing, seen, f"{mention(body)} is about to be made.", write(Act.CREATE, body))
    if obstacle := foreign_or_deleting(probe, children.marks):
        writes = discard(probe, seen) if children.marks.own(probe.metadata) else ()
        return unanswered(probing, seen, obstacle.message, *writes)
    if probe.metadata.annotations.get(LOGIN) != probing.digest:
        return unanswered(probing, seen, "The login has changed.", *remove_probes(children, seen))

    words = korc.words(probe)
    if korc.login_refused(probe) and probing.has_password:
        refusal = manifests.refusal(children, probing.digest, words)
        recording = write(Act.APPLY, refusal, log="Keystone has refused the admin")
        return Decision(verdict=_refused(probing), writes=(recording,))
    if korc.retries(probe):
        return _failing(probing, body, seen, *_cause(probing, probe))
    if korc.read_probe(probe) is korc.Probe.PENDING:
        return unanswered(probing, seen, f"{mention(body)} probes the admin login: {words}")
    return None


def _failing(probing: Probing, body: Body, seen: Seen, reason: str, message: str) -> Decision:
    if stands(probing, seen) and seen.now < _end_of_patience(body, seen):
        return Decision(verdict=working(probing, seen, requeue_after=WAIT_SECONDS))
    return until_next_probe(probing, body, seen, reason, message)


def _cause(probing: Probing, probe: Child) -> tuple[str, str]:
    """Reason and message for a failure that is tried again."""
    plane = probing.plane
    words = korc.words(probe)
    status = korc.http_status(words)
    if korc.login_refused(probe):
        message = f"Keystone refuses the application credential of {plane.admin_user!r}. K-ORC: {words}"
        return korc.AUTHENTICATION_FAILED, message
    if status == 403:
        message = f"Keystone accepts the login of {plane.admin_user!r}, but it lacks the role admin. K-ORC: {words}"
        return korc.CREDENTIAL_DRIFT, message
    if status == 404 and not probing.has_password:
        causes = "The application credential was deleted, or a gateway has no route to Keystone"
        return _UNREACHABLE, f"{plane.auth_url} answers 404. {causes}. K-ORC: {words}"
    if status is not None:
        # Also a 401 to a token that Keystone has just issued, as from a node with other Fernet keys.
        return _UNREACHABLE, f"{plane.auth_url}: {words}"
    return korc.classify_wait(plane, [probe]) or (reasons.WAITING_FOR_KORC, f"{plane.auth_url}: {words}")


def _refused(probing: Probing) -> Verdict:
    plane = probing.plane
    message = (
        f"Keystone refuses the login of {plane.admin_user!r}. It is not tried again, because that could lock the admin"
        f" out. Correct the Secret that it comes from, or run `c5c3-orders resync ControlPlane:{plane.key}` once"
        " Keystone accepts it again."
    )
    return not_ready(_TYPE, korc.AUTHENTICATION_FAILED, message, None)
