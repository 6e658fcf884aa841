"""The first step of `make demo`, `make up` and `make test`: lists the missing programs, and fetches the quick ones.

The builds take minutes. Each source is used once before them, so that an unreachable one is reported in seconds.
"""

import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from sysconfig import get_python_version

import psutil

from deploy.local import interpreter, stack
from deploy.local.part import PartError, Stack, full_disk, home
from deploy.local.parts import is_left_out
from deploy.local.parts.rabbitmq import has_broker
from deploy.local.provide import debian, golang, mariadb, packaged, programs, published, rabbitmq, venvs
from deploy.local.provide.given_korc import given_korc
from deploy.local.show import Shown

GB = 1000**3
# docs/measured.md has the measurements behind these three.
MEMORY = 4 * GB
DISK_WITHOUT_BUILDS = 2 * GB
DISK_PER_PACKAGE = 1_500_000
_PYPI = "PyPI"
_VENVS = {"keystone": "keystone", "openstack": "external-plane", "placement": "standin-kubelet"}
"""Each environment, and the part that uses it."""


@dataclass
class Missing:
    """The work of a first run.

    downloads  the programs' names, by their source
    builds     the Go programs to build
    quick      the downloads that come before the builds
    """

    downloads: dict[str, list[str]] = field(default_factory=dict)
    builds: list[str] = field(default_factory=list)
    quick: dict[str, Callable[[], Awaitable[object]]] = field(default_factory=dict)

    def add(self, source: str, name: str, fetch: Callable[[], Awaitable[object]] | None = None) -> None:
        self.downloads.setdefault(source, []).append(name)
        if fetch:
            self.quick[name] = fetch

    @property
    def packages(self) -> int:
        return sum(programs.PROGRAMS[name].packages for name in self.builds)

    @property
    def disk(self) -> int:
        return DISK_WITHOUT_BUILDS + self.packages * DISK_PER_PACKAGE


async def run(progress: Shown, here: Stack | None = None) -> None:
    """Raises PartError with a remedy. `here` is the instance to start, which may remember a K-ORC."""
    if (running := get_python_version()) != interpreter.VERSION:
        raise PartError(
            f"the stack's Keystone needs Python {interpreter.VERSION}, and .venv has {running}: put "
            f"python{interpreter.VERSION} on the PATH, run `make clean`, and run this again"
        )
    base = home()
    stack.make_folder(base)
    if not is_left_out("mariadb"):
        mariadb.check(base)
    if korc := given_korc(here):
        progress.note(f"K-ORC is {korc.program}.")
    if not has_broker(base):
        progress.note(rabbitmq.SKIPPED)

    missing = await _missing(base, here)
    if not missing.downloads and not missing.builds:
        return
    progress.note(_announcement(base, missing))
    _check_disk(base, missing)
    if (free := psutil.virtual_memory().available) < MEMORY:
        progress.note(f"warning: only {free / GB:.1f} GB of memory are free. Close other programs, or add swap.")
    await stack.provide(missing.quick, progress, "fetched")


async def _missing(base: Path, here: Stack | None) -> Missing:
    missing = Missing()
    for name, part in _VENVS.items():
        if not is_left_out(part) and not venvs.is_complete(base, name):
            missing.add(_PYPI, name, partial(venvs.provide, base, name))
    if not is_left_out("mariadb") and mariadb.is_missing(base):
        missing.add(debian.SOURCE, "mariadb", partial(mariadb.provide, base))
    if has_broker(base) and (source := rabbitmq.source(base)):
        missing.add(source, "rabbitmq", partial(rabbitmq.provide, base))
    if here and here.is_clustered:
        for server in packaged.ALL:
            if server.is_missing(base):
                missing.add(debian.SOURCE, server.name, partial(server.provide, base))

    for name in stack.missing_programs(here):
        program = programs.PROGRAMS[name]
        if await programs.on_the_machine(program):
            continue
        if program.published and published.tool():
            missing.add(published.SOURCE, name)
        else:
            missing.builds.append(name)
    if missing.builds:
        if not await golang.find(base):
            missing.add(published.SOURCE if published.tool() else _PYPI, "go")
        missing.quick["K-ORC Go module"] = partial(programs.module_folder, base, "operators", programs.KORC)
    return missing


def _check_disk(base: Path, missing: Missing) -> None:
    """The builds fill Go's caches, which may be on another disk than the home."""
    cache = Path(os.environ.get("GOCACHE") or Path.home()).absolute()
    cache = next(folder for folder in (cache, *cache.parents) if folder.exists())
    if cache.stat().st_dev == base.stat().st_dev:
        cause = full_disk(base, missing.disk, "C5C3_STACK_HOME, GOCACHE and GOMODCACHE")
    else:
        for_builds = missing.disk - DISK_WITHOUT_BUILDS
        cause = full_disk(base, DISK_WITHOUT_BUILDS) or full_disk(cache, for_builds, "GOCACHE and GOMODCACHE")
    if cause:
        raise PartError(cause)


def _announcement(base: Path, missing: Missing) -> str:
    lines = [f"These components are fetched or built once, and cached in {base}:", ""]
    for source, names in missing.downloads.items():
        lines.append(f"  from {source + ':':14}{', '.join(names)}")
    if missing.builds:
        lines.append(f"  built with Go:     {', '.join(missing.builds)}")
    fast = max(1, round(missing.packages * programs.USUAL_PACE / 60))
    slow = 1 + max(1, round(missing.packages * programs.SLOW_PACE / 60))
    needs = f"{missing.disk / GB:.0f} GB of disk and {MEMORY // GB} GB of memory"
    lines += [
        "",
        f"That takes {fast} to {slow} min on two cores, depending on their speed.",
        f"It needs up to {needs}.",
    ]
    if "kube-apiserver" in missing.builds and published.is_supported():
        lines.append("With micromamba or conda on the PATH, kube-apiserver is fetched, which halves the time.")
    return "\n".join([*lines, ""])
