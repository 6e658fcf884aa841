"""`python -m worker` as a process: how it starts, refuses to, is ready, and stops."""

import asyncio
import signal
import time
import uuid
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from temporalio.testing import WorkflowEnvironment

from deploy.local import kube
from deploy.local.part import Stack
from tests.support.worker.program import Program, free_port
from tests.support.worker.toy import Toy


@pytest_asyncio.fixture
async def program(api_stack: Stack, temporal_env: WorkflowEnvironment, tmp_path: Path) -> AsyncIterator[Program]:
    run = Program(tmp_path, {
        "C5C3_KUBECONFIG": str(kube.kubeconfig(api_stack, "management", "operator")),
        "C5C3_TEMPORAL_ADDRESS": temporal_env.client.service_client.config.target_host,
        "C5C3_TASK_QUEUE": f"program-{uuid.uuid4().hex[:8]}",
        "C5C3_HTTP_ADDRESS": f"127.0.0.1:{free_port()}",
        "TOY_FOLDER": str(tmp_path),
    })  # fmt: skip
    yield run
    await run.kill()


async def order(env: WorkflowEnvironment, program: Program) -> Any:
    """Starts a toy order. Returns its handle once its step has begun."""
    handle = await env.client.start_workflow(
        Toy.run, args=[1], id=f"Toy:a/{uuid.uuid4().hex[:8]}", task_queue=program.settings["C5C3_TASK_QUEUE"],
        start_signal="changed",
    )  # fmt: skip
    end = time.monotonic() + 30
    while not (program.folder / "begun").exists():
        assert time.monotonic() < end, program.log()
        await asyncio.sleep(0.02)
    return handle


@pytest.mark.row("O05")
async def test_worker_becomes_ready_and_finishes_a_running_step_after_sigterm(
    program: Program, temporal_env: WorkflowEnvironment
) -> None:
    await program.start("tests.support.worker.slow_worker", TOY_SECONDS="3")
    await program.wait_for_readyz(200, "ready")
    handle = await order(temporal_env, program)
    program.signal(signal.SIGTERM)
    assert await program.ended() == 0
    assert (program.folder / "ended").exists()
    assert "stop requested: running steps have 30 s to finish" in program.messages()
    assert program.messages()[-1] == "stopped, no step is running"
    # Its result has reached Temporal: the next worker has no second attempt to make.
    async for event in handle.fetch_history_events():
        if event.HasField("activity_task_completed_event_attributes"):
            break
    else:
        pytest.fail("the step's result did not reach Temporal")


async def test_worker_exits_after_the_grace_period_if_a_step_does_not_end(
    program: Program, temporal_env: WorkflowEnvironment
) -> None:
    await program.start("tests.support.worker.slow_worker", TOY_STUBBORN="1", C5C3_GRACEFUL_SHUTDOWN_SECONDS="26")
    await program.wait_for_readyz(200, "ready")
    await order(temporal_env, program)
    program.signal(signal.SIGTERM)
    assert await program.ended() == 1
    assert program.messages()[-1] == "steps did not finish within 2 s: exiting anyway, Temporal will retry them"


async def test_worker_waits_for_temporal_and_reports_the_wait(program: Program) -> None:
    port = free_port()
    await program.start(C5C3_TEMPORAL_ADDRESS=f"127.0.0.1:{port}")
    await program.wait_for_readyz(503, f"waiting for Temporal at 127.0.0.1:{port}")
    await program.logs(f"waiting for Temporal at 127.0.0.1:{port}, retrying in 1 s")
    program.signal(signal.SIGTERM)
    assert await program.ended() == 0
    assert program.messages()[-1] == "stop requested during startup"


async def test_idle_worker_becomes_ready_and_stops_on_sigterm(program: Program) -> None:
    await program.start()
    await program.wait_for_readyz(200, "ready")
    program.signal(signal.SIGTERM)
    assert await program.ended() == 0
    assert program.messages()[-1] == "stopped, no step is running"


REFUSALS = [
    ({"C5C3_TEMPORAL_NAMESPACE": "nowhere-else"}, "has no namespace 'nowhere-else'"),
    ({"C5C3_LOG_LEVEL": "loud"}, "C5C3_LOG_LEVEL 'loud' is invalid"),
    ({"C5C3_KUBECONFIG": ""}, "no kubeconfig given: set C5C3_KUBECONFIG to a kubeconfig file"),
    ({"C5C3_KUBECONFIG": __file__}, "test_program.py cannot be read: "),
    ({"C5C3_HTTP_ADDRESS": "192.0.2.1:80"}, "cannot listen on 192.0.2.1:80"),
]


@pytest.mark.parametrize(("settings", "sentence"), REFUSALS)
async def test_worker_refuses_bad_settings_with_one_log_line(
    program: Program, settings: dict[str, str], sentence: str
) -> None:
    await program.start(**settings)
    assert await program.ended(60) == 1
    (line,) = [line for line in program.log().splitlines() if '"INFO"' not in line]
    assert sentence in line
