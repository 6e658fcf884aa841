"""A denied request on a target cluster means "absent" only if the namespace itself returns 404."""

from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.errors import ClusterError
from tests.support.fakes.scripted_apiserver import client, refusal, serving


@asynccontextmanager
async def denying(name="edge-1", status=403, namespace_response=None):
    """Yields the client of a cluster that denies all requests for orders. By default, it has no namespaces."""
    async with serving() as (server, _):
        server.always = server.named = lambda *_: refusal(status, "", "Denied")
        server.of("namespaces").always = namespace_response
        cluster = client(server.url, name)
        try:
            yield cluster
        finally:
            await cluster.close()


async def test_deleted_namespace_has_no_objects():
    async with denying() as cluster:
        assert await cluster.get(KEYSTONE_PROJECT, "team-a", "books") is None
        assert (await cluster.list(KEYSTONE_PROJECT, "team-a"))["items"] == []


@pytest.mark.parametrize(
    "given",
    [
        pytest.param({"namespace_response": lambda: web.json_response({"metadata": {"name": "team-a"}})}, id="exists"),
        pytest.param({"namespace_response": lambda: refusal(403, "Forbidden")}, id="older chart"),
        pytest.param({"namespace_response": lambda: refusal(500, "InternalError")}, id="outage"),
        pytest.param({"namespace_response": lambda: web.Response(status=404, text="no route")}, id="proxy"),
        pytest.param({"status": 500}, id="other error"),
        pytest.param({"name": ""}, id="management cluster"),
    ],
)
async def test_error_is_raised_unless_a_target_namespace_is_known_to_be_gone(given):
    async with denying(**given) as cluster:
        with pytest.raises(ClusterError, match="Denied"):
            await cluster.get(KEYSTONE_PROJECT, "team-a", "books")
        with pytest.raises(ClusterError, match="Denied"):
            await cluster.list(KEYSTONE_PROJECT, "team-a")
