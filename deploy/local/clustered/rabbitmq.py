"""Three RabbitMQ nodes whose queues are quorum queues by default."""

import secrets

from deploy.local.clustered.balancer import CLOSE_CONNECTIONS, Balancer
from deploy.local.files import write_secret
from deploy.local.part import Stack
from deploy.local.parts import rabbitmq

NODES = rabbitmq.CLUSTERED_NODES


class Node(rabbitmq.RabbitMQ):
    """The nodes start together, because each waits for a majority."""

    async def prepare(self, stack: Stack) -> None:
        """Writes the nodes' common secret. Otherwise each would write its own, at the same time."""
        cookie = rabbitmq.folder(stack) / ".erlang.cookie"
        if not cookie.exists():
            write_secret(cookie, secrets.token_hex(24).encode())

    def settings(self, stack: Stack) -> dict[str, object]:
        settings = super().settings(stack)
        settings["default_queue_type"] = "quorum"
        settings["cluster_partition_handling"] = "pause_minority"
        settings["cluster_formation.peer_discovery_backend"] = "classic_config"
        for number, node in enumerate(NODES, 1):
            settings[f"cluster_formation.classic_config.nodes.{number}"] = rabbitmq.erlang_name(node)
        return settings


class Service(Balancer):
    suffixes = ("", "-management")

    def probe_options(self, stack: Stack, node: str) -> str:
        return f"port {stack.ports[f'{node}-management']} {CLOSE_CONNECTIONS}"


PARTS = (*map(Node, NODES), Service(rabbitmq.RabbitMQ(), NODES))
