"""Decides on `AdminCredentialReady`: a probe of the admin login, and then the import of the admin domain.

K-ORC never reads a resolved import again. So every reconciliation makes a new one, which asks for a role by an id that
does not exist, and deletes it afterwards. Only an administrator receives a 404 for it.

K-ORC would repeat a refused login until Keystone locks the admin out. So a refusal is recorded on a Lease and its probe
is deleted. The next probe follows a change of the login, or a `resync`.

A False condition stops all orders of the plane. A True one therefore outlasts a short outage, and any silence of K-ORC.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from workflows.api.child import Child
from workflows.api.meta import Condition, find
from workflows.children.manifests import Manifests
from workflows.children.removal import Removing
from workflows.children.state import decide_declared, foreign_or_deleting
from workflows.controlplane import manifests, reasons
from workflows.controlplane.manifests import LOGIN
from workflows.keystone import korc
from workflows.logins.clouds import CACERT, DOCUMENT
from workflows.reconcile.decision import Act, Decision, Write, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Seen, fingerprint, mention, reference_to
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready

INTERVAL = timedelta(minutes=5)
PATIENCE = timedelta(minutes=1)
"""How long a probe may fail before a True condition turns False, and before it is replaced."""

_TYPE = reasons.ADMIN_CREDENTIAL_READY
_TOKEN_REFUSED = re.compile(r"/auth/tokens\], but got 40[14]\b")
"""Keystone answers 404 to the login of a deleted application credential."""


def login_digest(children: Manifests, seen: Seen) -> str:
    """The Secret's uid is a salt, so that a reader of the annotation cannot try passwords against it."""
    secret = seen.of(manifests.writing_login(children))
    if secret is None:
        return ""
    parts = (secret.metadata.uid, children.plane.cloud_name, secret.data.get(DOCUMENT), secret.data.get(CACERT))
    return fingerprint(repr(parts).encode())[:16]


def is_outdated(record: Child, children: Manifests, seen: Seen) -> bool:
    """True if the record is about a former login."""
    return record.metadata.annotations.get(LOGIN) != login_digest(children, seen)


def decide_probe(children: Manifests, status: Mapping[str, Any], seen: Seen) -> Decision:
    """The condition, and the next writes. `status` is the plane's."""
    login = login_digest(children, seen)
    before = find(tuple(map(Condition.model_validate, status.get("conditions") or ())), _TYPE)
    body = manifests.probe(children, login)
    probe, record = seen.of(body), seen.of(manifests.refusal(children))
    if record is not None and not is_outdated(record, children, seen):
        verdict = _refused(children)
        return Decision(verdict=verdict, do=remove_probe(children, seen).do)
    if probe is None:
        return _unanswered(children, before, f"{mention(body)} is about to be made.", write(Act.CREATE, body))
    if obstacle := foreign_or_deleting(probe, children.marks):
        return _unanswered(children, before, obstacle.message)
    if probe.metadata.annotations.get(LOGIN) != login:
        return _unanswered(children, before, "The login has changed.", write(Act.DELETE, body))
    if _TOKEN_REFUSED.search(words := korc.words(probe)) or korc.classify(words) == korc.AUTHENTICATION_FAILED:
        recording = write(Act.APPLY, manifests.refusal(children, login, words), log="Keystone has refused the admin")
        return Decision(verdict=_refused(children), do=(recording,))
    if korc.retries(probe):
        return _failing(children, before, probe, seen.now)
    if not is_answered(probe):
        return _unanswered(children, before, f"{mention(body)} probes the admin login: {words}")
    return _domain(children, seen)


def is_answered(probe: Child | None) -> bool:
    return probe is not None and korc.read_probe(probe) is not korc.Probe.PENDING


def remove_probe(children: Manifests, seen: Seen) -> Removing:
    probe = seen.of(manifests.probe(children, ""))
    if probe is None or foreign_or_deleting(probe, children.marks):
        return Removing()
    return Removing(do=(write(Act.DELETE, reference_to(probe)),))


