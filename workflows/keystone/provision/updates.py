"""Checks that it is safe to write a managed child whose resource exists, without undoing an administrator's change.

A write wakes K-ORC, which makes the resource match the whole spec. If the resource is gone, some versions search by
name again. So before each write, a probe imports the resource by its id. The write is blocked if the resource is
missing, and otherwise `workflows.keystone.provision.drift` compares it with the child.

Each `check_` function returns None if the write may proceed, and otherwise the state to report instead.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.children.state import ChildState, Phase, waiting_for_write
from workflows.keystone import korc, lookup
from workflows.keystone.child import force_korc_retry, state_of
from workflows.keystone.provision import adoption, drift, probing
from workflows.keystone.provision.probing import ManagedResource
from workflows.reconcile.observed import Body, Observed, mention


def check_drift_before_write(
    resource: ManagedResource, child: Child, desired: Body, observed: Observed, failure: ChildState | None = None
) -> ChildState | None:
    """Reads the resource from Keystone by its id. Returns None once it is safe to write the child.

    It is safe if a recent import has found the resource, and nothing in it was changed manually.

    failure  the child's failed state, if the write is only a retry. It is reported while the import is running
    """
    by_id = _with_probe_by_id(resource, child)
    if waiting := probing.wait_for_probe(by_id, observed, probing.BEFORE_WRITE):
        if failure is not None and waiting.phase is Phase.WAITING:
            return replace(failure, writes=waiting.writes)
        return waiting
    return (
        _check_exists(by_id, child, observed)
        or drift.check_unchanged(by_id, child, desired, observed)
        or drift.check_import_is_recent(by_id, observed)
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
        return ChildState(phase=Phase.WAITING, message=message, child=child)

    by_id = _with_probe_by_id(resource, child)
    obstacle = (
        probing.wait_for_probe(by_id, observed, probing.BEFORE_WRITE)
        or _check_exists(by_id, child, observed)
        or drift.check_unchanged(by_id, child, desired, observed)
    )
    if obstacle:
        return obstacle
    message = (
        f"{resource.wording.subject} ({child.status.id}) is disabled in Keystone. The operator will not enable it. The"
        " order resumes once an administrator has enabled it, either in Keystone or in its K-ORC object."
    )
    return drift.with_probe_refresh(by_id, observed, ChildState(phase=Phase.FAILED, message=message))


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
    if not lookup.is_importable(child.status.id):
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
    return drift.with_probe_refresh(resource, observed, ChildState(phase=Phase.FAILED, message=message))
