"""The replicated MariaDBs that the stack can run: a primary with a replica, and three Galera nodes.

C5C3_STACK_MARIADB gives one of them to the plane `cp`, and the instance remembers that. Tests start them for planes of
their own. Keystone always stays on the ordinary server. `parts.replicated` has the processes.
"""

from dataclasses import dataclass
from pathlib import Path

from deploy.local.files import write_secret
from deploy.local.part import PartError, Stack, external

PORT = "c5c3.io/local-port"
"""Annotation of a MariaDB object: the port of its Service on this machine, for mariadb-operator's stand-in."""


@dataclass(frozen=True)
class Topology:
    """`name` is the field of the MariaDB's spec. It also names the part and the port of the Service."""

    name: str
    size: int

    @property
    def servers(self) -> list[str]:
        """The names of the servers' parts and ports."""
        return [f"{self.name}-{number}" for number in range(self.size)]

    def folder(self, stack: Stack) -> Path:
        return stack.folder / self.name

    def primary(self, stack: Stack) -> str:
        record = self.folder(stack) / "primary"
        return record.read_text() if record.exists() else self.servers[0]

    def set_primary(self, stack: Stack, server: str) -> None:
        write_secret(self.folder(stack) / "primary", server.encode())

    def service_file(self, stack: Stack) -> Path:
        return self.folder(stack) / "service"

    def move_service(self, stack: Stack) -> None:
        """Sends new connections to the present primary."""
        write_secret(self.service_file(stack), str(stack.ports[self.primary(stack)]).encode())


REPLICATION = Topology("replication", 2)
GALERA = Topology("galera", 3)
_BY_NAME = {topology.name: topology for topology in (REPLICATION, GALERA)}


def of_plane(stack: Stack) -> Topology | None:
    """Returns the MariaDB of the plane `cp`, or None for the ordinary server."""
    if _record(stack).exists():
        return _BY_NAME[_record(stack).read_text()]
    return GALERA if stack.is_clustered else None


def service_port(stack: Stack, topology: Topology | None) -> int:
    return stack.ports[topology.name if topology else "mariadb"]


def port_of_plane(stack: Stack) -> int:
    return service_port(stack, of_plane(stack))


def remember(stack: Stack) -> None:
    """Records C5C3_STACK_MARIADB. An instance cannot change its MariaDB, because the databases would stay behind."""
    name = external("MARIADB")
    if name is None:
        return
    if name not in _BY_NAME:
        raise PartError(f"C5C3_STACK_MARIADB={name} is unknown: use {' or '.join(_BY_NAME)}")
    has_run = (stack.folder / "mariadb").exists()
    if has_run and of_plane(stack) != _BY_NAME[name]:
        raise PartError(
            f"the instance {stack.instance} has its databases on another MariaDB: add INSTANCE={name} for a second"
            f" stack, or start over with `make down ARGS=--forget INSTANCE={stack.instance}`"
        )
    write_secret(_record(stack), name.encode())


def _record(stack: Stack) -> Path:
    return stack.folder / "topology"
