"""Decides on the delivery: source Secret, PushSecret, OpenBao, ExternalSecret, consumer Secret.

Secrets are compared by fingerprints. Their values never reach this module.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.api.kinds import SECRET
from workflows.api.meta import Model, find
from workflows.children.state import Phase, as_declared, foreign_or_deleting
from workflows.delivery.external_secrets import ready_detail, source_deleted
from workflows.delivery.secret import describe_foreign, is_another_orders
from workflows.keystoneservice import delivery, manifests, reasons
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.reconcile.decision import Act, Decision, Write, annotate, write
from workflows.reconcile.inherited import Inherited, outdated
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.ownership import includes, refusal
from workflows.reconcile.verdict import Verdict, not_ready

_STALE_PAUSE = timedelta(seconds=10)
_OVERDUE = timedelta(minutes=5)


class Content(Model):
    """Fingerprints of the content to deliver.

    digest   of the whole content, as in the annotations
    source   the fingerprint of each value of the source Secret
    expires  when Keystone stops accepting the password
    rotates  when the schedule replaces the password
    """

    digest: str
    source: dict[str, str]
    expires: str | None = None
    rotates: datetime | None = None


def decide_publish(order: ServiceOrder, generation: int, content: Content | None, seen: Seen) -> Decision:
    """The delivery is ready once the consumer Secret holds the current password.

    content  None if the generation's password cannot be read
    """
    if content is None:
        name = f"Secret {order.plane.namespace}/{delivery.password_name(order.ref, generation)}"
        return _wait(f"{name} has no password to deliver; the update `rotate` makes the next one.")
    return (
        _source(order, content, seen)
        or _push(order, content, seen)
        or _foreign_secret(order, seen)
        or _fetch(order, content, seen)
        or _delivered(order, content, seen.now)
    )


def _source(order: ServiceOrder, content: Content, seen: Seen) -> Decision | None:
    source = order.inherited.onto(delivery.source_secret(order))
    if _deferred(order, seen):
        source = Inherited(annotations={delivery.DEFERRED: order.inherited.digest}).onto(source)
    return _unless_declared(order, source, seen, content.source)


def _push(order: ServiceOrder, content: Content, seen: Seen) -> Decision | None:
    push = delivery.push_secret(order, content.digest)
    if (decision := _unless_declared(order, push, seen)) is not None:
        return decision
    pushed, external = seen.of(push), seen.of(delivery.external_secret(order, "", ""))
    assert pushed is not None
    if source_deleted(pushed):
        # This PushSecret never reads its source again. Deleting it is safe, because it has nothing left in OpenBao.
        message = (
            f"{mention(push)} is deleted and created again, because its source Secret was missing for a"
            f" time{ready_detail(pushed)}"
        )
        return replace(_wait(message), writes=(write(Act.DELETE, push, exact=True),))
    before = external.metadata.annotations.get(delivery.FORCE_SYNC, "") if external else ""
    if not _fresh(pushed, before, content.digest):
        return _wait(f"{mention(push)} has not brought the password to OpenBao yet{ready_detail(pushed)}")
    return None


def _foreign_secret(order: ServiceOrder, seen: Seen) -> Decision | None:
    external, consumer = seen.of(delivery.external_secret(order, "", "")), seen.of(delivery.consumer(order.ref))
    if external is None and consumer is not None and not _fetched(consumer, order):
        # External Secrets would silently adopt the Secret, drop its keys, and delete it with the ExternalSecret.
        message = refusal(SECRET, order.ref.namespace, delivery.consumer_name(order.ref))
        if is_another_orders(order.ref, consumer.metadata):
            message = describe_foreign(order.ref, consumer.metadata)
        return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, message))
    return None


def _fetch(order: ServiceOrder, content: Content, seen: Seen) -> Decision | None:
    external, consumer = seen.of(delivery.external_secret(order, "", "")), seen.of(delivery.consumer(order.ref))
    push = delivery.push_secret(order, content.digest)
    pushed = seen.of(push)
    assert pushed is not None
    keys = delivery.delivered_keys(content.source)
    fetch = delivery.external_secret(order, content.digest, pushed.status.synced_resource_version, keys)
    held = {key: consumer.data[key] for key in delivery.delivered_keys(consumer.data)} if consumer else {}
    current = held == {key: content.source[key] for key in keys}
    if not (_deferred(order, seen) and current and external is not None and not outdated(external.metadata, fetch)):
        fetch = order.inherited.onto(fetch)
    if (decision := _unless_declared(order, fetch, seen)) is not None:
        return decision
    if not current:
        state = "does not hold the current password yet" if consumer else "does not exist yet"
        state += ", and is immutable, so delete it" if consumer and consumer.immutable else ""
        detail = ready_detail(seen.of(fetch))
        waiting = _wait(f"{mention(delivery.consumer(order.ref))} {state}: {mention(fetch)}{detail}")
        return replace(waiting, writes=_push_again(push, external, consumer, seen))
    return None


def _delivered(order: ServiceOrder, content: Content, now: datetime) -> Decision:
    message = f"The account can log in with Secret {order.ref.namespace}/{delivery.consumer_name(order.ref)}."
    expiry = datetime.fromisoformat(content.expires) if content.expires else None
    # The account's step polls for a rotation that waits. A date that has only just passed is new to that step.
    waits = order.paused or (content.rotates is not None and now - content.rotates > _OVERDUE)
    until = min(filter(None, (expiry, None if waits else content.rotates)), default=None)
    verdict = Verdict(
        type=reasons.ACCOUNT_READY, status=True, reason=reasons.ACCOUNT_PROVISIONED, message=message, until=until
    )
    return Decision(verdict=verdict)


def _deferred(order: ServiceOrder, seen: Seen) -> bool:
    """True if the order's metadata is unchanged since an upgrade. Earlier releases set blocking owner references."""
    source, digest = seen.of(delivery.source_secret(order)), order.inherited.digest
    if source is None or not digest:
        return False
    upgraded = any(
        each.get("controller") and each.get("blockOwnerDeletion") for each in source.metadata.owner_references
    )
    return upgraded or source.metadata.annotations.get(delivery.DEFERRED) == digest


