"""Builds a PushSecret, reads the reports of External Secrets, and checks OpenBao before a rotation.

A rotation without an overlap ends the old credential at once, and a store can read Ready throughout an outage. So
before it an annotation makes External Secrets sync once more (the preflight). It records the version synced before,
and any other synced version proves that OpenBao has responded since. The proof is valid for one credential,
and only briefly.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, NamedTuple

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import find_condition
from workflows.children import state
from workflows.reconcile.decision import Write, annotate
from workflows.reconcile.observed import Body
from workflows.reconcile.times import parse_rfc3339

SOURCE_DELETED = "SourceDeleted"
"""The reason of a PushSecret that stopped because its source was missing (External Secrets chart 2.3 and later)."""

PREFLIGHT = "c5c3.io/rotation-preflight"
"""Annotation of a PushSecret or ExternalSecret: `<credential>/<Unix time>/<version synced before>`."""

_VALID_SECONDS = 60


def push_spec(plane: ControlPlane, source: str, remote_key: str) -> dict[str, Any]:
    """Returns the spec of a PushSecret that copies a whole Secret to OpenBao, and deletes the copy with itself."""
    return {
        "deletionPolicy": "Delete",
        "secretStoreRefs": [plane.store_ref],
        "selector": {"secret": {"name": source}},
        "data": [{"match": {"remoteRef": {"remoteKey": remote_key}}}],
    }


def source_deleted(push_secret: Child) -> bool:
    """True if the PushSecret has stopped for good because its source was missing. Replacing it loses no data."""
    ready = find_condition(push_secret.status.conditions, "Ready")
    return ready is not None and ready.status == "False" and ready.reason == SOURCE_DELETED


def ready_detail(child: Child | None) -> str:
    """Quotes the `Ready` condition that External Secrets has reported, for the end of a message."""
    return state.ready_detail(child, "External Secrets")


class Preflight(NamedTuple):
    """Says whether External Secrets has proved, by syncing once more, that OpenBao responds.

    request  the write that requests another sync
    age      seconds since it was requested; None if it was not
    pending  External Secrets has not synced since
    passed   it has synced since, and within the last minute
    """

    request: Write
    age: int | None = None
    pending: bool = False
    passed: bool = False


def preflight(body: Body, live: Child, subject: str, now: datetime) -> Preflight:
    """Returns the state of the trial sync that precedes a rotation, from the live PushSecret or ExternalSecret.

    `subject` identifies the credential to be replaced. A sync that was requested for another subject does not count.
    """
    unix_now = int(now.timestamp())
    synced_version = live.status.synced_resource_version
    request = annotate(body, PREFLIGHT, f"{subject}/{unix_now}/{synced_version}")
    recorded = re.fullmatch(rf"{re.escape(subject)}/([0-9]{{1,12}})/(.*)", live.metadata.annotations.get(PREFLIGHT, ""))
    if recorded is None:
        return Preflight(request)

    requested_at = int(recorded[1])
    age = unix_now - requested_at
    if synced_version == recorded[2]:
        return Preflight(request, age, pending=True)
    refreshed = parse_rfc3339(live.status.refresh_time)
    answered_at = max(requested_at, refreshed.timestamp() if refreshed else 0)
    return Preflight(request, age, passed=unix_now - answered_at < _VALID_SECONDS)
