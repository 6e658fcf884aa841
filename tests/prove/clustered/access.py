"""Tries a delivered login on each node of its system, past the load balancer."""

import asyncio
from functools import partial

import pymysql
import yaml

from deploy.local.clustered import keystone, rabbitmq
from deploy.local.demo.bus import connection
from deploy.local.parts.keystone import auth_url
from deploy.local.topology import GALERA
from tests.support.stack.kinds import kind_of
from tests.support.stack.vhosts import is_open, opens

_NODES = {"MariaDBDatabase": GALERA.servers, "RabbitMQVhost": rabbitmq.NODES}


def sql_connection(values, port):
    return pymysql.connect(
        host="127.0.0.1", port=port, user=values["username"], password=values["password"],
        database=values["database"], autocommit=True, ssl_disabled=True, connect_timeout=5, read_timeout=5,
    )  # fmt: skip


class Access:
    """One login of an order, and the connections that it has opened."""

    def __init__(self, order, values):
        self.order = order
        self._values = values
        self._stage = order.stage
        self._kind = kind_of(order)
        self._connection_checks = {}

    @property
    def nodes(self):
        return [node for node in _NODES.get(self._kind, keystone.NODES) if not self._stage.away[node]]

    async def admitting_nodes(self):
        return [node for node in self.nodes if await self._logs_in(node)]

    async def connect_everywhere(self, cleanup):
        for node in self.nodes:
            if self._kind == "MariaDBDatabase":
                opened = await asyncio.to_thread(sql_connection, self._values, self._stage.stack.ports[node])
                cleanup.callback(opened.close)
                self._connection_checks[node] = partial(_answers_a_query, opened)
            elif self._kind == "RabbitMQVhost":
                opened = connection(self.transport_url(node))
                cleanup.callback(opened.collect)
                await asyncio.to_thread(opened.connect)
                self._connection_checks[node] = partial(is_open, opened)
        assert await self.connected_nodes() == list(self._connection_checks)

    async def connected_nodes(self):
        return [node for node, works in self._connection_checks.items() if node in self.nodes and await works()]

    async def _logs_in(self, node):
        if self._kind == "MariaDBDatabase":
            return await self.order.logs_in(self._values, node)
        if self._kind == "RabbitMQVhost":
            return await opens(self.transport_url(node))
        clouds = yaml.safe_load(self._values["clouds.yaml"])
        clouds["clouds"]["admin"]["auth"]["auth_url"] = auth_url(self._stage.stack, node)
        return await self._stage.keystone.login_with(yaml.safe_dump(clouds)) is not None

    def transport_url(self, node):
        ports = self._stage.stack.ports
        return self._values["transport_url"].replace(f":{ports['rabbitmq']}/", f":{ports[node]}/")


async def _answers_a_query(opened):
    try:
        await asyncio.to_thread(opened.query, "DO 1")
    except pymysql.MySQLError:
        return False
    return True
