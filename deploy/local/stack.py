"""Brings an instance of the stack up and down.

All parts prepare concurrently, and each starts once its dependencies are up. Every step is idempotent, so running `up`
again repairs an instance. Locks are per part, so two runs on one instance share the work. `down` removes a marker file,
which makes a concurrent `up` stop.
"""

import asyncio
import os
import re
import shutil
import sysconfig
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from weakref import WeakKeyDictionary

import psutil

from deploy.local import ports, processes, topology
from deploy.local.files import alone
from deploy.local.part import CLUSTERED, NotRun, Part, PartError, Stack, _saying, external, full_disk
from deploy.local.part import home as home
from deploy.local.parts import is_left_out, registry
from deploy.local.provide import programs
from deploy.local.provide.given_korc import given_korc, remember

DEFAULT = "demo"
# How long a process of an earlier run may fail to answer before it is replaced.
ADOPTION = 30.0
# With less free space, a failed part has probably found the disk full. etcd alone reserves 128 MB.
LOW_DISK = 256 * 1024**2
# Called with (part, state, detail): waiting, preparing, fetched, starting, bootstrapping, ready, skipped, failed.
Progress = Callable[[str, str, str], None]
# The background tasks of `up`, by event loop and instance.
_later: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, asyncio.Task[None]]] = WeakKeyDictionary()


@dataclass(frozen=True)
class Status:
    """The state of a part. `memory` is resident, in MiB."""

    part: str
    state: str
    pid: int | None = None
    memory: int | None = None
    ports: Mapping[str, int] | None = None
    seconds: float = 0


def open_stack(instance: str = DEFAULT, *, clustered: bool = False) -> Stack:
    """The instance's folder and ports, made at the first call. An instance remembers that it is clustered."""
    if not re.fullmatch(r"[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?", instance):
        raise PartError(
            f"{instance!r} is not a valid instance name: use at most 32 lowercase letters, digits and hyphens"
        )
    base = home()
    folder = base / "instances" / instance
    make_folder(folder / "run")
    folder.chmod(0o700)
    stack = Stack(instance, base, folder, {})
    if clustered or stack.is_clustered:
        _mark_as_clustered(stack)
    names = [name for part in registry(stack.is_clustered) for name in part.port_names]
    return replace(stack, ports=ports.choose(folder, names))


def _mark_as_clustered(stack: Stack) -> None:
    for system in ("TEMPORAL", "OPENBAO"):
        if external(system):
            raise PartError(f"a clustered stack cannot use external servers: unset C5C3_STACK_{system}")
    if not stack.is_clustered and (stack.folder / "logs").exists():
        raise PartError(
            f"the instance {stack.instance} is not clustered: choose another INSTANCE, or start over with"
            f" `make down ARGS=--forget INSTANCE={stack.instance}`"
        )
    (stack.folder / CLUSTERED).touch()


def make_folder(folder: Path) -> None:
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        remedy = "set C5C3_STACK_HOME to a writable directory"
        raise PartError(f"{folder} cannot be created ({error.strerror}): {remedy}") from None


def existing(instance: str = DEFAULT) -> Stack:
    """Opens an existing instance without creating anything."""
    folder = home() / "instances" / instance
    if not (kept := ports.written(folder)):
        command = "make up CLUSTERED=1" if instance == CLUSTERED else f"make up INSTANCE={instance}"
        raise PartError(f"there is no instance {instance!r} in {home()}: `{command}` creates it")
    return Stack(instance, home(), folder, kept)


def chosen(names: Iterable[str] | None, clustered: bool = False) -> list[Part]:
    """The named parts, or the default ones, with their dependencies."""
    every = {part.name: part for part in registry(clustered)}
    wanted: dict[str, Part] = {}

    def add(name: str, by: str) -> None:
        if name not in every:
            raise PartError(f"{by} unknown part {name!r}: valid parts are {', '.join(sorted(every))}")
        if name not in wanted:
            for need in every[name].needs:
                add(need, f"{name} needs an")
            wanted[name] = every[name]

    for name in (name for name, part in every.items() if not part.asked_for) if names is None else names:
        add(name, "--parts lists an")
    return list(wanted.values())


