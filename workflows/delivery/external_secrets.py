"""The manifest of a PushSecret, the reports of External Secrets, and the preflight of a rotation.

A rotation without an overlap ends the old credential at once, and a store can read Ready throughout an outage. So
before it an annotation makes External Secrets sync once more. It records the version that was synced before,
and any other synced version proves that OpenBao has responded since. The proof is valid for one credential,
and only briefly.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, NamedTuple

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import find
from workflows.children import state
from workflows.reconcile.decision import Write, annotate
from workflows.reconcile.observed import Body

SOURCE_DELETED = "SourceDeleted"
"""The reason of a PushSecret that stopped because its source was missing (External Secrets chart 2.3 and later)."""

PREFLIGHT = "c5c3.io/rotation-preflight"
"""Annotation of a PushSecret or ExternalSecret: `<credential>/<Unix time>/<version synced before>`."""

_VALID_SECONDS = 60


def push_spec(plane: ControlPlane, source: str, remote_key: str) -> dict[str, Any]:
    """Mirrors the whole source Secret to OpenBao. Deleting the PushSecret deletes that copy."""
    return {
        "deletionPolicy": "Delete",
        "secretStoreRefs": [plane.store_ref],
        "selector": {"secret": {"name": source}},
        "data": [{"match": {"remoteRef": {"remoteKey": remote_key}}}],
    }


def source_deleted(pushed: Child) -> bool:
    """True if the PushSecret never reads its source again. It has nothing left in OpenBao, and can be recreated."""
    ready = find(pushed.status.conditions, "Ready")
    return ready is not None and ready.status == "False" and ready.reason == SOURCE_DELETED


def ready_detail(child: Child | None) -> str:
    """Quotes the `Ready` condition that External Secrets has reported, for the end of a message."""
    return state.ready_detail(child, "External Secrets")


class Preflight(NamedTuple):
    """The state of a preflight.

    request  the write that begins another one
    age      seconds since it was requested; None if it was not
    pending  External Secrets has not synced since
    """

    request: Write
    age: int | None = None
    pending: bool = False
    passed: bool = False


def preflight(body: Body, live: Child, subject: str, now: datetime) -> Preflight:
    """The preflight on a PushSecret or an ExternalSecret. `subject` identifies the credential to be replaced."""
    stamp = int(now.timestamp())
    synced, at = live.status.synced_resource_version, live.status.refresh_time
    request = annotate(body, PREFLIGHT, f"{subject}/{stamp}/{synced}")
    asked = re.fullmatch(rf"{re.escape(subject)}/([0-9]{{1,12}})/(.*)", live.metadata.annotations.get(PREFLIGHT, ""))
    if asked is None:
        return Preflight(request)
    pending = synced == asked[2]
    answered = max(int(asked[1]), datetime.fromisoformat(at).timestamp() if at else 0)
    return Preflight(request, stamp - int(asked[1]), pending, not pending and stamp - answered < _VALID_SECONDS)
