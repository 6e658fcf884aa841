"""The servers of a MariaDB with replication or Galera, and the words for one that has not confirmed an end of access.

The names are those that mariadb-operator gives to its pods and Services.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from typing import Any, NamedTuple

from workflows.api.openbao import ONBOARDING

MAY_STAY_OPEN = "Connections of the revoked logins may stay open"
"""Every remark on such connections begins with these words."""


class Server(NamedTuple):
    """One pod of the MariaDB with this name."""

    mariadb: str
    number: int

    @property
    def pod(self) -> str:
        return f"{self.mariadb}-{self.number}"

    def host(self, namespace: str) -> str:
        """Returns the pod's name in the headless Service. It resolves while the pod is not ready, too."""
        return f"{self.pod}.{self.mariadb}-internal.{namespace}.svc"


class Fault(Enum):
    """The reason why a server has not confirmed. Each value continues a sentence that names the servers."""

    NOT_SET_UP = f"where OpenBao has no connection until the platform team repeats {ONBOARDING}"
    UNANSWERED = "where OpenBao's statements have failed or got no answer, so the logins may still work there"
    REFUSED = "where OpenBao's user may not close connections"
    LAGS = "where the logins still work until the replication has caught up"


def is_replicated(spec: Mapping[str, Any]) -> bool:
    """True if the MariaDB with this spec has replication or Galera."""
    return any((spec.get(field) or {}).get("enabled") for field in ("replication", "galera"))


def servers_of(name: str, spec: Mapping[str, Any]) -> list[Server]:
    """Returns the servers of a replicated MariaDB. The list is empty for a single server, which its Service reaches."""
    if not is_replicated(spec):
        return []
    return [Server(name, number) for number in range(spec.get("replicas", 1))]


def describe_unconfirmed(faults: Mapping[Server, Fault]) -> str:
    """Returns the remark that names these servers. It is empty without faults."""
    places = []
    for fault in Fault:
        if pods := [server.pod for server in sorted(faults) if faults[server] is fault]:
            places.append(f"on {', '.join(pods)}, {fault.value}")
    if not places:
        return ""
    return (
        f"{MAY_STAY_OPEN} {', and '.join(places)}. Once that is mended, the next `rotate --now`, `revoke` or deletion"
        " closes them. Until then, only the database's administrator can (SHOW PROCESSLIST, KILL)."
    )
