"""Decides whether the schema of a deleted MariaDBDatabase is dropped, and whether its name is released.

`removal.decide_schema_disposition` says what the order's policy and claim permit. The teardown then calls
`decide_schema_actions` before it deletes the order's Database, after that, and once more after a drop.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from workflows.mariadbdatabase.removal import SchemaDisposition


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
