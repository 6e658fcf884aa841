"""Decides how the children that External Secrets reconciles are deleted and retried.

A PushSecret's deletion waits until its copy in the store is deleted. If the store is gone, that never happens, so the
PushSecret is detached. `activities.delivery.stores` reads the store, because External Secrets' report is unreliable.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.api.kinds import PUSH_SECRET
from workflows.children.controller import RemovalScope, RetryingControllerPolicy
from workflows.children.declared import ChildDeclaration
from workflows.children.state import ChildState, Phase
from workflows.delivery import store
from workflows.reconcile.decision import Write, WriteOperation, patch
from workflows.reconcile.observed import ObjectKey, Observed, reference_to
from workflows.reconcile.ownership import OwnershipMarks

STORE_GRACE = timedelta(seconds=30)
"""How long a PushSecret's deletion may take before its store is checked. A missing store may be recreated by then."""


class _PushSecretPolicy(RetryingControllerPolicy):
    def may_delete(self, child: Child, scope: RemovalScope) -> ChildState:
        if scope.plane is None:
            # Delete the PushSecret now, because the teardown is not retried once the ControlPlane is gone.
            return ChildState(phase=Phase.READY)
        return store.restore_deletion_policy(child)

    def failed_at(self, child: Child) -> datetime | None:
        if child.metadata.finalizers and not child.status.conditions and not child.deleting:
            # External Secrets has added its finalizer but reported nothing, as happens while the store is terminating.
            return child.metadata.creation_timestamp
        return super().failed_at(child)

    def while_deleting(self, child: Child, scope: RemovalScope) -> tuple[Write, ...]:
        body = reference_to(child)
        if not (store.deletes_openbao_copy(child) and ObjectKey.of(body) in scope.observed.stranded):
            return ()
        log = "unblocked the deletion of a PushSecret whose store no longer exists; its data remains in OpenBao"
        return (patch(body, {"spec": {"deletionPolicy": "None"}}, operation=WriteOperation.DETACH, log=log),)


EXTERNAL_SECRETS = RetryingControllerPolicy("External Secrets")
PUSHES = _PushSecretPolicy(EXTERNAL_SECRETS.name, outlasts_plane=True)
BACKUPS = ChildDeclaration(PUSH_SECRET, controller=PUSHES, optional=True)
"""Declares the PushSecret that backs up a delivery (`workflows.delivery.backup`)."""


def overdue_pushes(marks: OwnershipMarks, observed: Observed, grace: timedelta = STORE_GRACE) -> list[Child]:
    """Returns the order's PushSecrets that have been waiting to delete their copy for at least `grace`."""
    overdue = []
    for child in observed.of_kind(PUSH_SECRET):
        deleted_at = child.metadata.deletion_timestamp
        if deleted_at is None or observed.now - deleted_at < grace:
            continue
        if store.deletes_openbao_copy(child) and marks.may_sweep(PUSH_SECRET, child.metadata):
            overdue.append(child)
    return overdue
