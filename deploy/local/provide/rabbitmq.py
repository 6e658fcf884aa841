"""Provides RabbitMQ with its Erlang: from conda-forge, or else the machine's own, or else from Debian's packages.

A conda prefix contains its own path, so it is created where it stays, and a marker shows that it is whole.
"""

import asyncio
import hashlib
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from deploy.local.commands import run
from deploy.local.files import alone
from deploy.local.part import say
from deploy.local.provide import debian, published

PACKAGES = ("rabbitmq-server=4.2.5=ha770c72_1", "erlang=27.3.4=pl5321h2aae35d_0")
_ERLANG = "asn1 base crypto eldap inets mnesia os-mon parsetools public-key runtime-tools ssl syntax-tools tools xmerl"
_DEBIANS_PACKAGES = ("rabbitmq-server", *(f"erlang-{name}" for name in _ERLANG.split()))
_DEBIANS_PROGRAMS = ("usr/lib/erlang/erts-*/bin/beam.smp", "usr/lib/erlang/erts-*/bin/epmd")
_MACHINES_SCRIPTS = Path("/usr/lib/rabbitmq/bin")
_WITHOUT = "skip vhosts with C5C3_STACK_WITHOUT=epmd,rabbitmq,topology-operator"
SKIPPED = (
    "Vhosts are skipped, because the stack has no RabbitMQ. It needs micromamba or apt on the PATH, and"
    " C5C3_STACK_WITHOUT must not list it."
)


@dataclass(frozen=True)
class Installation:
    """The folders with RabbitMQ's scripts and with Erlang's programs, and the variables that they need."""

    scripts: Path
    erlang: Path
    variables: dict[str, str] = field(default_factory=dict)


def is_obtainable(home: Path) -> bool:
    return installation(home).scripts.exists() or bool(source(home))


def is_pinned(home: Path) -> bool:
    """True if the home has conda-forge's version."""
    return (_prefix(home) / "complete").exists()


def source(home: Path) -> str:
    """Returns the source from which `provide` would fetch, or an empty string."""
    if is_pinned(home):
        return ""
    if published.tool():
        return published.SOURCE
    if debian.is_available() and not installation(home).scripts.exists():
        return debian.SOURCE
    return ""


def installation(home: Path) -> Installation:
    if is_pinned(home):
        return Installation(_prefix(home) / "lib" / "rabbitmq" / "sbin", _prefix(home) / "bin")
    if (epmd := shutil.which("epmd")) and (_MACHINES_SCRIPTS / "rabbitmq-server").exists():
        return Installation(_MACHINES_SCRIPTS, Path(epmd).parent)
    root = debian.path(home, "rabbitmq")
    variables = {"ERL_ROOTDIR": str(root / "usr/lib/erlang"), **debian.variables(root)}
    return Installation(root / "usr/lib/rabbitmq/bin", root / "usr/bin", variables)


async def provide(home: Path) -> None:
    async with alone(home / "programs" / "rabbitmq.lock"):
        match source(home):
            case published.SOURCE:
                await _from_conda_forge(home)
            case debian.SOURCE:
                await debian.unpack(home, "rabbitmq", _DEBIANS_PACKAGES, _DEBIANS_PROGRAMS, _WITHOUT, _relocate)


def _relocate(root: Path) -> None:
    """Debian's `erl` ignores ERL_ROOTDIR."""
    script = root / "usr/lib/erlang/bin/erl"
    script.write_text(script.read_text().replace("ROOTDIR=/usr/lib/erlang", 'ROOTDIR="$ERL_ROOTDIR"'))


async def _from_conda_forge(home: Path) -> None:
    say("fetching RabbitMQ from conda-forge")
    prefix = _prefix(home)
    downloads = home / "conda-rabbitmq"
    await asyncio.to_thread(shutil.rmtree, prefix, ignore_errors=True)
    await run(
        *(str(published.tool()), "create", "--yes", "--quiet", "--prefix", prefix),
        *("--override-channels", "--channel", "conda-forge", *PACKAGES),
        env={"CONDA_PKGS_DIRS": str(downloads)},
        remedy=f"check that conda-forge can be reached, or {_WITHOUT}",
    )
    (prefix / "complete").touch()
    await asyncio.to_thread(shutil.rmtree, downloads, ignore_errors=True)


def _prefix(home: Path) -> Path:
    return home / "programs" / f"rabbitmq-{hashlib.sha256(repr(PACKAGES).encode()).hexdigest()[:12]}"
