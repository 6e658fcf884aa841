"""Builds one K-ORC child, and decides on its state and its next writes."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import (
    ChildState,
    Phase,
    decide_against_manifest,
    foreign_or_deleting,
    waiting_for_write,
)
from activities.api.children.waking import WAKE_UPS, wake, wake_if_due
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    Kind,
)
from activities.api.kubernetes.meta import find_condition
from activities.api.orders.verdict import not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import (
    Body,
    Decision,
    Observed,
    Write,
    WriteOperation,
    mention,
    patch,
    reference_to,
    write,
)
from activities.keystone import korc
from activities.keystone.children import adoption

# -- manifests ---------------------------------------------------------------------------------------------------------
# Builds the manifests of K-ORC children. A child either imports a resource or manages one.


def import_manifest(children: ChildManifests, kind: Kind, suffix: str, filter_: Body) -> dict[str, Any]:
    """Returns a child that finds an existing resource, and never changes or deletes it."""
    spec = {"cloudCredentialsRef": children.plane.cred_ref, "managementPolicy": "unmanaged"}
    return {**children.child(kind, suffix), "spec": {**spec, "import": {"filter": filter_}}}


def managed_manifest(
    children: ChildManifests, kind: Kind, suffix: str, resource: Body, annotations: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Returns a child whose resource K-ORC creates, updates and deletes."""
    spec = {"cloudCredentialsRef": children.plane.managed_cred_ref, "managementPolicy": "managed", "resource": resource}
    return {**children.child(kind, suffix, annotations), "spec": spec}


def with_enabled(manifest: Body, *, enabled: bool) -> dict[str, Any]:
    """Returns a copy of a managed child's manifest with this value of `spec.resource.enabled`."""
    resource = {**manifest["spec"]["resource"], "enabled": enabled}
    return {**manifest, "spec": {**manifest["spec"], "resource": resource}}


# -- waking ------------------------------------------------------------------------------------------------------------
# Decides when K-ORC is woken on a failing child. `activities.api.children.waking` explains why that is needed.
#
# K-ORC reconciles a failing object after any change of it. It resets the object's pause only after a success.
#
# A refused login is not repeated, because Keystone may lock the user out. K-ORC makes a user, a project, a service or
# an endpoint match its whole spec, which could undo an administrator's change. So the decision on such a child wakes
# it, behind the guards of `activities.keystone.children.updates`. Every other child is woken without a guard.


def failed_at(child: Child) -> datetime | None:
    """Returns when K-ORC began to fail on the child, or None if the child has no failure that a wake-up could end."""
    if korc.is_authentication_rejected(child):
        # Do not retry a rejected credential, because Keystone may lock the user out.
        return None
    if korc.is_retrying(child) or korc.blocks_deletion(child):
        return korc.reported_at(child)
    return None


def is_retried(child: Child, now: datetime) -> bool:
    """True if the child is failing and the order still wakes or unlatches it often, as it does in the first hours."""
    if korc.stopped_on_transient_error(child) and not korc.is_authentication_rejected(child):
        return korc.CLEARINGS.should_continue(child, now, korc.reported_at(child))
    return WAKE_UPS.should_continue(child, now, failed_at(child))


def plain_wake_up(child: Child, observed: Observed, *, is_teardown: bool) -> tuple[Write, ...]:
    """Returns the write that wakes K-ORC on a failing child, if it is due and cannot undo a change in Keystone.

    `wake_up_needing_drift_check` handles the other children. `is_teardown` is True for a deleted order.
    """
    if is_teardown and child.status.id:
        # Retry without a drift check during a teardown. Nothing else retries this child, and the search for other
        # endpoints needs its Service to be Available.
        return _wake_up_if_due(child, observed)
    if _needs_drift_check(child):
        return ()
    return _wake_up_if_due(child, observed)


def wake_up_needing_drift_check(child: Child, observed: Observed) -> tuple[Write, ...]:
    """Returns the write that wakes K-ORC on a failing managed User, Project, Service or Endpoint, if it is due.

    It could undo an administrator's change, so the caller has to check Keystone first
    (`activities.keystone.children.updates`).
    """
    return _wake_up_if_due(child, observed) if _needs_drift_check(child) else ()


def _needs_drift_check(child: Child) -> bool:
    return child.kind in adoption.UPDATED and "resource" in child.spec and not child.deleting


def _wake_up_if_due(child: Child, observed: Observed) -> tuple[Write, ...]:
    if _admin_is_accepted_again(child, observed) or _is_silence_new(child, observed):
        return (wake(child, observed.now),)
    return wake_if_due(child, observed, failed_at(child))


