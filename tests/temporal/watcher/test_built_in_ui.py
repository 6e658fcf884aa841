"""The UI of the built-in Temporal serves the local user, and no web page."""

import asyncio
import sys
from pathlib import Path

import aiohttp
import pytest
from temporalio.client import Client
from temporalio.service import RPCError

from watcher.standalone.server import TemporalServer
from watcher.standalone.settings import RunOptions

WORKFLOWS = "/api/v1/namespaces/default/workflows"
CSRF = {"Cookie": "_csrf=chosen", "X-CSRF-Token": "chosen"}


async def test_only_the_ui_itself_starts_a_workflow_or_reads_a_history():
    server = TemporalServer(str(Path(sys.executable).with_name("temporal")))
    options = RunOptions(kubeconfig=None, context=None, take_over=False, port=0, ui=True, ui_port=0, ignored=[])
    await server.start(options, "default")
    try:
        client, port = await Client.connect(server.address), server.ui.rpartition(":")[2]
        await client.start_workflow("Secret", id="KeystoneUser:a/b", task_queue="none")

        async def statuses(name, headers):
            body = {"workflowType": {"name": "Any"}, "taskQueue": {"name": "none"}}
            async with aiohttp.ClientSession(server.ui, headers=CSRF | headers) as session:
                page = await session.get("/")
                history = await session.get(f"{WORKFLOWS}/KeystoneUser%3Aa%2Fb/history?maximumPageSize=1")
                started = await session.post(f"{WORKFLOWS}/{name}", json=body)
                return page.status, history.status, "Secret" in await history.text(), started.status

        async with aiohttp.ClientSession(server.ui) as session, asyncio.timeout(60):
            # The UI connects to the server a little later.
            while not (await session.get(f"{WORKFLOWS}/KeystoneUser%3Aa%2Fb")).ok:  # noqa: ASYNC110
                await asyncio.sleep(0.2)

        rejected = (403, 403, False, 403)
        assert await statuses("rebound", {"Host": f"example.com:{port}"}) == rejected
        assert await statuses("cross-site", {"Origin": "https://example.com"}) == rejected
        forwarded = {"Host": "localhost:9000", "Origin": "http://localhost:9000"}
        assert await statuses("local", forwarded) == (200, 200, True, 200)

        await client.get_workflow_handle("local").describe()
        for name in ("rebound", "cross-site"):
            with pytest.raises(RPCError, match="not found"):
                await client.get_workflow_handle(name).describe()
    finally:
        server.kill()
