"""API servers that accept a request and do not answer, or not to the end."""

import asyncio
import json
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.errors import ClusterError
from activities.clients.kube import connection
from activities.clients.kube.clusters import connect_management
from activities.engine.errors import as_application_errors
from tests.support import clock
from tests.support.fakes.scripted_apiserver import client, mute


@clock.virtual
async def test_requests_to_an_unresponsive_target_cluster_fail_fast_until_it_recovers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Two hundred orders on that cluster do not delay others, and one request detects its recovery."""
    monkeypatch.setattr(connection, "REQUEST_SECONDS", 0.3)
    monkeypatch.setattr(connection, "SILENT_SECONDS", 600.0)
    async with mute() as (server, url):
        cluster = client(url, "edge-1")

        async def asked() -> object:
            try:
                return await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
            except ClusterError as error:
                return None if error.transient else error

        for _ in range(connection.SILENCES):
            assert await asked() is None
        assert server.asked == connection.SILENCES
        assert await asked() is None
        await asyncio.gather(*(asked() for _ in range(200)))
        assert server.asked == connection.SILENCES + 1
        server.answers = True
        cluster.connection._silence.trial_at -= connection.SILENT_SECONDS
        assert await asked()
        assert all(await asyncio.gather(*(asked() for _ in range(5))))
        await cluster.close()


@clock.virtual
async def test_requests_to_the_management_cluster_never_fail_fast(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "REQUEST_SECONDS", 0.1)
    async with mute() as (server, url):
        cluster = client(url)
        for _ in range(connection.SILENCES + 3):
            with pytest.raises(ClusterError):
                await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
        assert server.asked == connection.SILENCES + 3
        await cluster.close()


async def test_token_is_reloaded_from_the_kubeconfig_after_a_rejection(tmp_path: Path) -> None:
    """A replaced token in the kubeconfig is picked up, and a refusal is recorded."""
    valid, path = "first", tmp_path / "kubeconfig"

    def write(url: str, token: str) -> None:
        path.write_text(
            json.dumps({
                "current-context": "x", "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
                "clusters": [{"name": "x", "cluster": {"server": url}}],
                "users": [{"name": "x", "user": {"token": token}}],
            })
        )  # fmt: skip

    async def answer(request: web.Request) -> web.Response:
        if request.headers.get("Authorization") != f"Bearer {valid}":
            return web.json_response({"kind": "Status", "code": 401, "reason": "Unauthorized"}, status=401)
        return web.json_response({"metadata": {"name": "reporting"}})

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    async with TestServer(app) as server:
        write(str(server.make_url("")).rstrip("/"), valid)
        cluster = await connect_management(path)
        assert await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
        valid = "second"
        write(str(server.make_url("")).rstrip("/"), valid)
        assert await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
        assert cluster.connection.failure_reason == ""
        valid = "third"
        with pytest.raises(ClusterError):
            await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
        assert "rejected the credentials" in cluster.connection.failure_reason
        await cluster.close()


@clock.virtual
async def test_activity_is_not_retried_once_the_cluster_has_long_been_unresponsive(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(connection, "REQUEST_SECONDS", 0.05)
    async with mute() as (_, url):
        cluster = client(url, "edge-1")

        async def retried() -> bool:
            with pytest.raises(ApplicationError) as failed, as_application_errors():
                await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
            return not failed.value.non_retryable

        assert all([await retried() for _ in range(connection.SILENCES + 2)])
        monkeypatch.setattr(connection, "SILENT_SECONDS", 0.01)
        assert not await retried()
        await cluster.close()