def _is_silence_new(child: Child, observed: Observed) -> bool:
    """True if K-ORC may have lost the child's status, and was not woken since its last report or unlatching.

    One wake-up is enough, because a K-ORC that is only stopped or busy reconciles the child later.
    """
    if not korc.may_have_lost_status(child, observed.now):
        return False
    woken_at = WAKE_UPS.last(child, observed.now)
    attempted_at = korc.reported_at(child) or korc.CLEARINGS.last(child, observed.now)
    return woken_at is None or (attempted_at is not None and woken_at <= attempted_at)


def _admin_is_accepted_again(child: Child, observed: Observed) -> bool:
    """True if Keystone refused the plane's admin at the last attempt on this child, and has accepted it since."""
    if observed.admin_ready_since is None:
        return False
    if not korc.is_retrying(child) or not korc.is_authentication_rejected(child) or korc.authenticates_as_user(child):
        return False
    attempts = (korc.reported_at(child), WAKE_UPS.last(child, observed.now))
    last_attempt = max(filter(None, attempts), default=observed.now)
    return last_attempt < observed.admin_ready_since <= observed.now


# -- state -------------------------------------------------------------------------------------------------------------
# Decides on the state of one K-ORC child and on its next writes.
#
# K-ORC stops reconciling a child after a terminal error. Such a child is *latched*, and `force_korc_retry` makes K-ORC
# retry it. Each kind turns the states into its own conditions. `activities.keystone.children.provisioning` handles the
# children for which K-ORC could adopt an existing resource.

PROBING = "ProbingForCollision"
"""The reason with which every kind reports that a probe has no result yet."""

_READ_ONLY_DOMAIN = (
    " Keystone cannot create users in an LDAP domain. If the ControlPlane's domain uses LDAP, its admin needs a"
    " project in an SQL domain."
)
NO_LOGIN = {"secretName": "c5c3-let-go", "cloudName": "none"}
"""A `cloudCredentialsRef` to a Secret that never exists, so that K-ORC sends nothing to Keystone."""
_DETACHED = (
    "this order may not own the Keystone resource, so the resource will be kept when its K-ORC object is deleted"
)


# -- states -----------------------------------------------------------------------------------------------------------


def decide_child(
    desired: Body, marks: OwnershipMarks, observed: Observed, dependencies: Mapping[str, Body] | None = None
) -> ChildState:
    """Returns the state of a child that cannot adopt a foreign resource: an import, or a dependent of another child.

    dependencies  the children that it refers to, by the field of its `status.resource` that has their Keystone id. For
                  an endpoint this is `{"serviceID": service}`
    """
    dependencies = dependencies or {}
    state = decide_spec(desired, marks, observed)
    child = state.child
    if child is None and state.writes:
        # The child does not exist yet. Create it only after the objects that it refers to are Available.
        return _wait_for_dependencies(desired, observed, dependencies) or state
    if child is None or not state.ready:
        return state

    if refreshing := overdue_refresh(child, observed):
        return refreshing
    if korc.stopped_on_transient_error(child):
        return retry_terminal_error(child, observed)
    reported = state_of(child)
    if not reported.ready:
        return replace(reported, writes=wake_up_needing_drift_check(child, observed))
    return _recreate_if_dependency_replaced(child, marks, observed, dependencies) or reported


def decide_import(desired: Body, marks: OwnershipMarks, observed: Observed) -> ChildState:
    """Returns the state of an import by `decide_child`, but retries after a 404, which may come from a gateway."""
    state = decide_child(desired, marks, observed)
    if state.phase is Phase.FAILED and state.child is not None and korc.is_deleted_in_keystone(state.child):
        return retry_terminal_error(state.child, observed)
    return state


def decide_spec(desired: Body, marks: OwnershipMarks, observed: Observed) -> ChildState:
    """Checks that the child exists as declared. Its status is ignored."""
    child = observed.get(desired)
    if child is None:
        return awaits_deletion(desired, marks, observed) or decide_against_manifest(desired, marks, observed)
    return check_writable(child, desired, marks, observed) or decide_against_manifest(desired, marks, observed)


