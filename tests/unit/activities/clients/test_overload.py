"""A cluster's client obeys Retry-After, and has no limit of watches."""

import asyncio
import time
from datetime import timedelta
from email.utils import formatdate

import pytest
from aiohttp import web
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, SECRET
from activities.clients.errors import ClusterError, Overloaded
from activities.engine.errors import as_application_errors
from tests.support import clock
from tests.support.fakes.scripted_apiserver import refusal, saying, serving, silent
from tests.support.watcher.objects import order
from watcher.program import raise_file_limit


def busy(retry_after: str, code: int = 429, message: str = "") -> web.Response:
    response = refusal(code, "Busy", message)
    response.headers["Retry-After"] = retry_after
    return response


@pytest.mark.parametrize("source", ["seconds", "date", "503", "watch", "event"])
async def test_no_request_is_sent_until_retry_after_has_passed(source: str) -> None:
    async with serving() as (server, cluster):
        value = formatdate(time.time() + 200, usegmt=True) if source == "date" else "200"
        server.lists.append(busy(value, 503 if source == "503" else 429))
        event = saying(("ERROR", {"code": 429, "details": {"retryAfterSeconds": 200}}))
        server.watches.append(event if source == "event" else busy(value))
        watch = cluster.watch(KEYSTONE_PROJECT, None, "1", seconds=9)
        with pytest.raises(ClusterError):
            await (anext(watch) if source in ("watch", "event") else cluster.list(KEYSTONE_PROJECT))
        with pytest.raises(Overloaded):
            await anext(cluster.watch(SECRET, "a", "1", seconds=9))
        with pytest.raises(ApplicationError) as failed, as_application_errors():
            await cluster.patch(SECRET, "a", "b", {"data": {}})
        assert not failed.value.non_retryable
        assert (failed.value.next_retry_delay or timedelta()) > timedelta(seconds=100)
        assert (len(server.requests), server.of("secrets").requests) == (1, [])


@clock.virtual
async def test_short_retry_after_is_waited_out_within_the_request() -> None:
    async with serving() as (server, cluster):
        server.lists.append(busy("0.1"))
        assert (await cluster.list(KEYSTONE_PROJECT))["items"] == []
        assert server.listed == 2


@pytest.mark.parametrize(
    ("value", "message"), [("200", "storage is (re)initializing"), ("soon", ""), ("0", ""), ("-1", ""), ("nan", "")]
)
async def test_retry_after_of_a_cold_cache_or_an_invalid_value_does_not_pause_other_kinds(
    value: str, message: str
) -> None:
    async with serving() as (server, cluster):
        server.lists.append(busy(value, message=message))
        with pytest.raises(ClusterError, match="429"):
            await cluster.list(KEYSTONE_PROJECT)
        assert (await cluster.list(SECRET))["items"] == []


async def test_request_still_succeeds_while_600_watches_are_open() -> None:
    raise_file_limit()
    async with serving() as (server, cluster):
        server.usual = saying(("ADDED", order()), then=silent)
        watches = [cluster.watch(KEYSTONE_PROJECT, f"team-{n}", "1", seconds=600) for n in range(600)]
        async with asyncio.timeout(120):
            for watch in watches:
                assert (await anext(watch))["type"] == "ADDED"
        assert (await cluster.list(SECRET))["items"] == []
        server.cut()
        for watch in watches:
            await watch.aclose()
