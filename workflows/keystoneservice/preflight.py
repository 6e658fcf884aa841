"""Delays a rotation until a fresh fetch has shown that a password can be delivered. `external_secrets` explains it."""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.meta import is_true
from workflows.delivery.external_secrets import preflight, ready_detail
from workflows.keystone import korc
from workflows.keystoneservice import delivery, reasons
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.logins import passwords
from workflows.reconcile.decision import Decision, Write, annotate
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.verdict import not_ready

_RETRY_SECONDS = 5
"""Shorter than the poll interval, so each poll repeats a failed fetch. External Secrets would back off for minutes."""


def objects(order: ServiceOrder, generation: int) -> tuple[Body, Body, Body, Body]:
    """The objects to read: the current password, PushSecret, ExternalSecret and consumer Secret."""
    push, fetch = delivery.push_secret(order, ""), delivery.external_secret(order, "", "")
    return delivery.password_secret(order, generation), push, fetch, delivery.consumer(order.ref)


def failed(order: ServiceOrder, seen: Seen) -> bool:
    """True if the ExternalSecret was read and is not Ready."""
    external = seen.of(delivery.external_secret(order, "", ""))
    return external is not None and not is_true(external.status.conditions, "Ready")


def decide_preflight(order: ServiceOrder, user: Child, generation: int, seen: Seen) -> Decision | None:
    """The wait before `generation` is replaced. None if the fetch has succeeded, or no working login is at stake."""
    secret, push, fetch, consumer = objects(order, generation)
    current, external, delivered = seen.of(secret), seen.of(fetch), seen.of(consumer)
    expiry = korc.password_expiry(user)
    expired = expiry is not None and expiry <= seen.now
    if current is None or expired or passwords.unusable(order.children, user, consumer, seen):
        return None
    if not seen.has_read(fetch):  # the request arrived during this step, and causes another reconciliation
        return _wait(fetch, "")
    marks = order.marks
    if external is None or not marks.own(external.metadata):
        return None
    if delivered is None or delivered.data.get("password") != current.data.get("password"):
        return None
    check = preflight(fetch, external, passwords.subject_of(user), seen.now)
    silent = " (External Secrets has not fetched yet)"
    if check.age is None:
        return _wait(fetch, silent, check.request)
    if failed(order, seen):
        # The push is repeated too, because OpenBao may have lost its copy.
        pushed, stamp = seen.of(push), str(int(seen.now.timestamp()))
        again = [annotate(push, delivery.PUSH_AGAIN, stamp)] if pushed and marks.own(pushed.metadata) else []
        due = check.age >= _RETRY_SECONDS
        return _wait(fetch, ready_detail(external), *((*again, check.request) if due else ()))
    if check.pending:
        return _wait(fetch, silent, linger=True)
    return None if check.passed else _wait(fetch, silent, check.request)


def _wait(fetch: Body, detail: str, *writes: Write, linger: bool = False) -> Decision:
    message = (
        f"The rotation waits until {mention(fetch)} has fetched from OpenBao again{detail}."
        " The old password stays valid until then."
    )
    return Decision(
        verdict=not_ready(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message), writes=writes, linger=linger
    )
