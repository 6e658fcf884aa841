"""A second worker, as the chart installs one, and a watcher with other settings."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial

from deploy.local import kube, processes
from deploy.local.part import Stack
from deploy.local.parts.product import Program
from tests.support.waiting import until
from tests.support.worker.program import free_port

SECOND = "second-worker"


@asynccontextmanager
async def second_worker(here: Stack) -> AsyncIterator[None]:
    first, address = Program("worker").process(here), f"127.0.0.1:{free_port()}"
    processes.start(here, SECOND, replace(first, env={**first.env, "C5C3_HTTP_ADDRESS": address}))
    try:
        await until(partial(kube.answers, f"http://{address}/readyz"), bool, 120)
        yield
    finally:
        await processes.end(here, SECOND)


@asynccontextmanager
async def watcher_with(stage, **settings):
    """Replaces the stack's watcher during the block."""
    usual = Program("watcher").process(stage.stack)
    async with stage.without("watcher"):
        processes.start(stage.stack, "watcher", replace(usual, env={**usual.env, **settings}))
        try:
            await until(partial(Program("watcher").ready, stage.stack), bool, 120)
            yield
        finally:
            await processes.end(stage.stack, "watcher")
