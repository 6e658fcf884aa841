"""Starts, finds and stops an instance's detached processes.

A process is identified by the instance folder and part name in its environment. Unlike a pid file, this mark survives a
launcher killed right after the start, is inherited by children, and is safe against pid reuse. A note file (pid, start
id, digest) distinguishes the leader from its children and an outdated process from a current one.
"""

import asyncio
import contextlib
import hashlib
import json
import os
import subprocess
import time
import uuid
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import psutil

from deploy.local.part import PartError, Process, Stack

FOLDER_MARK, PART_MARK, START_MARK = "C5C3_STACK_FOLDER", "C5C3_STACK_PART", "C5C3_STACK_START"
# The only variables inherited from the launcher. Others could change a program's behaviour.
INHERITED = ("PATH", "HOME", "USER", "LANG", "LC_ALL", "TZ", "TMPDIR", "SSL_CERT_FILE", "SSL_CERT_DIR")
# On two cores, processor time is scarcer than memory, so the Go programs collect garbage less often. Each uses half of
# the cores, because Go's idle threads spin in search of work while the other programs wait for a core.
GO_RUNTIME = {"GOGC": "300", "GOMAXPROCS": str(max(1, (os.cpu_count() or 1) // 2))}
# An idle API server wakes up about 250 times a second for its timers. Linux combines the wake-ups within this time.
TIMER_SLACK_NANOSECONDS = 25_000_000

# A longer log is rotated at the next start. One old log is kept.
LOG_LIMIT = 20 * 1024**2


@dataclass(frozen=True)
class Note:
    """The record of a started process.

    mark      its value of START_MARK; start times are unsuitable because they shift when the clock is set
    started   epoch seconds, for display
    """

    pid: int
    mark: str
    started: float
    digest: str


def digest(process: Process) -> str:
    """A digest of the process definition. Includes the program's size and mtime, so a rebuild restarts it."""
    program = Path(process.argv[0])
    stamp = [program.stat().st_size, program.stat().st_mtime_ns] if program.exists() else []
    inputs = [list(process.argv), sorted(process.env.items()), str(process.cwd), process.version, stamp]
    return hashlib.sha256(json.dumps(inputs).encode()).hexdigest()[:16]


def note_path(stack: Stack, part: str) -> Path:
    return stack.folder / "run" / f"{part}.json"


def log_path(stack: Stack, part: str) -> Path:
    return stack.folder / "logs" / f"{part}.log"


def read_note(stack: Stack, part: str) -> Note | None:
    try:
        return Note(**json.loads(note_path(stack, part).read_text()))
    except OSError, ValueError, TypeError:
        return None


def running(stack: Stack, part: str) -> Note | None:
    """The note of the part's leader if it is alive. A reused pid does not count."""
    note = read_note(stack, part)
    return note if note and is_alive(note) else None


def is_alive(note: Note) -> bool:
    """Whether the noted process lives. A child of ours that has ended is reaped here rather than taken for alive."""
    with contextlib.suppress(ChildProcessError, OSError):
        os.waitpid(note.pid, os.WNOHANG)
    try:
        process = psutil.Process(note.pid)
        env = process.environ()  # empty for a moment after a process was started
        return process.status() != psutil.STATUS_ZOMBIE and (not env or env.get(START_MARK) == note.mark)
    except psutil.Error:
        return False


def marked(folder: Path, part: str | None = None) -> list[psutil.Process]:
    """All live processes that carry this folder's mark (and the part's), noted or not."""
    found = []
    for process in psutil.process_iter():
        try:
            env = process.environ()
            if env.get(FOLDER_MARK) == str(folder) and part in (None, env.get(PART_MARK)):
                found.append(process)
        except psutil.Error, OSError:
            continue
    return [p for p in found if p.pid != os.getpid()]


def start(stack: Stack, part: str, process: Process) -> Note:
    """Starts a process in a session of its own, with its output appended to the part's log."""
    log = log_path(stack, part)
    log.parent.mkdir(parents=True, exist_ok=True)
    if log.exists() and log.stat().st_size > LOG_LIMIT:
        log.replace(log.with_suffix(".log.old"))
    env = GO_RUNTIME | {k: os.environ[k] for k in INHERITED if k in os.environ}
    mark = uuid.uuid4().hex
    env |= {**process.env, FOLDER_MARK: str(stack.folder), PART_MARK: part, START_MARK: mark}
    with log.open("ab") as out, _timer_slack(process):
        out.write(f"--- {time.strftime('%Y-%m-%d %H:%M:%S')} starting {part}\n".encode())
        out.flush()
        try:
            child = subprocess.Popen(
                process.argv,
                env=env,
                cwd=process.cwd or stack.folder,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        except OSError as error:
            raise PartError(
                f"{part}: {process.argv[0]} cannot be started ({error.strerror}); delete it and run `up` again"
            ) from None
    child.returncode = 0  # it is not ours to wait for: no warning when this object is collected while the process lives
    note = Note(child.pid, mark, time.time(), digest(process))
    path = note_path(stack, part)
    path.parent.mkdir(parents=True, exist_ok=True)
    half = path.with_suffix(".half")
    half.write_text(json.dumps(asdict(note)))
    half.replace(path)
    return note


@contextlib.contextmanager
def _timer_slack(process: Process) -> Iterator[None]:
    """Sets the slack that the process inherits. Python keeps the default, because a timer switches its threads."""

    def set_to(nanoseconds: int) -> None:
        with contextlib.suppress(OSError):
            Path("/proc/self/timerslack_ns").write_text(str(nanoseconds))

    if not Path(process.argv[0]).name.startswith("python"):
        set_to(TIMER_SLACK_NANOSECONDS)
    try:
        yield
    finally:
        set_to(0)  # the default


async def end(stack: Stack, part: str | None = None, *, patience: float = 15, kill: bool = False) -> bool:
    """Stops the part's processes, or the instance's, by SIGTERM and then SIGKILL. True if there were any."""
    victims = await asyncio.to_thread(marked, stack.folder, part)
    note = read_note(stack, part) if part else None
    leaders = [p for p in victims if note and p.pid == note.pid] or victims
    for process in victims if kill else leaders:
        with contextlib.suppress(psutil.Error):
            process.kill() if kill else process.terminate()
            process.resume()  # a stopped one would not see the signal
    deadline = time.monotonic() + patience
    while left := [p for p in victims if _lives(p)]:
        if time.monotonic() > deadline:
            for process in left:
                with contextlib.suppress(psutil.Error):
                    process.kill()
            deadline += 5
        await asyncio.sleep(0.03)
    if part:
        note_path(stack, part).unlink(missing_ok=True)
    return bool(victims)


def _lives(process: psutil.Process) -> bool:
    with contextlib.suppress(ChildProcessError, OSError):
        os.waitpid(process.pid, os.WNOHANG)
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.Error:
        return False


def last_words(stack: Stack, part: str, lines: int = 6) -> str:
    """The end of the part's log since its last start."""
    try:
        text = log_path(stack, part).read_bytes()[-8000:].decode(errors="replace")
    except OSError:
        return "(no log)"
    return "\n".join(f"  | {line[:300]}" for line in text.split("--- ")[-1].splitlines()[-lines:])
