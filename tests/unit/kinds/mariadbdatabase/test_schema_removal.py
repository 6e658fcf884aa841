"""Whether a deleted order's schema is dropped and its name is released, for every combination of the conditions."""

from itertools import product

import pytest

from activities.kinds.mariadbdatabase.removal import (
    SchemaAction,
    SchemaDisposition,
    SchemaProgress,
    SchemaState,
    decide_schema_actions,
)

# A cell lists the values to which its row applies, and `*` stands for all values.
TABLE = """
disposition          progress                     closed  users  no plane  actions
KEPT                 NOT_STARTED                  *       *      *         CLAIM
KEPT                 CHILDREN_LEFT                *       *      False
KEPT                 CHILDREN_LEFT                *       *      True      KEEP_NAME
KEPT                 CHILDREN_GONE                *       *      *         KEEP_NAME
RELEASED             NOT_STARTED                  *       *      *
RELEASED             CHILDREN_LEFT                *       *      False
RELEASED             CHILDREN_LEFT                True    *      True      RELEASE_NAME
RELEASED             CHILDREN_LEFT                False   *      True      KEEP_NAME
RELEASED             CHILDREN_GONE                True    *      *         RELEASE_NAME
RELEASED             CHILDREN_GONE                False   *      *         KEEP_NAME
DROP,DROP_IF_EMPTY   NOT_STARTED                  *       *      *
DROP,DROP_IF_EMPTY   CHILDREN_LEFT,CHILDREN_GONE  *       *      *         DROP
*                    DROPPED                      True    *      *         RELEASE_NAME
*                    DROPPED                      False   *      *         KEEP_NAME
*                    NOT_DROPPED                  *       *      *         KEEP_NAME
UNKEYED              NOT_STARTED                  True    *      *
UNKEYED              NOT_STARTED                  False   *      *         CLAIM KEEP_NAME
UNKEYED              CHILDREN_LEFT                *       *      False
UNKEYED              CHILDREN_LEFT                True    False  True      DROP_LOCKED_USERS RELEASE_NAME
UNKEYED              CHILDREN_LEFT                False   False  True      DROP_LOCKED_USERS KEEP_NAME
UNKEYED              CHILDREN_LEFT                *       True   True      KEEP_NAME
UNKEYED              CHILDREN_GONE                True    False  *         DROP_LOCKED_USERS RELEASE_NAME
UNKEYED              CHILDREN_GONE                False   False  *         DROP_LOCKED_USERS KEEP_NAME ADD_KEY
UNKEYED              CHILDREN_GONE                *       True   *         KEEP_NAME ADD_KEY
"""
ROWS = [line.split() for line in TABLE.strip().splitlines()[1:]]
FLAGS = (True, False)
STATES = {
    (disposition.name, progress.name, str(closed), str(users), str(no_plane)): SchemaState(
        disposition=disposition,
        progress=progress,
        are_connections_closed=closed,
        has_unrevoked_users=users,
        plane_is_gone=no_plane,
    )
    for disposition, progress, closed, users, no_plane in product(SchemaDisposition, SchemaProgress, *[FLAGS] * 3)
}


def applies(row: list[str], values: tuple[str, ...]) -> bool:
    return all(cell == "*" or value in cell.split(",") for cell, value in zip(row, values, strict=False))


@pytest.mark.parametrize("values", STATES, ids="-".join)
def test_each_state_has_the_actions_of_exactly_one_row(values: tuple[str, ...]) -> None:
    (row,) = (row for row in ROWS if applies(row, values))
    assert [action.name for action in decide_schema_actions(STATES[values])] == row[len(values) :]


def test_only_a_disposition_that_permits_it_drops_the_schema() -> None:
    dropping = {state.disposition for state in STATES.values() if SchemaAction.DROP in decide_schema_actions(state)}
    assert dropping == {SchemaDisposition.DROP, SchemaDisposition.DROP_IF_EMPTY}


def test_name_is_never_released_while_connections_may_be_open() -> None:
    for state in STATES.values():
        assert state.are_connections_closed or SchemaAction.RELEASE_NAME not in decide_schema_actions(state)
