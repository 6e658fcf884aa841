"""The interface of a part of the local stack: preparation, start and readiness.

A part owns one long-lived process (or none). Every method may run again after a crash at any line. A part derives from
`Part` and overrides what it needs; a module under `deploy/local/parts/` that has a tuple `PARTS` is found by itself.
"""

import os
import shutil
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path

CLUSTERED = "clustered"
"""The file that marks the folder of a clustered instance."""

_saying: ContextVar[Callable[[str], None]] = ContextVar("_saying", default=lambda _text: None)


@dataclass(frozen=True)
class Process:
    """A program to keep running. Its output goes to `<stack.folder>/logs/<part>.log`.

    `up` replaces a running process if any of these fields has changed. `version` covers other inputs, for example as a
    digest of the configuration files.
    """

    argv: tuple[str, ...]
    env: Mapping[str, str] = field(default_factory=dict)
    cwd: Path | None = None
    version: str = ""


@dataclass(frozen=True)
class Stack:
    """One instance of the stack: its folders and ports. Two instances never share either.

    home    shared by all instances: built programs, virtual environments, unpacked Debian packages
    folder  this instance's data, keys, kubeconfigs and logs; deleting it forgets the instance
    ports   name -> port on 127.0.0.1, stable for the life of the folder
    backup  False starts worker and watcher without the backup to OpenBao; the instance does not remember it
    """

    instance: str
    home: Path
    folder: Path
    ports: Mapping[str, int]
    backup: bool = True

    @property
    def is_clustered(self) -> bool:
        return (self.folder / CLUSTERED).exists()


class Part:
    """One part. `prepare`, `bootstrap` are idempotent; they raise `PartError` with a remedy."""

    name: str
    needs: tuple[str, ...] = ()
    port_names: tuple[str, ...] = ()
    # How long the process may take from its start to `ready`.
    patience: float = 240
    # Not needed for a first order: `up` hands the stack over while this part still builds or starts.
    later: bool = False
    # Started only when it is named: `up` of everything leaves it out.
    asked_for: bool = False

    def why_skipped(self, stack: Stack) -> str:
        """Returns the reason if this instance does without the part. Its dependents still start."""
        return ""

    async def prepare(self, stack: Stack) -> None:
        """Builds, downloads, initialises data. Runs before `needs` are up. May take minutes the first time."""

    async def configure(self, stack: Stack) -> None:
        """Runs after `needs` are up and before the process starts, to create a user or a kubeconfig, for example."""

    def process(self, stack: Stack) -> Process | None:
        """The program to run once `needs` are up, or None for a part that only bootstraps."""
        return None

    async def ready(self, stack: Stack) -> bool:
        """True if the process responds. Polled several times a second, with a time limit on each call."""
        return True

    async def bootstrap(self, stack: Stack) -> None:
        """Runs after `ready`, at every `up`: objects, users, schemas that the part must hold."""

    def exports(self, stack: Stack) -> Mapping[str, str]:
        """Environment variables with which a person's tools find this part (`python -m deploy.local env`)."""
        return {}


class PartError(Exception):
    """A part failed. The message is one sentence with the remedy."""


class NotRun(PartError):
    """A part was skipped because a dependency failed. The dependency reports the failure."""


def home() -> Path:
    """Where all instances live: C5C3_STACK_HOME, else a folder in the user's cache."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return Path(os.environ.get("C5C3_STACK_HOME") or cache / "c5c3-orders").expanduser().absolute()


def full_disk(home: Path, needed: int, settings: str = "C5C3_STACK_HOME") -> str:
    """The message for a disk with fewer free bytes than needed, otherwise empty."""
    if (free := shutil.disk_usage(home).free) >= needed:
        return ""
    return (
        f"only {free >> 20} MB are free under {home}, and {needed >> 20} MB are needed; free some space, or point"
        f" {settings} at a disk with more space, and run this again"
    )


def say(text: str) -> None:
    """Reports the current part's progress ("downloading"). May be called anywhere in a part."""
    _saying.get()(text)


def external(name: str) -> str | None:
    """The value of C5C3_STACK_<name>, which names an existing service to use instead of a part."""
    return os.environ.get(f"C5C3_STACK_{name}") or None
