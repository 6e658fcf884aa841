"""What an order and the doctor report about a sealed OpenBao behind a real HAProxy, which then has no backend."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from deploy.local.part import Stack
from deploy.local.parts import openbao
from deploy.local.ports import listens
from deploy.local.provide.packaged import HAPROXY
from tests.support.command_line import closed_port, found, run
from tests.support.stack.databases import Estate, sealed
from tests.support.stack.stage import unique, until

pytestmark = pytest.mark.timeout(600)

_LOG = "haproxy.log"
_STORES = "secretstores.external-secrets.io"
_CONFIGURATION = """defaults
  mode {mode}
  retries 0
  timeout connect 5s
  timeout check 5s
  timeout client 1m
  timeout server 1m

listen openbao
  bind {address} {bind_options}
  option httpchk GET /v1/sys/health
  server openbao 127.0.0.1:{port} check inter 2s fall 2 rise 1 {tls} ca-file {authority} crt client.pem
"""


@asynccontextmanager
async def haproxy(stack: Stack, folder: Path, mode: str) -> AsyncIterator[str]:
    """Yields the proxy's URL. It passes TLS through in the mode `tcp`, and terminates it in the mode `http`."""
    await HAPROXY.provide(stack.home)
    authority = openbao.authority_pair(stack).certificate
    for name, stem in (("client.pem", "openbao-client-tls"), ("server.pem", "openbao-tls")):
        parts = [authority.with_name(f"{stem}.{suffix}").read_bytes() for suffix in ("crt", "key")]
        (folder / name).write_bytes(b"".join(parts))
    with closed_port() as address:
        configuration = _CONFIGURATION.format(
            mode=mode,
            address=address,
            bind_options="ssl crt server.pem" if mode == "http" else "",
            port=stack.ports["openbao"],
            tls="ssl" if mode == "http" else "check-ssl",
            authority=authority,
        )
    (folder / "haproxy.cfg").write_text(configuration)
    argv = (HAPROXY.program(stack.home), "-db", "-f", "haproxy.cfg")
    with (folder / _LOG).open("w") as log:
        process = await asyncio.create_subprocess_exec(*argv, cwd=folder, env=HAPROXY.variables(stack.home), stderr=log)

    async def is_listening() -> bool:
        try:
            return await listens(int(address.rpartition(":")[2]))
        except ConnectionRefusedError:
            return False

    try:
        await until(is_listening, bool)
        yield f"https://{address}"
    finally:
        process.kill()
        await process.wait()


@asynccontextmanager
async def store_at(ground: Estate, url: str) -> AsyncIterator[None]:
    """Points the plane's SecretStore to this URL within the block."""
    (store,) = await ground.items(_STORES)
    name = store["metadata"]["name"]
    await ground.patch(_STORES, name, {"spec": {"provider": {"vault": {"server": url}}}})
    try:
        yield
    finally:
        await ground.patch(_STORES, name, {"spec": store["spec"]})


@pytest.mark.parametrize(("mode", "state"), [("tcp", "warn"), ("http", "fail")])
async def test_order_and_doctor_name_the_seal_if_the_proxy_has_no_backend(real_stack, ground, tmp_path, mode, state):
    async with haproxy(real_stack.stack, tmp_path, mode) as url, store_at(ground, url):
        order = await ground.database(unique("proxied"), policy="Delete").place()
        await order.is_ready()
        healthy = await run(real_stack.stack, "doctor", "-o", "json")

        async with sealed(real_stack):
            await until(lambda: asyncio.to_thread((tmp_path / _LOG).read_text), lambda log: "code: 503" in log)
            await order.handle.signal("resync")
            report = await run(real_stack.stack, "doctor", "-o", "json")
            message = (await order.reads("DatabaseReady", "OpenBaoError"))["message"]

    host = url.removeprefix("https://")
    check = found(report, "OpenBao at", host)
    assert "sealed" in message
    assert "proxy" in message
    assert found(healthy, "OpenBao at", host)["state"] == "ok"
    assert (check["state"], "sealed" in check["text"], "proxy" in check["text"]) == (state, True, True)
