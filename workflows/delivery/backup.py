"""Decides on a delivery with a backup: source Secret, PushSecret, OpenBao, and then the Secret beside the order.

Nothing is delivered before OpenBao has it. A PushSecret's `Ready` may refer to an earlier push, so its annotations
record the content's hash and the version that was synced before. Secrets are compared by fingerprints.
An installation without a backup leaves out the PushSecret.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from workflows.api.kinds import PUSH_SECRET, SECRET
from workflows.api.meta import is_true
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, as_declared, decide_declared
from workflows.delivery.external_secrets import push_spec, ready_detail, source_deleted
from workflows.delivery.secret import applied_keys, delivered_secret, describe_foreign, describe_immutable
from workflows.reconcile.decision import Act, Decision, Write, write
from workflows.reconcile.inherited import outdated
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.ownership import includes
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

DELIVERY_READY = "DeliveryReady"

DELIVERED = "Delivered"
BACKUP_NOT_SYNCED = "BackupNotSynced"
DELIVERY_REFUSED = "DeliveryRefused"
DELIVERY_ERROR = "DeliveryError"


@dataclass(frozen=True)
class Layout:
    """A kind's delivery.

    keys        of the source Secret that are delivered
    digest_key  a key whose value changes with every credential
    path        of the backup in OpenBao, with `{namespace}` for the plane's and `{order}` for the children's prefix
    waiting     the reason while there is nothing to deliver
    """

    keys: tuple[str, ...]
    digest_key: str
    path: str
    waiting: str

    def skipped(self, blocker: Verdict) -> Verdict:
        message = f"There is nothing to deliver while {blocker.type} reads {blocker.reason}."
        return not_ready(DELIVERY_READY, self.waiting, message, blocker.requeue_after)


@dataclass(frozen=True)
class Delivery:
    """One order's delivery.

    content     the fingerprint of each value of the source Secret
    additional  the same for the values that only the delivered Secret has, because they need no backup
    """

    layout: Layout
    inputs: StepInput
    children: Manifests
    content: Mapping[str, str]
    additional: Mapping[str, str] = field(default_factory=dict)
    backs_up: bool = True

    @property
    def wanted(self) -> dict[str, str]:
        """The fingerprint of each value of the delivered Secret."""
        return {**{key: self.content[key] for key in self.layout.keys}, **self.additional}

    @property
    def source(self) -> Body:
        return self.children.child(SECRET, "source")

    @property
    def delivered(self) -> Body:
        order = self.inputs.order
        return delivered_secret(self.inputs.ref, order.uid, order.namespace_uid, order.inherited)

    @property
    def objects(self) -> tuple[Body, ...]:
        """The objects that `decide_delivery` reads."""
        return (self.source, self.push(), self.delivered) if self.backs_up else (self.source, self.delivered)

    def push(self, annotations: Mapping[str, str] | None = None) -> Body:
        plane, folder = self.children.plane, self.children.marks.prefix.removesuffix("-")
        remote_key = self.layout.path.format(namespace=plane.namespace, order=folder)
        spec = push_spec(plane, self.children.name("source"), remote_key)
        return {**self.children.child(PUSH_SECRET, "backup", annotations), "spec": spec}


def decide_delivery(delivery: Delivery, seen: Seen) -> Decision:
    """The first check that fails decides."""
    return _source(delivery, seen) or _backup(delivery, seen) or _secret(delivery, seen) or _delivered(delivery)


def _source(delivery: Delivery, seen: Seen) -> Decision | None:
    state = decide_declared(delivery.source, delivery.children.marks, seen)
    if state.ready and state.child and not includes(state.child.data, delivery.content):
        return _unsynced(f"{mention(delivery.source)} is out of date.", write(Act.APPLY, delivery.source))
    return _unless_ready(state)


def _backup(delivery: Delivery, seen: Seen) -> Decision | None:
    if not delivery.backs_up:
        return None
    live, digest = seen.of(delivery.push()), delivery.content[delivery.layout.digest_key]
    stem = f"c5c3.io/{delivery.inputs.ref.kind.lower()}-push"
    synced = before = live.status.synced_resource_version if live else ""
    if live is not None and live.metadata.annotations.get(f"{stem}-hash") == digest:
        before = live.metadata.annotations.get(f"{stem}-synced-before", "")
    push = delivery.push({f"{stem}-hash": digest, f"{stem}-synced-before": before})
    state = decide_declared(push, delivery.children.marks, seen)
    if live is None or not state.ready:
        return _unless_ready(state)
    message = f"{mention(push)} has not brought the current credential to OpenBao yet{ready_detail(live)}"
    if source_deleted(live):
        return _unsynced(message, write(Act.DELETE, push, exact=True))
    return None if is_true(live.status.conditions, "Ready") and synced not in ("", before) else _unsynced(message)


def _secret(delivery: Delivery, seen: Seen) -> Decision | None:
    body, marks = delivery.delivered, delivery.children.marks
    live = seen.of(body)
    if live is not None and not marks.delivered(live.metadata):
        message = describe_foreign(delivery.inputs.ref, live.metadata)
        return Decision(verdict=not_ready(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS))
    # CobaltCore spells its owner reference differently, which alone is no reason for a write.
    ownerless = {**body, "metadata": {**body["metadata"], "ownerReferences": ()}}
    wanted = delivery.wanted
    if live is not None and includes(live.data, wanted) and applied_keys(live.metadata) <= wanted.keys():
        if marks.controls(live.metadata) and as_declared(live, ownerless) and not outdated(live.metadata, body):
            return None
    elif live is not None and live.immutable:
        message = describe_immutable(body)
        return Decision(verdict=not_ready(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS))
    verdict = not_ready(
        DELIVERY_READY, delivery.layout.waiting, f"{mention(body)} does not hold the current credential yet."
    )
    return Decision(verdict=verdict, writes=(write(Act.APPLY, body, context=f"delivering {mention(body)}"),))


def _delivered(delivery: Delivery) -> Decision:
    body, keys = delivery.delivered, list(delivery.wanted)
    message = f"{mention(body)} on {delivery.inputs.ref.location} holds {', '.join(keys)}."
    return Decision(
        verdict=Verdict(type=DELIVERY_READY, status=True, reason=DELIVERED, message=message),
        fields={"secretName": body["metadata"]["name"], "secretKeys": keys},
    )


def _unless_ready(state: ChildState) -> Decision | None:
    if state.phase is Phase.REFUSED:
        return Decision(verdict=not_ready(DELIVERY_READY, DELIVERY_ERROR, state.message))
    return None if state.ready else _unsynced(state.message, *state.writes)


def _unsynced(message: str, *writes: Write) -> Decision:
    return Decision(verdict=not_ready(DELIVERY_READY, BACKUP_NOT_SYNCED, message), writes=writes, linger=True)
