"""The demo's first credential waits for no build that it does not need, and the demo ends with the backup on."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from deploy.local import processes, stack
from deploy.local.demo import __main__ as demo
from deploy.local.demo import backup
from deploy.local.demo.orders import Sample
from deploy.local.demo.proofs import Surprise
from deploy.local.provide import programs
from tests.support import clock

LATE_BUILDS = ("cert-manager", "external-secrets", "topology-operator")


@pytest.fixture(autouse=True)
def _empty_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))


@pytest.mark.parametrize("clustered", [False, True])
def test_first_parts_need_none_of_the_last_builds(clustered: bool) -> None:
    first = stack.chosen([*stack.core(stack.chosen(None, clustered)), *demo.FIRST_PARTS], clustered)
    assert {part.name for part in first}.isdisjoint(LATE_BUILDS)
    order = list(programs.PROGRAMS)
    needed = {*programs.OF_THE_STACK, *programs.OF_A_CLUSTERED_STACK} - {*LATE_BUILDS, "temporal-ui"}
    assert max(map(order.index, needed)) < min(map(order.index, LATE_BUILDS))


@pytest.mark.parametrize(
    ("missing", "has_run_before", "expected"),
    [
        (LATE_BUILDS, False, ["team", "other parts", "backup", "services"]),
        (("topology-operator",), False, ["team", "other parts", "backup", "services"]),
        ((), False, ["other parts", "team", "services"]),
        (LATE_BUILDS, True, ["other parts", "team", "services"]),
    ],
)
async def test_only_a_first_run_with_builds_postpones_the_backup(
    monkeypatch: pytest.MonkeyPatch, missing: tuple[str, ...], has_run_before: bool, expected: list[str]
) -> None:
    events: list[str] = []
    recorded = {
        "_show_team": "team",
        "_wait_for_other_parts": "other parts",
        "backup.turn_on": "backup",
        "_show_services": "services",
    }
    for name, event in recorded.items():
        monkeypatch.setattr(
            f"{demo.__name__}.{name}", AsyncMock(side_effect=lambda *_, event=event: events.append(event))
        )
    for name in (
        "preflight.run",
        "stack.up",
        "wait_for_deleted_namespaces",
        "reset",
        "_order",
        "proofs.projects",
        "cleanup.take_back",
    ):
        monkeypatch.setattr(f"{demo.__name__}.{name}", AsyncMock())
    monkeypatch.setattr(stack, "missing_programs", lambda _: missing)
    if has_run_before:
        log = processes.log_path(stack.open_stack("t"), "watcher")
        log.parent.mkdir(exist_ok=True)
        log.touch()

    await demo.demonstrate("t", once=True, clustered=False)

    assert events == expected
    assert stack.up.call_args.kwargs["backup"] == ("backup" not in expected)


@pytest.mark.parametrize("name", ["worker", "watcher"])
def test_only_the_backup_settings_differ_while_it_is_postponed(name: str) -> None:
    here = stack.open_stack("t")
    part = stack.find(here, name)
    final, early = part.process(here).env, part.process(replace(here, backup=False)).env
    assert early.items() - final.items() == {("C5C3_BACKUP", "false")}
    assert final.keys() - early.keys() == {"C5C3_PLANES_OPENBAO_URL"}


@clock.virtual
async def test_all_workers_restart_first_and_a_missing_backup_fails_the_demo(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stack, "start_part", AsyncMock())
    monkeypatch.setattr(backup.kube, "items", AsyncMock(return_value=[]))
    monkeypatch.setattr(Sample, "read", AsyncMock(return_value={}))
    with pytest.raises(Surprise, match="shop-owner has no backup"):
        await backup.turn_on(stack.open_stack("t", clustered=True))
    assert [call.args[1] for call in stack.start_part.await_args_list] == ["worker-1", "worker", "watcher-1", "watcher"]
