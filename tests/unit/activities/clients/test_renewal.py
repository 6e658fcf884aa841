"""A rejected login and an untrusted certificate make the client read its source again."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.errors import ClusterError
from activities.clients.kube import connection
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import REGISTRATION_LABEL, Clusters, connect_management
from activities.clients.kube.transport import Transport
from deploy.local.authority import authority
from tests.support import clock
from tests.support.command_line import closed_port
from tests.support.fakes.scripted_openbao import serving
from tests.support.kubeconfigs import config, encoded


class Server:
    """Accepts one token. It is also the source of a client's tokens, and counts the renewals."""

    def __init__(self) -> None:
        self.url = ""
        self.valid = "first"
        self.offered = "first"
        self.renewals = 0
        self.renewal_seconds = 0.0
        self.clients: list[Cluster] = []

    async def answer(self, request: web.Request) -> web.Response:
        if request.headers.get("Authorization") != f"Bearer {self.valid}":
            return web.json_response({"kind": "Status", "code": 401, "reason": "Unauthorized"}, status=401)
        return web.Response(text=json.dumps({"type": "ADDED", "object": {}, "gitVersion": "v1"}) + "\n")

    async def renew(self) -> Transport:
        self.renewals += 1
        await asyncio.sleep(self.renewal_seconds)
        return Transport(self.url, authorization=f"Bearer {self.offered}")

    def client(self, *, person: bool = False) -> Cluster:
        self.clients.append(
            Cluster("", Transport(self.url, authorization="Bearer first"), self.renew, interactive=person)
        )
        return self.clients[-1]

    def kubeconfig(self, current: str, url: str = "", **users: Object) -> str:
        return json.dumps({
            "current-context": current,
            "contexts": [{"name": name, "context": {"cluster": "c", "user": name}} for name in users],
            "clusters": [{"name": "c", "cluster": {"server": url or self.url}}],
            "users": [{"name": name, "user": user} for name, user in users.items()],
        })  # fmt: skip


@asynccontextmanager
async def running_server() -> AsyncIterator[Server]:
    made = Server()
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", made.answer)
    async with TestServer(app) as running:
        made.url = str(running.make_url("")).rstrip("/")
        yield made
        for client in made.clients:
            await client.close()


@pytest.fixture
def server() -> object:
    return running_server()


async def watched(cluster: Cluster) -> object:
    async with aclosing(cluster.watch(KEYSTONE_PROJECT, None, "1", seconds=1)) as events:
        return await anext(events)


@clock.virtual
async def test_concurrent_requests_and_watches_share_one_login_renewal_per_expired_token(server: Server) -> None:
    cluster = server.client()
    for count, token in enumerate(("second", "third"), 1):
        server.valid = server.offered = token
        await asyncio.gather(watched(cluster), *(cluster.server_version() for _ in range(20)))
        assert server.renewals == count


@clock.virtual
async def test_a_cluster_login_that_is_still_refused_after_renewal_is_not_renewed_again_at_once(server: Server) -> None:
    cluster = server.client()
    first = cluster.connection.transport
    server.valid = "second"
    for _ in range(3):
        with pytest.raises(ClusterError, match="401 Unauthorized"):
            await cluster.server_version()
    assert server.renewals == 1
    assert cluster.connection.transport is first, "an unchanged source leaves the open connections alone"
    server.offered = "second"
    await asyncio.sleep(connection.PAUSE_SECONDS)
    assert await cluster.server_version() == "v1"


@clock.virtual
async def test_slow_login_renewal_times_out_a_programs_request_but_not_a_persons(server: Server) -> None:
    server.valid = server.offered = "second"
    server.renewal_seconds = 1.5 * connection.REQUEST_SECONDS
    assert await server.client(person=True).server_version() == "v1"
    cluster = server.client()
    with pytest.raises(ClusterError, match="timed out while the credentials were being renewed"):
        await cluster.server_version()
    assert await cluster.server_version() == "v1"
    assert server.renewals == 2, "one for each client"


@clock.virtual
async def test_login_renewal_does_not_switch_to_a_changed_kubeconfig_context_or_server(
    server: Server, tmp_path: Path
) -> None:
    file = tmp_path / "config"
    file.write_text(server.kubeconfig("mine", mine={"token": "first"}))
    cluster = await connect_management(file)
    server.clients.append(cluster)
    server.valid = "second"
    file.write_text(server.kubeconfig("other", mine={"token": "second"}, other={"token": "wrong"}))
    assert await cluster.server_version() == "v1"
    server.valid = "third"
    file.write_text(server.kubeconfig("mine", f"{server.url}/another", mine={"token": "third"}))
    with pytest.raises(ClusterError, match="401 Unauthorized"):
        await cluster.server_version()


@clock.virtual
async def test_reread_cluster_registration_gives_a_new_token_but_may_not_run_a_plugin(
    server: Server, tmp_path: Path
) -> None:
    user: Object = {"token": "first"}

    async def get(*_: object) -> Object:
        meta = {"name": "edge", "resourceVersion": "1", "labels": REGISTRATION_LABEL}
        return {"metadata": meta, "data": {"kubeconfig": encoded(server.kubeconfig("u", u=user).encode())}}

    target = await Clusters(cast(Cluster, SimpleNamespace(get=get)), "clusters").get("edge")
    server.clients.append(target)
    server.valid = user["token"] = "second"
    assert await target.server_version() == "v1"
    server.valid = user["token"] = "third"
    user["exec"] = {"apiVersion": "v1", "command": "touch", "args": [str(tmp_path / "ran")]}
    with pytest.raises(ClusterError, match="401 Unauthorized"):
        await target.server_version()
    assert not (tmp_path / "ran").exists()


async def test_an_idle_client_is_usable_again_once_it_has_the_new_ca(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "PAUSE_SECONDS", 0)
    monkeypatch.setattr("activities.clients.kube.cluster._TRIAL_SECONDS", 60)
    former = {"certificate-authority-data": encoded(authority(tmp_path, "former").certificate.read_bytes())}
    file = tmp_path / "config"
    with serving(tmp_path) as server:
        server.answer("GET /version", 200, {"gitVersion": "v1"})
        file.write_text(json.dumps(config(server, former)))
        cluster = await connect_management(file)
        with pytest.raises(ClusterError):
            await cluster.server_version()
        assert "certificate verification failed" in await cluster.why_unusable()
        file.write_text(json.dumps(config(server)))
        assert await cluster.why_unusable() == ""
        await cluster.why_unusable()
        assert len(server.asked) == 1, "a usable client sends no request for a probe"
        await cluster.close()


async def test_a_client_is_unusable_after_several_requests_without_a_response() -> None:
    with closed_port() as address:
        cluster = Cluster("", Transport(f"http://{address}"))
        for _ in range(connection.SILENCES):
            assert await cluster.why_unusable() == ""
            with pytest.raises(ClusterError):
                await cluster.server_version()
        assert "Connection refused" in await cluster.why_unusable()
        await cluster.close()
