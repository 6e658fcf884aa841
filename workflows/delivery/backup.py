"""Decides on a delivery with a backup: source Secret, PushSecret, OpenBao, and then the Secret beside the order.

Normally a credential is delivered only after OpenBao has it. A PushSecret's `Ready` may refer to an earlier push, so
its annotations record the content's hash and the version that was synced before. Secrets are compared by fingerprints.
An installation without a backup leaves out the PushSecret.

A missing backup is better than an outage. So if the delivered credential has leaked, is invalid or is about to expire,
its successor is delivered first. The source Secret then has the annotation `c5c3.io/backup-pending`, and no later
delivery waits either, until a backup has succeeded.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from workflows.api.child import Child
from workflows.api.kinds import PUSH_SECRET, SECRET
from workflows.api.meta import Condition, is_condition_true
from workflows.api.replay import replayed
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, decide_against_manifest, has_data
from workflows.delivery import pending_backup, secret
from workflows.delivery.external_secrets import push_spec, ready_detail, source_deleted
from workflows.delivery.secret import WantedSecret, decide_secret, delivered_secret
from workflows.reconcile.decision import Decision, Write, WriteOperation, annotate, patch, write
from workflows.reconcile.observed import Body, Observed, mention
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Verdict, not_ready

DELIVERY_READY = secret.DELIVERY_READY

DELIVERED = "Delivered"
BACKUP_NOT_SYNCED = "BackupNotSynced"
DELIVERY_REFUSED = secret.DELIVERY_REFUSED
DELIVERY_ERROR = "DeliveryError"


@dataclass(frozen=True)
class SecretLayout:
    """Describes the Secret that a kind delivers, and its backup.

    keys        the keys of the source Secret that are delivered
    digest_key  a key whose value changes with every credential
    path        the backup's path in OpenBao, with `{namespace}` for the plane's and `{order}` for the children's prefix
    waiting     the reason while there is nothing to deliver
    """

    keys: tuple[str, ...]
    digest_key: str
    path: str
    waiting: str

    @replayed
    def skipped(self, blocker: Verdict) -> Verdict:
        """Returns `DeliveryReady` for a delivery that is skipped because the condition `blocker` is False."""
        message = f"There is nothing to deliver while {blocker.type} reads {blocker.reason}."
        return not_ready(DELIVERY_READY, self.waiting, message, blocker.requeue_after)


@dataclass(frozen=True)
class Delivery:
    """Builds the three objects of one order's delivery: source Secret, PushSecret and delivered Secret.

    content     the fingerprint of each value of the source Secret
    additional  the same for the values that only the delivered Secret has, because they need no backup
    backs_up    False if the installation has turned the backup off
    deadline    from this time on, the delivery does not wait for the backup. None if it always waits
    obstacle    why the PushSecret must not be written now, or an empty string
    """

    layout: SecretLayout
    inputs: StepInput
    children: Manifests
    content: Mapping[str, str]
    additional: Mapping[str, str] = field(default_factory=dict)
    backs_up: bool = True
    deadline: datetime | None = None
    obstacle: str = ""

    @property
    def wanted(self) -> dict[str, str]:
        """Returns the fingerprint of each value that the delivered Secret is to have."""
        return {**{key: self.content[key] for key in self.layout.keys}, **self.additional}

    @property
    def source(self) -> Body:
        return self.children.child(SECRET, "source")

    @property
    def delivered(self) -> Body:
        order = self.inputs.order
        return delivered_secret(self.inputs.ref, order.uid, order.namespace_uid, order.secret_metadata)

    @property
    def objects(self) -> tuple[Body, ...]:
        """Returns the objects to read before calling `decide_delivery`."""
        return (self.source, self.push(), self.delivered) if self.backs_up else (self.source, self.delivered)

    def push(self, annotations: Mapping[str, str] | None = None) -> Body:
        """Returns the PushSecret that copies the source Secret to OpenBao."""
        plane = self.children.plane
        folder = self.children.marks.prefix.removesuffix("-")
        remote_key = self.layout.path.format(namespace=plane.namespace, order=folder)
        spec = push_spec(plane, self.children.name("source"), remote_key)
        return {**self.children.child(PUSH_SECRET, "backup", annotations), "spec": spec}


def decide_delivery(delivery: Delivery, seen: Observed) -> Decision:
    """Returns `DeliveryReady` and the next write. The first object that is not up to date decides."""
    if decision := _check_source(delivery, seen):
        return decision
    if unsynced := _check_backup(delivery, seen):
        return _decide_without_backup(delivery, unsynced, seen)
    if decision := _check_secret(delivery, seen):
        return decision
    if _is_backup_pending(delivery, seen):
        removal = patch(delivery.source, {"metadata": {"annotations": {pending_backup.ANNOTATION: None}}})
        return replace(_report_delivered(delivery), writes=(removal,))
    return _report_delivered(delivery)


def lacks_only_backup(condition: Condition) -> bool:
    """True if the condition reports that the current credential was delivered before its backup."""
    return condition.reason == BACKUP_NOT_SYNCED and pending_backup.REMARK in condition.message


def _decide_without_backup(delivery: Delivery, unsynced: Decision, seen: Observed) -> Decision:
    """Decides while OpenBao lacks the current credential. `unsynced` is the decision on the PushSecret."""
    if not delivery.inputs.order.status.get("secretName"):
        # Nothing has been delivered yet, and the first credential always waits for its backup.
        return unsynced
    if not _is_backup_pending(delivery, seen):
        if delivery.deadline is None or seen.now < delivery.deadline:
            return replace(unsynced, verdict=unsynced.verdict.model_copy(update={"until": delivery.deadline}))
        return replace(unsynced, writes=(annotate(delivery.source, pending_backup.ANNOTATION, "true"),))
    if decision := _check_secret(delivery, seen):
        return decision
    message = f"{mention(delivery.delivered)} {pending_backup.REMARK} {unsynced.verdict.message}"
    verdict = unsynced.verdict.model_copy(update={"message": message})
    return replace(unsynced, verdict=verdict, fields=_report_delivered(delivery).fields)


def _is_backup_pending(delivery: Delivery, seen: Observed) -> bool:
    """True if a delivery has skipped its backup, and no backup has succeeded since."""
    live = seen.of(delivery.source)
    return live is not None and pending_backup.ANNOTATION in live.metadata.annotations


def _check_source(delivery: Delivery, seen: Observed) -> Decision | None:
    state = decide_against_manifest(delivery.source, delivery.children.marks, seen)
    if not state.ready or state.child is None:
        return _not_ready(state)
    if not has_data(state.child, delivery.content):
        return _report_backup_not_synced(
            f"{mention(delivery.source)} is out of date and is being updated.",
            write(WriteOperation.APPLY, delivery.source),
        )
    return None


def _check_backup(delivery: Delivery, seen: Observed) -> Decision | None:
    if not delivery.backs_up:
        return None
    if delivery.obstacle:
        return Decision(verdict=not_ready(DELIVERY_READY, BACKUP_NOT_SYNCED, delivery.obstacle))
    live = seen.of(delivery.push())
    digest = delivery.content[delivery.layout.digest_key]
    stem = f"c5c3.io/{delivery.inputs.ref.kind.lower()}-push"
    synced_before = _previously_synced_version(live, stem, digest)
    push = delivery.push({f"{stem}-hash": digest, f"{stem}-synced-before": synced_before})
    state = decide_against_manifest(push, delivery.children.marks, seen)
    if not state.ready or live is None:
        return _not_ready(state)

    message = f"{mention(push)} has not pushed the current credential to OpenBao yet{ready_detail(live)}"
    if source_deleted(live):
        # External Secrets has stopped syncing this PushSecret permanently. Delete it so that it is recreated.
        return _report_backup_not_synced(message, write(WriteOperation.DELETE, push, exact=True))
    has_synced_since = live.status.synced_resource_version not in ("", synced_before)
    if has_synced_since and is_condition_true(live.status.conditions, "Ready"):
        return None
    return _report_backup_not_synced(message)


def _previously_synced_version(push: Child | None, stem: str, digest: str) -> str:
    """Returns the version that the PushSecret had synced before it got the credential with this digest."""
    if push is None:
        return ""
    annotations = push.metadata.annotations
    if annotations.get(f"{stem}-hash") == digest:
        return annotations.get(f"{stem}-synced-before", "")
    # The credential has just changed, so the version that is synced now still refers to an older credential.
    return push.status.synced_resource_version


def _check_secret(delivery: Delivery, seen: Observed) -> Decision | None:
    wanted = WantedSecret(
        order=delivery.inputs.ref,
        marks=delivery.children.marks,
        body=delivery.delivered,
        data=delivery.wanted,
        credential_keys=delivery.layout.keys,
    )
    return decide_secret(wanted, seen.of(wanted.body), waiting=delivery.layout.waiting)


def _report_delivered(delivery: Delivery) -> Decision:
    body = delivery.delivered
    keys = list(delivery.wanted)
    message = f"{mention(body)} on {delivery.inputs.ref.location} contains {', '.join(keys)}."
    return Decision(
        verdict=Verdict(type=DELIVERY_READY, status=True, reason=DELIVERED, message=message),
        fields={"secretName": body["metadata"]["name"], "secretKeys": keys},
    )


def _not_ready(state: ChildState) -> Decision:
    if state.phase is Phase.REFUSED:
        return Decision(verdict=not_ready(DELIVERY_READY, DELIVERY_ERROR, state.message))
    return _report_backup_not_synced(state.message, *state.writes)


def _report_backup_not_synced(message: str, *writes: Write) -> Decision:
    return Decision(verdict=not_ready(DELIVERY_READY, BACKUP_NOT_SYNCED, message), writes=writes, linger=True)
