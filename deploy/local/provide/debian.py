"""Debian packages without root: downloads them with apt's own trust and unpacks them under `<home>/debian`.

Unpacking is atomic: the folder is renamed into place when it is complete.
"""

import contextlib
import os
import re
import shutil
from collections.abc import Callable
from pathlib import Path

from deploy.local.commands import run
from deploy.local.files import alone
from deploy.local.part import PartError, say

SOURCE = "apt"


def is_available() -> bool:
    return all(map(shutil.which, ("apt-get", "dpkg-deb")))


def path(home: Path, name: str) -> Path:
    return home / "debian" / name


async def unpack(
    home: Path,
    name: str,
    packages: tuple[str, ...],
    programs: tuple[str, ...],
    remedy: str,
    relocate: Callable[[Path], None] | None = None,
) -> Path:
    """Unpacks `packages`, and every library that `programs` in them miss.

    programs  paths in the packages, which may have wildcards
    relocate  edits the unpacked files that contain absolute paths
    """
    root = path(home, name)
    if root.exists():
        return root
    if not is_available():
        raise PartError(f"this machine has no apt, so {name} cannot be fetched; {remedy}")
    # All packages share one lock, because apt refuses two updates of its lists at a time.
    async with alone(home / "debian" / ".lock"):
        if root.exists():
            return root
        say(f"fetching {name} with apt")
        scratch = home / "debian" / f".{name}.new"
        shutil.rmtree(scratch, ignore_errors=True)
        (scratch / "debs").mkdir(parents=True)
        await _add(home, scratch, [packages], remedy)
        for _ in range(3):  # a library may need another one
            missing = await _missing(scratch, programs, remedy)
            if not missing:
                break
            for library in sorted(missing):
                await _add(home, scratch, [(package,) for package in _candidates(library)], remedy)
        else:
            raise PartError(f"{name} is still missing {', '.join(sorted(missing))}; {remedy}")
        shutil.rmtree(scratch / "debs")
        if relocate:
            relocate(scratch)
        scratch.rename(root)
    return root


def variables(root: Path) -> dict[str, str]:
    """Returns the variables with which the programs under `root` find their unpacked libraries."""
    folders = {str(file.parent) for file in root.glob("**/lib*.so.*") if "plugin" not in file.parts}
    return {"LD_LIBRARY_PATH": os.pathsep.join(sorted(folders))} if folders else {}


async def _add(home: Path, scratch: Path, choices: list[tuple[str, ...]], remedy: str) -> None:
    """Unpacks the first of these sets of packages that apt has."""
    debs = scratch / "debs"
    try:
        await _download(debs, (), choices, remedy)
    except PartError:
        await _download_with_own_lists(home, debs, choices, f"check the network and apt's sources, or {remedy}")
    for deb in debs.glob("*.deb"):
        await run("dpkg-deb", "-x", deb, scratch, remedy=remedy)
        deb.unlink()


async def _download_with_own_lists(home: Path, debs: Path, choices: list[tuple[str, ...]], remedy: str) -> None:
    options = _own_lists(home)
    with contextlib.suppress(PartError):  # the lists are empty at first, and outdated later
        await _download(debs, options, choices, remedy)
        return
    failed_update = None
    try:
        await run("apt-get", *options, "-o", "APT::Update::Error-Mode=any", "-qq", "update", remedy=remedy)
    except PartError as error:
        failed_update = error  # the other sources may still have the packages
    try:
        await _download(debs, options, choices, remedy)
    except PartError as error:
        raise failed_update or error from None


async def _download(debs: Path, options: tuple[str, ...], choices: list[tuple[str, ...]], remedy: str) -> None:
    for packages in choices:
        try:
            await run("apt-get", *options, "-qq", "download", *packages, cwd=debs, remedy=remedy)
            return
        except PartError:
            if packages == choices[-1]:
                raise


def _own_lists(home: Path) -> tuple[str, ...]:
    """Options that give apt private package lists, for non-root users and for empty or outdated system lists."""
    state = home / "debian" / ".apt"
    (state / "lists" / "partial").mkdir(parents=True, exist_ok=True)
    (state / "cache" / "archives" / "partial").mkdir(parents=True, exist_ok=True)
    return ("-o", f"Dir::State::lists={state / 'lists'}", "-o", f"Dir::Cache={state / 'cache'}")


async def _missing(root: Path, programs: tuple[str, ...], remedy: str) -> set[str]:
    found: set[str] = set()
    env = variables(root)
    for pattern in programs:
        text = await run("ldd", *root.glob(pattern), env=env, remedy=remedy)
        found |= set(re.findall(r"(\S+) => not found", text))
    return found


def _candidates(library: str) -> tuple[str, ...]:
    """Debian package names for a library: libaio.so.1 is in libaio1, or with 64-bit time_t in libaio1t64."""
    match = re.fullmatch(r"(lib.+?)\.so\.(\d+).*", library)
    if match is None:
        return (library,)
    stem, number = match.groups()
    package = (f"{stem}-{number}" if stem[-1].isdigit() else f"{stem}{number}").lower().replace("_", "-")
    return (package, f"{package}t64")
