"""Decides when a K-ORC child can be deleted, so that the order's own Keystone resource is removed and no other.

Deleting a child normally makes K-ORC delete its resource. A *detached* child leaves the resource in Keystone.

- K-ORC deletes by name if the child has no id. Such a child is probed first, and is detached if the resource of that
  name may be foreign.
- K-ORC treats any 404 as a finished deletion, so each one needs a confirmation (`confirmation`).
- A service that others use is detached (see above), and so is a project that has to stay (`retention`).
- Once the ControlPlane is gone, no probe is possible, so services and children without an id are detached.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ControllerPolicy, PendingRemovalWork, RemovalScope
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_PROJECT,
    KORC_SERVICE,
    KORC_USER,
)
from activities.api.kubernetes.meta import find_condition
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import (
    Observed,
    Write,
    WriteOperation,
    mention,
    patch,
    reference,
    reference_to,
    write,
)
from activities.keystone import korc
from activities.keystone.children import adoption, ids, legacy
from activities.keystone.children import lifecycle as korc_child
from activities.keystone.children.lifecycle import (
    check_has_finalizer,
    detach,
    detach_without_login,
    drop_restored_finalizers,
    switch_credentials_ref,
)
from activities.keystone.deletion import choice_of_login, confirmation, retention, revocation
from activities.keystone.deletion.shared_services import decide_service_deletion, needs_endpoint_probe, probes_of
from activities.keystone.lookups import existence
from activities.keystone.lookups.collisions import ManagedResource, MessageParts, check_name

CREATE_GRACE = timedelta(seconds=30)
"""How long a managed child may be without an id because K-ORC is creating its resource at this moment."""
_READY = ChildState(phase=Phase.READY)


class _KorcPolicy(ControllerPolicy):
    def pending(self, scope: RemovalScope) -> PendingRemovalWork:
        """Returns the work that a removal has besides deleting children, and the children that this work still needs.

        The work is to confirm, for each deleted child, that Keystone no longer has its resource.
        """
        if scope.plane is None:
            return PendingRemovalWork()
        writes: list[Write] = []
        left: list[str] = []
        needs: set[str] = set()
        revocations = _unfinished_revocations(scope)
        for revoking in revocations:
            needs |= revoking.needed_children
            child = scope.observed.get(revoking.child())
            has_receipt = confirmation.has_receipt(revoking.probe, child, scope.observed)
            if child is None or has_receipt:
                gone = _READY if has_receipt else revocation.confirm_revocation(revoking, scope.plane, scope.observed)
                # Once Keystone confirms the revocation, delete the probe that tracks it. The other temporary objects
                # are removed afterward.
                writes += [write(WriteOperation.DELETE, revoking.child(existence.PROBE))] if gone.ready else gone.writes
                cause = gone.message or "Keystone has confirmed it"
                if adopter := scope.observed.get(revoking.child(confirmation.ADOPTER)):
                    cause += choice_of_login.describe_admin_denial(adopter)
                left.append(f"{mention(revoking.child())} to be revoked: {cause}")
        for deletion in confirmation.deletions(scope.marks, scope.observed):
            if deletion.record in scope.children:
                work = _finish_deletion(deletion, scope, scope.plane)
                writes += work.writes
                left += work.remaining
                needs |= work.needed_children
        needs |= _needed_for_deletions(scope, revocations)
        return PendingRemovalWork(writes=tuple(writes), remaining=tuple(left), needed_children=frozenset(needs))

    def may_delete(self, child: Child, scope: RemovalScope) -> ChildState:
        """Returns READY if the child may be deleted now, or else the first obstacle with its writes."""
        state = _check_child(child, scope) or _record_deletion(child, scope)
        if not (state.ready and (id_ := _deleted_project_id(child))):
            return state
        # Read the usage last, so that no revocation waits for it, and Keystone's outage does not count as a service's.
        if user := next((each for each in scope.children if each.kind == KORC_USER and _deletes_resource(each)), None):
            return ChildState(phase=Phase.WAITING, message=f"{mention(reference_to(user))} must be deleted first")
        return retention.check_usage(child, id_, scope.plane, scope.observed) or state

    def deletion(self, child: Child, scope: RemovalScope) -> Write:
        if id_ := _deleted_project_id(child):
            return retention.announced_deletion(child, id_, scope.observed)
        deletion = super().deletion(child, scope)
        if child.kind == KORC_PROJECT and child.status.id and child.metadata.name == scope.marks.prefix + "project":
            return replace(deletion, fate=retention.fate_of_kept(child, scope.plane, scope.observed))
        return deletion

    def needs(self, child: Child) -> set[str]:
        return revocation.probes_of(child)

    def while_deleting(self, child: Child, scope: RemovalScope) -> tuple[Write, ...]:
        writes: list[Write] = []
        # K-ORC 3 never releases a credential whose ID it has lost, and which Keystone cannot list.
        is_unreadable = korc.is_unreadable_credential(child) and not adoption.keeps_resource_on_delete(child)
        if is_unreadable or _would_delete_foreign(child, scope):
            writes.append(detach(child))
        elif kept := _check_kept_project(child, scope):
            writes += kept.writes
        if scope.plane is not None:
            writes += _switch_to_usable_credential(child, scope, scope.plane)
        # Remove finalizers that were restored from a backup only if there is no Keystone deletion to wait for.
        if adoption.keeps_resource_on_delete(child) or scope.plane is None:
            writes += _without_restored_finalizers(child)
        return tuple(writes)

    def describe(self, child: Child) -> str:
        cause = korc.CAUSE if korc.blocks_deletion(child) else korc.quote_latest_message(child)
        if child.kind in revocation.PROBED and korc.reports_outage(korc.latest_message(child)):
            cause += f"; {revocation.PROBED[child.kind].message}"
        return cause + choice_of_login.describe_admin_denial(child) + korc.describe_restored(child)

    def wake(self, child: Child, observed: Observed, *, is_teardown: bool) -> tuple[Write, ...]:
        return korc_child.plain_wake_up(child, observed, is_teardown=is_teardown)

    def is_retried(self, child: Child, now: datetime) -> bool:
        return korc_child.is_retried(child, now)


class _KorcSecretPolicy(ControllerPolicy):
    """The deletion policy for Secrets, on which K-ORC keeps a finalizer while one of its objects uses them."""

    def while_deleting(self, child: Child, scope: RemovalScope) -> tuple[Write, ...]:
        return (
            *_without_restored_finalizers(child),
            *choice_of_login.request_secret_release(child, scope.observed.now),
        )


KORC = _KorcPolicy("K-ORC", needs_reads=True)
KORC_SECRETS = _KorcSecretPolicy("K-ORC")


def _finish_deletion(deletion: confirmation.Deletion, scope: RemovalScope, plane: ControlPlane) -> PendingRemovalWork:
    """Confirms a deletion once its child is gone, or cancels it if the resource has to stay after all."""
    child = deletion.child(scope.observed)
    needs = frozenset(deletion.helpers)
    named = f"{deletion.record.kind.kind} {deletion.record.metadata.namespace}/{deletion.name}"
    is_project = deletion.record.kind == KORC_PROJECT
    if child is None:
        must_stay = is_project and bool(retention.why_kept(deletion.record, plane, scope.observed))
    else:
        must_stay = adoption.keeps_resource_on_delete(child) or not (child.deleting or child in scope.children)
    if must_stay:
        # Keep the child until the record is gone, or its resource would look like one that K-ORC has missed.
        return PendingRemovalWork(
            writes=(deletion.cancel(scope.observed),),
            remaining=(f"the deletion of {named} in Keystone to be canceled",),
            needed_children=needs | {deletion.name},
        )
    has_receipt = confirmation.has_receipt(deletion.record, child, scope.observed)
    if child is not None and not has_receipt:
        return PendingRemovalWork(needed_children=needs)
    in_use = None
    if is_project and deletion.has_survivor(scope.observed):
        # The project may have come into use since its child was deleted.
        cancellation = deletion.cancel(scope.observed)
        in_use = retention.check_usage(deletion.record, deletion.id, plane, scope.observed, cancellation)
    gone = _READY if has_receipt else in_use or deletion.confirm(plane, scope.observed)
    return PendingRemovalWork(
        writes=(write(WriteOperation.DELETE, reference_to(deletion.record)),) if gone.ready else gone.writes,
        remaining=(f"{named} to be gone from Keystone: {gone.message or 'Keystone has confirmed it'}",),
        needed_children=needs,
    )


def _needed_for_deletions(scope: RemovalScope, revocations: Sequence[revocation.Revocation]) -> set[str]:
    """Returns the names of the children that the deletion of other children still uses."""
    needs: set[str] = set()
    kinds = {child.kind for child in scope.children} | {revoking.kind for revoking in revocations}
    for child in scope.children:
        if KORC_APPLICATION_CREDENTIAL in kinds and choice_of_login.is_needed_to_authenticate(child):
            # Keep this child for now, because K-ORC authenticates as the user to delete the user's application
            # credentials.
            needs.add(child.metadata.name)
        if korc.is_subject(child) and not child.deleting:
            needs.add(revocation.domain_of(child))
        if child.kind == KORC_SERVICE and needs_endpoint_probe(child):
            needs |= probes_of(child)
        if child.kind in adoption.UPDATED and _deletes_resource(child):
            needs.add(child.metadata.name + existence.PROOF_BEFORE)
    return needs


def _check_child(child: Child, scope: RemovalScope) -> ChildState | None:
    return (
        _check_adopted_foreign(child, scope)
        or _check_kept_project(child, scope)
        or _check_finalizers(child, scope)
        or (ids.check_dropped_id(child, scope.observed.now) if scope.plane else None)
        or _check_child_without_id(child, scope)
    )


def _check_adopted_foreign(child: Child, scope: RemovalScope) -> ChildState | None:
    """Detaches a child whose resource in Keystone is not the order's, so that it stays. Returns None for any other."""
    if not _would_delete_foreign(child, scope):
        return None
    message = (
        f"The K-ORC object adopted Keystone resource {child.status.id}, which is not owned by this order and will be"
        " kept."
    )
    return ChildState(phase=Phase.WAITING, message=message, writes=(detach_without_login(child),))


