"""A tenant's programs. Each reads its Secret again after an error, and records the work that a server has confirmed."""

import asyncio
import itertools
import json
from contextlib import suppress

import aiohttp
import amqp
import pymysql
from amqp.exceptions import MessageNacked

from deploy.local.demo.bus import connection
from deploy.local.keystone_api import KeystoneError
from tests.prove.clustered.access import sql_connection
from tests.support.stack.stage import until

_KEYSTONES_ERRORS = (aiohttp.ClientError, KeystoneError, json.JSONDecodeError)
_ERRORS = (OSError, *_KEYSTONES_ERRORS, pymysql.MySQLError, amqp.AMQPError, MessageNacked)


class Program:
    def __init__(self, order):
        self.order = order
        self.confirmed = set()
        self._is_stopped = False
        self._numbers = itertools.count()
        self._task = asyncio.create_task(self._run())

    async def _run(self):
        while not self._is_stopped:
            with suppress(*_ERRORS):
                await self._use(await self.order.delivered())
            await asyncio.sleep(0.5)

    async def _jobs(self):
        """Yields a number twice a second. A job counts as confirmed unless the loop's body raises."""
        while not self._is_stopped:
            number = next(self._numbers)
            yield number
            self.confirmed.add(number)
            await asyncio.sleep(0.5)

    async def makes_progress(self):
        before = len(self.confirmed)
        await until(lambda: len(self.confirmed) > before or self._task.done(), bool)
        assert not self._task.done(), self._task.exception()

    async def stop(self):
        self._is_stopped = True
        await self._task


class TokenUser(Program):
    async def _use(self, values):
        async for _ in self._jobs():
            login = (values["application_credential_id"], values["application_credential_secret"])
            await self.order.stage.keystone.token(*login)


class Writer(Program):
    async def _use(self, values):
        with await asyncio.to_thread(sql_connection, values, self.order.estate.port) as opened:
            await asyncio.to_thread(opened.query, "CREATE TABLE IF NOT EXISTS jobs (number INT PRIMARY KEY)")
            async for number in self._jobs():
                await asyncio.to_thread(opened.query, f"INSERT INTO jobs VALUES ({number})")

    async def stored(self):
        rows = await self.order.sql(await self.order.delivered(), f"SELECT number FROM {self.order.effective}.jobs")
        return {number for (number,) in rows}


class Publisher(Program):
    async def _use(self, values):
        opened = connection(values["transport_url"])
        opened.connect_timeout = opened.read_timeout = 5
        try:
            channel = await asyncio.to_thread(_declare_queue, opened)
            async for number in self._jobs():
                message = amqp.Message(str(number))
                await asyncio.to_thread(channel.basic_publish, message, routing_key="numbers", confirm_timeout=5)
        finally:
            opened.collect()

    async def stored(self):
        def receive_all(url):
            with connection(url) as opened:
                channel = _declare_queue(opened)
                return {int(message.body) for message in iter(lambda: channel.basic_get("numbers", True), None)}

        return await asyncio.to_thread(receive_all, await self.order.url())


def _declare_queue(opened):
    opened.connect()
    channel = opened.channel()
    channel.queue_declare("numbers", durable=True, auto_delete=False, arguments={"x-queue-type": "quorum"})
    return channel
