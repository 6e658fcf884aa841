"""The names and addresses that mariadb-operator gives to the pods and Services of a MariaDB."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from activities.api.kubernetes.address import Address

PORT = 3306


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


def is_replicated(spec: Mapping[str, Any]) -> bool:
    """True if the MariaDB with this spec has replication or Galera."""
    return any((spec.get(field) or {}).get("enabled") for field in ("replication", "galera"))


def servers_of(name: str, spec: Mapping[str, Any]) -> list[Server]:
    """Returns the servers of a replicated MariaDB. The list is empty for a single server, which its Service reaches."""
    if not is_replicated(spec):
        return []
    return [Server(name, number) for number in range(spec.get("replicas", 1))]


def service(name: str, namespace: str, spec: Mapping[str, Any]) -> Address:
    """Returns the address of the MariaDB's Service that accepts writes. `spec` is the MariaDB's."""
    if is_replicated(spec):
        # Use the primary's Service, because the default Service also routes to read-only replicas.
        name = f"{name}-primary"
    return Address(host=f"{name}.{namespace}.svc", port=spec.get("port") or PORT)
