"""Decides on the deletion of the objects that External Secrets reconciles."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ChildDeclaration, RemovalScope, RetryingControllerPolicy
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import PUSH_SECRET, SECRET, SERVICE_ACCOUNT, Kind
from activities.api.steps.decision import Body, ObjectKey, Observed, Write, WriteOperation, patch, reference_to

# -- secret stores -----------------------------------------------------------------------------------------------------
# Lets a deleted secret store go, so that it can be created again.
#
# Newer versions of External Secrets hold a store by a finalizer while a PushSecret with the policy `Delete` uses it,
# and push nothing through it meanwhile. So each order gives its PushSecret the policy `None`, which leaves the backup
# alone. The delivery restores `Delete` once the store is gone, and a removal does so before it deletes the PushSecret.

RELEASED = "c5c3.io/released-store"
"""Annotation of a PushSecret whose policy the order has changed to `None` at some time."""

_FINALIZER = "pushsecret.externalsecrets.io/finalizer"


def deletes_openbao_copy(push_secret: Child) -> bool:
    """True if deleting this PushSecret deletes its copy in OpenBao."""
    return push_secret.spec.get("deletionPolicy") == "Delete"


def is_released(push_secret: Child | None) -> bool:
    """True if the order has set the PushSecret's policy to `None` for a deleted store, and has not set it back."""
    return (
        push_secret is not None
        and RELEASED in push_secret.metadata.annotations
        and not deletes_openbao_copy(push_secret)
    )


def unblock_store_deletion(push_secret: Child | None) -> tuple[Write, ...]:
    """Returns the patch after which the PushSecret no longer keeps its store from being deleted."""
    if push_secret is None or push_secret.deleting or not deletes_openbao_copy(push_secret):
        return ()
    change = {"metadata": {"annotations": {RELEASED: "true"}}, "spec": {"deletionPolicy": "None"}}
    return (
        patch(
            reference_to(push_secret),
            change,
            log="updated a PushSecret so that it no longer blocks the deletion of its secret store",
        ),
    )


def restore_deletion_policy(push_secret: Child) -> ChildState:
    """Undoes `unblock_store_deletion`. Returns READY once deleting the PushSecret would delete its backup again."""
    message = (
        "the PushSecret's secret store was deleted earlier, and External Secrets has not resumed managing its backup"
        " yet"
    )
    if is_released(push_secret):
        writes = (patch(reference_to(push_secret), {"spec": {"deletionPolicy": "Delete"}}),)
        return ChildState(phase=Phase.WAITING, message=message, writes=writes)
    # Wait until External Secrets has restored its finalizer. Without it, deleting the PushSecret would leave the backup
    # in OpenBao.
    if RELEASED in push_secret.metadata.annotations and _FINALIZER not in push_secret.metadata.finalizers:
        return ChildState(phase=Phase.WAITING, message=message)
    return ChildState(phase=Phase.READY)


def describe_deleted(store: Child) -> str:
    """Returns why a deleted store still exists, and the remedy. The text follows the store's name in a message."""
    patching = """--type merge -p '{"metadata":{"finalizers":null}}'"""
    return (
        "is being deleted. External Secrets blocks the deletion while PushSecrets use the store. The operator"
        " updates the PushSecrets of orders so that they stop blocking it. If a paused order or another PushSecret"
        f" still blocks the deletion, run `{_kubectl('patch', store)} {patching}`. If c5c3-orders manages the"
        " ControlPlane, it then recreates the store."
    )


def describe_recheck(store: Child) -> str:
    """Returns a sentence on when External Secrets checks a failing store again, and how a person can hasten that.

    It is for stores that the product may not write, and so cannot wake.
    """
    command = f"{_kubectl('annotate', store)} --overwrite force-sync=$(date +%s)"
    return (
        "External Secrets checks the secret store again within seven minutes, or immediately after you run"
        f" `{command}`."
    )


