"""Parses an order into the `ObservedOrder` that workflows receive, and decides whether it is paused."""

from __future__ import annotations

from activities.clients.kube.cluster import Object
from workflows.api.controlplane import PAUSED, is_paused, without_namespace_lists
from workflows.api.kinds import CONTROL_PLANE
from workflows.api.lockout import Lockout, LockoutPhase, spec_version
from workflows.api.orders.mariadbdatabase import REFRESH
from workflows.api.requests import RESYNC_REQUESTED, ROTATE, ROTATE_NOW
from workflows.declaration.kind import OrderKind
from workflows.reconcile.inherited import InheritedMetadata
from workflows.reconcile.observed import fingerprint
from workflows.reconcile.order import plane_of
from workflows.reconcile.payloads import AdmissionResult, ObservedOrder

_LONGEST_REQUEST = 256
"""A longer value of an annotation is replaced by its digest, because it is part of every step's input."""


def parse_order(raw: Object, finalizer: str, check_every: float) -> ObservedOrder:
    """Parses a body that `validate_order` has returned."""
    meta = raw["metadata"]
    spec = raw.get("spec") or {}
    if raw.get("kind") == CONTROL_PLANE.kind:
        # Drop the namespace lists from the spec, because Temporal stores each step's input in the workflow history.
        spec = without_namespace_lists(spec)
    paused = is_paused(meta.get("annotations"))
    return ObservedOrder(
        uid=meta["uid"],
        generation=meta.get("generation") or 0,
        resource_version=meta["resourceVersion"],
        plane_key="/".join(plane_of(raw)),
        finalized=finalizer in (meta.get("finalizers") or []),
        paused=f"Reconciliation is paused by the annotation {PAUSED} on this order." if paused else "",
        deleted=meta.get("deletionTimestamp"),
        inherited=InheritedMetadata.of(meta),
        refresh=_annotation(raw, REFRESH),
        resync=_annotation(raw, RESYNC_REQUESTED),
        check_every=check_every,
        spec=spec,
        status=raw.get("status") or {},
    )


def _annotation(raw: Object, annotation: str) -> str:
    value: str = (raw["metadata"].get("annotations") or {}).get(annotation, "")
    return value if len(value) <= _LONGEST_REQUEST else fingerprint(value.encode())


def with_rotation(order: ObservedOrder, kind: OrderKind, raw: Object) -> ObservedOrder:
    """Adds the rotation that an annotation requests. It is ignored unless it names the live credential."""
    rotate = _annotation(raw, ROTATE)
    rotate_now = _annotation(raw, ROTATE_NOW)
    if kind.credential is None or not (rotate or rotate_now):
        return order
    live = kind.credential(order.spec, order.status)
    name = live.name(order.uid)
    if not live.generation or name not in (rotate, rotate_now):
        return order
    return order.model_copy(update={"replaces": name, "revokes": name == rotate_now})


def with_lifted_pause(admission: AdmissionResult, lockouts: list[Lockout]) -> AdmissionResult:
    """Ignores an order's pause while a lockout is undone, because the lockout has ignored the pause too.

    This applies only to a spec that was fully provisioned before, because the pause may be holding back an edit.
    """
    version = spec_version(admission.order.uid, admission.order.generation)
    if not any(lockout.phase is LockoutPhase.RESTORING and version in lockout.intact for lockout in lockouts):
        return admission
    return admission.model_copy(update={"order": admission.order.model_copy(update={"paused": "", "restoring": True})})


def with_plane_pause(admission: AdmissionResult) -> AdmissionResult:
    """Marks the order as paused if its plane is."""
    if admission.plane is None or not admission.plane.paused or admission.order.paused:
        return admission
    paused = f"Reconciliation is paused by the annotation {PAUSED} on ControlPlane {admission.plane.key}."
    return admission.model_copy(update={"order": admission.order.model_copy(update={"paused": paused})})
