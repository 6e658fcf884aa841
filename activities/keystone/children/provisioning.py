"""Decides on a managed child for which K-ORC could adopt an existing resource: probe, claim, then create."""

from dataclasses import replace

from activities.api.children.model import Child
from activities.api.children.naming import LONGEST_PROJECT_NAME, keystone_name_key
from activities.api.children.ownership import includes
from activities.api.children.state import ChildState, Phase, matches_manifest, waiting_for_write
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_SERVICE
from activities.api.orders.identity import OrderRef
from activities.api.steps.decision import Body, Observed, WriteOperation, annotate, mention, write
from activities.keystone import korc
from activities.keystone.children import adoption, ids, legacy, updates
from activities.keystone.children.lifecycle import (
    awaits_deletion,
    check_writable,
    detach_and_delete,
    force_korc_retry,
    overdue_refresh,
    retry_terminal_error,
    set_deletion_policy,
    state_of,
    wake_up_needing_drift_check,
)
from activities.keystone.lookups import collisions
from activities.keystone.lookups.collisions import ManagedResource

# -- creation ----------------------------------------------------------------------------------------------------------
# Decides on a managed child that does not exist yet: its name is probed in Keystone, and then claimed.

_CLAIMED = "c5c3.io/found-while-claimed"
"""Annotation of a probe that has found another order's resource, which may be deleted when that order's claim is."""


def decide_new(order: OrderRef, resource: ManagedResource, desired: Body, observed: Observed) -> ChildState:
    """Creates the child once its name is free in Keystone and the order has claimed it."""
    obstacle = (
        _check_no_other_manager(resource, observed)
        or awaits_deletion(desired, resource.marks, observed)
        or _check_name_is_free(order, resource, observed)
        or take_claim(order, resource, observed)
    )
    if obstacle:
        return obstacle

    writes = [write(WriteOperation.APPLY, desired)]
    probe = observed.get(resource.probe)
    if probe is not None and not probe.deleting:
        writes.append(resource.probe_deletion)
    message = f"{resource.wording.subject} is about to be created."
    return ChildState(phase=Phase.WAITING, message=message, writes=tuple(writes))