def _kubectl(verb: str, store: Child) -> str:
    namespace = f" -n {store.metadata.namespace}" if store.metadata.namespace else ""
    return f"kubectl{namespace} {verb} {store.kind.kind.lower()} {store.metadata.name}"


def credentials_of(store: Body, namespace: str) -> list[tuple[Kind, str]]:
    """Returns the Secrets and ServiceAccounts that a store reads for a PushSecret in this namespace."""
    needed = []
    for field, reference in _nested_mappings((store.get("spec") or {}).get("provider")):
        # Skip references to other namespaces, which only a ClusterSecretStore can have.
        if not reference.get("name") or (reference.get("namespace") or namespace) != namespace:
            continue
        if field == "serviceAccountRef":
            needed.append((SERVICE_ACCOUNT, reference["name"]))
        elif field.lower().endswith("secretref") or reference.get("type") == SECRET.kind:
            # Most fields that refer to a Secret end in `SecretRef`, but `caProvider` has `type: Secret` instead.
            needed.append((SECRET, reference["name"]))
    return list(dict.fromkeys(needed))


def _nested_mappings(value: Any) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields each nested mapping, with the name of its field."""
    if not isinstance(value, dict):
        return
    for field, nested in value.items():
        if isinstance(nested, dict):
            yield field, nested
            yield from _nested_mappings(nested)


# -- children ----------------------------------------------------------------------------------------------------------
# Decides how the children that External Secrets reconciles are deleted and retried.
#
# A PushSecret's deletion waits until its copy in the store is deleted. If the store is gone, that never happens, so the
# PushSecret is detached. `activities.delivery.steps.stores` reads the store, because External Secrets' report is
# unreliable.

STORE_GRACE = timedelta(seconds=30)
"""How long a PushSecret's deletion may take before its store is checked. A missing store may be recreated by then."""


class _PushSecretPolicy(RetryingControllerPolicy):
    def may_delete(self, child: Child, scope: RemovalScope) -> ChildState:
        if scope.plane is None:
            # Delete the PushSecret now, because the teardown is not retried once the ControlPlane is gone.
            return ChildState(phase=Phase.READY)
        return restore_deletion_policy(child)

    def failed_at(self, child: Child) -> datetime | None:
        if child.metadata.finalizers and not child.status.conditions and not child.deleting:
            # External Secrets has added its finalizer but reported nothing, as happens while the store is terminating.
            return child.metadata.creation_timestamp
        return super().failed_at(child)

    def while_deleting(self, child: Child, scope: RemovalScope) -> tuple[Write, ...]:
        body = reference_to(child)
        if not (deletes_openbao_copy(child) and ObjectKey.of(body) in scope.observed.stranded):
            return ()
        log = "unblocked the deletion of a PushSecret whose store no longer exists; its data remains in OpenBao"
        return (patch(body, {"spec": {"deletionPolicy": "None"}}, operation=WriteOperation.DETACH, log=log),)


EXTERNAL_SECRETS = RetryingControllerPolicy("External Secrets")
PUSHES = _PushSecretPolicy(EXTERNAL_SECRETS.name, outlasts_plane=True, needs_reads=True)
BACKUPS = ChildDeclaration(PUSH_SECRET, controller=PUSHES, optional=True)
"""Declares the PushSecret that backs up a delivery (`activities.delivery.backup`)."""


def overdue_pushes(marks: OwnershipMarks, observed: Observed, grace: timedelta = STORE_GRACE) -> list[Child]:
    """Returns the order's PushSecrets that have been waiting to delete their copy for at least `grace`."""
    overdue = []
    for child in observed.of_kind(PUSH_SECRET):
        deleted_at = child.metadata.deletion_timestamp
        if deleted_at is None or observed.now - deleted_at < grace:
            continue
        if deletes_openbao_copy(child) and marks.may_sweep(PUSH_SECRET, child.metadata):
            overdue.append(child)
    return overdue