def _push_again(push: Body, external: Child | None, consumer: Child | None, seen: Seen) -> tuple[Write, ...]:
    """Repeats the push, and with it the fetch, once per stale fetch. Either may have read from a cache.

    External Secrets copies the annotations to the Secret, which shows that the requested fetch has happened.
    """
    pushed = seen.of(push)
    if pushed is None or external is None or consumer is None or not (at := external.status.refresh_time):
        return ()
    requested, fetched = (each.metadata.annotations.get(delivery.FORCE_SYNC) for each in (external, consumer))
    repeated = pushed.metadata.annotations.get(delivery.PUSH_AGAIN) == at
    if fetched != requested or repeated or seen.now - datetime.fromisoformat(at) < _STALE_PAUSE:
        return ()
    return (annotate(push, delivery.PUSH_AGAIN, at),)


def _unless_declared(
    order: ServiceOrder, wanted: Body, seen: Seen, data: dict[str, str] | None = None
) -> Decision | None:
    """The write that updates the object, or the obstacle to that write. None if the object is as declared.

    data  the fingerprints that a Secret must have; additional keys stay
    """
    live = seen.of(wanted)
    if live is None:
        return _written(wanted)
    if obstacle := foreign_or_deleting(live, order.marks):
        if obstacle.phase is Phase.REFUSED:
            return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, obstacle.message))
        return _wait(obstacle.message)

    # CobaltCore marks its objects by an owner reference alone. Adding our labels causes a push and a fetch, so they
    # are added with the next change that causes both anyway.
    is_controlled = order.marks.controls(live.metadata)
    unlabelled = _without_own_labels(wanted)
    required = unlabelled if is_controlled else wanted
    if as_declared(live, required) and not outdated(live.metadata, wanted) and includes(live.data, data or {}):
        return None
    if data is None and is_controlled and _lacks_only_owners(order, live, unlabelled):
        return _written(unlabelled)
    return _written(wanted)


def _without_own_labels(wanted: Body) -> Body:
    """The manifest with only the labels that it inherits from the order."""
    inherited = Inherited(labels=Inherited.of(wanted["metadata"]).labels)
    return inherited.onto({**wanted, "metadata": _without(wanted["metadata"], "labels")})


def _lacks_only_owners(order: ServiceOrder, live: Child, unlabelled: Body) -> bool:
    """True for an object without our labels whose next write would cause no push and no fetch."""
    if live.metadata.labels.keys() & manifests.labels(order.ref).keys():
        return False
    return as_declared(live, {**unlabelled, "metadata": _without(unlabelled["metadata"], "ownerReferences")})


def _written(wanted: Body) -> Decision:
    return replace(_wait(f"{mention(wanted)} has yet to be written."), writes=(write(Act.APPLY, wanted),))


def _without(metadata: Body, field: str) -> Body:
    return {key: value for key, value in metadata.items() if key != field}


def _fetched(consumer: Child, order: ServiceOrder) -> bool:
    """True if External Secrets created the Secret for the order. A restored one has its labels and no owner."""
    name, owners = delivery.consumer_name(order.ref), consumer.metadata.owner_references
    if not owners:
        return all(consumer.metadata.labels.get(key) == value for key, value in manifests.labels(order.ref).items())
    return any(each.get("kind") == "ExternalSecret" and each.get("name") == name for each in owners)


def _fresh(pushed: Child, before: str, digest: str) -> bool:
    """True if OpenBao has this content. `Ready` alone may refer to an earlier push.

    before  the ExternalSecret's annotation: the digest that was fetched last, and the version of its push
    """
    ready = find(pushed.status.conditions, "Ready")
    synced = pushed.status.synced_resource_version
    if ready is None or ready.status != "True" or not synced:
        return False
    content, _, push = before.partition("/")
    return content in ("", digest) or synced != push


def _wait(message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message), linger=True)
