"""Verifies the demonstration's vhost at the broker itself."""

import asyncio
from urllib.parse import unquote, urlsplit

import amqp

from deploy.local.demo.orders import VHOST
from deploy.local.demo.proofs import Surprise, delivered
from deploy.local.part import Stack


def connection(url: str) -> amqp.Connection:
    """Returns an unopened connection for a transport URL."""
    parts = urlsplit(url)
    login = unquote(parts.username or ""), unquote(parts.password or "")
    return amqp.Connection(
        parts.netloc.rpartition("@")[2], *login, virtual_host=unquote(parts.path[1:]), confirm_publish=True
    )


async def round_trip(here: Stack) -> str:
    """Sends a message through a quorum queue, as oslo.messaging does from RabbitMQ 4.3 on. Returns a sentence."""
    values = await delivered(here, VHOST)

    def send_and_receive() -> str:
        with connection(values["transport_url"]) as opened:
            channel = opened.channel()
            channel.queue_declare("demo", durable=True, auto_delete=False, arguments={"x-queue-type": "quorum"})
            channel.basic_publish(amqp.Message("hello"), routing_key="demo")
            received = channel.basic_get("demo", no_ack=True)
            return str(received.body) if received else ""

    if await asyncio.to_thread(send_and_receive) != "hello":
        raise Surprise(f"vhost {values['vhost']} did not deliver the test message")
    return f"{values['username']} sent and received 'hello' in vhost {values['vhost']}"
