"""Adds latency to every request that reaches OpenBao, or that the worker and the watcher send to the API server."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from deploy.local import kube, processes
from deploy.local import stack as stacks
from deploy.local.files import write_secret
from deploy.local.parts import openbao
from tests.support.stack.session import PRODUCT
from tests.support.stack.stage import Stage, until
from tests.support.watcher.forwarder import forwarding
from tests.support.worker.program import free_port


@asynccontextmanager
async def slow_openbao(stage: Stage, seconds: float) -> AsyncIterator[None]:
    """Moves OpenBao to another port, and puts a proxy on its own. All clients are delayed, also External Secrets."""
    here = stage.stack
    part = stacks.find(here, "openbao")
    moved = replace(here, ports={**here.ports, "openbao": free_port()})
    async with stage.without(part.name):
        await part.prepare(moved)
        processes.start(here, part.name, part.process(moved))
        try:
            await until(partial(part.ready, moved), bool)
            await openbao.unseal(moved)
            async with forwarding("127.0.0.1", moved.ports["openbao"], listen_on=here.ports["openbao"], delay=seconds):
                yield
        finally:
            await processes.end(here, part.name)


@asynccontextmanager
async def slow_api_server(stage: Stage, seconds: float, folder: Path) -> AsyncIterator[None]:
    """Restarts the worker and the watcher with a kubeconfig that leads through a proxy."""
    here = stage.stack
    port = here.ports["management"]
    async with stage.without(*PRODUCT), forwarding("127.0.0.1", port, delay=seconds) as proxy:
        direct = kube.kubeconfig(here, "management", "operator").read_text()
        assert f":{port}" in direct
        write_secret(folder / "slow.kubeconfig", direct.replace(f":{port}", f":{proxy.port}").encode())
        parts = [stacks.find(here, name) for name in PRODUCT]
        try:
            for part in parts:
                process = part.process(here)
                settings = {**process.env, "C5C3_KUBECONFIG": str(folder / "slow.kubeconfig")}
                processes.start(here, part.name, replace(process, env=settings))
            for part in parts:
                await until(partial(part.ready, here), bool)
            yield
        finally:
            for part in parts:
                await processes.end(here, part.name)
