"""Disables a user, an endpoint or a project for `revoke`, and enables it again.

An undo must not enable what Keystone's administrator had disabled. So an import reads the resource first, and the write
that disables the child records the result in an annotation. The record stays until the resource is enabled again.

K-ORC makes the resource match the child's whole spec. Unlike an order's writes
(`activities.keystone.children.updates`), this one does not wait for a name or URL that was changed manually to be
changed back, because the access has to be revoked. A user keeps its description, and a project also its tags: each
write to them follows an import, and carries these as imported.
"""

from collections.abc import Callable
from enum import StrEnum
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.state import Phase
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_PROJECT
from activities.api.revoke.progress import CutoffProgress, access_done, access_pending, access_unchangeable
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, annotate, patch, reference_to, write
from activities.keystone import korc
from activities.keystone.children import adoption, ids
from activities.keystone.children.lifecycle import (
    decide_child,
    force_korc_retry,
    retry_terminal_error,
    switch_credentials_ref,
    wake_up_needing_drift_check,
)
from activities.keystone.lookups import existence
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, ResourceGone, look_up

BEFORE = "c5c3.io/before-lockout"
"""Annotation of the child: a value of `StateBeforeRevoke`."""

_READ_FOR = "c5c3.io/read-for-lockout"
"""Annotation of the child: the time of the last request for which an import has read its resource."""
MISSED = "c5c3.io/missed-by-lockout"
"""Annotation of the child: one import has not found its resource."""

_HELPER = "-lockout"
"""Part of the names of the imports that this module creates."""


class StateBeforeRevoke(StrEnum):
    """The state of a resource in Keystone when the revoke request began."""

    ENABLED = "enabled"
    DISABLED = "disabled"
    UNKNOWN = "unknown"
    GONE = "gone"


def decide_disabled(
    title: str, child: Child, children: ChildManifests, revoke_request: RevokeRequest, observed: Observed
) -> CutoffProgress:
    """Disables the child's resource. The result is done once K-ORC has read it from Keystone as disabled.

    title  names the resource in the revoke request's report, such as `user nova`
    """
    if child.deleting:
        return access_pending(title, f"The resource is being deleted ({korc.quote_latest_message(child)}).")
    if restoring := ids.check_dropped_id(child, observed.now):
        return access_pending(title, restoring.message, restoring.writes)
    if not child.status.id:
        retry = _retry_creation(child, children, revoke_request, observed)
        return access_pending(
            title, f"K-ORC has not found the resource in Keystone yet ({korc.quote_latest_message(child)}).", retry
        )

    before = state_before_revoke(child)
    if before is StateBeforeRevoke.GONE:
        return access_done(title, "The resource no longer exists in Keystone.")
    request = revoke_request.requested.isoformat()
    is_disabled = adoption.declares_disabled(child)
    # Each new `revoke` command reads the resource again, because an administrator may have enabled it in the meantime.
    was_read = before is not None and child.metadata.annotations.get(_READ_FOR) == request
    if is_disabled and was_read:
        return _wait_for_report(title, child, children, observed, enabled=False)
    if not is_disabled and before is StateBeforeRevoke.ENABLED and not korc.is_up_to_date(child):
        # An undo was interrupted. Keep the recorded state, because a new read could show the resource as still disabled
        # by the revoke request.
        return access_pending(
            title, "The resource is being disabled again.", [_disable(child, before, request, children, None)]
        )
    return _read_and_disable(title, child, request, children, observed)


def decide_enabled(title: str, child: Child, children: ChildManifests, observed: Observed) -> CutoffProgress:
    """Enables the resource if the revoke request has disabled it, and then removes the revoke request's annotations."""
    before = state_before_revoke(child)
    if before is StateBeforeRevoke.GONE:
        return access_unchangeable(title, "The resource no longer exists in Keystone.")
    if korc.is_deleted_in_keystone(child):
        return _verify_404(title, child, children, observed)

    forget: tuple[Write, ...] = ()
    if before is not None:
        forget = (patch(reference_to(child), {"metadata": {"annotations": {BEFORE: None, _READ_FOR: None}}}),)
    # The undo enables only what the revoke request found enabled, so that it never overrides an administrator.
    if before is not StateBeforeRevoke.ENABLED:
        if adoption.declares_disabled(child):
            return access_unchangeable(
                title,
                "The resource stays disabled, because it may already have been disabled before access was revoked.",
                forget,
            )
        return access_done(title, writes=forget)

    if adoption.declares_disabled(child):
        return _enable(title, child, children, observed)
    progress = _wait_for_report(title, child, children, observed, enabled=True)
    if progress.linger:
        return progress
    # Remove the revoke request's annotations last, because an interrupted undo needs them to continue.
    return CutoffProgress(progress.accesses, forget)


