"""The start of the programs while the API server fails to list one kind of children."""

import asyncio

import pytest

from tests.support import clock
from tests.support.fakes.scripted_apiserver import refusal
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.engine import Rig
from tests.support.watcher.objects import order, ready, ref, with_condition
from tests.support.watcher.running import running
from watcher import checks as watcher_checks
from watcher.health import Health
from watcher.queue import startup
from watcher.settings import WatcherSettings
from worker import checks as worker_checks
from worker.settings import WorkerSettings

VHOST = ref("bus").model_copy(update={"kind": "RabbitMQVhost"})


def break_kind(rig: Rig, plural: str = "permissions") -> None:
    rig.server.of(plural).always = lambda: refusal(500, "InternalError", "conversion webhook failed")


@pytest.fixture(autouse=True)
def short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(startup, "HELD_SECONDS", 1)
    monkeypatch.setattr(startup, "COMPARED_SECONDS", 6)


@pytest.mark.parametrize(("plural", "kind"), [("permissions", "Permission"), ("projects", "Project")])
@clock.virtual
async def test_start_checks_pass_and_name_the_kind(rig: Rig, caplog, plural: str, kind: str) -> None:
    break_kind(rig, plural)
    cluster = rig.engine._management
    async with asyncio.timeout(60):
        await watcher_checks.check_cluster(cluster, WatcherSettings(leader_election=False), REGISTRY)
        await worker_checks.check_cluster(cluster, WorkerSettings(), REGISTRY)
    assert caplog.text.count(f"starting although {kind} cannot be listed") == 2


@clock.virtual
async def test_only_the_ready_orders_that_need_the_kind_wait_for_its_list(rig: Rig) -> None:
    break_kind(rig)
    rig.server.objects = [ready(order())]
    rig.server.of("rabbitmqvhosts").objects = [ready(order("bus"))]
    async with running(rig.engine):
        await until(lambda: ref() in rig.signaller.signalled)
        await asyncio.sleep(2)
        assert VHOST not in rig.signaller.signalled
        assert Health(engine=rig.engine).why_not_ready() == []
        assert "Permission" not in rig.engine.snapshot().orphans

        await until(lambda: VHOST in rig.signaller.signalled)
        rig.server.of("permissions").always = None
        await until(lambda: rig.signaller.signalled.count(VHOST) == 2)
        assert rig.engine.snapshot().orphans["Permission"] == 0
    assert rig.signaller.signalled.count(ref()) == 1


@clock.virtual
async def test_unready_order_is_signalled_when_its_kind_of_children_is_back(rig: Rig) -> None:
    rig.server.objects = [with_condition(order(), "Ready", "False")]
    rig.server.of("rabbitmqvhosts").objects = [with_condition(order("bus"), "Ready", "False")]
    async with running(rig.engine):
        await until(lambda: len(rig.signaller.signals) == 2)
        (stream,) = (stream for stream in rig.engine.streams if stream.kind.plural == "permissions")
        stream.fresh_at -= 3600
        await until(lambda: len(rig.signaller.signals) == 3)
    assert rig.signaller.signalled[-1] == VHOST
