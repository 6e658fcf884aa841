"""Decides on a delivery with a backup: source Secret, PushSecret, OpenBao, and then the Secret beside the order.

Nothing is delivered before OpenBao has it. A PushSecret's `Ready` may refer to an earlier push, so its annotations
record the content's hash and the version that was synced before. Secrets are compared by fingerprints.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from workflows.api.meta import is_true
from workflows.children.manifests import Manifests
from workflows.delivery.external_secrets import push_spec, ready_detail, source_deleted
from workflows.delivery.secret import delivered_secret
from workflows.keystone.child import Body, ChildState, Phase, Seen, as_declared, decide_declared, the, write
from workflows.logins.clouds import DOCUMENT
from workflows.reconcile.inherited import outdated
from workflows.reconcile.ownership import includes
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Act, Decision, Verdict, Write, false

DELIVERY_READY = "DeliveryReady"

DELIVERED = "Delivered"
BACKUP_NOT_SYNCED = "BackupNotSynced"
NOT_PUBLISHED = "KeystoneNotPublished"
DELIVERY_REFUSED = "DeliveryRefused"
DELIVERY_ERROR = "DeliveryError"


@dataclass(frozen=True)
class Layout:
    """A kind's delivery.

    keys     of the source Secret that are delivered
    leaf     the last segment of the path in OpenBao
    waiting  the reason while there is nothing to deliver
    """

    keys: tuple[str, ...]
    leaf: str
    waiting: str

    def skipped(self, blocker: Verdict) -> Verdict:
        message = f"There is nothing to deliver while {blocker.type} reads {blocker.reason}."
        return false(DELIVERY_READY, self.waiting, message, blocker.requeue_after)


@dataclass(frozen=True)
class Delivery:
    """One order's delivery. `content` has the fingerprint of each value of the source Secret."""

    layout: Layout
    inputs: StepInput
    children: Manifests
    content: Mapping[str, str]

    @property
    def source(self) -> Body:
        return self.children.child("Secret", "source")

    @property
    def delivered(self) -> Body:
        order = self.inputs.order
        return delivered_secret(self.inputs.ref, order.uid, order.namespace_uid, order.inherited)

    @property
    def objects(self) -> tuple[Body, ...]:
        """The objects that `decide_delivery` reads."""
        return self.source, self.push(), self.delivered

    def push(self, annotations: Mapping[str, str] | None = None) -> Body:
        plane, folder = self.children.plane, self.children.marks.prefix.removesuffix("-")
        remote_key = f"openstack/keystone/{plane.namespace}/{folder}/service-accounts/{self.layout.leaf}"
        spec = push_spec(plane, self.children.name("source"), remote_key)
        return {**self.children.child("PushSecret", "backup", annotations), "spec": spec}


def decide_delivery(delivery: Delivery, seen: Seen) -> Decision:
    """The first check that fails decides."""
    return _source(delivery, seen) or _backup(delivery, seen) or _secret(delivery, seen) or _delivered(delivery)


def not_published(plane_key: str, location: str) -> str:
    return (
        f"The Keystone of ControlPlane {plane_key} has no address that {location} reaches: set the plane's"
        " spec.services.keystone.publicEndpoint or spec.services.keystone.gateway.hostname."
    )


def _source(delivery: Delivery, seen: Seen) -> Decision | None:
    state = decide_declared(delivery.source, delivery.children.marks, seen)
    if state.ready and state.child and not includes(state.child.data, delivery.content):
        return _unsynced(f"{the(delivery.source)} is out of date.", write(Act.APPLY, delivery.source))
    return _unless_ready(state)


def _backup(delivery: Delivery, seen: Seen) -> Decision | None:
    live, digest = seen.of(delivery.push()), delivery.content[DOCUMENT]
    hashed, recorded = (f"c5c3.io/{delivery.inputs.ref.kind.lower()}-push-{each}" for each in ("hash", "synced-before"))
    synced, noted = (live.status.synced_resource_version, live.metadata.annotations) if live else ("", {})
    before = noted.get(recorded, "") if noted.get(hashed) == digest else synced
    push = delivery.push({hashed: digest, recorded: before})
    state = decide_declared(push, delivery.children.marks, seen)
    if live is None or not state.ready:
        return _unless_ready(state)
    message = f"{the(push)} has not brought the current credential to OpenBao yet{ready_detail(live)}"
    if source_deleted(live):
        return _unsynced(message, write(Act.DELETE, push, exact=True))
    return None if is_true(live.status.conditions, "Ready") and synced not in ("", before) else _unsynced(message)


def _secret(delivery: Delivery, seen: Seen) -> Decision | None:
    body, marks = delivery.delivered, delivery.children.marks
    live = seen.of(body)
    if live is not None and not marks.delivered(live.metadata):
        message = (
            f"{the(body)} on {delivery.inputs.ref.location} exists and was not made by this order, so it is left alone:"
            " delete it, or order under another name."
        )
        return Decision(verdict=false(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS))
    # The reference operator spells its owner reference differently, which alone is no reason for a write.
    ownerless = {**body, "metadata": {**body["metadata"], "ownerReferences": ()}}
    if (
        live is not None
        and marks.controls(live.metadata)
        and as_declared(live, ownerless)
        and not outdated(live.metadata, body)
        and all(live.data.get(key) == delivery.content[key] for key in delivery.layout.keys)
    ):
        return None
    if (
        live is not None
        and live.immutable
        and any(live.data.get(k) != delivery.content[k] for k in delivery.layout.keys)
    ):
        message = (
            f"{the(body)} is immutable and cannot get the current credential. Delete it, and the order makes it again."
        )
        return Decision(verdict=false(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS))
    verdict = false(DELIVERY_READY, delivery.layout.waiting, f"{the(body)} does not hold the current credential yet.")
    return Decision(verdict=verdict, do=(write(Act.APPLY, body, doing=f"delivering {the(body)}"),))


def _delivered(delivery: Delivery) -> Decision:
    body, keys = delivery.delivered, delivery.layout.keys
    message = f"{the(body)} on {delivery.inputs.ref.location} holds {', '.join(keys)}."
    return Decision(
        verdict=Verdict(type=DELIVERY_READY, status=True, reason=DELIVERED, message=message),
        fields={"secretName": body["metadata"]["name"], "secretKeys": list(keys)},
    )


def _unless_ready(state: ChildState) -> Decision | None:
    if state.phase is Phase.REFUSED:
        return Decision(verdict=false(DELIVERY_READY, DELIVERY_ERROR, state.message))
    return None if state.ready else _unsynced(state.message, *state.do)


def _unsynced(message: str, *do: Write) -> Decision:
    return Decision(verdict=false(DELIVERY_READY, BACKUP_NOT_SYNCED, message), do=do, stays=True)