def state_before_revoke(child: Child) -> StateBeforeRevoke | None:
    """Returns the state that a revoke request has recorded on the child, or None if there is no valid record."""
    value, _, missing_id = child.metadata.annotations.get(BEFORE, "").partition(" ")
    if value not in tuple(StateBeforeRevoke):
        return None
    if missing_id and missing_id != child.status.id:
        # Ignore the `gone <id>` annotation, because the child now has a different Keystone resource.
        return None
    return StateBeforeRevoke(value)


def patch_to_force_reread(child: Child) -> dict[str, Any] | None:
    """Returns a patch that makes `revoke` read a restored child's resource again, or None if it will anyway."""
    if _READ_FOR not in child.metadata.annotations:
        return None
    return {"metadata": {"annotations": {_READ_FOR: None}}}


def has_unconfirmed_404(child: Child) -> bool:
    """True if K-ORC has stopped on the child after a 404, and `revoke` has not proved that the resource is gone.

    A gateway may have sent the 404, so the resource may still exist.
    """
    return korc.is_deleted_in_keystone(child) and state_before_revoke(child) is not StateBeforeRevoke.GONE


def with_probe_cleanup(progress: CutoffProgress, children: ChildManifests, observed: Observed) -> CutoffProgress:
    """Adds writes to `progress` that delete this module's probes. It adds none while `revoke` waits for K-ORC."""
    if progress.linger:
        return progress
    suffixes = (_HELPER + existence.PROBE, _HELPER + existence.PROOF_AFTER)
    deletions = [
        write(WriteOperation.DELETE, reference_to(live))
        for live in observed.children.values()
        if live.metadata.name.endswith(suffixes) and children.marks.owns(live.metadata) and not live.deleting
    ]
    return CutoffProgress(progress.accesses, (*progress.writes, *deletions))


def _retry_creation(
    child: Child, children: ChildManifests, revoke_request: RevokeRequest, observed: Observed
) -> tuple[Write, ...]:
    """Makes K-ORC finish a creation on which an outage has stopped it, because the frozen order cannot.

    Only the response may have been lost, so the revoke request must not assume that the resource is missing.
    """
    has_stopped = korc.stopped_on_transient_error(child)
    if (
        child.kind == KORC_ENDPOINT
        and not adoption.declares_disabled(child)
        and (has_stopped or korc.is_retrying(child))
    ):
        # Disable the Endpoint instead. The spec change makes K-ORC retry, and the endpoint never appears in the
        # catalog.
        return (_disable(child, StateBeforeRevoke.ENABLED, revoke_request.requested.isoformat(), children, None),)
    if not has_stopped:
        # K-ORC retries by itself, but its pauses grow to 1,000 s. Without an ID, there is no drift to check.
        return wake_up_needing_drift_check(child, observed)
    if child.kind in adoption.BY_NAME and not adoption.can_adopt_only_own(child):
        # Do not retry, because K-ORC could adopt someone else's user or project with this name.
        return ()
    return retry_terminal_error(child, observed).writes


def _read_and_disable(
    title: str, child: Child, request: str, children: ChildManifests, observed: Observed
) -> CutoffProgress:
    """Imports the resource to record whether it was enabled, and then disables it."""
    if not existence.is_importable(child.status.id):
        # K-ORC cannot import this ID, so take the enabled state from the child's own status.
        disable = _disable(child, _state_to_record(child, reported_child=child), request, children, None)
        return access_pending(title, "The resource is about to be disabled.", [disable])

    probe = _read_from_keystone(title, child, children, observed)
    if isinstance(probe, CutoffProgress):
        return probe
    if _enabled_state_of(probe) is _enabled_state_of(
        child
    ) is StateBeforeRevoke.DISABLED and _is_stopped_while_disabled(child):
        # After a restore, the resource may already be disabled. Leave the spec unchanged, because a write would make
        # K-ORC undo an administrator's rename.
        was_read = annotate(reference_to(child), _READ_FOR, request)
        return access_pending(
            title, "The resource is still disabled.", [was_read, write(WriteOperation.DELETE, reference_to(probe))]
        )
    is_enabled_by_hand = _enabled_state_of(probe) is not StateBeforeRevoke.DISABLED and adoption.declares_disabled(
        child
    )
    if is_enabled_by_hand and not adoption.manual_changes(child, probe):
        return _wake_to_disable(title, child, probe, children, observed)
    disable = _disable(child, _state_to_record(child, reported_child=probe), request, children, probe)
    return access_pending(
        title, "The resource is about to be disabled.", [disable, write(WriteOperation.DELETE, reference_to(probe))]
    )


