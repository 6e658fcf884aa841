"""Connects the doctor to the brokers, and asks those of ordered vhosts for a memory or disk alarm.

An alarm blocks the publishers of all vhosts. Logins still work, so the orders stay Ready.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import NamedTuple
from urllib.parse import urlsplit

from activities.clients import rabbitmq
from activities.clients.kube.cluster import Cluster
from activities.kinds.rabbitmqvhost import broker
from worker.cli.cluster.orders import Order
from worker.cli.doctor.check import Check, fail, ok, skip
from worker.cli.doctor.plane.stores import AREA
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import RABBITMQ_VHOST


class BrokerRef(NamedTuple):
    """Identifies a RabbitmqCluster."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"RabbitmqCluster {self.namespace}/{self.name}"

    def command(self, *words: str, node: int = 0) -> str:
        """Returns a quoted shell command that runs `words` in one of the broker's pods."""
        return shlex.join(["kubectl", "-n", self.namespace, "exec", f"{self.name}-server-{node}", "--", *words])


class Unreachable(Exception):
    """The doctor cannot query a broker. The text gives the cause, and `gone` is True if the broker does not exist."""

    def __init__(self, cause: str, *, gone: bool = False) -> None:
        super().__init__(cause)
        self.gone = gone


def broker_of_plane(plane: ControlPlane) -> BrokerRef | None:
    messaging = plane.spec.infrastructure.messaging
    if messaging is None or not messaging.cluster_ref.name:
        return None
    return BrokerRef(plane.namespace, messaging.cluster_ref.name)


@asynccontextmanager
async def connect(
    management: Cluster, ref: BrokerRef
) -> AsyncIterator[tuple[broker.Broker, rabbitmq.ManagementClient]]:
    """Yields the broker and a session with its management API. Raises `Unreachable`, also for a failed request."""
    try:
        located = await broker.find(management, *ref)
    except broker.BrokerLookupError as error:
        raise Unreachable(str(error).removesuffix("."), gone=error.gone) from None
    if _is_service(located.cluster.management_url) and "KUBERNETES_SERVICE_HOST" not in os.environ:
        # Outside the cluster, the Service name could resolve to another server, which would receive the admin password.
        raise Unreachable("its management API is reachable only from inside the cluster")
    try:
        async with located.api() as api:
            yield located, api
    except (rabbitmq.BrokerUnreachable, TimeoutError) as error:
        raise Unreachable(f"the request to its management API failed ({str(error) or 'no response'})") from None


async def checks(management: Cluster, plane: ControlPlane, orders: Sequence[Order]) -> list[Check]:
    ref = broker_of_plane(plane)
    has_vhosts = any(order.kind == RABBITMQ_VHOST.kind and order.control_plane == plane.key for order in orders)
    if not has_vhosts or ref is None:
        return []
    on_node = ref.command("rabbitmq-diagnostics", "check_alarms")
    try:
        async with connect(management, ref) as (_, api):
            has_alarm = await api.has_alarm()
    except Unreachable as error:
        advice = "" if error.gone else f". To check it: {on_node}"
        return [skip(AREA, f"{plane.key}: RabbitMQ was not checked for alarms: {error}{advice}")]
    if has_alarm:
        text = f"{plane.key}: {ref} has a memory or disk alarm, which blocks publishers on all vhosts"
        return [fail(AREA, text, f"empty the longest queues, or add memory or disk space. To list alarms: {on_node}")]
    return [ok(AREA, f"{plane.key}: {ref} has no alarm")]


def _is_service(url: str) -> bool:
    """True if the host is a Service's name, such as `bus.openstack.svc` or `bus.openstack.svc.cluster.local`."""
    return "svc" in (urlsplit(url).hostname or "").split(".")
