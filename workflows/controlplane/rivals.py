"""Which planes are served: External ones that the reference operator does not have, and only one in a namespace."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from workflows.api.controlplane import ControlPlane
from workflows.controlplane import reasons
from workflows.reconcile.naming import REFERENCE_LEASE
from workflows.reconcile.observed import Body
from workflows.reconcile.verdict import Verdict, not_ready

REFERENCE_FINALIZER = "c5c3.io/orc-teardown"
_RENEWED_WITHIN = timedelta(minutes=1)
"""The reference operator renews its Lease every two seconds. The rest allows for different clocks."""


def is_servable(plane: Body) -> bool:
    keystone = ((plane.get("spec") or {}).get("services") or {}).get("keystone") or {}
    return keystone.get("mode") == "External" and not _is_the_references(plane)


def duplicate(plane: ControlPlane, neighbours: Sequence[Body]) -> Verdict | None:
    """Refuses all but the oldest plane of a namespace, because they would share one Secret for K-ORC."""
    rivals = [each for each in neighbours if is_servable(each) or _is_the_references(each)]
    first = min(rivals, key=_rank, default=None)
    if first is None or first["metadata"]["name"] == plane.metadata.name:
        return None
    message = (
        f"Namespace {plane.namespace} has ControlPlane {first['metadata']['name']} already, and only one plane of a"
        " namespace is served. Move this plane to a namespace of its own."
    )
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.DUPLICATE, message)


def reference_running(lease: Body | None, now: datetime) -> Verdict | None:
    """Refuses the plane while the reference operator renews this Lease."""
    spec = (lease or {}).get("spec") or {}
    if lease is None or not (spec.get("holderIdentity") and spec.get("renewTime")):
        return None
    if now - datetime.fromisoformat(spec["renewTime"]) > _RENEWED_WITHIN:
        return None
    message = (
        f"The reference operator renews the Lease {lease['metadata']['namespace']}/{REFERENCE_LEASE}, and it serves all"
        " ControlPlanes, so nothing is written. Scale it to zero, or empty the chart's planes.serve."
    )
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.REFERENCE_RUNNING, message)


def _is_the_references(plane: Body) -> bool:
    return REFERENCE_FINALIZER in (plane["metadata"].get("finalizers") or ())


def _rank(plane: Body) -> tuple[bool, str, str]:
    return not _is_the_references(plane), plane["metadata"]["creationTimestamp"], plane["metadata"]["name"]
