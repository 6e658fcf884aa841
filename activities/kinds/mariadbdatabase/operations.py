"""The operations that a MariaDBDatabase records in its journal (`activities.step.journal`)."""

from enum import StrEnum


class Operation(StrEnum):
    """The values are keys in stored journals, so they never change."""

    # The stages of a teardown, and `rotate --now`
    REVOKE = "revoke"
    CONFIRM_REVOCATION = "users ended"
    REVOKE_AGAIN = "revoke again"
    CONFIRM_ON_SERVERS = "ask the servers"
    DROP = "DROP"
    DROP_IF_EMPTY = "DROP_IF_EMPTY"
    DROP_LOCKED_USERS = "drop the definers"
    REVOKE_ALL = "revoke all"

    # Their parts
    REVOKE_ROLE = "revoke the role"
    DELETE_ROLE = "delete the role"
    CLOSE_BEFORE = "close first"
    CLOSE_AFTER = "close afterwards"
    CHECK = "check"
    REVOKE_LATE_LEASE = "revoke a late lease"
    LOCK = "lock"
    CHECK_AGAIN = "check again"
    CLOSE = "close"
    CLOSE_LEFTOVERS = "close leftovers"
    DROP_SCHEMA = "drop"
    CHECK_OWNER = "check the owner"
    DROP_RECREATED_SCHEMA = "drop if empty"
    CLEAN_UP = "free the name"