def core(parts: Iterable[Part]) -> set[str]:
    """The parts that `up` waits for: all except those marked `later` and their dependents."""
    late: set[str] = set()
    for part in parts:  # dependencies come first
        if part.later or late.intersection(part.needs):
            late.add(part.name)
    return {part.name for part in parts} - late


def _silent(_part: str, _state: str, _detail: str) -> None:
    return


async def up(
    instance: str = DEFAULT,
    parts: Iterable[str] | None = None,
    progress: Progress = _silent,
    also: Iterable[str] = (),
    *,
    backup: bool = True,
) -> Stack:
    """Starts the parts and returns when the core and `also` are up. `later` waits for the rest."""
    stack = replace(open_stack(instance), backup=backup)
    remember(stack)
    topology.remember(stack)
    if replicated := topology.of_plane(stack):
        also = (*also, replicated.name)
    wanted = chosen(parts, stack.is_clustered)
    soon = core(wanted) if parts is None else {part.name for part in wanted}
    soon = {part.name for part in chosen([*soon, *also], stack.is_clustered)}
    wanted = chosen([*(part.name for part in wanted), *also], stack.is_clustered)
    (stack.folder / "run" / "up").touch()
    tasks: dict[str, asyncio.Task[None]] = {}
    for part in sorted(wanted, key=lambda part: part.name not in soon):
        # Starting the other parts would take processor time from the first order.
        needs = [tasks[need] for need in (*part.needs, *(() if part.name in soon else sorted(soon)))]
        tasks[part.name] = asyncio.create_task(_bring(stack, part, needs, progress), name=part.name)
    try:
        await _all(tasks[name] for name in soon)
    except BaseException:
        await _cancel(tasks.values())
        raise
    rest = [task for name, task in tasks.items() if name not in soon]
    _left()[instance] = asyncio.create_task(_all(rest, hurry=False))
    return stack


def missing_programs(stack: Stack | None = None) -> list[str]:
    """Returns the Go programs that the stack needs, and that the home lacks."""
    unneeded = set(filter(is_left_out, programs.OF_THE_STACK))
    if given_korc(stack):
        unneeded.add("korc")
    if external("KUBECONFIG") and external("TARGET_KUBECONFIG"):
        unneeded |= {"kube-apiserver", "controllers", "etcd"}
    names = programs.OF_THE_STACK
    if stack and stack.is_clustered:
        names += programs.OF_A_CLUSTERED_STACK
    return [name for name in names if name not in unneeded and not programs.path(home(), name).exists()]


async def provide_programs(progress: Progress = _silent) -> None:
    """Fetches or builds every missing Go program of the stack without starting it."""
    await provide({name: partial(programs.provide, home(), name) for name in missing_programs()}, progress, "ready")


async def provide(work: Mapping[str, Callable[[], Awaitable[object]]], progress: Progress, final_state: str) -> None:
    """Runs downloads or builds side by side. The first failure cancels the others."""

    async def run(name: str) -> None:
        _saying.set(lambda detail: progress(name, "preparing", detail))
        try:
            await work[name]()
        except OSError as error:
            raise _no_room(name, error) from error
        progress(name, final_state, "")

    tasks = [asyncio.create_task(run(name)) for name in work]
    try:
        await asyncio.gather(*tasks)
    finally:
        await _cancel(tasks)


def _no_room(name: str, error: OSError) -> PartError:
    return PartError(f"{name}: {error}; check the free space and your permissions under {home()}, and run this again")


def _left() -> dict[str, asyncio.Task[None]]:
    return _later.setdefault(asyncio.get_running_loop(), {})


def has_later(instance: str) -> bool:
    """True from `up` until `later` is called."""
    return instance in _left()


async def later(instance: str = DEFAULT) -> None:
    """Waits for the parts that `up` left building or starting; raises if one of them failed."""
    if task := _left().pop(instance, None):
        try:
            await task
        except asyncio.CancelledError:
            await _cancel([task])
            raise


