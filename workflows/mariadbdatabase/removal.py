"""Decides on the removal of a database's children, after its leases are revoked and its role is deleted.

Children are deleted in the order of `CHILDREN`. A schema is dropped once, by the party that has checked its owner.
mariadb-operator drops by name, possibly hours later, so the Database gets the policy `Skip` first. The product then
drops the schema that has the order's key, and releases the claim with that key, so that it never drops again. Only a
schema without a key, from CobaltCore, is left to mariadb-operator.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import DATABASE, EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET
from workflows.api.meta import find_condition
from workflows.api.openbao import CLIENT, creds_path
from workflows.api.orders.mariadbdatabase import RETAIN, MariaDBDatabaseSpec
from workflows.children.controller import RetryingControllerPolicy
from workflows.children.declared import ChildDeclaration, ChildLocation
from workflows.children.removal import RemovalDecision, decide_removal
from workflows.delivery.removal import EXTERNAL_SECRETS
from workflows.delivery.secret import DELIVERED_SECRET
from workflows.mariadbdatabase import manifests, users
from workflows.mariadbdatabase.identifiers import SchemaKey
from workflows.reconcile.decision import Write, patch
from workflows.reconcile.observed import Observed, reference_to
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import OwnershipMarks
from workflows.reconcile.payloads import ObservedOrder
from workflows.reconcile.times import rfc3339

FETCHES = ChildDeclaration(EXTERNAL_SECRET, controller=EXTERNAL_SECRETS)
GENERATORS = ChildDeclaration(VAULT_DYNAMIC_SECRET, controller=EXTERNAL_SECRETS)
DATABASES = ChildDeclaration(DATABASE, ChildLocation.KEYSTONE, controller=RetryingControllerPolicy("mariadb-operator"))
CHILDREN = (FETCHES, GENERATORS, DATABASES, DELIVERED_SECRET)

CERTIFICATE_WAIT = timedelta(minutes=5)
"""How long a removal waits for the Secret of the client certificate, which is missing for seconds at each renewal."""

SERVER_WAIT = timedelta(minutes=10)
"""How long a removal keeps asking a server that has not confirmed. Lag and restarts usually pass within minutes."""


class SchemaDisposition(Enum):
    """Says what happens to the schema of a deleted order, and to the schema's claim."""

    KEPT = "it is left as it is, and its name stays claimed"
    RELEASED = "it is gone or foreign, and the order's claim is released"
    DROP = "it is dropped if it has the order's key"
    DROP_IF_EMPTY = "it is dropped if it has the order's key and no tables"
    UNKEYED = "it has no key, so mariadb-operator applies the order's policy"

    @property
    def drops(self) -> bool:
        """True if the product drops the schema itself."""
        return self in (SchemaDisposition.DROP, SchemaDisposition.DROP_IF_EMPTY)


@dataclass(frozen=True, kw_only=True)
class SchemaClaim:
    """The Lease that claims a schema's name.

    holder    the order's workflow id, which a re-created order of the same name has too
    key       the schema's comment on the server. Older claims have none
    creator   the uid of the order that created the claim
    retained  a deleted order has left it behind on purpose
    lost_at   when the order that reads the claim found the schema dropped
    """

    holder: str
    key: SchemaKey | None = None
    creator: str = ""
    retained: bool = False
    lost_at: datetime | None = None


def decide_schema_disposition(
    ref: OrderRef, order: ObservedOrder, claim: SchemaClaim | None, *, had_children: bool, is_edited: bool = False
) -> SchemaDisposition:
    """Decides whether the schema of a deleted order is dropped, and by whom.

    had_children  the order had a Database or a generator when it was deleted
    is_edited     the spec names another schema than those children, so its policy is not about this schema
    """
    retain = MariaDBDatabaseSpec.model_validate(order.spec).effective_policy == RETAIN
    if had_children and (retain or is_edited):
        return SchemaDisposition.KEPT
    # The status proves nothing, but can prevent a drop: without a role there, the children may be an earlier order's.
    was_served = had_children and bool(order.status.get("roleName"))
    if claim is None:
        # A provisioned order without a claim was taken over from CobaltCore, so its schema has no ownership key.
        return SchemaDisposition.UNKEYED if was_served else SchemaDisposition.RELEASED
    if claim.holder != ref.workflow_id:
        return SchemaDisposition.RELEASED

    # Detect a schema that belongs to an earlier order with the same name, and that this order has never used.
    if not was_served and (claim.retained or (retain and claim.creator != order.uid)):
        return SchemaDisposition.KEPT
    if not claim.key:
        return SchemaDisposition.UNKEYED
    if retain:
        # The order never received a credential, so its schema has no data to retain.
        return SchemaDisposition.DROP_IF_EMPTY
    return SchemaDisposition.DROP


