"""Decides on the removal of a MariaDBDatabase's children and schema."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import (
    ChildDeclaration,
    ChildLocation,
    RemovalDecision,
    RetryingControllerPolicy,
    decide_removal,
)
from activities.api.kubernetes.kinds import DATABASE, EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET
from activities.api.kubernetes.meta import find_condition
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import CLIENT, creds_path
from activities.api.specs.mariadbdatabase import RETAIN, MariaDBDatabaseSpec
from activities.api.steps.decision import Observed, Write, patch, reference_to
from activities.api.steps.payloads import ObservedOrder
from activities.api.text.times import rfc3339
from activities.delivery.external_secrets import EXTERNAL_SECRETS
from activities.delivery.secret import DELIVERED_SECRET
from activities.kinds.mariadbdatabase import manifests, sql
from activities.kinds.mariadbdatabase.sql import SchemaKey

# -- children ----------------------------------------------------------------------------------------------------------
# Decides on the removal of a database's children, after its leases are revoked and its role is deleted.
#
# Children are deleted in the order of `CHILDREN`. A schema is dropped once, by the party that has checked its owner.
# mariadb-operator drops by name, possibly hours later, so the Database gets the policy `Skip` first. The product then
# drops the schema that has the order's key, and releases the claim with that key, so that it never drops again. Only a
# schema without a key, from CobaltCore, is left to mariadb-operator.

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


def describe_users_without_lease(db_users: sql.DatabaseUsers) -> str:
    return (
        "database users to be locked manually, because OpenBao has no lease for them."
        f" {sql.describe_lock(db_users.schema, db_users.delivered_user)}"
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


# -- the schema --------------------------------------------------------------------------------------------------------
# Decides whether the schema of a deleted MariaDBDatabase is dropped, and whether its name is released.
#
# `removal.decide_schema_disposition` says what the order's policy and claim permit. The teardown then calls
# `decide_schema_actions` before it deletes the order's Database, after that, and once more after a drop.


class SchemaProgress(Enum):
    """How far the teardown has got. The children are the Database and the VaultDynamicSecret."""

    NOT_STARTED = "the children are about to be deleted"
    CHILDREN_LEFT = "the children are being deleted"
    CHILDREN_GONE = "the children are gone"
    DROPPED = "the drop has finished, and the schema is gone or has another owner"
    NOT_DROPPED = "the drop has left the order's schema in place"


class SchemaAction(Enum):
    """An operation on the schema, or on the claim on its name."""

    CLAIM = "create a claim without a key, if only the Database reserves the name"
    DROP = "drop the schema, if the server confirms that it is the order's own"
    DROP_LOCKED_USERS = "drop the locked database users of a schema that mariadb-operator has dropped"
    KEEP_NAME = "let the claim outlast the order"
    RELEASE_NAME = "delete the claim"
    ADD_KEY = "add a key to the claim, so that the next order of this name adopts no foreign schema"


@dataclass(frozen=True, kw_only=True)
class SchemaState:
    """What the teardown knows about the schema.

    disposition             what the order's policy and claim permit
    are_connections_closed  False if a server of a replicated MariaDB has not confirmed the end of the order's access
    plane_is_gone           the ControlPlane no longer exists, so no later reconciliation follows
    has_unrevoked_users     the teardown has continued without revoking the database users
    """

    disposition: SchemaDisposition
    are_connections_closed: bool
    plane_is_gone: bool
    progress: SchemaProgress = SchemaProgress.NOT_STARTED
    has_unrevoked_users: bool = False

    @property
    def waits_for_children(self) -> bool:
        return self.progress is SchemaProgress.CHILDREN_LEFT and not self.plane_is_gone


def decide_schema_actions(state: SchemaState) -> tuple[SchemaAction, ...]:
    """Returns the operations that are due now, in the order in which they must run."""
    if state.progress is SchemaProgress.NOT_STARTED:
        return _before_deleting_children(state)
    if state.progress is SchemaProgress.NOT_DROPPED:
        return (SchemaAction.KEEP_NAME,)
    if state.progress is SchemaProgress.DROPPED:
        # Do not wait for the children, or a later attempt could drop a new schema of this name.
        return _release_unless_connected(state)
    if state.disposition.drops:
        # The drop follows the Database's deletion, because mariadb-operator recreates the schema of a live Database.
        return (SchemaAction.DROP,)
    if state.waits_for_children:
        # mariadb-operator may still drop the schema by its name, so the name stays claimed while the Database exists.
        return ()
    if state.disposition is SchemaDisposition.KEPT:
        return (SchemaAction.KEEP_NAME,)
    if state.disposition is SchemaDisposition.RELEASED:
        return _release_unless_connected(state)
    return _after_deleting_unkeyed_schema(state)


def _before_deleting_children(state: SchemaState) -> tuple[SchemaAction, ...]:
    """Claims a name that has to stay reserved, because so far only the Database may be reserving it."""
    if state.disposition is SchemaDisposition.KEPT:
        return (SchemaAction.CLAIM,)
    if state.disposition is SchemaDisposition.UNKEYED and not state.are_connections_closed:
        return (SchemaAction.CLAIM, SchemaAction.KEEP_NAME)
    return ()


def _release_unless_connected(state: SchemaState) -> tuple[SchemaAction, ...]:
    if not state.are_connections_closed:
        # A remaining connection could access the next schema of this name.
        return (SchemaAction.KEEP_NAME,)
    return (SchemaAction.RELEASE_NAME,)


def _after_deleting_unkeyed_schema(state: SchemaState) -> tuple[SchemaAction, ...]:
    # Add the key last, because an attempt that finds a key no longer leaves the drop to mariadb-operator.
    add_key = (SchemaAction.ADD_KEY,) if state.progress is SchemaProgress.CHILDREN_GONE else ()
    if state.has_unrevoked_users:
        # These users could access the next schema of this name.
        return (SchemaAction.KEEP_NAME, *add_key)
    if not state.are_connections_closed:
        # So could a remaining connection.
        return (SchemaAction.DROP_LOCKED_USERS, SchemaAction.KEEP_NAME, *add_key)
    return (SchemaAction.DROP_LOCKED_USERS, SchemaAction.RELEASE_NAME)
