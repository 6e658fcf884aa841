"""The doctor's health check of OpenBao, behind a proxy and with a required client certificate."""

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server

from tests.support.command_line import closed_port
from tests.support.fakes.scripted_openbao import proxy_without_backend, serving
from worker.cli.doctor import stores


async def test_connection_closed_during_the_handshake_is_a_warning_about_the_seal():
    async with proxy_without_backend() as url:
        (check,) = await stores.health(url)
    assert check.state.value == "warn"
    assert "sealed or down behind a proxy" in check.text


async def test_closed_port_is_reported_as_unreachable():
    with closed_port() as address:
        (check,) = await stores.health(f"https://{address}")
    assert "unreachable from here" in check.text


async def test_required_client_certificate_only_skips_the_check(tmp_path):
    with serving(tmp_path) as server:
        (check,) = await stores.health(server.bao.server)
    assert check.skipped


async def test_connection_closed_without_a_tls_alert_names_both_causes():
    async with proxy_without_backend() as url:
        (check,) = await stores.health(url.replace("https:", "http:"))
    assert (check.skipped, "client certificate" in check.text, "behind a proxy" in check.text) == (True, True, True)


@pytest.mark.parametrize(("body", "is_proxy"), [('{"sealed":true}', False), ("<h1>503 Service Unavailable</h1>", True)])
async def test_503_of_a_proxy_is_distinguished_from_that_of_openbao(body, is_proxy):
    async def health(_):
        return web.Response(status=503, text=body)

    app = web.Application()
    app.router.add_get("/v1/sys/health", health)
    async with Server(app) as server:
        (check,) = await stores.health(str(server.make_url("")))
    assert (check.state.value, "sealed" in check.text, "proxy" in check.text) == ("fail", True, is_proxy)