def _refused(children: Manifests) -> Verdict:
    plane = children.plane
    message = (
        f"Keystone refuses the login of {plane.admin_user!r}. It is not tried again, because that could lock the admin"
        f" out. Correct the Secret that it comes from, or run `c5c3-orders resync ControlPlane:{plane.key}` once"
        " Keystone accepts it again."
    )
    return not_ready(_TYPE, korc.AUTHENTICATION_FAILED, message, None)


def _unanswered(children: Manifests, before: Condition | None, message: str, *do: Write) -> Decision:
    """The result of the last probe stands until the next one has a result."""
    verdict = not_ready(_TYPE, reasons.WAITING_FOR_KORC, message)
    if before is not None and before.status == "True":
        verdict = _working(children, requeue_after=WAIT_SECONDS)
    elif before is not None and before.reason in korc.CLASSES and before.reason != korc.AUTHENTICATION_FAILED:
        verdict = not_ready(_TYPE, before.reason, before.message)
    return Decision(verdict=verdict, do=do, stays=True)


def _working(children: Manifests, *, requeue_after: float | None = None, until: datetime | None = None) -> Verdict:
    plane = children.plane
    message = f"K-ORC logs in to {plane.auth_url} as {plane.admin_user!r}, in region {plane.region!r}."
    return Verdict(type=_TYPE, status=True, reason=_TYPE, message=message, requeue_after=requeue_after, until=until)


def _failing(children: Manifests, before: Condition | None, probe: Child, now: datetime) -> Decision:
    """K-ORC's own pauses grow to a quarter of an hour, so an old probe is replaced."""
    plane, words = children.plane, korc.words(probe)
    end = (probe.metadata.creation_timestamp or now) + PATIENCE
    was_true = before is not None and before.status == "True"
    if was_true and now < end:
        return Decision(verdict=_working(children, requeue_after=WAIT_SECONDS))
    reason, message = korc.classify_wait(plane, [probe]) or (reasons.WAITING_FOR_KORC, f"{plane.auth_url}: {words}")
    if korc.http_status(words) == 403:
        reason = korc.CREDENTIAL_DRIFT
        message = f"Keystone accepts the login of {plane.admin_user!r}, but it lacks the role admin. K-ORC: {words}"
    verdict = Verdict(
        type=_TYPE, status=False, reason=reason, message=message, until=max(end, now + timedelta(seconds=WAIT_SECONDS))
    )
    replaced = now >= end and not was_true
    return Decision(verdict=verdict, do=(write(Act.DELETE, reference_to(probe)),) if replaced else ())


def _domain(children: Manifests, seen: Seen) -> Decision:
    """A Domain without the plane's labels is used as it is."""
    plane, body = children.plane, manifests.domain(children)
    domain = seen.of(body)
    if domain is None or children.marks.own(domain.metadata):
        state = decide_declared(body, children.marks, seen)
        if domain is None or not state.ready:
            return _waiting(state.message, *state.do)
    if korc.pending_external(domain):
        return _waiting(
            f"Keystone has no domain {plane.admin_domain!r}; see spec.korc.adminCredential.domainName.", stays=False
        )
    if not korc.up_to_date(domain):
        return _waiting(f"{mention(body)} is not Available yet: {korc.words(domain)}")
    imported = str(domain.status.resource.get("name", ""))
    if keystone_name_key(imported) != keystone_name_key(plane.admin_domain):
        message = (
            f"{mention(body)} has imported the domain {imported!r}, but spec.korc.adminCredential.domainName is"
            f" {plane.admin_domain!r}. Change that back, or delete the plane's orders and then the Domain."
        )
        return Decision(verdict=not_ready(_TYPE, reasons.DOMAIN_MISMATCH, message, REFRESH_SECONDS))
    return Decision(verdict=_working(children, until=seen.now + INTERVAL))


def _waiting(message: str, *do: Write, stays: bool = True) -> Decision:
    return Decision(verdict=not_ready(_TYPE, reasons.WAITING_FOR_KORC, message), do=do, stays=stays)
