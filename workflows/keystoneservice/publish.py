"""Decides on the delivery: source Secret, PushSecret, OpenBao, ExternalSecret, consumer Secret.

Secrets are compared by fingerprints. Their values never reach this module.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.api.kinds import SECRET
from workflows.api.meta import Model, is_true
from workflows.children.state import Phase, as_declared, foreign_or_deleting
from workflows.delivery.external_secrets import ready_detail, source_deleted
from workflows.delivery.secret import describe_foreign, is_another_orders
from workflows.keystoneservice import delivery, legacy, reasons
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.logins import formats
from workflows.reconcile.decision import Act, Decision, Write, annotate, write
from workflows.reconcile.inherited import Inherited, outdated
from workflows.reconcile.observed import Body, Seen, mention, reference_to
from workflows.reconcile.ownership import includes, refusal
from workflows.reconcile.verdict import Verdict, not_ready

_STALE_PAUSE = timedelta(seconds=10)
_OVERDUE = timedelta(minutes=5)


class Content(Model):
    """Describes the login to deliver, without its secret values.

    digest   the hash of all values, as in the annotations
    source   the fingerprint of each value of the source Secret
    expires  when Keystone stops accepting the password
    rotates  when the schedule replaces the password
    fault    why clients would misread one of the values. They are delivered all the same, because the others work
    """

    digest: str
    source: dict[str, str]
    expires: str | None = None
    rotates: datetime | None = None
    fault: str = ""


def decide_publish(order: ServiceOrder, generation: int, content: Content | None, seen: Seen) -> Decision:
    """Returns the condition and the next write of the delivery. It is ready once the consumer Secret has the login.

    content  None if the generation's password cannot be read
    """
    if content is None:
        name = f"Secret {order.plane.namespace}/{delivery.password_name(order.ref, generation)}"
        return _wait(f"{name} has no password to deliver; the update `rotate` makes the next one.")
    # Each check returns None once its part is done.
    return (
        _check_source(order, content, seen)
        or _check_push(order, content, seen)
        or _check_foreign_secret(order, seen)
        or _check_fetch(order, content, seen)
        or _check_readable(content)
        or _delivered(order, content, seen.now)
    )


def _check_source(order: ServiceOrder, content: Content, seen: Seen) -> Decision | None:
    source = order.inherited.onto(delivery.source_secret(order))
    source_with_deferral = legacy.with_deferral_recorded(source, order, seen)
    return _unless_declared(order, source_with_deferral, seen, content.source)


def _check_push(order: ServiceOrder, content: Content, seen: Seen) -> Decision | None:
    push = delivery.push_secret(order, content.digest)
    if (decision := _unless_declared(order, push, seen)) is not None:
        return decision
    pushed = seen.of(push)
    assert pushed is not None
    if source_deleted(pushed):
        # This PushSecret never reads its source again. Deleting it is safe, because it has nothing left in OpenBao.
        message = (
            f"{mention(push)} is deleted and created again, because its source Secret was missing for a"
            f" time{ready_detail(pushed)}"
        )
        return _wait(message, write(Act.DELETE, push, exact=True))
    if not _has_pushed(pushed, seen.of(delivery.external_reference(order.ref)), content.digest):
        return _wait(f"{mention(push)} has not brought the password to OpenBao yet{ready_detail(pushed)}")
    return None


def _has_pushed(pushed: Child, external: Child | None, digest: str) -> bool:
    """True if OpenBao has the content with this digest."""
    version = pushed.status.synced_resource_version
    if not version or not is_true(pushed.status.conditions, "Ready"):
        return False
    # `Ready` may refer to an earlier push. The ExternalSecret records the content and the push that it fetched last.
    last_fetch = external.metadata.annotations.get(delivery.FORCE_SYNC, "") if external else ""
    fetched_digest, _, fetched_version = last_fetch.partition("/")
    return fetched_digest in ("", digest) or version != fetched_version


def _check_foreign_secret(order: ServiceOrder, seen: Seen) -> Decision | None:
    """Refuses to create the ExternalSecret while a foreign Secret has the consumer Secret's name.

    External Secrets would silently adopt that Secret, drop its keys, and delete it with the ExternalSecret.
    """
    if seen.of(delivery.external_reference(order.ref)) is not None:
        return None
    consumer = seen.of(delivery.consumer(order.ref))
    if consumer is None or _was_fetched_for(order, consumer):
        return None
    if is_another_orders(order.ref, consumer.metadata):
        return _error(describe_foreign(order.ref, consumer.metadata))
    return _error(refusal(SECRET, order.ref.namespace, delivery.consumer_name(order.ref)))


def _was_fetched_for(order: ServiceOrder, consumer: Child) -> bool:
    """True if External Secrets has created the Secret for this order."""
    owners = consumer.metadata.owner_references
    if not owners:  # a Secret from a backup has only its labels
        return order.marks.labels.items() <= consumer.metadata.labels.items()
    name = delivery.consumer_name(order.ref)
    return any(owner.get("kind") == "ExternalSecret" and owner.get("name") == name for owner in owners)


def _check_fetch(order: ServiceOrder, content: Content, seen: Seen) -> Decision | None:
    pushed = seen.of(delivery.push_reference(order.ref))
    assert pushed is not None
    keys = delivery.delivered_keys(content.source)
    fetch = delivery.external_secret(order, content.digest, pushed.status.synced_resource_version, keys)
    external = seen.of(fetch)
    consumer = seen.of(delivery.consumer(order.ref))
    stale_keys = _stale_keys(consumer, content)

    needs_no_fetch = not stale_keys and external is not None and not outdated(external.metadata, fetch)
    if not (needs_no_fetch and legacy.is_metadata_deferred(order, seen)):
        fetch = order.inherited.onto(fetch)
    if (decision := _unless_declared(order, fetch, seen)) is not None:
        return decision
    if not stale_keys:
        return None

    state = _describe_stale(consumer, stale_keys)
    message = f"{mention(delivery.consumer(order.ref))} {state}: {mention(fetch)}{ready_detail(external)}"
    return _wait(message, *_push_again(pushed, external, consumer, seen.now))


def _stale_keys(consumer: Child | None, content: Content) -> list[str]:
    """Returns the keys that the consumer Secret lacks, has with another value, or should no longer have."""
    data = consumer.data if consumer else {}
    keys = delivery.delivered_keys({*content.source, *data})
    return [key for key in keys if data.get(key) != content.source.get(key)]


def _describe_stale(consumer: Child | None, stale_keys: list[str]) -> str:
    if consumer is None:
        return "does not exist yet"
    if all(map(formats.is_additional_key, stale_keys)):
        state = f"holds the current login, but is out of date in {', '.join(stale_keys)}"
    else:
        state = "does not hold the current password yet"
    return f"{state}, and is immutable, so delete it" if consumer.immutable else state


def _push_again(pushed: Child, external: Child | None, consumer: Child | None, now: datetime) -> tuple[Write, ...]:
    """Repeats the push, and with it the fetch, if a fetch has returned old content. Either may have read a cache."""
    if external is None or consumer is None or not external.status.refresh_time:
        return ()
    # External Secrets copies the annotations to the Secret, which shows that the requested fetch has happened.
    if consumer.metadata.annotations.get(delivery.FORCE_SYNC) != external.metadata.annotations.get(delivery.FORCE_SYNC):
        return ()
    fetched_at = external.status.refresh_time
    if pushed.metadata.annotations.get(delivery.PUSH_AGAIN) == fetched_at:
        return ()  # once for each fetch
    if now - datetime.fromisoformat(fetched_at) < _STALE_PAUSE:
        return ()
    return (annotate(reference_to(pushed), delivery.PUSH_AGAIN, fetched_at),)


def _check_readable(content: Content) -> Decision | None:
    return _error(content.fault) if content.fault else None


def _delivered(order: ServiceOrder, content: Content, now: datetime) -> Decision:
    """Returns the True condition, with the time at which the order has to be reconciled again."""
    dates = []
    if content.expires:
        dates.append(datetime.fromisoformat(content.expires))
    # A rotation that is long overdue waits for something, and the account's step polls for that. A date that has only
    # just passed is new to that step.
    if content.rotates and not order.paused and now - content.rotates <= _OVERDUE:
        dates.append(content.rotates)
    verdict = Verdict(
        type=reasons.ACCOUNT_READY,
        status=True,
        reason=reasons.ACCOUNT_PROVISIONED,
        message=f"The account can log in with Secret {order.ref.namespace}/{delivery.consumer_name(order.ref)}.",
        until=min(dates, default=None),
    )
    return Decision(verdict=verdict)


def _unless_declared(
    order: ServiceOrder, wanted: Body, seen: Seen, data: dict[str, str] | None = None
) -> Decision | None:
    """Returns the write that updates the object, or the obstacle to that write. None if the object is as declared.

    data  the fingerprints that a Secret must have; additional keys stay
    """
    live = seen.of(wanted)
    if live is None:
        return _apply(wanted)
    if obstacle := foreign_or_deleting(live, order.marks):
        if obstacle.phase is Phase.REFUSED:
            return _error(obstacle.message)
        return _wait(obstacle.message)

    # CobaltCore marks its objects by an owner reference alone. Adding our labels causes a push and a fetch, so they
    # are added with the next change that causes both anyway.
    is_controlled = order.marks.controls(live.metadata)
    unlabelled = _without_own_labels(wanted)
    required = unlabelled if is_controlled else wanted
    if as_declared(live, required) and not outdated(live.metadata, wanted) and includes(live.data, data or {}):
        return None
    if data is None and is_controlled and _lacks_only_owners(order, live, unlabelled):
        return _apply(unlabelled)
    return _apply(wanted)


def _without_own_labels(wanted: Body) -> Body:
    """Removes the labels that mark the object as a child from its manifest. Those copied from the order stay."""
    inherited = Inherited(labels=Inherited.of(wanted["metadata"]).labels)
    return inherited.onto({**wanted, "metadata": _without(wanted["metadata"], "labels")})


def _lacks_only_owners(order: ServiceOrder, live: Child, unlabelled: Body) -> bool:
    """True if an object from CobaltCore differs only in its owner references. Writing those causes no push or fetch."""
    if live.metadata.labels.keys() & order.marks.labels.keys():
        return False
    return as_declared(live, {**unlabelled, "metadata": _without(unlabelled["metadata"], "ownerReferences")})


def _apply(manifest: Body) -> Decision:
    return _wait(f"{mention(manifest)} has yet to be written.", write(Act.APPLY, manifest))


def _without(metadata: Body, field: str) -> Body:
    return {key: value for key, value in metadata.items() if key != field}


def _wait(message: str, *writes: Write) -> Decision:
    verdict = not_ready(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message)
    return Decision(verdict=verdict, writes=writes, linger=True)


def _error(message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, message))
