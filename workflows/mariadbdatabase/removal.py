"""Decides on the removal of a database's children, after its leases are revoked and its role is deleted.

Children are deleted in the order of `KINDS`. The Database gets the current policy first, because mariadb-operator drops
or keeps the schema by the policy at the time of deletion.
"""

from __future__ import annotations

from enum import Enum

from workflows.api.controlplane import ControlPlane
from workflows.api.korc import KorcObject
from workflows.api.mariadbdatabase import MariaDBDatabaseSpec
from workflows.api.meta import find
from workflows.mariadbdatabase import manifests
from workflows.reconcile.child import Seen
from workflows.reconcile.ownership import Marks
from workflows.reconcile.removal import Removing, decide_removal
from workflows.reconcile.verdict import Act, Write

GENERATOR = "VaultDynamicSecret"
BESIDE_THE_PLANE = ("ExternalSecret", GENERATOR)
DATABASE = "Database"
DELIVERED = "Secret"
KINDS = (*BESIDE_THE_PLANE, DATABASE, DELIVERED)


class Schema(Enum):
    """The owner of a deleted order's schema, according to the server."""

    ITS_OWN = "the order's policy decides"
    ANOTHERS = "it stays"
    UNKNOWN = "it stays, and stays claimed"


def decide_teardown(
    spec: MariaDBDatabaseSpec,
    marks: Marks,
    plane: ControlPlane | None,
    seen: Seen,
    kinds: tuple[str, ...] = KINDS,
    schema: Schema | None = Schema.ITS_OWN,
) -> Removing:
    """The remaining children of these kinds, and the writes that remove them.

    schema  None if the server was not queried; a Database's policy is not changed to Delete then
    """
    removing = decide_removal(kinds, marks, plane, seen)
    policies = [
        write
        for name, child in seen.children.items()
        if DATABASE in kinds and name.startswith(f"{DATABASE}/") and marks.sweeps(DATABASE, child.metadata)
        for write in _policy(spec, child, schema)
    ]
    before = [write for write in removing.do if write.kind in BESIDE_THE_PLANE]
    after = [write for write in removing.do if write.kind not in BESIDE_THE_PLANE]
    return removing.model_copy(update={"do": (*before, *policies, *after)})


def unready_server(server: KorcObject | None) -> tuple[str, ...]:
    """The MariaDB as something that a deletion waits for, if it is not Ready."""
    ready = find(server.status.conditions, "Ready") if server else None
    if server is None or ready is None or ready.status == "True":
        return ()
    return (
        f"MariaDB {server.metadata.namespace}/{server.metadata.name} to be Ready ({ready.reason}: {ready.message}),"
        " because mariadb-operator releases a Database only while all replicas are healthy",
    )


def _policy(spec: MariaDBDatabaseSpec, child: KorcObject, schema: Schema | None) -> tuple[Write, ...]:
    wanted, meta = manifests.cleanup(spec), child.metadata
    if schema in (Schema.ANOTHERS, Schema.UNKNOWN):
        wanted = manifests.SKIP
    if child.spec.get("cleanupPolicy") == wanted or (schema is None and wanted != manifests.SKIP):
        return ()
    body = {"spec": {"cleanupPolicy": wanted}}
    return (Write(act=Act.PATCH, kind=DATABASE, namespace=meta.namespace, name=meta.name, body=body),)
