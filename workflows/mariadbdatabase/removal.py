"""Decides on the removal of a database's children, after its leases are revoked and its role is deleted.

Children are deleted in the order of `CHILDREN`. A schema is dropped once, by the party that has checked its owner.
mariadb-operator drops by name, possibly hours later, so the Database gets the policy `Skip` first. The product then
drops the schema that has the order's key, and releases the claim with that key, so that it never drops again. Only a
schema without a key, from CobaltCore, is left to mariadb-operator.
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import DATABASE, EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET
from workflows.api.meta import Model, find
from workflows.api.orders.mariadbdatabase import RETAIN, MariaDBDatabaseSpec
from workflows.children.controller import Retrying
from workflows.children.declared import Beside, Children
from workflows.children.removal import Removing, decide_removal
from workflows.delivery.removal import EXTERNAL_SECRETS
from workflows.delivery.secret import DELIVERED_SECRET
from workflows.mariadbdatabase import manifests
from workflows.reconcile.decision import Write, patch
from workflows.reconcile.observed import Seen, reference_to
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks
from workflows.reconcile.payloads import OrderSeen

FETCHES = Children(EXTERNAL_SECRET, controller=EXTERNAL_SECRETS)
GENERATORS = Children(VAULT_DYNAMIC_SECRET, controller=EXTERNAL_SECRETS)
DATABASES = Children(DATABASE, Beside.KEYSTONE, controller=Retrying("mariadb-operator"))
CHILDREN = (FETCHES, GENERATORS, DATABASES, DELIVERED_SECRET)


class Schema(Enum):
    """What becomes of a deleted order's schema and of its claim."""

    KEPT = "it stays, and stays claimed"
    RELEASED = "it is gone or foreign, and the order's claim is released"
    DROP = "it is dropped if it has the order's key"
    DROP_IF_EMPTY = "it is dropped if it has the order's key and no tables"
    UNKEYED = "mariadb-operator applies the order's policy"


class Claim(Model):
    """The Lease that claims a schema's name.

    key       the schema's comment on the server: the uid of the order that made the claim. Older claims have none
    retained  a deleted order has left it behind on purpose
    """

    holder: str
    key: str = ""
    retained: bool = False


def decide_schema(ref: OrderRef, order: OrderSeen, claim: Claim | None) -> Schema:
    """An order without a role never had a credential, so even Retain does not keep its empty schema.

    Such an order has not taken over an earlier order's schema either, and leaves that order's claim as it is.
    """
    retains = MariaDBDatabaseSpec.model_validate(order.spec).effective_policy == RETAIN
    served = bool(order.status.get("roleName"))
    if retains and served:
        return Schema.KEPT
    if claim is None:
        return Schema.UNKEYED if served else Schema.RELEASED
    if claim.holder != ref.workflow_id:
        return Schema.RELEASED
    if not served and claim.key != order.uid and (retains or claim.retained):
        return Schema.KEPT
    if not claim.key:
        return Schema.UNKEYED
    return Schema.DROP_IF_EMPTY if retains else Schema.DROP


def decide_teardown(
    spec: MariaDBDatabaseSpec,
    marks: Marks,
    plane: ControlPlane | None,
    seen: Seen,
    children: tuple[Children, ...] = CHILDREN,
    schema: Schema = Schema.UNKEYED,
) -> Removing:
    """The remaining ones of these children, and the writes that remove them. A Database's policy is set first."""
    removing = decide_removal(children, marks, plane, seen)
    fetching = (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET)
    writes = [write for write in removing.writes if write.kind in fetching]
    for database in own_databases(marks, seen) if DATABASES in children else ():
        writes += _policy(spec, database, schema)
    writes += [write for write in removing.writes if write.kind not in fetching]
    return replace(removing, writes=tuple(writes))


def own_databases(marks: Marks, seen: Seen) -> list[Child]:
    return [child for child in seen.of_kind(DATABASE) if marks.sweeps(DATABASE, child.metadata)]


def held_schema(name: str) -> str:
    """A session as something that a deletion waits for."""
    return (
        f"schema {name!r} to be dropped: a session holds it with an open transaction or a lock. Stop the program that"
        " uses the schema, or have a database administrator end the session (SHOW PROCESSLIST, KILL)"
    )


def unready_server(server: Child | None) -> tuple[str, ...]:
    """The MariaDB as something that a deletion waits for, if it is not Ready."""
    ready = find(server.status.conditions, "Ready") if server else None
    if server is None or ready is None or ready.status == "True":
        return ()
    return (
        f"MariaDB {server.metadata.namespace}/{server.metadata.name} to be Ready ({ready.reason}: {ready.message}),"
        " because mariadb-operator releases a Database only while all replicas are healthy",
    )


def _policy(spec: MariaDBDatabaseSpec, child: Child, schema: Schema) -> tuple[Write, ...]:
    """A deleted Database never returns to `Delete`, because its schema may have been dropped already."""
    wanted = manifests.cleanup(spec) if schema is Schema.UNKEYED else manifests.SKIP
    if child.spec.get("cleanupPolicy") == wanted or (child.deleting and wanted != manifests.SKIP):
        return ()
    return (patch(reference_to(child), {"spec": {"cleanupPolicy": wanted}}),)
