"""Compares a broker's running nodes with the replicas of its RabbitmqCluster.

A node that restarts without its data can form a cluster of its own. Its pod is ready and gets connections, but it has
none of the users. The request may reach either side: the empty node lists only itself, and the other nodes list it as
a member that is not running.
"""

from __future__ import annotations

from activities.clients.kube.cluster import Cluster
from worker.cli.doctor.check import Check, ok, skip, warn
from worker.cli.doctor.plane import brokers
from worker.cli.doctor.plane.brokers import BrokerRef, Unreachable
from worker.cli.doctor.plane.stores import AREA
from worker.cli.output.names import join_truncated


async def checks(management: Cluster, ref: BrokerRef) -> list[Check]:
    try:
        async with brokers.connect(management, ref) as (located, api):
            nodes = await api.nodes()
    except Unreachable as error:
        if error.gone:
            return []
        command = ref.command("rabbitmqctl", "cluster_status")
        return [skip(AREA, f"{ref} was not checked for missing nodes: {error}. To list its nodes: {command}")]

    replicas = located.cluster.cluster.spec.get("replicas", 1)
    running = sorted(name for name, is_running in nodes.items() if is_running)
    if len(running) == replicas:
        return [ok(AREA, f"{ref} has as many running nodes as spec.replicas ({replicas})")]

    text = f"{ref} has spec.replicas: {replicas}, but reports these running nodes: {join_truncated(running, 9)}"
    if len(running) > replicas:
        return [warn(AREA, text, f"check the cluster's members: {ref.command('rabbitmqctl', 'cluster_status')}")]
    text += (
        ". A node is down, or has lost its data and formed a cluster of its own. Such a node rejects the credentials"
        " of orders, even though they report Ready"
    )
    commands = ";".join(ref.command("rabbitmqctl", "cluster_status", node=node) for node in range(replicas))
    remedy = f"start the missing node, or rejoin it to the cluster. To compare what the nodes report: {commands}"
    return [warn(AREA, text, remedy)]
