"""Runs the CLI in the test's process, against real API servers."""

import asyncio
import os
from pathlib import Path

from click.testing import CliRunner

from deploy.local import kube
from deploy.local.parts import temporal
from tests.support.command_line import Output
from tests.support.world import World
from worker.cli.__main__ import main


def environment(world: World, login: Path | None = None) -> dict[str, str]:
    path = login or kube.kubeconfig(world.stack, "management")
    return {"KUBECONFIG": str(path), "TEMPORAL_ADDRESS": temporal.address(world.stack), "COLUMNS": ""}


async def cli(world: World, words: str, login: Path | None = None, **more: str) -> Output:
    env = {name: None for name in os.environ if name.startswith("C5C3_")} | environment(world, login) | more
    result = await asyncio.to_thread(CliRunner().invoke, main, words, env=env, catch_exceptions=False)
    return Output(result.exit_code, result.stdout, result.stderr)