def decide_children(
    children: Sequence[ChildDeclaration],
    spec: MariaDBDatabaseSpec,
    marks: OwnershipMarks,
    plane: ControlPlane | None,
    observed: Observed,
    disposition: SchemaDisposition,
) -> RemovalDecision:
    """Removes these children as `decide_removal` does, but sets a Database's `cleanupPolicy` before deleting it."""
    decision = decide_removal(children, marks, plane, observed)
    policies = [
        write for database in own_databases(marks, observed) for write in _set_policy(spec, database, disposition)
    ]
    # Delete the ExternalSecret and the generator first. The Database may be on an unreachable cluster, and a failed
    # write skips all later writes.
    first_kinds = (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET)
    before = [write for write in decision.writes if write.kind in first_kinds]
    after = [write for write in decision.writes if write.kind not in first_kinds]
    return replace(decision, writes=(*before, *policies, *after))


def protect_schema_from_drop(marks: OwnershipMarks, observed: Observed) -> RemovalDecision:
    """Keeps the schema of a live order whose Database was deleted by hand, if mariadb-operator has not dropped it yet.

    The operator may get to it hours later, and would then drop whichever schema has the name.
    """
    writes = [
        patch(reference_to(database), {"spec": {"cleanupPolicy": manifests.SKIP}}, log="its schema is kept")
        for database in own_databases(marks, observed)
        if database.deleting and database.spec.get("cleanupPolicy") != manifests.SKIP
    ]
    return RemovalDecision(writes=tuple(writes))


def own_databases(marks: OwnershipMarks, observed: Observed) -> list[Child]:
    return [child for child in observed.of_kind(DATABASE) if marks.may_sweep(DATABASE, child.metadata)]


def _set_policy(spec: MariaDBDatabaseSpec, database: Child, disposition: SchemaDisposition) -> tuple[Write, ...]:
    wanted = manifests.cleanup_policy(spec) if disposition is SchemaDisposition.UNKEYED else manifests.SKIP
    if database.spec.get("cleanupPolicy") == wanted:
        return ()
    if database.deleting and wanted != manifests.SKIP:
        # Never switch a terminating Database to Delete: its schema may already be dropped, and the name may have been
        # reused.
        return ()
    return (patch(reference_to(database), {"spec": {"cleanupPolicy": wanted}}),)


# The following texts continue the sentence "Deletion waits for ...".


def describe_unrevoked(role: str) -> str:
    """Returns what a deletion waits for while OpenBao cannot drop the users of this role.

    The text omits OpenBao's error, because each change of the text would cause a status write.
    """
    return (
        f'OpenBao database role "{role}" to be removed. Its users cannot be dropped while MariaDB is unreachable, is'
        " read-only or denies access to OpenBao. See the worker log for the cause. If the MariaDB server is"
        f" permanently gone, run `bao lease revoke -force -prefix {creds_path(role)}`"
    )


def describe_missing_certificate(plane_namespace: str) -> str:
    return (
        f"cert-manager to issue Secret {plane_namespace}/{CLIENT}, which is required to drop the database users. After"
        " five minutes the deletion continues without it, and the users stay valid until their OpenBao leases expire"
    )


def describe_users_without_lease(db_users: users.DatabaseUsers) -> str:
    return (
        "database users to be locked manually, because OpenBao has no lease for them."
        f" {users.describe_lock(db_users.schema, db_users.delivered_user)}"
    )


def describe_awaited_servers(pods: Sequence[str], end: datetime) -> str:
    return (
        f"{', '.join(pods)} to confirm that the revoked users are gone and their connections are closed. A server"
        " cannot confirm while it is down or its replication lags, for example during a backup. The deletion continues"
        f" at {rfc3339(end)}, and connections to an unconfirmed server may then stay open"
    )


def describe_unverified_revocation(schema_name: str) -> str:
    return (
        f"MariaDB to confirm that no users issued for schema {schema_name!r} remain. OpenBao cannot query the server."
        " See the worker log for the cause. The platform team should delete the ControlPlane's MariaDB object only if"
        " the server and the schemas of all tenants are permanently gone"
    )


def describe_locked_schema(schema_name: str) -> str:
    """Names a schema that cannot be dropped because a session is using it."""
    return (
        f"schema {schema_name!r} to be dropped: a session is blocking the drop with an open transaction or a lock."
        " Stop the application that uses the schema, or have a database administrator close the session (SHOW"
        " PROCESSLIST, KILL). A prepared XA transaction has no session: find it with XA RECOVER, and roll it back with"
        " XA ROLLBACK"
    )


def describe_unready(server: Child) -> tuple[str, ...]:
    """Names the MariaDB if it reports that it is not Ready."""
    ready = find_condition(server.status.conditions, "Ready")
    if ready is None or ready.status == "True":
        return ()
    return (
        f"MariaDB {server.metadata.namespace}/{server.metadata.name} to be Ready ({ready.reason}: {ready.message}),"
        " because mariadb-operator finishes deleting a Database only while all replicas are healthy",
    )