def check_writable(child: Child, desired: Body, marks: OwnershipMarks, observed: Observed) -> ChildState | None:
    """Returns None if the order may write the child. Otherwise returns why not: it is foreign, or is being deleted.

    In the second case, the state has the writes that let K-ORC finish the deletion.
    """
    state = foreign_or_deleting(child, marks)
    if state is None or state.phase is Phase.REFUSED:
        return state
    message = state.message
    if not adoption.keeps_resource_on_delete(child):
        message = f"{message.removesuffix('.')}{korc.describe_restored(child)}."
    if _is_blocked_by_other_orders(child, observed):
        message += (
            " Delete the KeystoneApplicationCredentials and KeystoneRoleAssignments that refer to this order, and"
            " create them again afterward."
        )
    writes: list[Write] = []
    for dependent in _blocking_dependents(child, marks, observed):
        writes += _delete_dependent(dependent, observed.now)
    if adoption.keeps_resource_on_delete(child) and not any(
        _refers_to(other.spec, child) for other in observed.children.values()
    ):
        # Removing the finalizers is safe, because nothing has to be deleted in Keystone and no other child needs this
        # one.
        writes += drop_restored_finalizers(child)
    writes += switch_credentials_ref(child, (desired.get("spec") or {}).get("cloudCredentialsRef"))
    return replace(state, message=message, writes=tuple(writes))


def check_has_finalizer(child: Child, now: datetime) -> ChildState | None:
    """Returns a waiting state while a child that is to be deleted lacks K-ORC's finalizer, and otherwise None."""
    has_resource = bool(child.status.id) or korc.is_available(child)
    if adoption.keeps_resource_on_delete(child) or not has_resource or korc.has_korc_finalizer(child):
        return None
    # K-ORC skips objects whose status is complete. Clear `Progressing`, so that it reconciles the object and adds its
    # finalizer again.
    wake = (force_korc_retry(child, now),) if find_condition(child.status.conditions, "Progressing") else ()
    message = (
        "K-ORC's finalizer is missing, so deleting the object would leave its resource in Keystone. Waiting for K-ORC"
        " to restore the finalizer."
    )
    return ChildState(phase=Phase.WAITING, message=message, writes=wake, child=child)


def awaits_deletion(desired: Body, marks: OwnershipMarks, observed: Observed) -> ChildState | None:
    """Returns a waiting state if `desired` refers to another of the order's children that is being deleted, or None.

    `desired` must not be created yet, because K-ORC does not finish deleting an object that another refers to.
    """
    spec = desired.get("spec") or {}
    for other in observed.children.values():
        if other.deleting and _refers_to(spec, other) and marks.owns(other.metadata):
            message = (
                f"{mention(desired)} will be created after {other.kind} {other.metadata.name} has been deleted and"
                " recreated."
            )
            return ChildState(phase=Phase.WAITING, message=message, child=other)
    return None


def state_of(child: Child, *, is_ready: bool | None = None) -> ChildState:
    """Turns K-ORC's report on a child into a state: FAILED after a terminal error, and otherwise WAITING or READY.

    is_ready  whether the child counts as ready. With None, it does if it is Available with its current spec
    """
    named = mention(reference_to(child))
    error = korc.terminal_error(child)
    if error is not None:
        return ChildState(phase=Phase.FAILED, message=f"K-ORC has given up on {named}: {error}", child=child)
    if is_ready is None:
        is_ready = korc.is_up_to_date(child)
    if is_ready:
        return ChildState(phase=Phase.READY, child=child)

    message = f"{named} is not Available yet. {korc.quote_latest_message(child)}"
    if child.kind == KORC_USER and not child.status.id and korc.http_status(message) == 403:
        message += _READ_ONLY_DOMAIN
    return ChildState(phase=Phase.WAITING, message=message, child=child)


def overdue_refresh(child: Child, observed: Observed) -> ChildState | None:
    """Makes K-ORC retry if it has updated a resource but failed to read it back. Returns None for any other child."""
    if not korc.refresh_overdue(child, observed.now) or not korc.is_forced_retry_due(child, observed):
        return None
    message = f"{mention(reference_to(child))} was updated. Waiting for K-ORC to refresh its status."
    return waiting_for_write(child, message, force_korc_retry(child, observed.now))


def retry_terminal_error(child: Child, observed: Observed) -> ChildState:
    """Returns FAILED with K-ORC's terminal error. Once the backoff has passed, it adds the write that retries."""
    message = f"K-ORC failed to reconcile {mention(reference_to(child))}: {korc.terminal_error(child)}"
    if not korc.is_forced_retry_due(child, observed):
        return ChildState(phase=Phase.FAILED, message=f"{message} (the operator will retry after a delay)", child=child)
    retry = force_korc_retry(child, observed.now)
    return ChildState(
        phase=Phase.FAILED, message=f"{message} (the operator is retrying now)", writes=(retry,), child=child
    )


# -- conditions -------------------------------------------------------------------------------------------------------


