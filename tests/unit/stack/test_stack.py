"""Start and stop order of parts, adoption and replacement of processes, and failure reports."""

import asyncio
import os
import signal
import socket
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.local import ports, processes, stack
from deploy.local.part import Part, PartError, Process, Stack, say
from deploy.local.parts import planes, registry
from tests.support import clock
from tests.support.waiting import until

SERVER = (
    "import sys, http.server as h;"
    "h.HTTPServer(('127.0.0.1', int(sys.argv[1])), h.SimpleHTTPRequestHandler).serve_forever()"
)
events: list[str] = []


class Fake(Part):
    """A part with a real process that serves a port."""

    def __init__(self, name: str, *needs: str, later: bool = False, code: str = SERVER, version: str = "") -> None:
        self.name, self.needs, self.later, self.code, self.version = name, needs, later, code, version
        self.port_names = (name,)

    async def prepare(self, stack: Stack) -> None:
        say("preparing")
        events.append(f"{self.name} prepares")

    def process(self, stack: Stack) -> Process | None:
        events.append(f"{self.name} starts")
        return Process((sys.executable, "-c", self.code, str(stack.ports[self.name])), version=self.version)

    async def ready(self, stack: Stack) -> bool:
        with socket.socket() as probe:
            probe.settimeout(0.5)
            return probe.connect_ex(("127.0.0.1", stack.ports[self.name])) == 0

    async def bootstrap(self, stack: Stack) -> None:
        events.append(f"{self.name} is up")


