"""`make test-fresh`: runs the README's commands as a new user of a minimal Debian 13, and measures them.

The system has only Python, make, git and CA certificates. The user has no root and an empty home folder, and clones
this checkout's last commit. Only the way to the package indexes is lent: name servers, local CAs and proxy settings.
Each command has namespaces of its own for mounts and processes, so neither outlives it.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from deploy.local.part import home
from tests import ROOT
from tests.run import duration
from tests.support import python
from tests.support.pages import blocks

(INSTALL,) = [block.text for block in blocks(ROOT / "README.md", "sh") if block.text.startswith("make install")]
COMMANDS = {
    "demo": "make demo ARGS=--once",
    "test": "make test",
    "install": f'{INSTALL}cd\nc5c3-orders --version\ntest -f "$(c5c3-orders files)/deploy/chart/Chart.yaml"',
}
LOCAL_CAS = "usr/local/share/ca-certificates"
UNSHARE = ("unshare", "--mount", "--propagation=private", "--pid", "--fork", "--kill-child", "--mount-proc")
# The shell stays as process 1, to collect orphans. It also stays root, because a new user would cancel --kill-child.
ENTER = """
mount --bind "$0" "$0"
for folder in dev proc sys; do mount --rbind "/$folder" "$0/$folder"; done
chroot --userspec=newcomer:newcomer "$0" env --chdir=/home/newcomer PATH=/usr/local/bin:/usr/bin:/bin bash -ec "$1"
exit
"""


@dataclass
class Usage:
    """A command's time, and its peaks in bytes. `disk` is the growth of the whole file system."""

    seconds: float = 0
    memory: int = 0
    disk: int = 0


def make_system(root: Path) -> None:
    packages = "--include=make,git,ca-certificates,netbase"  # netbase writes /etc/hosts
    subprocess.run([*UNSHARE, "mmdebstrap", "--variant=minbase", packages, "trixie", root], check=True)
    prefix = root / python.PREFIX.relative_to("/")
    python.install(prefix)
    for program in prefix.glob("bin/python3*"):
        (root / "usr/local/bin" / program.name).symlink_to(python.PREFIX / "bin" / program.name)
    with suppress(FileNotFoundError):
        shutil.copytree(Path("/", LOCAL_CAS), root / LOCAL_CAS, dirs_exist_ok=True)
    subprocess.run(["chroot", root, "sh", "-ec", "update-ca-certificates; useradd --create-home newcomer"], check=True)
    subprocess.run(["git", "bundle", "create", "--quiet", root / "srv" / "repository", "HEAD"], cwd=ROOT, check=True)
    as_newcomer(root, "git -c advice.detachedHead=false clone --quiet /srv/repository c5c3-orders")


def as_newcomer(root: Path, script: str) -> Usage:
    """Raises CalledProcessError if the script fails."""
    lent = {name: value for name, value in os.environ.items() if name.upper().endswith(("PROXY", "PIP_INDEX_URL"))}
    variables = {**lent, "HOME": "/home/newcomer", "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
    usage = Usage()
    began = time.monotonic()
    used_before = shutil.disk_usage(root).used
    argv = [*UNSHARE, "bash", "-ec", ENTER, root, script]
    with subprocess.Popen(argv, env=variables, stdin=subprocess.DEVNULL) as process:
        try:
            while process.poll() is None:
                usage.memory = max(usage.memory, memory_below(process.pid))
                usage.disk = max(usage.disk, shutil.disk_usage(root).used - used_before)
                with suppress(subprocess.TimeoutExpired):
                    process.wait(2)
        finally:
            process.kill()
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, script)
    usage.seconds = time.monotonic() - began
    return usage


def memory_below(pid: int) -> int:
    """Returns the memory of all descendants. Shared pages count once."""
    total = 0
    for process in psutil.Process(pid).children(recursive=True):
        with suppress(psutil.Error):
            total += process.memory_full_info().pss
    return total


def trial(root: Path, names: list[str], *, micromamba: str | None) -> None:
    """`micromamba` is the path of the binary that the user gets, if any."""
    make_system(root)
    if micromamba:
        shutil.copy(micromamba, root / "usr/local/bin")
    lines = [f"{'':10}{'time':>12}{'memory':>10}{'more disk':>12}"]
    for name in names:
        print(f"\n==== {name}", flush=True)
        usage = as_newcomer(root, f"cd c5c3-orders\n{COMMANDS[name]}")
        lines.append(f"{name:10}{duration(usage.seconds):>12}{usage.memory / 1e9:7.1f} GB{usage.disk / 1e9:9.1f} GB")
    print("", *lines, sep="\n")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fresh", description=__doc__)
    parser.add_argument("commands", nargs="*", help=f"the commands in their order; default: {' '.join(COMMANDS)}")
    parser.add_argument("--micromamba", action="store_true", help="put micromamba on the user's PATH")
    given = parser.parse_args()
    names, micromamba = given.commands or list(COMMANDS), shutil.which("micromamba")
    if not set(names) <= COMMANDS.keys():
        parser.error(f"choose from {', '.join(COMMANDS)}")
    if os.geteuid() != 0 or not shutil.which("mmdebstrap") or not micromamba:
        parser.error("making the system needs root, micromamba, and Debian's package mmdebstrap")
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    os.umask(0o022)
    home().mkdir(parents=True, exist_ok=True)
    try:
        with TemporaryDirectory(prefix="fresh-", dir=home()) as folder:
            trial(Path(folder) / "root", names, micromamba=micromamba if given.micromamba else None)
    except subprocess.CalledProcessError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