async def down(instance: str = DEFAULT, forget: bool = False, progress: Progress = _silent) -> None:
    """Ends every process of the instance, dependents first; `forget` deletes its data, keys and logs too."""
    if task := _left().pop(instance, None):
        await _cancel([task])
    folder = home() / "instances" / instance
    if not folder.exists():
        return
    stack = Stack(instance, home(), folder, ports.written(folder))
    (folder / "run" / "up").unlink(missing_ok=True)
    left = {part.name: part for part in registry(stack.is_clustered)}
    while left:
        needed = {need for part in left.values() for need in part.needs}
        level = [name for name in left if name not in needed]
        await asyncio.gather(*(_end(stack, name, progress, kill=forget) for name in level))
        left = {name: part for name, part in left.items() if name not in level}
    await processes.end(stack)  # leftovers of an older version or of a killed run
    if forget:
        await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)


async def _end(stack: Stack, name: str, progress: Progress, *, kill: bool) -> None:
    if processes.read_note(stack, name):
        progress(name, "stopping", "")
        await processes.end(stack, name, kill=kill)
        progress(name, "stopped", "")


async def status(instance: str = DEFAULT) -> list[Status]:
    """Probes every part, each with a time limit."""
    stack = existing(instance)
    every = await asyncio.to_thread(processes.marked, stack.folder)

    async def one(part: Part) -> Status:
        note = processes.running(stack, part.name)
        mine = {name: stack.ports[name] for name in part.port_names if name in stack.ports}
        if note is None:
            return Status(part.name, "stopped" if processes.read_note(stack, part.name) else "-", ports=mine)
        answers = await _answers(stack, part)
        memory = 0
        for process in every:
            try:
                if process.environ().get(processes.PART_MARK) == part.name:
                    memory += process.memory_info().rss >> 20
            except psutil.Error:
                continue
        seconds = time.time() - note.started
        return Status(part.name, "up" if answers else "does not answer", note.pid, memory, mine, seconds)

    return list(await asyncio.gather(*(one(part) for part in registry(stack.is_clustered))))


def find(stack: Stack, name: str) -> Part:
    parts = registry(stack.is_clustered)
    for part in parts:
        if part.name == name:
            return part
    raise PartError(f"unknown part {name!r}: valid parts are {', '.join(sorted(part.name for part in parts))}")


async def stop_part(stack: Stack, name: str) -> None:
    """Ends one part cleanly; the others run on."""
    await processes.end(stack, find(stack, name).name)


async def kill_part(stack: Stack, name: str) -> None:
    """Ends one part as a crash would (SIGKILL)."""
    await processes.end(stack, find(stack, name).name, kill=True)


async def start_part(stack: Stack, name: str, progress: Progress = _silent) -> None:
    """Starts one part that was stopped or killed, and waits until it is up again."""
    await _bring(stack, find(stack, name), [], progress)


def environment(stack: Stack) -> dict[str, str]:
    """Environment variables for the user's tools: KUBECONFIG, TEMPORAL_ADDRESS, …"""
    found = {"C5C3_STACK_INSTANCE": stack.instance}
    # The instance's kubectl, temporal and openstack come before the copies in the virtual environment.
    ours = [str(stack.folder / "bin"), sysconfig.get_path("scripts")]
    search = os.environ.get("PATH", "").split(os.pathsep)
    found["PATH"] = os.pathsep.join([*ours, *(folder for folder in search if folder not in ours)])
    for part in registry(stack.is_clustered):
        if stack.ports.keys() >= set(part.port_names):  # else it came with a newer version: `up` gives it ports
            found |= part.exports(stack)
    return found


async def _bring(stack: Stack, part: Part, needs: list[asyncio.Task[None]], progress: Progress) -> None:
    """Prepares, starts and bootstraps one part. A context variable routes `say` to `progress`."""
    state = "waiting"

    def say(detail: str) -> None:
        progress(part.name, state, detail)

    _saying.set(say)
    try:
        async with alone(stack.folder / "run" / f"{part.name}.lock"):
            why_skipped = part.why_skipped(stack)
            if not why_skipped:
                state = "preparing"
                say("")
                await part.prepare(stack)
            state = "waiting"
            for need in needs:
                if not need.done():
                    say(f"for {need.get_name()}")
                await _needed(part, need)
            if why_skipped:
                await processes.end(stack, part.name)  # an earlier run may have started it
                progress(part.name, "skipped", why_skipped)
                return
            state = "starting"
            say("")
            await part.configure(stack)
            await _start(stack, part)
            state = "bootstrapping"
            say("")
            await part.bootstrap(stack)
        state = "ready"
        say("")
    except NotRun:
        state = "waiting"
        say("not started: a dependency failed")
        raise
    except PartError as error:
        state = "failed"
        # A server reports a full disk in its own words, or with a stack trace.
        say(cause := full_disk(stack.home, LOW_DISK) or str(error))
        raise PartError(f"{part.name}: {cause}") from None
    except OSError as error:
        state = "failed"
        say(str(error))
        raise _no_room(part.name, error) from error


