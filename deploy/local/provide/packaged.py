"""Provides the servers that only a clustered stack needs: the machine's own, or else Debian's, unpacked."""

import shutil
from dataclasses import dataclass
from pathlib import Path

from deploy.local.provide import debian


@dataclass(frozen=True)
class Packaged:
    """A server from apt.

    packages  names, or apt's patterns where a name has the release's version
    files     the programs in the packages, the server first. They may have wildcards
    """

    name: str
    packages: tuple[str, ...]
    files: tuple[str, ...]

    def is_missing(self, home: Path) -> bool:
        return self._on_the_machine() is None and not debian.path(home, self.name).exists()

    async def provide(self, home: Path) -> None:
        if self.is_missing(home):
            remedy = f"install {self.name}, so that {Path(self.files[0]).name} is on the PATH"
            await debian.unpack(home, self.name, self.packages, self.files, remedy)

    def program(self, home: Path) -> Path:
        return self._on_the_machine() or max(debian.path(home, self.name).glob(self.files[0]))

    def variables(self, home: Path) -> dict[str, str]:
        return {} if self._on_the_machine() else debian.variables(debian.path(home, self.name))

    def _on_the_machine(self) -> Path | None:
        found = shutil.which(Path(self.files[0]).name)
        return Path(found).resolve() if found else None


HAPROXY = Packaged("haproxy", ("haproxy",), ("usr/sbin/haproxy",))
MEMCACHED = Packaged("memcached", ("memcached",), ("usr/bin/memcached",))
POSTGRESQL = Packaged(
    "postgresql",
    ("?name(^postgresql-[0-9]+$)", "?name(^postgresql-client-[0-9]+$)"),
    ("usr/lib/postgresql/*/bin/postgres", "usr/lib/postgresql/*/bin/psql"),
)
ALL = (HAPROXY, MEMCACHED, POSTGRESQL)
