"""Describes the servers of a replicated MariaDB that have not confirmed a revocation."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum

from workflows.api.openbao import ONBOARDING
from workflows.delivery.mariadb import Server

MAY_STAY_OPEN = "Connections of the revoked logins may stay open"
"""Every remark on such connections begins with these words."""


class ServerFault(Enum):
    """The reason why a server has not confirmed. Each value continues a sentence that names the servers."""

    NOT_SET_UP = f"where OpenBao has no connection configured until the platform team reruns {ONBOARDING}"
    UNANSWERED = "where OpenBao's statements failed or timed out, so the credentials may still work there"
    REFUSED = "where OpenBao's user lacks permission to close connections"
    LAGS = "where the credentials still work until replication has caught up"

    @property
    def may_pass(self) -> bool:
        """True if the fault usually passes without an administrator, so that a deletion waits for it."""
        return self in (ServerFault.UNANSWERED, ServerFault.LAGS)


def describe_unconfirmed(faults: Mapping[Server, ServerFault]) -> str:
    """Returns the remark that names these servers. It is empty without faults."""
    places = []
    for fault in ServerFault:
        if pods := [server.pod for server in sorted(faults) if faults[server] is fault]:
            places.append(f"on {', '.join(pods)}, {fault.value}")
    if not places:
        return ""
    return (
        f"{MAY_STAY_OPEN} {', and '.join(places)}. Once that is fixed, repeat the `rotate --now` or `revoke` command"
        " to close the connections. Until then, only the database administrator can close them (SHOW PROCESSLIST,"
        " KILL)."
    )