async def _needed(part: Part, need: asyncio.Task[None]) -> None:
    try:
        await asyncio.shield(need)
    except PartError:
        raise NotRun(f"{part.name} was not started, because {need.get_name()} failed") from None


async def _start(stack: Stack, part: Part) -> None:
    """Adopts the running process if it is up to date and responds, and replaces it otherwise."""
    wanted = part.process(stack)
    if wanted is None:
        if processes.read_note(stack, part.name):
            await processes.end(stack, part.name)
        await _await_answer(stack, part, part.patience)
        return
    note = processes.running(stack, part.name)
    if note and note.digest == processes.digest(wanted) and await _adopted(stack, part):
        return
    await processes.end(stack, part.name)
    await _ports_free(stack, part)
    _still_wanted(stack)
    processes.start(stack, part.name, wanted)
    await _await_answer(stack, part, part.patience)


async def _adopted(stack: Stack, part: Part) -> bool:
    """True if a process from an earlier run responds within the adoption time limit."""
    try:
        await _await_answer(stack, part, min(ADOPTION, part.patience))
    except PartError:
        _still_wanted(stack)
        return False
    return True


async def _await_answer(stack: Stack, part: Part, patience: float) -> None:
    deadline = time.monotonic() + patience
    pause = 0.03
    while not await _answers(stack, part):
        _still_wanted(stack)
        if processes.read_note(stack, part.name) and processes.running(stack, part.name) is None:
            raise PartError(f"exited during startup; last log lines:\n{processes.last_words(stack, part.name)}")
        if time.monotonic() > deadline:
            raise PartError(f"did not respond within {patience:.0f} s:\n{processes.last_words(stack, part.name)}")
        await asyncio.sleep(pause)
        pause = min(0.3, pause * 1.2)


async def _answers(stack: Stack, part: Part) -> bool:
    try:
        return await asyncio.wait_for(part.ready(stack), 10)
    except TimeoutError, OSError:
        return False


def _still_wanted(stack: Stack) -> None:
    if not (stack.folder / "run" / "up").exists():
        raise PartError("the instance was stopped during startup")


async def _ports_free(stack: Stack, part: Part) -> None:
    """A killed process may hold its ports for a moment after it counts as dead: its threads end one by one."""
    for name in part.port_names:
        port = stack.ports[name]
        for _ in range(100):
            if ports.is_free(port):
                break
            await asyncio.sleep(0.05)
        if not ports.is_free(port):
            remedy = (
                f"stop that process, or run `down --instance {stack.instance} --forget` to delete the instance's data"
                " and get new ports"
            )
            raise PartError(f"port {port} ({name}) is in use by {ports.holder(port)}: {remedy}")


async def _all(tasks: Iterable[asyncio.Task[None]], hurry: bool = True) -> None:
    """Waits for all tasks and raises the first failure, at once if `hurry`. NotRun has the lowest priority."""
    pending = set(tasks)
    failures: list[BaseException] = []
    try:
        while pending:
            done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            failures += [error for task in done if (error := task.exception())]
            if hurry and any(not isinstance(error, NotRun) for error in failures):
                break
    except asyncio.CancelledError:
        await _cancel(pending)
        raise
    for error in sorted(failures, key=lambda error: isinstance(error, NotRun)):
        raise error


async def _cancel(tasks: Iterable[asyncio.Task[None]]) -> None:
    every = list(tasks)
    for task in every:
        task.cancel()
    await asyncio.gather(*every, return_exceptions=True)
