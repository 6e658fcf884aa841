"""Decides whether a managed child whose resource exists may be written."""

from dataclasses import replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.children.state import ChildState, Phase, waiting_for_write
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.orders.identity import OrderRef
from activities.api.steps.decision import Body, Observed, WriteOperation, mention, patch, reference_to, write
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import force_korc_retry, state_of, wake_up_needing_drift_check, with_enabled
from activities.keystone.korc import declared_resource
from activities.keystone.lookups import collisions, existence
from activities.keystone.lookups.collisions import ManagedResource

# -- drift -------------------------------------------------------------------------------------------------------------
# Compares a managed child with the resource that its probe has read from Keystone, before the child is written.
#
# K-ORC would undo any manual change (*drift*) at that write, so drift is handled in one of two ways:
#
# - A changed name, type, interface or URL blocks the write until an administrator reverts it.
# - `enabled`, a project's tags, and a project's or user's description that the order does not set are copied to the
#   child.
#
# Each check returns None if the write may proceed, and otherwise the state to report instead.

_COMPARED_FIELDS = ("type", "interface", "url")


def check_unchanged(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState | None:
    """Returns None if the probe shows that the resource has not drifted from the child.

    Otherwise it returns the state to report: FAILED for a renamed user, for example, or WAITING with a write that
    copies a project's new tags to the child.
    """
    return (
        _check_import_is_complete(resource, observed)
        or _check_not_renamed(resource, child, desired, observed)
        or _check_fields(resource, child, desired, observed)
        or _copy_to_child(resource, child, desired, observed)
    )


def check_import_is_recent(resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Repeats an import whose result is too old to permit a write."""
    probe = resource.live_probe(observed)
    imported_at = korc.reported_at(probe) or observed.now
    if collisions.is_stale(probe, observed) or observed.now - imported_at > existence.TRUST:
        return _request_reread(resource)
    return None


def apply_manifest(resource: ManagedResource, child: Child, desired: Body) -> ChildState:
    """Returns the waiting state whose write applies this manifest to the child."""
    message = f"{mention(desired)} has not been updated yet."
    update = write(WriteOperation.APPLY, desired, if_unchanged=resource.if_unchanged)
    return waiting_for_write(child, message, update)


def with_probe_refresh(resource: ManagedResource, observed: Observed, state: ChildState) -> ChildState:
    """Adds the deletion of a stale probe to a state without writes, so that a repair in Keystone is noticed."""
    return replace(state, writes=collisions.delete_stale_probe(resource.probe, resource.live_probe(observed), observed))


def _check_import_is_complete(resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Waits for the resource's fields. K-ORC reports an import in two requests, and the first has only the id."""
    probe = resource.live_probe(observed)
    if korc.is_up_to_date(probe):
        return None
    return with_probe_refresh(resource, observed, _report_partial_import(resource, probe, observed))


def _check_not_renamed(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState | None:
    probe = resource.live_probe(observed)
    if name := adoption.renamed_to(child, desired, probe):
        return with_probe_refresh(resource, observed, _report_rename(resource, probe, name))
    return None


def _check_fields(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState | None:
    probe = resource.live_probe(observed)
    field = _drifted_field(child, desired, probe)
    if not field:
        return None
    if _predates_last_write(probe, child):
        # The probe may predate the order's last update, so read the resource again before reporting drift.
        return _request_reread(resource)
    return with_probe_refresh(resource, observed, _report_changed_field(resource, probe, field))


def _copy_to_child(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState | None:
    """Copies `enabled`, the description and a project's tags from Keystone to the child. Returns None if they agree.

    Otherwise the next write would make K-ORC undo an administrator's change. For the same reason, one write has all.
    """
    probe = resource.live_probe(observed)
    change = adoption.manual_changes(child, probe)
    if "description" in resource.child["spec"]["resource"]:
        # Do not copy the description from Keystone, because the order's spec sets its own.
        change.pop("description", None)

    enabled = probe.status.resource.get("enabled") is True
    differs = enabled == adoption.declares_disabled(child)
    if differs and enabled and not korc.is_idle(child):
        # The K-ORC object was disabled manually, and K-ORC has not applied that to Keystone yet. Do not undo the edit.
        differs = False
    if differs and enabled and _predates_last_write(probe, child):
        # Read the resource again, because K-ORC may have disabled it after the probe ran.
        return _request_reread(resource)
    if not differs and not change:
        return None
    if outdated := check_import_is_recent(resource, observed):
        return outdated
    if not change:
        return apply_manifest(resource, child, with_enabled(desired, enabled=enabled))

    if differs:
        change["enabled"] = enabled
    copy = patch(reference_to(child), {"spec": {"resource": change}})
    message = f"Copying manual changes from Keystone to {mention(desired)}, so that K-ORC does not overwrite them."
    return waiting_for_write(child, message, copy)


def _drifted_field(child: Child, desired: Body, probe: Child) -> str:
    """Returns the name of a manually changed field, such as `url`, or "". Its value matches neither manifest."""
    if not korc.is_up_to_date(child):
        # K-ORC has not applied the current spec yet, so a different value in Keystone does not prove drift.
        return ""
    for field in _COMPARED_FIELDS:
        own_values = (child.spec["resource"].get(field), desired["spec"]["resource"].get(field))
        if field in probe.status.resource and probe.status.resource[field] not in own_values:
            return field
    return ""


def _predates_last_write(probe: Child, child: Child) -> bool:
    created_at = probe.metadata.creation_timestamp
    written_at = korc.reported_at(child)
    return created_at is not None and written_at is not None and created_at <= written_at


def _report_partial_import(resource: ManagedResource, probe: Child, observed: Observed) -> ChildState:
    """Returns the state while the probe has reported the resource's id but not its fields: WAITING, and later FAILED.

    The fields never come if they do not fit K-ORC's CRD, as with a description of more than 255 characters.
    """
    if korc.age(probe, observed.now) < korc.RESPONSE_TIME or korc.is_retrying(probe):
        message = f"{resource.wording.subject} is being read from Keystone. {korc.quote_latest_message(probe)}"
        return ChildState(phase=Phase.WAITING, message=message, child=probe)
    message = (
        f"{resource.wording.subject} ({probe.status.id}) cannot be updated because K-ORC cannot report whether it is"
        " enabled. The usual cause is a description that is too long for K-ORC. The order resumes once an"
        " administrator has shortened it in Keystone to 255 characters."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _report_rename(resource: ManagedResource, probe: Child, name: str) -> ChildState:
    message = (
        f"{resource.wording.subject} ({probe.status.id}) was renamed to {name!r} in Keystone. Updates are blocked"
        " because K-ORC would revert the rename. The order resumes once the original name is restored."
    )
    return ChildState(phase=Phase.FAILED, message=f"{message} {resource.wording.remedy_if_renamed}".strip())


def _report_changed_field(resource: ManagedResource, probe: Child, field: str) -> ChildState:
    message = (
        f"{resource.wording.subject} ({probe.status.id}) had its {field} changed to {probe.status.resource[field]!r} in"
        " Keystone. Updates are blocked because K-ORC would overwrite that change. The order resumes once the change"
        " is reverted."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _request_reread(resource: ManagedResource) -> ChildState:
    message = f"{resource.wording.subject} is being read from Keystone again."
    return ChildState(phase=Phase.WAITING, message=message, writes=(resource.probe_deletion,))


# -- edits -------------------------------------------------------------------------------------------------------------
# Detects that an order's spec has another name or service type than its child.
#
# These fields are immutable, but the administrator of a target cluster can edit them and write any status. A child also
# outlives an order whose finalizer was removed. Renaming the child would skip the reserved names, the probe and the
# claim, so the order is frozen instead. Only the child and the claims decide:
#
# - A child under its interim name has the ordered name in an annotation.
# - If the order holds the claim for its spec, and the child's name is unclaimed, then the child was edited and the
#   order was not. The child is corrected in place.
#
# A KeystoneService can replace a block with other names, so `activities.kinds.keystoneservice.identity` decides for
# that kind.

ORDERED_NAME = "c5c3.io/ordered-name"
"""Annotation of a User or Service that has its interim name: the real name, which the order has claimed."""


def check_not_edited(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Rejects a spec whose name or type differs from the child's. Call it before any other check of the name."""
    child = observed.get(resource.child)
    if resource.immutable is None or child is None or child.deleting:
        return None
    if not resource.marks.owns(child.metadata) or not adoption.is_managed(child):
        return None

    wanted = resource.child["spec"]["resource"]
    type_ = declared_resource(child).get("type", "")
    name = ordered_name(child) or wanted["name"]
    to_restore = {}
    if type_ != wanted.get("type", ""):
        to_restore["serviceType"] = type_
    if name != wanted["name"]:
        to_restore[resource.immutable.name_field] = name
    if not to_restore:
        return None

    refusal = ChildState(phase=Phase.REFUSED, message=_describe_edit(resource, child, to_restore))
    if "serviceType" not in to_restore and keystone_name_key(name) == keystone_name_key(wanted["name"]):
        # One claim can cover both spellings, so the claims do not show which one was ordered.
        return refusal
    expected_holders = {resource.claim: order.workflow_id, resource.immutable.claim_on(type_, name): None}
    for claim, holder in expected_holders.items():
        reading = collisions.read_claim(child.metadata.namespace, claim)
        if claim not in observed.claims and reading.key not in observed.absent:
            return replace(refusal, writes=(reading,))
        if observed.claims.get(claim) != holder:
            return refusal
    # The claims show that the child was edited, and not the order.
    return None


def ordered_name(child: Child) -> str:
    """Returns the real name for which the child was created. Empty for an unfinished child of an earlier release."""
    if adoption.declares_temporary_name(child):
        return child.metadata.annotations.get(ORDERED_NAME, "")
    return adoption.name_of(child)


def with_ordered_name(desired: dict[str, Any], resource: ManagedResource, child: Child | None) -> dict[str, Any]:
    """Returns `desired` with the annotation `ORDERED_NAME`, from the child's creation until it gets its real name."""
    name = resource.child["spec"]["resource"]["name"]
    if resource.immutable is None or desired["spec"]["resource"]["name"] == name:
        return desired
    if child is not None and not ordered_name(child):
        return desired
    annotations = {**desired["metadata"].get("annotations", {}), ORDERED_NAME: name}
    return {**desired, "metadata": {**desired["metadata"], "annotations": annotations}}


def _describe_edit(resource: ManagedResource, child: Child, to_restore: dict[str, str]) -> str:
    fields = " and ".join(f"spec.{field} to {value!r}" for field, value in to_restore.items())
    # The teardown retains a project that the spec does not name.
    is_kept = child.kind == KORC_PROJECT or adoption.keeps_resource_on_delete(child)
    effect = "leaves that resource in Keystone" if is_kept else "removes that resource"
    return (
        f"{mention(resource.child)} was created for another {child.kind.kind.lower()}, and cannot be reused for"
        f" {resource.wording.title}, so the order is frozen. Restore {fields}. If the object was left by an earlier"
        f" order with the same name, you can instead delete this order, which {effect}, and then create it again."
    )


# -- updates -----------------------------------------------------------------------------------------------------------
# Checks that it is safe to write a managed child whose resource exists, without undoing an administrator's change.
#
# A write wakes K-ORC, which makes the resource match the whole spec. If the resource is gone, some versions search by
# name again. So before each write, a probe imports the resource by its id. The write is blocked if the resource is
# missing, and otherwise it is compared with the child.
#
# Each `check_` function returns None if the write may proceed, and otherwise the state to report instead.


def check_drift_before_write(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed, failure: ChildState | None = None
) -> ChildState | None:
    """Reads the resource from Keystone by its id. Returns None once it is safe to write the child.

    It is safe if a recent import has found the resource, and nothing in it was changed manually.

    failure  the child's failed state, if the write is only a retry. It is reported while the import is running
    """
    by_id = _with_probe_by_id(resource, child)
    if waiting := collisions.wait_for_probe(by_id, observed, collisions.BEFORE_WRITE):
        if failure is not None and waiting.phase is Phase.WAITING:
            return replace(failure, writes=waiting.writes)
        return waiting
    return (
        _check_exists(by_id, child, observed)
        or check_unchanged(by_id, child, desired, observed)
        or check_import_is_recent(by_id, observed)
    )


def check_disabled(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState | None:
    """Reports a resource that is disabled, and repeats its import until an administrator has enabled it."""
    if not adoption.declares_disabled(child) or not child.status.id:
        return None
    if korc.terminal_error(child) is not None:
        # Let the caller report K-ORC's terminal error instead of the disabled state.
        return None
    if not korc.is_up_to_date(child):
        message = f"{resource.wording.subject} is disabled, and K-ORC is updating it: {korc.latest_message(child)}"
        updating = ChildState(phase=Phase.WAITING, message=message, child=child)
        if not (wake_up := wake_up_needing_drift_check(child, observed)):
            return updating
        obstacle = check_drift_before_write(resource, child, desired, observed, updating)
        return obstacle or replace(updating, writes=wake_up)

    by_id = _with_probe_by_id(resource, child)
    obstacle = (
        collisions.wait_for_probe(by_id, observed, collisions.BEFORE_WRITE)
        or _check_exists(by_id, child, observed)
        or check_unchanged(by_id, child, desired, observed)
    )
    if obstacle:
        return obstacle
    message = (
        f"{resource.wording.subject} ({child.status.id}) is disabled in Keystone. The operator will not enable it. The"
        " order resumes once an administrator has enabled it, either in Keystone or in its K-ORC object."
    )
    return with_probe_refresh(by_id, observed, ChildState(phase=Phase.FAILED, message=message))


def check_deleted_in_keystone(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed
) -> ChildState | None:
    """Handles a child on which K-ORC has stopped after a 404. Returns None for any other child.

    A gateway may have sent that 404, so K-ORC is woken if an import finds the resource.
    """
    if not korc.is_deleted_in_keystone(child):
        return None
    obstacle = check_drift_before_write(resource, child, desired, observed)
    if obstacle is None:
        message = (
            f"{resource.wording.subject} was reported missing, but exists in Keystone. Waiting for K-ORC to refresh its"
            " status."
        )
        return waiting_for_write(child, message, force_korc_retry(child, observed.now))

    probe = observed.get(resource.probe)
    # If the probe has found the resource, K-ORC's 404 was wrong, so report what blocks the retry instead.
    if probe is not None and probe.status.id:
        return obstacle
    # Keep reporting K-ORC's 404 until a probe finds the resource.
    reported = state_of(child)
    return replace(
        reported, message=f"{reported.message}. {resource.wording.remedy_if_deleted}", writes=obstacle.writes
    )


def with_probe_deletion(resource: ManagedResource, observed: Observed, state: ChildState) -> ChildState:
    """Adds to `state` the deletion of a probe that no write needs any more."""
    probe = observed.get(resource.probe)
    if probe is None or probe.deleting or not resource.marks.owns(probe.metadata):
        return state
    return replace(state, writes=(*state.writes, resource.probe_deletion))


def _with_probe_by_id(resource: ManagedResource, child: Child) -> ManagedResource:
    if not existence.is_importable(child.status.id):
        # K-ORC can import by ID only if the ID is a UUID, so keep the probe that searches by name.
        return resource
    spec = {**resource.probe["spec"], "import": {"id": child.status.id}}
    return replace(resource, probe={**resource.probe, "spec": spec})


def _check_exists(resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Reports a resource that the probe has not found under the child's id. Returns None if it was found."""
    if resource.live_probe(observed).status.id == child.status.id:
        return None
    message = (
        f"{resource.wording.subject} ({child.status.id}) no longer exists in Keystone, or a gateway in front of"
        f" Keystone returned 404. {mention(resource.child)} is left unchanged, because an update could make K-ORC adopt"
        f" a different resource with the same name. If the resource was deleted: {resource.wording.remedy_if_deleted}"
    )
    return with_probe_refresh(resource, observed, ChildState(phase=Phase.FAILED, message=message))