def reasons_by_phase(*, error: str, collision: str, failed_reason: str, waiting_reason: str) -> dict[Phase, str]:
    """Returns the table with which `blocked_decision` turns the phase of a child into one of a kind's reasons."""
    return {
        Phase.REFUSED: error,
        Phase.COLLISION: collision,
        Phase.PROBING: PROBING,
        Phase.FAILED: failed_reason,
        Phase.WAITING: waiting_reason,
    }


def blocked_decision(
    type_: str,
    plane: ControlPlane,
    blocker: ChildState,
    reasons: Mapping[Phase, str],
    waited_on: Sequence[ChildState] = (),
    note: str = "",
) -> Decision:
    """Returns the False condition `type_` for a child that is not ready. The decision has no writes.

    On an External ControlPlane, a known error of K-ORC, such as a rejected credential, replaces the reason and the
    message.

    waited_on  the children on which to look for such an error, by default the blocker
    note       is appended to the message
    """
    is_waiting = blocker.phase in (Phase.PROBING, Phase.WAITING)
    may_recover = blocker.phase is Phase.FAILED and korc.may_recover(blocker.child)
    if is_waiting or may_recover:
        states = waited_on or [blocker]
        children = [state.child for state in states if state.child is not None]
        if known_error := korc.classify_wait(plane, children):
            reason, message = known_error
            return Decision(verdict=not_ready(type_, reason, _with_note(message, note)))
    message = _with_note(blocker.message, note)
    return Decision(verdict=not_ready(type_, reasons[blocker.phase], message), linger=is_waiting)


def _with_note(message: str, note: str) -> str:
    if note and not message.endswith("."):
        # Finish the sentence first, because a quoted K-ORC error may have no final period.
        message += "."
    return message + note


# -- writes -----------------------------------------------------------------------------------------------------------


def force_korc_retry(child: Child, now: datetime) -> Write:
    """Removes the condition `Progressing`, so that K-ORC reconciles the child again, and records the time."""
    kept = [
        condition.model_dump(mode="json", by_alias=True, exclude_none=True)
        for condition in child.status.conditions
        if condition.type != "Progressing"
    ]
    meta = {"resourceVersion": child.metadata.resource_version, "annotations": korc.CLEARINGS.with_another(child, now)}
    return patch(
        reference_to(child), {"metadata": meta, "status": {"conditions": kept}}, operation=WriteOperation.UNLATCH
    )


def switch_credentials_ref(child: Child, login: Body | None) -> tuple[Write, ...]:
    """Returns the patch that sets the child's `cloudCredentialsRef` to `login`, or no write if it has that value.

    A deletion needs this, because K-ORC logs in before it releases any object, even an import. An outdated credential
    would block the deletion forever.
    """
    if login is None or child.spec.get("cloudCredentialsRef") == login:
        return ()
    return (patch(reference_to(child), {"spec": {"cloudCredentialsRef": login}}),)


def drop_restored_finalizers(child: Child) -> tuple[Write, ...]:
    """Returns the patch that removes K-ORC's finalizers if a restore has set them, or else no write."""
    restored = korc.restored_finalizers(child)
    if not restored:
        return ()
    kept = [finalizer for finalizer in child.metadata.finalizers if finalizer not in restored]
    return (patch(reference_to(child), {"metadata": {"finalizers": kept}}, if_unchanged=True),)


def detach(child: Child) -> Write:
    """Makes K-ORC leave the resource in Keystone when the child is deleted."""
    spec = {"managedOptions": {"onDelete": "detach"}}
    return patch(reference_to(child), {"spec": spec}, operation=WriteOperation.DETACH, log=_DETACHED)


def detach_without_login(child: Child, log: str = _DETACHED) -> Write:
    """Detaches a child whose name may belong to a foreign resource, and removes its credential in the same write.

    Any write wakes K-ORC. With a working `cloudCredentialsRef`, it would first adopt or change the resource of that
    name. `switch_credentials_ref` restores the reference once the child is being deleted.
    """
    spec = {"managedOptions": {"onDelete": "detach"}, "cloudCredentialsRef": NO_LOGIN}
    return patch(reference_to(child), {"spec": spec}, operation=WriteOperation.DETACH, log=log)


def has_no_login(child: Child) -> bool:
    """True for a child that `detach_without_login` has written."""
    return child.spec.get("cloudCredentialsRef") == NO_LOGIN


def set_deletion_policy(child: Child, *, retain: bool) -> Write:
    """Sets whether the order's own resource stays when the child is deleted. The write wakes K-ORC like any other."""
    spec = {"managedOptions": {"onDelete": "detach" if retain else "delete"}}
    log = "the resource is retained" if retain else "the resource is no longer retained"
    return patch(reference_to(child), {"spec": spec}, log=log)


