"""Builds an order's children, and decides what state they are in."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from typing import Any, NamedTuple

from activities.api.child import Child
from activities.api.controlplane import ControlPlane
from activities.api.decision import (
    Body,
    ObjectKey,
    Observed,
    Write,
    WriteOperation,
    fingerprint,
    mention,
    patch,
    reference_to,
    write,
)
from activities.api.kinds import SECRET, Kind
from activities.api.meta import find_condition
from activities.api.naming import child_prefix, ownership_labels
from activities.api.order import OrderRef
from activities.api.ownership import OwnershipMarks, describe_foreign_child, difference, has_obsolete_keys, includes
from activities.api.secret import decode_secret_data
from activities.api.times import jitter_fraction, parse_rfc3339, rfc3339

# -- manifests ---------------------------------------------------------------------------------------------------------
# Builds the manifests of an order's children in its plane's namespace.

REQUESTED = "c5c3.io/requested-generation"
"""Annotation of a child by which `rotate` raises the declared generation.

It is not in the spec, because a GitOps tool would report the change and take it back.
"""

REVOKED = "c5c3.io/revoked-generation"
"""Annotation of a child by which `rotate --now` ends the generations up to this one without a grace period."""


def default_ownership_marks(segment: str, order: OrderRef, _uid: str = "") -> OwnershipMarks:
    """Returns the marks of children that have the order's labels and are named `<name>-<hash>-<segment>-…`."""
    return OwnershipMarks(labels=ownership_labels(order), prefix=child_prefix(order, segment))


class ChildManifests(NamedTuple):
    """Builds and finds the children of one order. Each is named by the order's prefix and a suffix.

    owners  the owner references that every child gets
    """

    marks: OwnershipMarks
    plane: ControlPlane
    owners: Sequence[Body] = ()

    def name(self, suffix: str) -> str:
        return f"{self.marks.prefix}{suffix}"

    def child(self, kind: Kind, suffix: str, annotations: Mapping[str, str] | None = None) -> dict[str, Any]:
        """Returns the child's manifest without a spec."""
        meta = {
            "name": self.name(suffix),
            "namespace": self.plane.namespace,
            "labels": dict(self.marks.labels),
            "annotations": annotations,
            "ownerReferences": self.owners,
        }
        return {"kind": kind, "metadata": {field: value for field, value in meta.items() if value}}

    def find_owned(self, kind: Kind, suffix: str, observed: Observed) -> Child | None:
        """Returns the live child with this suffix. None if it is missing, or if a foreign object has its name."""
        live = observed.children.get(ObjectKey(kind, self.plane.namespace, self.name(suffix)))
        if live is None or not self.marks.owns(live.metadata):
            return None
        return live

    def generations(self, kind: Kind, stem: str, observed: Observed) -> dict[int, Child]:
        """Returns the order's numbered children by their number, such as `{2: <…-user-v2>}` for the stem `user-v`."""
        by_number = {}
        for child in observed.of_kind(kind):
            meta = child.metadata
            number = parse_generation(meta.name.removeprefix(self.name(stem)))
            if number and meta.namespace == self.plane.namespace and self.marks.owns(meta):
                by_number[number] = child
        return by_number


def parse_generation(text: str) -> int:
    """Parses the number of a generation. Returns 0 if the text is not a number.

    It accepts every number that fits into an object's name, because a child without a number would never be removed.
    """
    return int(text) if re.fullmatch("[0-9]{1,253}", text) else 0


def read_requested_generation(child: Child | None) -> int:
    """Returns the generation that `rotate` has requested in an annotation of this child, or 0."""
    return parse_generation(child.metadata.annotations.get(REQUESTED, "")) if child else 0


def read_revoked_generation(child: Child | None) -> int:
    """Returns the highest generation that `rotate --now` has revoked in an annotation of this child, or 0."""
    return parse_generation(child.metadata.annotations.get(REVOKED, "")) if child else 0


def revoke_all_generations(annotated_child: Child | None, generations: Collection[int]) -> tuple[Write, ...]:
    """Returns the patch that revokes these generations and requests the next, as `rotate --now` does.

    annotated_child  the child whose annotations record such requests
    """
    newest = max(generations, default=0)
    if annotated_child is None or newest <= read_revoked_generation(annotated_child):
        return ()
    annotations = {REVOKED: str(newest), REQUESTED: str(max(newest + 1, read_requested_generation(annotated_child)))}
    return (patch(reference_to(annotated_child), {"metadata": {"annotations": annotations}}),)


# -- state -------------------------------------------------------------------------------------------------------------
# Decides whether a child is the order's own and matches its manifest, and which writes it needs.