def _is_stopped_while_disabled(child: Child) -> bool:
    return (
        korc.stopped_on_transient_error(child)
        and adoption.declares_disabled(child)
        and state_before_revoke(child) is not None
    )


def _enable(title: str, child: Child, children: ChildManifests, observed: Observed) -> CutoffProgress:
    def enable(probe: Child | None) -> Write:
        return _patch_enabled(child, children, probe, enabled=True)

    return update_if_resource_exists(title, "The resource is about to be enabled.", child, enable, children, observed)


def update_if_resource_exists(
    title: str,
    message: str,
    child: Child,
    change: Callable[[Child | None], Write],
    children: ChildManifests,
    observed: Observed,
) -> CutoffProgress:
    """Changes the child's spec once an import has found its resource. Records that the resource is gone otherwise.

    If it was deleted during `revoke`, the write would make K-ORC 3 adopt and change another resource of its name.

    change  returns the write. It receives the import, or None if K-ORC cannot import the resource by its id
    """
    if not existence.is_importable(child.status.id):
        return access_pending(title, message, [change(None)])
    probe = _read_from_keystone(title, child, children, observed)
    if isinstance(probe, CutoffProgress):
        return probe
    return access_pending(title, message, [change(probe), write(WriteOperation.DELETE, reference_to(probe))])


def wait_for_korc(
    title: str, message: str, child: Child, children: ChildManifests, observed: Observed
) -> CutoffProgress:
    """Reports that K-ORC has work left on the child, and removes what would keep K-ORC from finishing it.

    For example, the Secret with the ControlPlane's credential may have been renamed. The order is locked out, so it
    does not update its children.
    """
    writes = switch_credentials_ref(child, children.plane.managed_cred_ref)
    if not writes:
        writes = decide_child(reference_to(child), children.marks, observed).writes
    return access_pending(title, f"{message} ({korc.quote_latest_message(child)}).", writes)


def _read_from_keystone(
    title: str, child: Child, children: ChildManifests, observed: Observed
) -> Child | CutoffProgress:
    """Imports the child's resource. Returns the import once it has found the resource, and the progress until then."""
    lookup_spec = _lookup_of(child, children, observed)
    match look_up(lookup_spec, observed):
        case LookupPending(message, writes):
            return access_pending(title, message, writes)
        case ResourceGone(proof):
            return _record_gone(title, child, lookup_spec, proof)
        case ResourceFound(probe):
            pass
    if not korc.is_up_to_date(probe) and korc.age(probe, observed.now) < korc.RESPONSE_TIME:
        # Wait for the full status, because K-ORC reports the ID before the other fields.
        return access_pending(title, "K-ORC is reading the resource from Keystone.")
    if child.kind == KORC_PROJECT and _enabled_state_of(probe) is StateBeforeRevoke.UNKNOWN:
        return access_pending(
            title,
            f"K-ORC has not reported the project's tags, which an update would erase"
            f" ({korc.quote_latest_message(probe)}).",
        )
    return probe


def _state_to_record(child: Child, reported_child: Child) -> StateBeforeRevoke:
    first_record = state_before_revoke(child)
    if first_record is not None and adoption.declares_disabled(child):
        # Keep the original state, because a repeated `revoke` would otherwise record the revoke request's own change.
        return first_record
    return _enabled_state_of(reported_child)


def _record_gone(title: str, child: Child, lookup_spec: Lookup, proof: Child) -> CutoffProgress:
    """Records on the child that its resource is gone, once a probe between two proofs has shown that.

    The child's spec is not written, because K-ORC could then adopt another resource.
    """
    if MISSED not in child.metadata.annotations:
        # Repeat the lookup once before recording the resource as gone, because nothing showed that Keystone was up
        # before the first probe.
        again = [write(WriteOperation.DELETE, body) for body in (*lookup_spec.probes, reference_to(proof))]
        return access_pending(title, lookup_spec.message, [*again, annotate(reference_to(child), MISSED, "true")])
    record = annotate(reference_to(child), BEFORE, f"{StateBeforeRevoke.GONE} {child.status.id}")
    return access_pending(title, "The resource no longer exists in Keystone.", [record])