def detach_and_delete(child: Child, manifest: Body) -> Write:
    """Returns the next of two writes that remove a child and leave its resource: it is detached, and then deleted."""
    if adoption.keeps_resource_on_delete(child):
        return write(WriteOperation.DELETE, manifest)
    return detach_without_login(child)


# -- references between children --------------------------------------------------------------------------------------


def _refers_to(spec: Mapping[str, Any], target: Child) -> bool:
    """True if a field of `spec.resource` refers to the target, as `defaultProjectRef` does to a Project."""
    suffix = f"{target.kind.kind.lower()}ref"
    fields = spec.get("resource") or {}
    return any(field.lower().endswith(suffix) and value == target.metadata.name for field, value in fields.items())


def _blocking_dependents(child: Child, marks: OwnershipMarks, observed: Observed) -> list[Child]:
    """Returns the order's children that must be deleted before K-ORC can finish deleting this one."""
    is_import = child.spec.get("managementPolicy") != "managed"
    if is_import and child.kind != KORC_ROLE and not korc.is_subject(child):
        # Keep the dependents of this import. They could be Keystone users, which must not be deleted just to recreate
        # an import.
        return []
    dependents = (other for other in observed.children.values() if _refers_to(other.spec, child))
    return [
        other
        for other in dependents
        if marks.owns(other.metadata) and not other.deleting and adoption.is_safe_to_delete(other, observed.ids)
    ]


def _delete_dependent(dependent: Child, now: datetime) -> tuple[Write, ...]:
    """Returns the next write toward deleting a child. A restored child first needs its finalizers repaired."""
    if writes := drop_restored_finalizers(dependent):
        return writes
    if waiting := check_has_finalizer(dependent, now):
        return waiting.writes
    return (write(WriteOperation.DELETE, reference_to(dependent)),)


def _is_blocked_by_other_orders(child: Child, observed: Observed) -> bool:
    """True if K-ORC cannot delete a user or project because of other orders' role assignments or credentials."""
    if child.kind not in (KORC_USER, KORC_PROJECT):
        return False
    if any(_refers_to(other.spec, child) for other in observed.children.values()):
        # K-ORC's finalizer may be waiting for this order's own children, so do not blame other orders.
        return False
    finalizers = child.metadata.finalizers
    return any(korc.finalizer(kind) in finalizers for kind in (KORC_ROLE_ASSIGNMENT, KORC_APPLICATION_CREDENTIAL))


def _wait_for_dependencies(desired: Body, observed: Observed, dependencies: Mapping[str, Body]) -> ChildState | None:
    """Delays a child until its dependencies are Available.

    K-ORC would wait by itself, but would reconcile and write the child on every change of a dependency.
    """
    for dependency in dependencies.values():
        if not _is_usable(observed.get(dependency)):
            message = f"{mention(desired)} will be created once {mention(dependency)} is Available."
            return ChildState(phase=Phase.WAITING, message=message)
    return None


def _is_usable(dependency: Child | None) -> bool:
    if dependency is None or not korc.is_up_to_date(dependency):
        return False
    # Wait until the dependency has its final name, because a read during the rename can leave the old name in
    # Keystone's cache.
    return not (dependency.kind in adoption.BY_NAME and adoption.awaits_real_name(dependency))


def _recreate_if_dependency_replaced(
    child: Child, marks: OwnershipMarks, observed: Observed, dependencies: Mapping[str, Body]
) -> ChildState | None:
    """Deletes the child if a resource that it refers to has got a new id in Keystone. Returns None otherwise.

    For example, newer versions of K-ORC create a vanished service again under a new id. They do not reconcile its
    endpoints, which stay Available although they are gone. The next decision creates the deleted child again.
    """
    for field, dependency in dependencies.items():
        live = observed.get(dependency)
        if live is None:
            continue
        if live.metadata.name.startswith(marks.prefix) and not marks.owns(live.metadata):
            # Ignore this object's ID: it has the name of the order's child, but the order does not own it.
            continue
        former_id = child.status.resource.get(field)
        if former_id and live.status.id and former_id != live.status.id:
            body = reference_to(child)
            message = (
                f"The {live.kind.kind.lower()} was replaced in Keystone, so {mention(dependency)} now has ID"
                f" {live.status.id}. {mention(body)} still uses the old ID ({field} {former_id}), and will be"
                " recreated automatically."
            )
            return waiting_for_write(child, message, write(WriteOperation.DELETE, body))
    return None