def _check_kept_project(child: Child, scope: RemovalScope) -> ChildState | None:
    """Detaches a project that has to stay. Returns None for any other child."""
    if child.kind != KORC_PROJECT or adoption.keeps_resource_on_delete(child):
        return None
    if not (cause := retention.why_kept(child, scope.plane, scope.observed)):
        return None
    writes = retention.keep_in_keystone(child, scope.plane, cause)
    return ChildState(phase=Phase.WAITING, message=f"The project stays in Keystone, because {cause}.", writes=writes)


def _deleted_project_id(child: Child) -> str:
    """Returns the ID of the project that K-ORC deletes with this child, if any. An adopter has its own checks."""
    if child.kind != KORC_PROJECT or child.metadata.name.endswith(existence.PROBE):
        return ""
    return "" if adoption.keeps_resource_on_delete(child) else child.status.id or ids.recorded_id(child)


def _check_finalizers(child: Child, scope: RemovalScope) -> ChildState | None:
    """Repairs the finalizers of a child from a backup before it is deleted. Returns None if they need no repair.

    A finalizer that the restore has set would block the deletion forever. Without K-ORC's own, the resource would stay.
    """
    if writes := _without_restored_finalizers(child):
        message = (
            "The object was restored from a backup with finalizers that K-ORC cannot remove, so the operator removes"
            " them."
        )
        return ChildState(phase=Phase.WAITING, message=message, writes=writes, child=child)
    return None if scope.plane is None else check_has_finalizer(child, scope.observed.now)


