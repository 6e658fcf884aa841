"""`python -m watcher` as a process: it reports errors in one sentence and waits for unavailable services."""

import asyncio
import signal
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest
import yaml
from temporalio.testing import WorkflowEnvironment

from activities.api.kubernetes.kinds import LEASE
from deploy.local import kube
from deploy.local.part import Stack
from tests.support.watcher.place import Place, patiently, place_on
from tests.support.watcher.program import Program, program
from tests.support.watcher.runs import state, until_state
from watcher.leader import NAME
from worker.runtime.installation import Installation
from worker.runtime.release import version

__all__ = ["program"]  # a fixture


@pytest.fixture
async def place(api_stack: Stack) -> AsyncIterator[Place]:
    async with place_on(api_stack) as place:
        yield place


def settings(stack: Stack, temporal: WorkflowEnvironment) -> dict[str, str]:
    return {
        "C5C3_KUBECONFIG": str(kube.kubeconfig(stack, "management", "operator")),
        "C5C3_TEMPORAL_ADDRESS": temporal.client.service_client.config.target_host,
        "C5C3_TASK_QUEUE": "nobody-polls-this",
    }


async def test_watcher_waits_for_an_unreachable_temporal(program: Callable[..., Program], api_stack: Stack) -> None:
    config = str(kube.kubeconfig(api_stack, "management", "operator"))
    one = program(C5C3_KUBECONFIG=config, C5C3_TEMPORAL_ADDRESS="127.0.0.1:9")
    await one.wait_for_log("waiting for Temporal")
    assert "waiting for Temporal" in (await one.asked("/readyz"))[1]
    one.process.send_signal(signal.SIGTERM)
    assert await one.ended() == 0


async def test_watcher_exits_on_a_missing_permission_or_a_rejected_token(
    program: Callable[..., Program], api_stack: Stack, temporal_env: WorkflowEnvironment, tmp_path: Path
) -> None:
    path = "/api/v1/namespaces/c5c3-system/serviceaccounts/default/token"
    token = (await kube.call(api_stack, "management", "POST", path, {"spec": {}}))["status"]["token"]
    config = yaml.safe_load(kube.kubeconfig(api_stack, "management", "operator").read_text())
    for user in config["users"]:
        user["user"] = {"token": token}
    (tmp_path / "stranger").write_text(yaml.safe_dump(config))
    one = program(**settings(api_stack, temporal_env) | {"C5C3_KUBECONFIG": str(tmp_path / "stranger")})
    assert await one.ended() == 1
    assert "no permission to list keystoneprojects.c5c3.io" in one.said()[-1]
    for user in config["users"]:
        user["user"] = {"token": "no-such-token"}
    (tmp_path / "nobody").write_text(yaml.safe_dump(config))
    one = program(**settings(api_stack, temporal_env) | {"C5C3_KUBECONFIG": str(tmp_path / "nobody")})
    assert await one.ended() == 1
    assert "rejected the watcher's credentials (401)" in one.said()[-1]


async def test_killed_watcher_misses_no_order_and_two_replicas_start_each_order_once(
    program: Callable[..., Program], api_stack: Stack, place: Place, temporal_env: WorkflowEnvironment
) -> None:
    client, given = temporal_env.client, settings(api_stack, temporal_env)
    first = program(**given)
    await first.becomes("active")
    standby = program(**given)
    await standby.becomes("standby")
    await place.order("one")
    await until_state(client, place.ref("one"), "RUNNING")
    first.process.send_signal(signal.SIGKILL)
    await place.order("two")
    await until_state(client, place.ref("two"), "RUNNING")
    await standby.becomes("active")
    alone = program(**given, C5C3_LEADER_ELECTION="false")
    await alone.becomes("active")
    await asyncio.gather(*(place.order(f"both-{n}") for n in range(10)))
    for n in range(10):
        await until_state(client, place.ref(f"both-{n}"), "RUNNING")
    runs = [run.id async for run in client.list_workflows(f'OrderNamespace = "{place.namespace}"')]
    assert len(runs) == len(set(runs)), "never two for one order"
    status, text = await standby.asked("/metrics")
    assert status == 200
    for name in ("stream_age_seconds", "rings_total", "events_total", "relists_total", "pending_rings", "leading"):
        assert f"c5c3_watcher_{name}" in text
    standby.process.send_signal(signal.SIGTERM)
    assert await standby.ended() == 0
    assert not any("Traceback" in line for one in (standby, alone) for line in one.said())
    assert await state(client, place.ref("one")) == "RUNNING"


async def test_lease_is_released_on_sigterm(
    program: Callable[..., Program], api_stack: Stack, place: Place, temporal_env: WorkflowEnvironment
) -> None:
    one = program(**settings(api_stack, temporal_env))
    await one.becomes("active")
    one.process.send_signal(signal.SIGTERM)
    assert await one.ended() == 0
    lease = await patiently(lambda: place.management.get(LEASE, "c5c3-system", NAME))
    assert lease
    assert lease["spec"]["holderIdentity"] == ""
    assert Installation.from_lease(lease).operator_version == version()
