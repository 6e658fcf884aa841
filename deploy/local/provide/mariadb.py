"""Provides MariaDB's server and clients: the machine's own, or else Debian's packages, unpacked without root."""

import os
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from deploy.local.part import PartError
from deploy.local.provide import debian

CLIENTS = ("mariadb", "mariadb-dump")
_PACKAGES = ("mariadb-server", "mariadb-server-core", "mariadb-client-core", "mariadb-common")
_PROGRAMS = ("usr/sbin/mariadbd", "usr/bin/my_print_defaults", "usr/bin/resolveip")
_CLIENT_PACKAGES = ("mariadb-client", "mariadb-client-core")
_GALERA = "usr/lib/galera/libgalera_smm.so"
_SERVERS_FOLDERS = ("/usr/sbin", "/usr/local/sbin", "/usr/libexec")
_REMEDY = "install MariaDB's server and client (10.11 or newer), so that mariadbd is on the PATH"


@dataclass(frozen=True)
class Installation:
    """A folder such as /usr, and the variables that its programs need."""

    prefix: Path
    variables: dict[str, str] = field(default_factory=dict)

    def program(self, name: str) -> Path:
        """Returns the program's path, which differs between distributions."""
        candidates = [self.prefix / folder / name for folder in ("bin", "sbin", "libexec", "scripts")]
        return next(filter(Path.exists, candidates), candidates[0])


def server(home: Path) -> Installation:
    return _on_the_machine() or _unpacked(home, "mariadb")


def clients(home: Path) -> Installation:
    return _on_the_machine() or _unpacked(home, "mariadb-client")


def is_missing(home: Path) -> bool:
    return not (server(home).prefix.exists() and clients(home).prefix.exists())


def check(home: Path) -> None:
    """Raises PartError if MariaDB cannot be provided."""
    if is_missing(home) and not debian.is_available():
        raise PartError(f"this machine has no MariaDB, and no apt to fetch it: {_REMEDY}")


async def provide(home: Path) -> None:
    if is_missing(home):
        await debian.unpack(home, "mariadb", _PACKAGES, _PROGRAMS, _REMEDY)
        programs = tuple(f"usr/bin/{name}" for name in CLIENTS)
        await debian.unpack(home, "mariadb-client", _CLIENT_PACKAGES, programs, _REMEDY)


async def provide_galera(home: Path) -> Path:
    """Returns the path of Galera's library."""
    for library in server(home).prefix.glob("lib*/galera*/libgalera_smm.so"):
        return library
    root = await debian.unpack(home, "galera", ("galera-4",), (_GALERA,), "install Galera 4 alongside MariaDB")
    return root / _GALERA


def _on_the_machine() -> Installation | None:
    search = os.pathsep.join([*os.get_exec_path(), *_SERVERS_FOLDERS])
    if found := shutil.which("mariadbd", path=search):
        return Installation(Path(found).resolve().parents[1])
    return None


def _unpacked(home: Path, name: str) -> Installation:
    root = debian.path(home, name)
    return Installation(root / "usr", debian.variables(root))