def _check_child_without_id(child: Child, scope: RemovalScope) -> ChildState | None:
    """Protects a foreign resource from a child without an id, for which K-ORC would delete whatever has the name.

    A probe searches for the name, and the child is detached if a foreign resource has it. Returns None once deleting
    the child is safe.
    """
    if child.kind not in adoption.BY_NAME or child.status.id or adoption.can_adopt_only_own(child):
        return None
    # K-ORC deletes nothing in Keystone for a detached child, or for one without its finalizer.
    if adoption.keeps_resource_on_delete(child) or not korc.has_korc_finalizer(child):
        return None
    unknown = (
        "The K-ORC object never received a Keystone ID. A Keystone resource with the requested name may belong to"
        " someone else, so that resource will be kept."
    )
    if scope.plane is None:
        return ChildState(phase=Phase.WAITING, message=unknown, writes=(detach(child),))
    if early := _check_not_yet_created(child, scope.observed):
        return early
    obstacle = check_name(_probe_for(child, scope.marks, scope.plane), child, scope.observed, scope.deleted_at)
    if obstacle is not None and obstacle.phase is Phase.COLLISION:
        return ChildState(phase=Phase.WAITING, message=unknown, writes=(detach_without_login(child),))
    return obstacle


def _record_deletion(child: Child, scope: RemovalScope) -> ChildState:
    """Returns READY, with the write that records the deletion for its confirmation."""
    if child.kind == KORC_SERVICE and needs_endpoint_probe(child):
        search = decide_service_deletion(child, scope.marks, scope.plane, scope.observed)
        if not search.ready:
            return search
    if scope.plane is None or not _deletes_resource(child):
        return _READY
    if child.kind in adoption.UPDATED:
        name, login = child.metadata.name + existence.PROOF_BEFORE, scope.plane.managed_cred_ref
        manifest = existence.proof_for(name, child.kind, scope.marks, scope.plane, login)
        proof = existence.confirm_resource_exists(manifest, confirmation.MESSAGE, scope.marks, scope.observed)
        return confirmation.decide_deletion(child, proof, scope.marks, scope.plane, scope.observed)
    if child.kind in revocation.PROBED and _is_user_kept(child.spec.get("resource") or {}, scope):
        return revocation.decide_revocation(child, scope.marks, scope.observed)
    return _READY


