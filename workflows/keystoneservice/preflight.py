"""Delays a requested rotation until a fresh fetch has shown that a password can be delivered.

Keystone drops the old password as soon as it has the new one, and a store can read Ready throughout an outage. So an
annotation first makes the ExternalSecret fetch. It records the version that was synced before, and any other synced
version proves a later fetch. The proof is valid for one generation of one User, and only briefly.
"""

from __future__ import annotations

import re
from datetime import datetime

from workflows.api.korc import KorcObject
from workflows.api.meta import is_true
from workflows.keystoneservice import delivery, manifests, reasons
from workflows.keystoneservice.manifests import Registration
from workflows.keystoneservice.publish import ready_detail
from workflows.reconcile import korc
from workflows.reconcile.child import Body, Seen, annotate, the
from workflows.reconcile.verdict import Decision, Write, false

PREFLIGHT = "c5c3.io/rotation-preflight"
"""Annotation of the ExternalSecret: `<User's uid>/<generation>/<Unix time>/<version synced before>`."""

_VALID_SECONDS = 60
_RETRY_SECONDS = 5
"""Shorter than the poll interval, so each poll repeats a failed fetch. External Secrets would back off for minutes."""


def objects(reg: Registration, generation: int) -> tuple[Body, Body, Body, Body]:
    """The objects to read: the current password, PushSecret, ExternalSecret and consumer Secret."""
    push, fetch = delivery.push_secret(reg, ""), delivery.external_secret(reg, "", "")
    return delivery.password_secret(reg, generation), push, fetch, delivery.consumer(reg.order)


def failed(reg: Registration, seen: Seen) -> bool:
    """True if the ExternalSecret was read and is not Ready."""
    external = seen.of(delivery.external_secret(reg, "", ""))
    return external is not None and not is_true(external.status.conditions, "Ready")


def decide_preflight(reg: Registration, user: KorcObject, generation: int, seen: Seen) -> Decision | None:
    """The wait before `generation` is replaced. None if the fetch has succeeded, or no working login is at stake."""
    secret, push, fetch, consumer = objects(reg, generation)
    current, external, delivered = seen.of(secret), seen.of(fetch), seen.of(consumer)
    if current is None or not _valid(current, user, seen.now):
        return None
    if not seen.has_read(fetch):  # the request arrived during this step, and causes another reconciliation
        return _wait(fetch, "")
    marks = manifests.marks(reg.order, reg.uid)
    if external is None or not marks.own(external.metadata):
        return None
    if delivered is None or delivered.data.get("password") != current.data.get("password"):
        return None
    subject, now = f"{user.metadata.uid}/{generation}", int(seen.now.timestamp())
    synced = external.status.synced_resource_version
    request = annotate(fetch, PREFLIGHT, f"{subject}/{now}/{synced}")
    asked = re.fullmatch(rf"{subject}/([0-9]{{1,12}})/(.*)", external.metadata.annotations.get(PREFLIGHT, ""))
    silent = " (External Secrets has not fetched yet)"
    if asked is None:
        return _wait(fetch, silent, request)
    if failed(reg, seen):
        # The push is repeated too, because OpenBao may have lost its copy.
        pushed = seen.of(push)
        again = [annotate(push, delivery.PUSH_AGAIN, str(now))] if pushed and marks.own(pushed.metadata) else []
        due = now - int(asked[1]) >= _RETRY_SECONDS
        return _wait(fetch, ready_detail(external), *((*again, request) if due else ()))
    if synced == asked[2]:
        return _wait(fetch, silent, stays=True)
    at = external.status.refresh_time
    fetched = max(int(asked[1]), datetime.fromisoformat(at).timestamp() if at else 0)
    return None if now - fetched < _VALID_SECONDS else _wait(fetch, silent, request)


def _valid(secret: KorcObject, user: KorcObject, now: datetime) -> bool:
    """False if the password is lost, expired, or possibly only recorded."""
    expiry = korc.password_expiry(user)
    present = secret.partial or bool(secret.data.get("password"))
    return present and delivery.MAYBE_RECORDED not in secret.metadata.annotations and (expiry is None or expiry > now)


def _wait(fetch: Body, detail: str, *do: Write, stays: bool = False) -> Decision:
    message = (
        f"The rotation waits until {the(fetch)} has fetched from OpenBao again{detail}."
        " The old password stays valid until then."
    )
    return Decision(verdict=false(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message), do=do, stays=stays)