class Parts:
    """Stands for the registry."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.monkeypatch = monkeypatch

    def are(self, *parts: Part) -> None:
        self.monkeypatch.setattr(stack, "registry", lambda _clustered: parts)


@pytest.fixture
def parts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Parts]:
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))
    events.clear()
    yield Parts(monkeypatch)
    for folder in (tmp_path / "instances").glob("*"):
        for process in processes.marked(folder):
            process.kill()


def note(found: Stack, part: str) -> processes.Note:
    running = processes.running(found, part)
    assert running is not None
    return running


async def test_part_prepares_at_once_but_starts_after_its_dependencies(parts: Parts) -> None:
    parts.are(Fake("a"), Fake("b", "a"), Fake("c", "b"))
    await stack.up("t")
    assert events.index("c prepares") < events.index("a is up") < events.index("b starts")
    assert events.index("b is up") < events.index("c starts")


async def test_skipped_part_is_stopped_and_not_reported_ready(parts: Parts) -> None:
    broker = Fake("broker")
    parts.are(broker, Fake("b", "broker"))
    await stack.up("t")
    broker.why_skipped = lambda _stack: "no package"
    last = {}
    here = await stack.up("t", progress=lambda part, *state: last.update({part: state}))
    assert last == {"broker": ("skipped", "no package"), "b": ("ready", "")}
    assert processes.running(here, "broker") is None


async def test_second_up_adopts_running_processes(parts: Parts) -> None:
    parts.are(Fake("a"), Fake("b", "a"))
    first = await stack.up("t")
    pids = [note(first, name).pid for name in "ab"]
    again = await stack.up("t")
    assert [note(again, name).pid for name in "ab"] == pids


async def test_only_dead_or_changed_processes_are_replaced(parts: Parts) -> None:
    parts.are(Fake("a"), Fake("b"), Fake("c"))
    found = await stack.up("t")
    before = {name: note(found, name).pid for name in "abc"}
    await stack.kill_part(found, "a")
    parts.are(Fake("a"), Fake("b", version="new"), Fake("c"))
    await stack.up("t")
    after = {name: note(found, name).pid for name in "abc"}
    assert [after[name] == before[name] for name in "abc"] == [False, False, True]


async def test_orphan_of_a_killed_launcher_that_holds_the_port_is_replaced(parts: Parts) -> None:
    """As when the launcher was killed between the start of a process and its note."""
    parts.are(Fake("a"))
    found = await stack.up("t")
    orphan = note(found, "a")
    processes.note_path(found, "a").unlink()
    await stack.up("t")
    assert note(found, "a").pid != orphan.pid
    assert not processes.is_alive(orphan)


async def test_unresponsive_process_is_replaced(parts: Parts, monkeypatch: pytest.MonkeyPatch) -> None:
    """As an operator does that gave up on an API server which was away for too long."""
    hangs_on_signal = (
        "import signal, socket, sys, time; signal.signal(signal.SIGUSR1, lambda *_: s.close());"
        "s = socket.create_server(('127.0.0.1', int(sys.argv[1]))); time.sleep(600)"
    )
    parts.are(Fake("a", code=hangs_on_signal))
    monkeypatch.setattr(stack, "ADOPTION", 0.3)
    found = await stack.up("t")
    before = note(found, "a").pid
    os.kill(before, signal.SIGUSR1)
    await until(lambda: ports.is_free(found.ports["a"]))
    await stack.up("t")
    assert note(found, "a").pid != before


@clock.virtual
async def test_taken_port_gives_an_error_with_a_remedy(parts: Parts) -> None:
    parts.are(Fake("a"))
    port = stack.open_stack("t").ports["a"]
    with socket.socket() as other:
        other.bind(("127.0.0.1", port))
        other.listen()
        with pytest.raises(PartError, match=rf"a: port {port} \(a\) is in use by .*--forget"):
            await stack.up("t")


async def test_error_of_a_process_that_dies_quotes_its_last_output(parts: Parts) -> None:
    parts.are(Fake("a", code="print('first'); raise SystemExit('no such database')"), Fake("b", "a"))
    seen: list[tuple[str, str]] = []
    with pytest.raises(PartError, match=r"(?s)a: exited during startup.*no such database"):
        await stack.up("t", progress=lambda part, state, detail: seen.append((part, state)))
    assert ("a", "failed") in seen
    assert ("b", "failed") not in seen
    assert "b starts" not in events


async def test_process_that_dies_on_a_full_disk_gives_a_one_line_error(
    parts: Parts, monkeypatch: pytest.MonkeyPatch
) -> None:
    parts.are(Fake("a", code="raise SystemExit('a stack trace')"))
    monkeypatch.setattr(stack, "LOW_DISK", 1 << 60)
    with pytest.raises(PartError, match=r"^a: only \d+ MB are free under .*; free some space.* run this again$"):
        await stack.up("t")


async def test_process_that_never_becomes_ready_times_out_with_its_last_output(parts: Parts) -> None:
    class Silent(Fake):
        async def ready(self, stack: Stack) -> bool:
            await until(lambda: any("thinking" in log.read_text() for log in stack.folder.rglob("a.log")))
            return False

    silent = Silent("a", code="import time; print('thinking', flush=True); time.sleep(60)")
    silent.patience = 0.5
    parts.are(silent)
    with pytest.raises(PartError, match=r"(?s)did not respond within.*thinking"):
        await stack.up("t")


async def test_stack_up_returns_without_waiting_for_deferred_parts(parts: Parts) -> None:
    gate = asyncio.Event()

    class Slow(Fake):
        async def prepare(self, stack: Stack) -> None:
            await gate.wait()

    parts.are(Fake("a"), Slow("z", later=True), Fake("zz", "z"))
    await stack.up("t")
    assert "a is up" in events
    assert "z is up" not in events
    gate.set()
    await stack.later("t")
    assert "zz is up" in events


async def test_deferred_parts_prepare_at_once_but_start_after_all_other_parts(parts: Parts) -> None:
    parts.are(Fake("a", later=True), Fake("b"), Fake("c", "b"))
    await stack.up("t")
    await stack.later("t")
    assert events.index("a prepares") < events.index("b is up") < events.index("c is up") < events.index("a starts")


async def test_failure_of_a_deferred_part_is_raised_when_awaited_and_stops_no_other_part(parts: Parts) -> None:
    parts.are(Fake("a"), Fake("y", later=True, code="raise SystemExit('bad')"), Fake("z", later=True))
    await stack.up("t")
    with pytest.raises(PartError, match="y: exited"):
        await stack.later("t")
    assert "z is up" in events


async def test_stack_down_stops_dependents_first_and_its_forget_option_deletes_the_instance(
    parts: Parts, tmp_path: Path
) -> None:
    parts.are(Fake("a"), Fake("b", "a"), Fake("c", "b"))
    await stack.up("t")
    seen: list[str] = []
    await stack.down("t", progress=lambda part, state, detail: seen.append(f"{part} {state}"))
    assert [one for one in seen if "stopped" in one] == ["c stopped", "b stopped", "a stopped"]
    assert processes.marked(tmp_path / "instances" / "t") == []
    await stack.down("t", forget=True)
    assert not (tmp_path / "instances" / "t").exists()
    await stack.down("t", forget=True)


async def test_a_part_can_be_killed_stopped_and_started_alone(parts: Parts) -> None:
    parts.are(Fake("a"), Fake("b"))
    found = await stack.up("t")
    other = note(found, "b").pid
    await stack.kill_part(found, "a")
    assert {one.part: one.state for one in await stack.status("t")} == {"a": "-", "b": "up"}
    await stack.start_part(found, "a")
    await stack.stop_part(found, "a")
    await stack.start_part(found, "a")
    assert {one.part: one.state for one in await stack.status("t")} == {"a": "up", "b": "up"}
    assert note(found, "b").pid == other


async def test_concurrent_ups_of_one_instance_start_each_process_once(parts: Parts) -> None:
    parts.are(Fake("a"), Fake("b", "a"))
    await asyncio.gather(stack.up("t"), stack.up("t"))
    found = stack.open_stack("t")
    assert len(processes.marked(found.folder)) == 2


async def test_two_instances_run_side_by_side(parts: Parts) -> None:
    parts.are(Fake("a"))
    one, two = await asyncio.gather(stack.up("one"), stack.up("two"))
    assert one.ports["a"] != two.ports["a"]
    await stack.down("one")
    assert processes.running(two, "a")


async def test_down_during_up_leaves_no_process_running(parts: Parts) -> None:
    silent = Fake("a", code="import time; time.sleep(60)")
    parts.are(silent)
    rising = asyncio.create_task(stack.up("t"))
    await until(lambda: "a starts" in events and processes.running(stack.open_stack("t"), "a"))
    await stack.down("t")
    with pytest.raises(PartError, match=r"stopped during startup|exited during startup"):
        await rising
    assert processes.marked(stack.open_stack("t").folder) == []


@pytest.mark.parametrize("name", ["", "A", "a/b", "..", "-a", "x" * 40])
async def test_invalid_instance_name_is_refused(parts: Parts, name: str) -> None:
    parts.are(Fake("a"))
    with pytest.raises(PartError, match="is not a valid instance name"):
        await stack.up(name)


async def test_unknown_parts_are_refused(parts: Parts) -> None:
    parts.are(Fake("a"))
    with pytest.raises(PartError, match="unknown part 'x': valid parts are a"):
        await stack.up("t", ["x"])


async def test_status_of_an_unknown_instance_does_not_create_it(parts: Parts, tmp_path: Path) -> None:
    parts.are(Fake("a"))
    with pytest.raises(PartError, match="there is no instance 'absent'"):
        await stack.status("absent")
    assert not (tmp_path / "instances").exists()


def test_omitting_rabbitmq_keeps_its_published_address_and_the_stacks_core_parts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    usual = stack.core(stack.chosen(None))
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))
    monkeypatch.setenv("C5C3_STACK_WITHOUT", "rabbitmq,topology-operator")
    monkeypatch.setattr(stack, "registry", registry.__wrapped__)
    here = stack.open_stack()
    assert planes.managed(here).spec["infrastructure"]["publishedMessagingEndpoint"].startswith("127.0.0.1:")
    assert stack.core(stack.chosen(None)) == usual
