"""The proxy variables apply to API servers and Temporal, by the rules of Go programs."""

import asyncio
import base64
import os
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from temporalio.testing import WorkflowEnvironment
from yarl import URL

from activities.clients import proxies
from activities.clients.errors import ClusterError
from tests.support.fakes.scripted_openbao import serving
from tests.support.kubeconfigs import config, logs_in, target
from worker.runtime.temporal import TemporalUnusable, connect
from worker.settings import ConnectionSettings

LOGIN = base64.b64encode(b"me:hidden@word").decode()


@pytest.fixture(autouse=True)
def _clean(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@dataclass
class Proxy:
    """Connects each tunnel to the loopback port `to`. Without a port it answers 502."""

    address: str = ""
    to: int = 0
    requests: list[str] = field(default_factory=list)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.requests.append((await reader.readuntil(b"\r\n\r\n")).decode())
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n" if self.to else b"HTTP/1.1 502 Bad Gateway\r\n\r\n")
        if self.to:
            back, forth = await asyncio.open_connection("127.0.0.1", self.to)
            await asyncio.gather(_copy(reader, forth), _copy(back, writer))
        writer.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError):
        while data := await reader.read(65536):
            writer.write(data)
    writer.close()


@pytest.fixture
async def proxy(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Proxy]:
    made = Proxy()
    listening = await asyncio.start_server(made.serve, "127.0.0.1", 0)
    made.address = f"127.0.0.1:{listening.sockets[0].getsockname()[1]}"
    monkeypatch.setenv("HTTPS_PROXY", f"me:hidden%40word@{made.address}\r")
    yield made
    listening.close()


@pytest.mark.parametrize(
    ("no_proxy", "direct", "proxied"),
    [
        ("", "localhost:7233 127.0.0.2 [::1]", "a.test 192.0.2.1"),
        ("*", "a.test 192.0.2.1", ""),
        ("x.test, 192.0.2.1/25,", "192.0.2.96:6443", "192.0.2.200 a.test [2001:db8::1]"),
        ("2001:db8::/64", "[2001:db8::1]:6443", "[2001:db8:1::1] 192.0.2.1"),
        ("[2001:db8::1]:443 192.0.2.1:6443", "[2001:db8:0::1] 192.0.2.1:6443", "[2001:db8::1]:1 192.0.2.1"),
        ('"A.test"', "a.test b.a.test A.TEST.", "ba.test"),
        (".a.test\n*.b.test", "x.a.test x.b.test", "a.test b.test"),
        ("a.test:6443,192.0.2.0/99,.", "a.test:6443", "a.test 192.0.2.1"),
    ],
)
def test_no_proxy_variable_selects_the_hosts_that_are_reached_directly(
    no_proxy: str, direct: str, proxied: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("https_proxy", "proxy.test:3128")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    expected = dict.fromkeys(direct.split()) | dict.fromkeys(proxied.split(), URL("http://proxy.test:3128"))
    assert {host: proxies.for_server(URL(f"https://{host}")) for host in expected} == expected


@pytest.mark.parametrize("value", ["socks5://me:hidden@p.test", "me:hidden@p.test:port", "http://me:1/hidden@p.test"])
def test_an_unusable_proxy_is_named_without_its_password(value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", value)
    with pytest.raises(proxies.BadProxy, match=r"HTTPS_PROXY '(\w+://)?…@p.test.*' is not a supported proxy"):
        proxies.for_server(URL("https://a.test"))


async def test_api_server_is_reached_through_the_proxy(proxy: Proxy, tmp_path: Path) -> None:
    with serving(tmp_path, "api.test") as server:
        server.answer("GET /version", 200, {"gitVersion": "v1"})
        content = config(server, {"server": "https://api.test:6443"})
        with pytest.raises(
            ClusterError, match=f"through the proxy http://{proxy.address}: the proxy returned HTTP 502"
        ):
            await logs_in(server, await target(content))
        proxy.to = server.port
        await logs_in(server, await target(content))
    assert proxy.requests[-1].startswith("CONNECT api.test:6443 ")
    assert LOGIN in proxy.requests[-1]
    assert "Bearer" not in proxy.requests[-1]


async def test_temporal_is_reached_through_the_proxy(temporal_env: WorkflowEnvironment, proxy: Proxy) -> None:
    settings = ConnectionSettings(temporal_address="temporal.test:7233")
    with pytest.raises(TemporalUnusable, match=rf"through the proxy {proxy.address} .*\(the proxy returned 502\)"):
        await connect(settings, identity="test", wait=False)
    proxy.to = int(temporal_env.client.service_client.config.target_host.rpartition(":")[2])
    await connect(settings, identity="test", wait=False)
    assert proxy.requests[-1].startswith("CONNECT temporal.test:7233 ")
    assert LOGIN in proxy.requests[-1]