def _deletes_resource(child: Child) -> bool:
    """True if the child is yet to be deleted, and K-ORC may then have to delete something in Keystone."""
    if child.deleting or adoption.keeps_resource_on_delete(child) or child.metadata.name.endswith(existence.PROBE):
        return False
    # A child that was restored from a backup can have a resource before K-ORC has reconciled it.
    return korc.has_korc_finalizer(child) or child.kind in revocation.PROBED


def _unfinished_revocations(scope: RemovalScope) -> list[revocation.Revocation]:
    """Returns the revocations that have begun and have to be finished.

    One is left out if the order wants its child again, or if the user is deleted too, which revokes the access anyway.
    """
    leaving = {child.metadata.name for child in scope.children}
    going_on = []
    for revoking in revocation.revocations(scope.marks, scope.observed):
        child = scope.observed.get(revoking.child())
        wanted_again = child is not None and not child.deleting and revoking.name not in leaving
        if revoking.probe.metadata.name in leaving and not wanted_again and _is_user_kept(revoking.filter, scope):
            going_on.append(revoking)
    return going_on


def _is_user_kept(references: Mapping[str, str], scope: RemovalScope) -> bool:
    """True if the user in `references["userRef"]` survives this removal. A group or person always does.

    If the user is deleted, Keystone removes its role assignments and credentials by itself, so they need no revocation.
    """
    name = references.get("userRef", "")
    if not name or korc.names_person(references):
        return True
    if name.startswith(scope.marks.prefix):
        return scope.should_keep(name)
    # Another order confirms the deletion of its user, once it has recorded the ID and deleted the child.
    observed, namespace = scope.observed, scope.children[0].metadata.namespace
    body = reference(KORC_USER, namespace, name)
    if (user := observed.get(body)) is None:
        return not observed.has_read(body)
    record = observed.get(reference(KORC_USER, namespace, confirmation.record_name(name)))
    return adoption.keeps_resource_on_delete(user) or not ((user.deleting and record) or korc.has_receipt(user))


