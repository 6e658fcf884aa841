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
from workflows.children.manifests import ChildManifests
from workflows.children.state import ChildState, Phase, decide_against_manifest, has_data
from workflows.delivery import pending_backup, secret
from workflows.delivery.external_secrets import push_spec, ready_detail, source_deleted
from workflows.delivery.secret import DesiredSecret, decide_secret, delivered_secret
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

    keys            the keys of the source Secret that are delivered
    digest_key      a key whose value changes with every credential
    path            the backup's path in OpenBao, with `{namespace}` for the plane's and `{order}` for the children's
                    prefix
    waiting_reason  the reason while there is nothing to deliver
    """

    keys: tuple[str, ...]
    digest_key: str
    path: str
    waiting_reason: str

    def skipped_verdict(self, blocker: Verdict) -> Verdict:
        """Returns `DeliveryReady` for a delivery that is skipped because the condition `blocker` is False."""
        message = f"There is nothing to deliver while {blocker.type} reads {blocker.reason}."
        return not_ready(DELIVERY_READY, self.waiting_reason, message, blocker.requeue_after)


@dataclass(frozen=True)
class Delivery:
    """Builds the three objects of one order's delivery: source Secret, PushSecret and delivered Secret.

    content            the fingerprint of each value of the source Secret
    additional_values  the same for the values that only the delivered Secret has, because they need no backup
    backup_enabled     False if the installation has turned the backup off
    deadline           from this time on, the delivery does not wait for the backup. None if it always waits
    obstacle           why the PushSecret must not be written now, or an empty string
    """

    layout: SecretLayout
    inputs: StepInput
    children: ChildManifests
    content: Mapping[str, str]
    additional_values: Mapping[str, str] = field(default_factory=dict)
    backup_enabled: bool = True
    deadline: datetime | None = None
    obstacle: str = ""

    @property
    def desired_values(self) -> dict[str, str]:
        """Returns the fingerprint of each value that the delivered Secret is to have."""
        return {**{key: self.content[key] for key in self.layout.keys}, **self.additional_values}

    @property
    def source_secret(self) -> Body:
        return self.children.child(SECRET, "source")

    @property
    def delivered_secret(self) -> Body:
        order = self.inputs.order
        return delivered_secret(self.inputs.ref, order.uid, order.namespace_uid, order.secret_metadata)

    @property
    def objects(self) -> tuple[Body, ...]:
        """Returns the objects to read before calling `decide_delivery`."""
        return (
            (self.source_secret, self.push_secret(), self.delivered_secret)
            if self.backup_enabled
            else (self.source_secret, self.delivered_secret)
        )

    def push_secret(self, annotations: Mapping[str, str] | None = None) -> Body:
        """Returns the PushSecret that copies the source Secret to OpenBao."""
        plane = self.children.plane
        folder = self.children.marks.prefix.removesuffix("-")
        remote_key = self.layout.path.format(namespace=plane.namespace, order=folder)
        spec = push_spec(plane, self.children.name("source"), remote_key)
        return {**self.children.child(PUSH_SECRET, "backup", annotations), "spec": spec}


def decide_delivery(delivery: Delivery, observed: Observed) -> Decision:
    """Returns `DeliveryReady` and the next write. The first object that is not up to date decides."""
    if decision := _check_source(delivery, observed):
        return decision
    if push_decision := _check_backup(delivery, observed):
        return _decide_without_backup(delivery, push_decision, observed)
    if decision := _check_secret(delivery, observed):
        return decision
    if _is_backup_pending(delivery, observed):
        removal = patch(delivery.source_secret, {"metadata": {"annotations": {pending_backup.ANNOTATION: None}}})
        return replace(_report_delivered(delivery), writes=(removal,))
    return _report_delivered(delivery)


def lacks_only_backup(condition: Condition) -> bool:
    """True if the condition reports that the current credential was delivered before its backup."""
    return condition.reason == BACKUP_NOT_SYNCED and pending_backup.REMARK in condition.message


def _decide_without_backup(delivery: Delivery, push_decision: Decision, observed: Observed) -> Decision:
    """Decides while OpenBao lacks the current credential. `push_decision` is the decision on the PushSecret."""
    if not delivery.inputs.order.status.get("secretName"):
        # Nothing has been delivered yet, and the first credential always waits for its backup.
        return push_decision
    if not _is_backup_pending(delivery, observed):
        if delivery.deadline is None or observed.now < delivery.deadline:
            return replace(push_decision, verdict=push_decision.verdict.model_copy(update={"until": delivery.deadline}))
        return replace(push_decision, writes=(annotate(delivery.source_secret, pending_backup.ANNOTATION, "true"),))
    if decision := _check_secret(delivery, observed):
        return decision
    message = f"{mention(delivery.delivered_secret)} {pending_backup.REMARK} {push_decision.verdict.message}"
    verdict = push_decision.verdict.model_copy(update={"message": message})
    return replace(push_decision, verdict=verdict, fields=_report_delivered(delivery).fields)


def _is_backup_pending(delivery: Delivery, observed: Observed) -> bool:
    """True if a delivery has skipped its backup, and no backup has succeeded since."""
    live = observed.get(delivery.source_secret)
    return live is not None and pending_backup.ANNOTATION in live.metadata.annotations


def _check_source(delivery: Delivery, observed: Observed) -> Decision | None:
    state = decide_against_manifest(delivery.source_secret, delivery.children.marks, observed)
    if not state.ready or state.child is None:
        return _not_ready(state)
    if not has_data(state.child, delivery.content):
        return _report_backup_not_synced(
            f"{mention(delivery.source_secret)} is out of date and is being updated.",
            write(WriteOperation.APPLY, delivery.source_secret),
        )
    return None


def _check_backup(delivery: Delivery, observed: Observed) -> Decision | None:
    if not delivery.backup_enabled:
        return None
    if delivery.obstacle:
        return Decision(verdict=not_ready(DELIVERY_READY, BACKUP_NOT_SYNCED, delivery.obstacle))
    live = observed.get(delivery.push_secret())
    digest = delivery.content[delivery.layout.digest_key]
    annotation_prefix = f"c5c3.io/{delivery.inputs.ref.kind.lower()}-push"
    synced_before = _previously_synced_version(live, annotation_prefix, digest)
    push = delivery.push_secret(
        {f"{annotation_prefix}-hash": digest, f"{annotation_prefix}-synced-before": synced_before}
    )
    state = decide_against_manifest(push, delivery.children.marks, observed)
    if not state.ready or live is None:
        return _not_ready(state)

    message = f"{mention(push)} has not pushed the current credential to OpenBao yet{ready_detail(live)}"
    if source_deleted(live):
        # External Secrets has stopped syncing this PushSecret permanently. Delete it so that it is recreated.
        return _report_backup_not_synced(message, write(WriteOperation.DELETE, push, if_unchanged=True))
    has_synced_since = live.status.synced_resource_version not in ("", synced_before)
    if has_synced_since and is_condition_true(live.status.conditions, "Ready"):
        return None
    return _report_backup_not_synced(message)


def _previously_synced_version(push_secret: Child | None, annotation_prefix: str, digest: str) -> str:
    """Returns the version that the PushSecret had synced before it got the credential with this digest."""
    if push_secret is None:
        return ""
    annotations = push_secret.metadata.annotations
    if annotations.get(f"{annotation_prefix}-hash") == digest:
        return annotations.get(f"{annotation_prefix}-synced-before", "")
    # The credential has just changed, so the version that is synced now still refers to an older credential.
    return push_secret.status.synced_resource_version


def _check_secret(delivery: Delivery, observed: Observed) -> Decision | None:
    desired = DesiredSecret(
        order=delivery.inputs.ref,
        marks=delivery.children.marks,
        body=delivery.delivered_secret,
        data=delivery.desired_values,
        credential_keys=delivery.layout.keys,
    )
    return decide_secret(desired, observed.get(desired.body), waiting_reason=delivery.layout.waiting_reason)


def _report_delivered(delivery: Delivery) -> Decision:
    body = delivery.delivered_secret
    keys = list(delivery.desired_values)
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