class Phase(Enum):
    """The provisioning phase of a child. The members are ordered from worst to best."""

    REFUSED = "a foreign object has its name"
    COLLISION = "its external resource exists already"
    PROBING = "it is not known yet whether its external resource exists"
    FAILED = "its controller has stopped"
    WAITING = "its controller has not finished"
    READY = "it exists as declared"


@dataclass(frozen=True, kw_only=True)
class ChildState:
    """The phase of one child, the cause if it is not ready, and its next writes. `child` is the live object."""

    phase: Phase
    message: str = ""
    writes: tuple[Write, ...] = ()
    child: Child | None = None

    @property
    def ready(self) -> bool:
        return self.phase is Phase.READY


def waiting_for_write(child: Child, message: str, request: Write) -> ChildState:
    return ChildState(phase=Phase.WAITING, message=message, writes=(request,), child=child)


def decide_against_manifest(
    desired: Body, marks: OwnershipMarks, observed: Observed, *, prune: bool = False
) -> ChildState:
    """Checks that a child exists as declared. Its status is ignored.

    prune  also update a child whose spec still has a field that the manifest no longer has
    """
    child = observed.get(desired)
    apply = (write(WriteOperation.APPLY, desired),)
    if child is None:
        return ChildState(phase=Phase.WAITING, message=f"{mention(desired)} has not been created yet.", writes=apply)
    if unwritable := foreign_or_deleting(child, marks):
        return unwritable
    if not matches_manifest(child, desired) or (prune and has_obsolete_keys(child.metadata, desired["spec"], "spec")):
        message = f"{mention(desired)} has not been updated yet."
        return ChildState(phase=Phase.WAITING, message=message, writes=apply, child=child)
    return ChildState(phase=Phase.READY, child=child)


def check_foreign(child: Child | None, marks: OwnershipMarks) -> ChildState | None:
    """Returns the state of an object that has a child's name, but is not the order's. Otherwise returns None."""
    if child is None or marks.owns(child.metadata):
        return None
    meta = child.metadata
    message = describe_foreign_child(child.kind, meta.namespace, meta.name, is_import="import" in child.spec)
    return ChildState(phase=Phase.REFUSED, message=message)


def foreign_or_deleting(child: Child, marks: OwnershipMarks) -> ChildState | None:
    """Returns the state of an object that must not be written, because it is foreign or being deleted. Else None."""
    meta = child.metadata
    if foreign := check_foreign(child, marks):
        return foreign
    if child.deleting:
        held = f" (blocked by {', '.join(meta.finalizers)})" if meta.finalizers else ""
        message = f"{mention(reference_to(child))} is being deleted{held} and will be recreated afterward."
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    return None


def matches_manifest(child: Child, desired: Body) -> bool:
    """True if the live object has every declared value. A value that was removed from the manifest is not noticed."""
    return not first_differing_field(child, desired)


def has_data(secret: Child, content: Mapping[str, str]) -> bool:
    """True if the Secret has these fingerprints and no obsolete key of ours, such as the CA after TLS is turned off."""
    return includes(secret.data, content) and not has_obsolete_keys(secret.metadata, content, "data")


def first_differing_field(child: Child, desired: Body) -> str:
    """Returns the first field that differs from the manifest, such as `spec.resource.name`. Empty if none does."""
    meta = child.metadata
    declared = dict(desired["metadata"])
    # Check only that our owner references are present, because an apply would not remove those of other owners.
    for owner in declared.pop("ownerReferences", None) or ():
        if not any(includes(live, owner) for live in meta.owner_references):
            return "metadata.ownerReferences"
    data = desired.get("data") or {}
    if child.kind == SECRET:
        data = {name: fingerprint(value) for name, value in decode_secret_data(desired).items()}
    live_meta = {"name": meta.name, "namespace": meta.namespace, "labels": meta.labels, "annotations": meta.annotations}
    live = {"metadata": live_meta, "spec": child.spec, "data": child.data}
    return difference(live, {"metadata": declared, "spec": desired.get("spec") or {}, "data": data})


def ready_detail(child: Child | None, controller: str = "") -> str:
    """Quotes the child's `Ready` condition for the end of a message, such as ` (Failed: no connection)`."""
    ready = find_condition(child.status.conditions, "Ready") if child else None
    if ready is None:
        return f" ({controller or 'its controller'} has not reported a status yet)"
    return f" ({': '.join(filter(None, (controller, ready.reason, ready.message)))})"


def worst_unready_state(states: Sequence[ChildState]) -> ChildState | None:
    """Returns the worst of these states, so that an error is reported before a wait. None if all are ready."""
    worst_first = list(Phase)
    unready = [state for state in states if not state.ready]
    return min(unready, key=lambda state: worst_first.index(state.phase), default=None)


