"""Kubeconfigs for a scripted HTTPS server that requires a client certificate."""

import base64
import json

from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import connect_target
from tests.support.fakes.scripted_openbao import ScriptedOpenBao

TOKEN = "s3cret"


def encoded(content: bytes) -> str:
    return base64.b64encode(content).decode()


def config(server: ScriptedOpenBao, cluster: Object | None = None, user: Object | None = None) -> Object:
    ca, certificate, key = map(encoded, server.pair.values())
    cluster = {"server": server.bao.server, "certificate-authority-data": ca, **(cluster or {})}
    user = {"client-certificate-data": certificate, "client-key-data": key, "token": TOKEN, **(user or {})}
    return {
        "apiVersion": "v1",
        "current-context": "x",
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
    }


async def target(content: Object) -> Cluster:
    return await connect_target("edge", json.dumps(content, indent="\t").encode())


async def logs_in(server: ScriptedOpenBao, cluster: Cluster, token: str = TOKEN) -> None:
    try:
        assert await cluster.server_version() == "v1"
    finally:
        await cluster.close()
    assert server.asked[-1].headers["Authorization"] == f"Bearer {token}"