def _check_no_other_manager(resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Reports a collision if the resource that the order would adopt is managed by a foreign K-ORC object.

    Nothing else detects that: an adoption has no probe, and an order taken over from CobaltCore has no claim.
    """
    if not resource.adopt:
        return None
    kind = resource.child["kind"]
    namespace = resource.child["metadata"]["namespace"]
    for other in observed.of_kind(kind):
        meta = other.metadata
        if meta.namespace != namespace or resource.marks.owns(meta):
            continue
        if adoption.is_managed(other) and resource.is_same_resource(
            adoption.name_of(other), korc.declared_resource(other)
        ):
            message = (
                f"{resource.wording.subject} in {resource.wording.scope} is managed by {kind} {namespace}/{meta.name},"
                " which is not owned by this order. A resource that another object manages is never adopted."
            )
            return ChildState(phase=Phase.COLLISION, message=message)
    return None


def _check_name_is_free(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Probes Keystone for the name. Returns None if no resource has it, or the order may adopt that resource."""
    if resource.adopt:
        return None
    if waiting := collisions.wait_for_probe(resource, observed, collisions.BEFORE_CREATION):
        return waiting
    probe = resource.live_probe(observed)
    if korc.read_probe(probe) is korc.ImportResult.RESOLVED:
        return _report_collision(order, resource, probe, observed)
    return None


def _report_collision(order: OrderRef, resource: ManagedResource, probe: Child, observed: Observed) -> ChildState:
    """Reports the resource that the probe has found. The claim on its name shows whether it is another order's.

    Such a resource is in use, so the usual advice for a collision does not apply. The probe is repeated as soon as that
    claim is gone.
    """
    collision = collisions.collision_state(resource, probe, observed)
    reading = collisions.read_claim(probe.metadata.namespace, resource.claim)
    if resource.claim not in observed.claims and reading.key not in observed.absent:
        return replace(collision, writes=(reading,))

    was_claimed = _CLAIMED in probe.metadata.annotations
    if observed.claims.get(resource.claim, order.workflow_id) != order.workflow_id:
        marking = () if was_claimed else (annotate(resource.probe, _CLAIMED, "true"),)
        return replace(_claimed_by_another(resource), writes=marking)
    if was_claimed:
        return replace(collision, writes=(resource.probe_deletion,))
    return collision


def _claimed_by_another(resource: ManagedResource) -> ChildState:
    """Reports a collision with another order. That order is not named, because it may be another tenant's."""
    lease = f"{resource.child['metadata']['namespace']}/{resource.claim}"
    wording = resource.wording
    message = (
        f"Another order has claimed {wording.title} in {wording.scope} (Lease {lease}). {wording.remedy_if_claimed}"
    )
    return ChildState(phase=Phase.COLLISION, message=message)


def take_claim(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Claims the name against other orders. Returns None once the order holds the claim."""
    holder = observed.claims.get(resource.claim)
    if holder == order.workflow_id:
        return None

    if holder is not None:
        return _claimed_by_another(resource)

    namespace = resource.child["metadata"]["namespace"]
    claim = collisions.acquire_claim(namespace, resource.claim, resource.child["kind"].kind.lower())
    if resource.legacy_claim:
        claim = legacy.with_folded_claim(claim, resource.legacy_claim)
    message = f"Reserving the name of {resource.wording.title} so that no other order can use it."
    return ChildState(phase=Phase.WAITING, message=message, writes=(claim,))


# -- provisioning ------------------------------------------------------------------------------------------------------
# A child is created so that K-ORC cannot adopt anything for it (`activities.keystone.children.adoption`). The probe
# reports a collision before anything is created.
#
# A child outlives an order whose finalizer was removed. The next order of that name may ask for another resource, so a
# child is never edited into another identity (`activities.keystone.children.updates`).
#
# A change of an existing child's spec wakes K-ORC, and so does an unlatch. `_check_safe_to_wake_korc` precedes each
# such write. Like every check here, it returns the state to report if the write has to wait, and otherwise None.
# `activities.keystone.children.updates` has its checks for a child with an id.


def decide_managed_resource(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState:
    """Returns the child's state and next writes. The first check that applies decides."""
    child = observed.get(resource.child)
    if refused := updates.check_not_edited(order, resource, observed) or _check_name_is_usable(resource, child):
        return refused

    marker = adoption.unique_marker(resource.marks, observed.uid, child or observed.get(resource.probe))
    desired = adoption.next_manifest(resource.child, child, marker, adopt=resource.adopt)
    desired = updates.with_ordered_name(desired, resource, child)
    if child is None:
        return decide_new(order, resource, desired, observed)

    desired = legacy.keep_nameless(desired, child, adopt=resource.adopt)
    not_own = (
        check_writable(child, desired, resource.marks, observed)
        or _check_left_by_earlier_order(resource, child, observed)
        or _claim_real_name(order, resource, child, observed)
        or legacy.check_shared(resource, child, observed)
        or _check_adopted_foreign(resource, child, observed)
        or _check_replaced_project(resource, child)
        or ids.check_dropped_id(child, observed.now)
    )
    if not_own:
        return not_own
    state = (
        _check_refused_as_duplicate(resource, child, desired, observed)
        or _update_if_outdated(resource, child, desired, observed)
        or _apply_deletion_policy(resource, child, desired, observed)
        or _retry_if_stopped(resource, child, desired, observed)
        or updates.check_deleted_in_keystone(resource, child, desired, observed)
        or updates.check_disabled(resource, child, desired, observed)
        or _state_from_korc_status(resource, child, desired, observed)
    )
    return ids.with_id_recorded(state, child)


def _check_name_is_usable(resource: ManagedResource, child: Child | None) -> ChildState | None:
    """Rejects a name that begins like an interim name, is too long, or has white space at one end.

    Under such a name the order could get a resource that it did not ask for, so `adopt` does not permit it either.
    """
    name = resource.child["spec"]["resource"]["name"]
    remedy = "Delete this order and create one with another name."
    if keystone_name_key(name).strip().startswith(adoption.INTERIM):
        cause = f"begins with {adoption.INTERIM!r}, which is reserved for resources that are being created"
        return ChildState(phase=Phase.COLLISION, message=f"The name of {resource.wording.title} {cause}. {remedy}")

    if resource.child["kind"] == KORC_PROJECT and len(name) > LONGEST_PROJECT_NAME:
        cause = f"has more than {LONGEST_PROJECT_NAME} characters, which is Keystone's limit"
        return ChildState(phase=Phase.REFUSED, message=f"The name of {resource.wording.title} {cause}. {remedy}")

    has_name_already = child is not None and bool(child.status.id) and not adoption.declares_temporary_name(child)
    # Reject surrounding whitespace only for a new resource, so that an existing order keeps working.
    if name != name.strip() and not has_name_already:
        cause = "has leading or trailing whitespace, which Keystone would remove or hide"
        return ChildState(phase=Phase.REFUSED, message=f"The name of {resource.wording.title} {cause}. {remedy}")
    return None


# -- a child that is not for the order's resource ---------------------------------------------------------------------


def _check_left_by_earlier_order(resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Rejects a child that an earlier KeystoneService of this name created for another resource."""
    if resource.immutable is not None:
        # `updates.check_not_edited` has checked this without the status, which only the management cluster protects.
        return None
    if former := adoption.describe_other_identity(child, resource.child, observed.ids):
        effect = (
            "leaves that resource in Keystone"
            if resource.retain or adoption.keeps_resource_on_delete(child)
            else "removes that resource"
        )
        message = (
            f"{mention(resource.child)} was created for {former} by an earlier order with the same name, and cannot be"
            f" reused for {resource.wording.title}. Delete this order, which {effect}, and then create it again."
        )
        return ChildState(phase=Phase.REFUSED, message=message)
    return None


def _claim_real_name(order: OrderRef, resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Claims the real name for a child with a temporary one, unless this order did so when it created the child."""
    # An earlier release did not record the ordered name, so an edit on a target cluster would go unnoticed.
    may_be_edited = bool(order.cluster) and not updates.ordered_name(child)
    if may_be_edited or adoption.was_started_by_other_order(child, observed.uid):
        return take_claim(order, resource, observed)
    return None


def _check_adopted_foreign(resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Abandons a child for which K-ORC has adopted a foreign resource, after the order's own had vanished.

    The foreign resource stays in Keystone, and the order starts again with the probe.
    """
    if resource.adopt or not adoption.has_adopted_foreign(child, observed.ids):
        return None
    own_id = adoption.known_id(child, observed.ids)
    if not adoption.must_be_detached(child, resource.marks, observed):
        message = (
            f"{mention(resource.child)} manages {resource.wording.title} with ID {child.status.id}, but the order's"
            f" status has ID {own_id}, so the order is frozen. Do not delete the order before the platform team has"
            " checked which of the two it created, and has recorded that ID with"
            f" `{ids.command_to_record(child, 'ID')}`."
        )
        return ChildState(phase=Phase.COLLISION, message=message)
    message = (
        f"The order's {resource.wording.title} ({own_id}) no longer exists in Keystone. A different resource now has"
        f" that name in {resource.wording.scope}: {child.status.id}. {resource.wording.remedy}"
    )
    return ChildState(phase=Phase.COLLISION, message=message, writes=(detach_and_delete(child, resource.child),))


def _check_replaced_project(resource: ManagedResource, child: Child) -> ChildState | None:
    """Reports that K-ORC has created a second project. A person decides, because either may contain the team's data."""
    if not ids.is_replaced_project(child):
        return None
    message = (
        f"{resource.wording.subject} had ID {ids.recorded_id(child)}, but K-ORC could not find it and created project"
        f" {child.status.id}. If the previous project still exists, the platform team can switch back to it: stop"
        " K-ORC and c5c3-orders, and run `c5c3-orders after-restore`. To use the new project instead, the platform"
        f" team can run `{ids.command_to_record(child, child.status.id)}`. Either way, the unused project and its role"
        " assignments remain in Keystone."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _check_refused_as_duplicate(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed
) -> ChildState | None:
    """Handles a child for which Keystone has answered 409, because another resource took the name after the probe.

    With `adopt`, a child that has an id is created again, to adopt that resource. Any other child is deleted if the
    name is still taken, and retried if it is free. Returns None without a 409, or if the child's resource is in use.
    """
    if not korc.has_name_conflict(child) or not adoption.never_had_real_name(child):
        return None
    if resource.adopt and child.status.id:
        # Recreate the child, because K-ORC adopts an existing resource only for an object that has no ID yet.
        message = f"{mention(resource.child)} is being recreated to adopt {resource.wording.title}."
        return waiting_for_write(child, message, write(WriteOperation.DELETE, resource.child))
    return (
        _find_restored_project(resource, child, desired, observed)
        or _delete_if_name_is_taken(resource, child, observed)
        or retry_terminal_error(child, observed)
    )


def _find_restored_project(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed
) -> ChildState | None:
    """Lets a restored child find its project, whose tags have changed. Returns None if the project is not the order's.

    K-ORC searches by all the child's tags, and then tries to create the project. The order's tag alone decides here.
    """
    if child.kind != KORC_PROJECT or not adoption.order_tags(child):
        return None
    obstacle = collisions.check_name(resource, child, observed)
    if obstacle is not None and obstacle.phase is not Phase.COLLISION:
        return obstacle
    probe = resource.live_probe(observed)
    if not probe.status.id:
        return None
    is_foreign = adoption.order_tags(child).isdisjoint(probe.status.resource.get("tags") or ())
    # Trust a missing tag only when the probe's status is complete, because K-ORC reports the ID before the tags.
    if is_foreign and korc.is_up_to_date(probe):
        return None
    return (
        updates.check_unchanged(resource, child, desired, observed)
        or updates.check_import_is_recent(resource, observed)
        or retry_terminal_error(child, observed)
    )


def _delete_if_name_is_taken(resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Probes for the real name of a child whose resource does not have it yet. Returns None if the name is free.

    If it is taken, the child is deleted together with the report of the collision. The report alone would leave the
    child's resource in Keystone under its interim name, unused, for as long as the collision lasts. Without the child,
    the order is back at its first probe, and starts again once the name is free.
    """
    obstacle = collisions.check_name(resource, child, observed)
    if obstacle is None or obstacle.phase is not Phase.COLLISION:
        return obstacle
    if obstacle.writes:
        # The probe's result is stale, so repeat the probe before deleting the child.
        return obstacle
    return replace(obstacle, writes=(write(WriteOperation.DELETE, resource.child),))


# -- writes to an existing child --------------------------------------------------------------------------------------


def _update_if_outdated(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed
) -> ChildState | None:
    """Applies the manifest to a child that differs from it, once that is safe."""
    if matches_manifest(child, desired):
        return None
    update = updates.apply_manifest(resource, child, desired)
    if includes(child.spec, desired["spec"]):
        # Only the metadata changes. That does not make K-ORC update Keystone, so no safety check is needed.
        return update
    return _check_safe_to_wake_korc(resource, child, desired, observed) or update


def _apply_deletion_policy(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed
) -> ChildState | None:
    """Sets whether the resource outlives the child, once that is safe."""
    if resource.retain is None or resource.retain == adoption.keeps_resource_on_delete(child):
        return None
    message = f"Applying the order's deletion policy to {mention(resource.child)}."
    change = waiting_for_write(child, message, set_deletion_policy(child, retain=resource.retain))
    return _check_safe_to_wake_korc(resource, child, desired, observed) or change


def _retry_if_stopped(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState | None:
    """Makes K-ORC try again on a child on which it has stopped, once that is safe."""
    retry = _next_attempt(resource, child, observed)
    # A retry without writes is still waiting for its backoff, so it needs no safety check yet.
    if retry is None or not retry.writes:
        return retry
    return _check_safe_to_wake_korc(resource, child, desired, observed) or retry


def _next_attempt(resource: ManagedResource, child: Child, observed: Observed) -> ChildState | None:
    """Returns a retry for a child on which K-ORC has given up although another attempt can succeed, or else None."""
    if refreshing := overdue_refresh(child, observed):
        return refreshing

    # A 409 means that the resource appeared between K-ORC's search and its create request. With `adopt`, a retry adopts
    # that resource.
    can_adopt_duplicate = resource.adopt and korc.has_name_conflict(child) and not child.status.id
    if korc.stopped_on_transient_error(child) or can_adopt_duplicate:
        return retry_terminal_error(child, observed)

    if not child.status.id and korc.is_idle(child) and korc.terminal_error(child) is None:
        # The ID is missing from the status. Trigger a reconciliation, because K-ORC would not search for the resource
        # again by itself.
        message = (
            f"{mention(resource.child)} has no Keystone ID in its status. K-ORC will search for the resource in"
            " Keystone again."
        )
        return waiting_for_write(child, message, force_korc_retry(child, observed.now))
    return None


def _state_from_korc_status(resource: ManagedResource, child: Child, desired: Body, observed: Observed) -> ChildState:
    """Returns the state that K-ORC reports, and wakes K-ORC if it is backing off after failed attempts."""
    wake_up = wake_up_needing_drift_check(child, observed)
    is_stuck = bool(wake_up) and korc.may_have_lost_status(child, observed.now)
    reported = state_of(child, is_ready=_is_ready(resource, child, desired) and not is_stuck)
    if reported.ready or not wake_up:
        return updates.with_probe_deletion(resource, observed, reported)
    return _check_safe_to_wake_korc(resource, child, desired, observed, failure=reported) or replace(
        reported, writes=wake_up
    )


def _is_ready(resource: ManagedResource, child: Child, desired: Body) -> bool:
    if not child.status.id:
        return False
    if not resource.any_generation:
        return korc.is_up_to_date(child)
    # Other updates may still be pending, but the child is not ready until its temporary name has been replaced in
    # Keystone.
    name = desired["spec"]["resource"].get("name")
    return korc.is_available(child) and child.status.resource.get("name", name) == name


def _check_safe_to_wake_korc(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed, failure: ChildState | None = None
) -> ChildState | None:
    """Checks that waking K-ORC neither adopts a foreign resource nor undoes an administrator's change.

    Returns None if it is safe, and otherwise the state to report instead of waking K-ORC.

    failure  K-ORC's error on the child, which the order keeps reporting while it waits for an import by id
    """
    if not child.status.id:
        # Without an ID, K-ORC searches Keystone by name and adopts whatever it finds.
        return _check_search_by_name(resource, child, desired, observed)
    # Handle a resource that exists under its temporary name and is about to be renamed.
    if adoption.awaits_real_name(child):
        if child.kind == KORC_SERVICE and not resource.adopt:
            # Check that the real name is still free, because Keystone allows duplicate service names, unlike user
            # names.
            return _delete_if_name_is_taken(resource, child, observed)
        if korc.was_just_fetched(child, observed.now):
            # Skip the drift check, because K-ORC created the resource only seconds ago.
            return None
    return updates.check_drift_before_write(resource, child, desired, observed, failure)


def _check_search_by_name(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed
) -> ChildState | None:
    """Implements `_check_safe_to_wake_korc` for a child without an id, whose resource K-ORC will search for by name.

    Returns None if that search is harmless: the name is free, is the order's own, or the order may adopt its resource.
    """
    if resource.adopt:
        # With `adopt`, the order accepts any resource that has this name.
        return None
    if adoption.can_adopt_only_own(child) or legacy.is_nameless(child):
        # K-ORC will search by the order's tag or temporary name, so it cannot match someone else's resource.
        return None
    if not korc.is_idle(child):
        # K-ORC is already searching for this name, so triggering another attempt adds no risk.
        return None
    if obstacle := collisions.check_name(resource, child, observed):
        # Wait, because the probe has no result yet or has found someone else's resource.
        return obstacle

    probe = resource.live_probe(observed)
    if not probe.status.id:
        # No resource in Keystone has this name, so there is nothing that K-ORC could adopt.
        return None
    # The probe found the order's own resource. Check it for manual changes, because K-ORC will overwrite it with the
    # spec.
    return updates.check_unchanged(resource, child, desired, observed) or updates.check_import_is_recent(
        resource, observed
    )