def writes_of(states: Sequence[ChildState]) -> tuple[Write, ...]:
    return tuple(write for state in states for write in state.writes)


def has_apply_write(state: ChildState) -> bool:
    """True if the child is about to be created or updated."""
    return any(write.operation is WriteOperation.APPLY for write in state.writes)


def command_to_recreate(child: Child) -> str:
    """Returns the command with which a person deletes a child that its order then creates again.

    kubectl must not wait. It compares the uid only once, and can then wait for the deletion of the new child.
    """
    meta = child.metadata
    return f"kubectl -n {meta.namespace} delete {child.kind.plural}.{child.kind.group} {meta.name} --wait=false"


# -- waking ------------------------------------------------------------------------------------------------------------
# Wakes a controller that keeps failing on a child.
#
# A controller doubles its pause after each failure: External Secrets up to seven minutes, the others up to 1,000
# seconds. An outage would therefore be followed by a wait of the same length. Any change of the object ends the pause,
# so the order writes an annotation on the child about once a minute, and at once on `resync`. That only brings forward
# an attempt that the controller would make anyway. The policy of each controller names the children that must not be
# woken.
#
# Each wake-up costs a reconciliation. After about four hours the order counts as forgotten, and
# `activities.api.poll_intervals` slows it down.

PAUSE = timedelta(seconds=30)
"""The shortest pause. Each child adds up to as much again, so that the children of many orders are spread out."""

_FORGOTTEN_AFTER = timedelta(hours=4)
_FORGOTTEN_AFTER_ATTEMPTS = 250
"""That many attempts take about four hours too. Some controllers renew the failure's time, which hides its age."""
_NEW_PROBLEM_AFTER = timedelta(hours=3)
"""After this time without an attempt, the count starts again. A forgotten order is reconciled more often."""


@dataclass(frozen=True)
class RetryAttempts:
    """Records in two annotations of a child how often the order has made the controller try again.

    time_key   the annotation with the time of the last attempt, RFC 3339 in UTC
    count_key  the annotation with the number of attempts since the failure began
    """

    time_key: str
    count_key: str

    def last(self, child: Child, now: datetime) -> datetime | None:
        """Returns the time of the last attempt. A time in the future comes from a wrong clock, and is ignored."""
        time = parse_rfc3339(child.metadata.annotations.get(self.time_key, ""))
        if time is None or time > now:
            return None
        return time

    def is_due(self, child: Child, observed: Observed, failed_at: datetime | None = None) -> bool:
        """True if the next attempt is due: 30 to 60 seconds after the last one, or at once after a resync.

        failed_at  the time of an attempt that the controller has made by itself
        """
        last = self.last(child, observed.now)
        if observed.resync_at is not None and (last is None or last < observed.resync_at):
            # A manual resync was requested after the last attempt, so retry without waiting for the backoff.
            return True
        latest = max(filter(None, (last, failed_at)), default=None)
        return latest is None or observed.now - latest > PAUSE * (1 + jitter_fraction(child.metadata.uid))

    def with_another(self, child: Child, now: datetime) -> dict[str, str]:
        """Returns the annotations that record one more attempt."""
        return {self.time_key: rfc3339(now), self.count_key: str(self._count(child, now) + 1)}

    def should_continue(self, child: Child, now: datetime, failed_at: datetime | None) -> bool:
        """True if the attempts are to continue at the full rate, because the controller's failure is recent.

        It is False without a failure, and after about four hours of failing, or as many attempts as take that long.
        """
        if failed_at is None or now - failed_at > _FORGOTTEN_AFTER:
            return False
        return self._count(child, now) < _FORGOTTEN_AFTER_ATTEMPTS

    def _count(self, child: Child, now: datetime) -> int:
        last = self.last(child, now)
        if last is None or now - last > _NEW_PROBLEM_AFTER:
            return 0
        count = child.metadata.annotations.get(self.count_key, "")
        return int(count) if re.fullmatch("[0-9]{1,6}", count) else 1


WAKE_UPS = RetryAttempts("c5c3.io/woken-at", "c5c3.io/wake-ups")


def wake(child: Child, now: datetime) -> Write:
    annotations = WAKE_UPS.with_another(child, now)
    return patch(reference_to(child), {"metadata": {"annotations": annotations}}, operation=WriteOperation.WAKE)


def wake_if_due(child: Child, observed: Observed, failed_at: datetime | None) -> tuple[Write, ...]:
    """Returns the patch that makes a failing controller try the child again, or nothing if that is not due yet.

    failed_at  when the controller has failed on the child; None if it is not failing
    """
    if failed_at is None or not WAKE_UPS.is_due(child, observed, failed_at):
        return ()
    return (wake(child, observed.now),)