def _switch_to_usable_credential(child: Child, scope: RemovalScope, plane: ControlPlane) -> tuple[Write, ...]:
    """Returns the patch, if any, that gives a terminating child a credential with which K-ORC can delete it."""
    is_import = child.spec.get("managementPolicy") == "unmanaged"
    if is_import and child.spec.get("cloudCredentialsRef") == plane.managed_cred_ref:
        # Leave the import unchanged, because it already uses the admin credential that deletions use.
        return ()
    if is_import:
        return switch_credentials_ref(child, plane.cred_ref)
    if child.kind != KORC_APPLICATION_CREDENTIAL:
        return switch_credentials_ref(child, plane.managed_cred_ref)
    goes_with_user = not _is_user_kept(child.spec.get("resource") or {}, scope)
    if goes_with_user and choice_of_login.was_admin_denied(child) and not adoption.keeps_resource_on_delete(child):
        # Keystone does not allow the admin to delete this credential. Detach it so that it does not block the deletion
        # of its user, which removes it too.
        kept = {"spec": {"managedOptions": {"onDelete": "detach"}}}
        return (
            patch(
                reference_to(child),
                kept,
                log="skipped deleting the application credential, because Keystone deletes it with its user",
            ),
        )
    return choice_of_login.choose_deletion_credential(child, scope.marks, plane, scope.observed)


def _would_delete_foreign(child: Child, scope: RemovalScope) -> bool:
    foreign = adoption.must_be_detached(child, scope.marks, scope.observed) or legacy.is_shared(child, scope.observed)
    return foreign and not adoption.keeps_resource_on_delete(child)


def _check_not_yet_created(child: Child, observed: Observed) -> ChildState | None:
    """Handles two kinds of child without an id that need no probe before their deletion. Returns None for any other.

    A child that still waits for a dependency has never reached Keystone, and is detached. A child that is newer than
    `CREATE_GRACE` is given time to report its id.
    """
    if korc.terminal_error(child) is not None or korc.is_retrying(child):
        return None
    progressing = find_condition(child.status.conditions, "Progressing")
    if progressing is not None and progressing.message.startswith("Waiting for "):
        return ChildState(
            phase=Phase.WAITING,
            message="The resource was never created in Keystone.",
            writes=(detach_without_login(child),),
        )
    created_at = child.metadata.creation_timestamp
    if created_at is None or observed.now - created_at < CREATE_GRACE:
        message = f"The resource is still being created: {korc.latest_message(child)}"
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    return None


def _without_restored_finalizers(child: Child) -> tuple[Write, ...]:
    """Removes the finalizers that a restore has set. K-ORC releases only its own, so the deletion would never end."""
    # Keep the finalizers until K-ORC has found the resource, or the resource would stay in Keystone. Role assignments
    # and credentials are exempt, because their revocation is verified separately.
    settled = child.status.id or korc.is_available(child) or korc.is_idle(child) or child.kind in revocation.PROBED
    if not (settled or adoption.keeps_resource_on_delete(child) or child.deleting):
        return ()
    return drop_restored_finalizers(child)


def _probe_for(child: Child, marks: OwnershipMarks, plane: ControlPlane) -> ManagedResource:
    """Builds the probe from the live child, because the order may no longer declare it."""
    declared = {**(child.spec.get("resource") or {}), "name": adoption.name_of(child)}
    filter_ = {field: declared[field] for field in adoption.BY_NAME[child.kind] if field in declared}
    probe = existence.temporary_child(
        child.kind, child.metadata.name + existence.PROBE, child.metadata.namespace, marks
    )
    return ManagedResource(
        child=reference_to(child),
        probe=existence.with_import_spec(probe, plane.cred_ref, {"filter": filter_}),
        claim="",
        marks=marks,
        wording=MessageParts(title=f"{child.kind.kind.lower()} {declared['name']!r}", scope="Keystone"),
    )