def _wake_to_disable(
    title: str, child: Child, probe: Child, children: ChildManifests, observed: Observed
) -> CutoffProgress:
    """Makes K-ORC disable the resource again: the child's spec has `enabled: false`, but Keystone does not.

    A write of the same spec would not wake K-ORC, so the child is unlatched instead.
    """
    if not korc.is_idle(child):
        return wait_for_korc(title, "Waiting for K-ORC to disable the resource", child, children, observed)
    writes = [force_korc_retry(child, observed.now), write(WriteOperation.DELETE, reference_to(probe))]
    return access_pending(title, "K-ORC is about to disable the resource.", writes)


def _wait_for_report(
    title: str, child: Child, children: ChildManifests, observed: Observed, *, enabled: bool
) -> CutoffProgress:
    """Returns done once the child's status has this value of `enabled`, and pending until then.

    The result is impossible if Keystone has permanently rejected the change.
    """
    # Check only `enabled`, because an unrelated update may be stuck, such as a password whose Secret is lost.
    if korc.has_current_status(child) and child.status.resource.get("enabled") is enabled:
        return access_done(title)
    if korc.is_deleted_in_keystone(child):
        return _verify_404(title, child, children, observed)
    state = decide_child(reference_to(child), children.marks, observed)
    verb = "enable" if enabled else "disable"
    if state.phase is Phase.FAILED and not korc.may_recover(child):
        return access_unchangeable(
            title, f"Keystone rejected the request to {verb} the resource ({korc.quote_latest_message(child)})."
        )
    return wait_for_korc(title, f"Waiting for K-ORC to {verb} the resource", child, children, observed)


def _verify_404(title: str, child: Child, children: ChildManifests, observed: Observed) -> CutoffProgress:
    """Finds out whether the resource is really gone after K-ORC has stopped on a 404, which a gateway may have sent.

    If an import finds the resource, K-ORC is made to retry. Otherwise `_read_from_keystone` records that it is gone.
    """
    probe = _read_from_keystone(title, child, children, observed)
    if isinstance(probe, CutoffProgress):
        return probe
    wake_up = force_korc_retry(child, observed.now)
    if change := adoption.manual_changes(child, probe):
        wake_up = patch(reference_to(child), {"spec": {"resource": change}})
    return access_pending(
        title,
        "K-ORC is reading the resource from Keystone again.",
        [wake_up, write(WriteOperation.DELETE, reference_to(probe))],
    )


def _enabled_state_of(reported_child: Child) -> StateBeforeRevoke:
    """Returns ENABLED, DISABLED or UNKNOWN, from the status of an import or of a managed child."""
    if "enabled" not in reported_child.status.resource:
        # K-ORC omits the resource's fields if its description is too long for the CRD.
        return StateBeforeRevoke.UNKNOWN
    return StateBeforeRevoke.ENABLED if reported_child.status.resource["enabled"] else StateBeforeRevoke.DISABLED


def _disable(
    child: Child, before: StateBeforeRevoke, request: str, children: ChildManifests, probe: Child | None
) -> Write:
    return _patch_enabled(child, children, probe, enabled=False, annotations={BEFORE: before.value, _READ_FOR: request})


def _patch_enabled(
    child: Child, children: ChildManifests, probe: Child | None, *, enabled: bool, annotations: Body | None = None
) -> Write:
    """Returns the patch that sets `enabled` in the child's spec. `probe` has just read the resource.

    It also sets the ControlPlane's current `cloudCredentialsRef`, because a frozen order does not keep that up to date.
    """
    by_hand = adoption.manual_changes(child, probe) if probe else {}
    change = {
        "metadata": {"annotations": {**(annotations or {}), MISSED: None}},
        "spec": {"cloudCredentialsRef": children.plane.managed_cred_ref, "resource": {**by_hand, "enabled": enabled}},
    }
    log = "enabled to restore the tenant's access" if enabled else "disabled to revoke the tenant's access"
    return patch(reference_to(child), change, log=log)


def _lookup_of(child: Child, children: ChildManifests, observed: Observed) -> Lookup:
    plane = children.plane
    stem = child.metadata.name + _HELPER
    probe = existence.temporary_child(child.kind, stem + existence.PROBE, child.metadata.namespace, children.marks)
    probe = existence.with_import_spec(probe, plane.cred_ref, {"id": child.status.id})
    proof = existence.proof_for(stem + existence.PROOF_AFTER, child.kind, children.marks, plane, plane.cred_ref)
    message = "Keystone has not responded yet"
    if observed.get(proof) is not None:
        # The proof import exists only after a probe has found nothing, so report that result.
        message = "The resource was not found in Keystone, or a gateway responded instead of Keystone"
    return Lookup(probes=[probe], proof=proof, marks=children.marks, message=message, expires=True)
