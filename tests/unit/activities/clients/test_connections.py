"""Connections to an API server use the environment's proxy and only the kubeconfig's identity."""

import asyncio
import base64
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import cast

import pytest
import pytest_asyncio
import yaml
from aiohttp import web

from activities.api.kubernetes.kinds import KORC_PROJECT, Kind
from activities.clients.kube import clusters
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import REGISTRATION_LABEL, Clusters, connect_target
from tests.support import clock


@dataclass
class Asked:
    """Address and received requests of a server that always returns the same object."""

    port: int = 0
    requests: list[tuple[str, str]] = field(default_factory=list)


@pytest_asyncio.fixture
async def server() -> AsyncIterator[Asked]:
    asked = Asked()

    async def answer(request: web.Request) -> web.Response:
        asked.requests.append((str(request.url.host), request.headers.get("Authorization", "")))
        return web.json_response(
            {"metadata": {"namespace": "team-a", "name": "one", "uid": "1", "resourceVersion": "1"}}
        )

    runner = web.ServerRunner(web.Server(answer))  # type: ignore[arg-type]
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    asked.port = runner.addresses[0][1]
    yield asked
    await runner.cleanup()


def written(host: str) -> bytes:
    """A target cluster's kubeconfig."""
    kubeconfig = {
        "current-context": "one",
        "contexts": [{"name": "one", "context": {"cluster": "one", "user": "one"}}],
        "clusters": [{"name": "one", "cluster": {"server": host}}],
        "users": [{"name": "one", "user": {"token": "ours"}}],
    }
    return yaml.safe_dump(kubeconfig).encode()


async def ask(host: str) -> None:
    """One read with a target cluster's kubeconfig."""
    cluster = await connect_target("edge-9", written(host))
    try:
        await cluster.get(KORC_PROJECT, "team-a", "one")
    finally:
        await cluster.close()


async def test_the_proxy_of_the_environment_is_used(server: Asked, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTP_PROXY", f"http://127.0.0.1:{server.port}")
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    await ask("http://api.edge-9.test")
    assert server.requests == [("api.edge-9.test", "Bearer ours")]


async def test_server_listed_in_no_proxy_is_reached_directly(server: Asked, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    monkeypatch.setenv("no_proxy", "localhost,127.0.0.1")
    await ask(f"http://127.0.0.1:{server.port}")
    assert server.requests == [("127.0.0.1", "Bearer ours")]


async def test_netrc_credentials_are_ignored(server: Asked, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "netrc").write_text("machine 127.0.0.1 login somebody password else\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    monkeypatch.delenv("http_proxy", raising=False)
    await ask(f"http://127.0.0.1:{server.port}")
    assert server.requests == [("127.0.0.1", "Bearer ours")]


class Registrations:
    """A management cluster with one target registration, which the test can rewrite."""

    version = 1

    async def get(self, _kind: Kind, _namespace: str, name: str) -> Object:
        kubeconfig = base64.b64encode(written("http://127.0.0.1:9")).decode()
        meta = {"name": name, "labels": REGISTRATION_LABEL, "resourceVersion": str(self.version)}
        return {"metadata": meta, "data": {"kubeconfig": kubeconfig}}

    async def close(self) -> None:
        return


@clock.virtual
async def test_replaced_client_is_closed_after_a_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clusters, "_RECHECK_SECONDS", 0)
    monkeypatch.setattr(clusters, "_LEFT_SECONDS", 0.2)
    management, closed = Registrations(), list[Cluster]()
    close = Cluster.close

    async def noted(cluster: Cluster) -> None:
        closed.append(cluster)
        await close(cluster)

    monkeypatch.setattr(Cluster, "close", noted)
    known = Clusters(cast(Cluster, management), "c5c3-clusters")
    first = await known.get("edge-9")
    management.version = 2
    second = await known.get("edge-9")
    assert (second is first, closed) == (False, [])
    await asyncio.sleep(0.4)
    assert closed == [first]
    await known.close()
    assert closed == [first, second]
