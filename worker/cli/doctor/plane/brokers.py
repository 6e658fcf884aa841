"""Asks the brokers of ordered vhosts for a memory or disk alarm.

An alarm blocks the publishers of all vhosts. Logins still work, so the orders stay Ready.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from urllib.parse import urlsplit

from activities.clients import rabbitmq
from activities.clients.kube.cluster import Cluster
from activities.kinds.rabbitmqvhost import broker
from worker.cli.doctor.check import Check, fail, ok, skip
from worker.cli.doctor.plane.stores import AREA
from worker.cli.orders import Order
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import RABBITMQ_VHOST


async def checks(management: Cluster, plane: ControlPlane, orders: Sequence[Order]) -> list[Check]:
    messaging = plane.spec.infrastructure.messaging
    has_vhosts = any(order.kind == RABBITMQ_VHOST.kind and order.control_plane == plane.key for order in orders)
    if not has_vhosts or messaging is None or not messaging.cluster_ref.name:
        return []
    name = messaging.cluster_ref.name
    on_node = f"kubectl -n {plane.namespace} exec {name}-server-0 -- rabbitmq-diagnostics check_alarms"
    unchecked = f"{plane.key}: its broker was not checked for an alarm"

    try:
        located = await broker.find(management, plane.namespace, name)
    except broker.NoBroker as error:
        return [skip(AREA, f"{unchecked}: {error}")]
    if _is_service(located.bus.management_url) and "KUBERNETES_SERVICE_HOST" not in os.environ:
        # Outside the cluster the name may lead to another server, which would receive the administrator's password.
        return [skip(AREA, f"{unchecked}, because only pods reach it. To check it: {on_node}")]
    try:
        async with located.api() as api:
            has_alarm = await api.has_alarm()
    except (rabbitmq.NoAnswer, TimeoutError) as error:
        return [skip(AREA, f"{unchecked} ({str(error) or 'no answer'}). To check it: {on_node}")]
    if has_alarm:
        text = f"{plane.key}: {located.bus} has a memory or disk alarm, which blocks the publishers of all vhosts"
        return [fail(AREA, text, f"empty the longest queues, or add memory or disk space. To see which: {on_node}")]
    return [ok(AREA, f"{plane.key}: {located.bus} has no alarm")]


def _is_service(url: str) -> bool:
    """True if the host is a Service's name, such as `bus.openstack.svc` or `bus.openstack.svc.cluster.local`."""
    return "svc" in (urlsplit(url).hostname or "").split(".")
