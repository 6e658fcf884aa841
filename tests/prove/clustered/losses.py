"""Takes one node away for the duration of a block, and does what that system's operator would do.

A node that crashes closes its connections. A silent node leaves them open and never answers again, as a machine without
power does. Either is started again after the block.
"""

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import psutil

from activities.api.text.times import rfc3339
from deploy.local import kube, processes
from deploy.local.clustered import keystone, openbao, product, rabbitmq, temporal
from deploy.local.clustered.postgresql import run_client
from deploy.local.parts import planes, replicated
from deploy.local.parts.operator import SYSTEM
from deploy.local.parts.rabbitmq import CLUSTERS
from deploy.local.topology import GALERA
from tests.support.stack.stage import CP, LEASES, until

NOTICED_AFTER = 5
"""The seconds until an operator reacts to a lost node, or Kubernetes has started a crashed server again."""


@asynccontextmanager
async def _away(stage, node, silent):
    if silent:
        for process in processes.marked(stage.stack.folder, node):
            process.suspend()
    else:
        await stage.kill(node)
    stage.away[node] += 1
    try:
        yield
    finally:
        await stage.kill(node)
        await stage.start(node)
        stage.away[node] -= 1


def _busiest(stage, nodes):
    """Returns the node with the most clients."""

    def clients(node):
        port = stage.stack.ports[node]
        return sum(each.status == "ESTABLISHED" and each.laddr.port == port for each in psutil.net_connections("tcp"))

    return max(nodes, key=clients)


@asynccontextmanager
async def nothing(_stage, _silent):
    yield


def worker(stage, silent):
    return _away(stage, product.WORKERS[0], silent)


@asynccontextmanager
async def active_watcher(stage, silent):
    lease = await kube.get(stage.stack, "management", LEASES, SYSTEM, "c5c3-orders-watcher")
    announcement = f"{lease['spec']['holderIdentity']}, is the active one"
    (active,) = [watcher for watcher in product.WATCHERS if announcement in stage.log(watcher)]
    async with _away(stage, active, silent):
        yield


@asynccontextmanager
async def temporal_server(stage, silent):
    node = _busiest(stage, temporal.NODES)
    if silent:
        await until(lambda: _halts_with_a_locked_shard(stage, node), bool, pause=0.05)
    async with _away(stage, node, silent):
        yield


async def _halts_with_a_locked_shard(stage, node):
    """Halts the server, and lets it go on unless that has left one of its transactions open."""
    query = (
        "SELECT pid FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE relation = 'shards'::regclass"
        " AND state = 'idle in transaction' AND state_change < now() - interval '200 ms'"
    )
    server = psutil.Process(processes.running(stage.stack, node).pid)
    server.suspend()
    await asyncio.sleep(0.2)
    if await run_client(stage.stack, "psql", "--tuples-only", "--no-align", f"--command={query}", "temporal"):
        return True
    server.resume()
    return False


def keystone_process(stage, silent):
    return _away(stage, _busiest(stage, keystone.NODES), silent)


@asynccontextmanager
async def active_openbao(stage, silent):
    async with _away(stage, await openbao.active_node(stage.stack), silent):
        yield
    await stage.start("openbao")  # it waits until the node votes again


@asynccontextmanager
async def galera_primary(stage, silent):
    async with _away(stage, GALERA.primary(stage.stack), silent):
        await asyncio.sleep(NOTICED_AFTER)
        await asyncio.to_thread(replicated.switch_over, stage.stack, GALERA)
        GALERA.move_service(stage.stack)
        yield


@asynccontextmanager
async def broker_node(stage, silent):
    try:
        async with _away(stage, _busiest(stage, rabbitmq.NODES), silent):
            await asyncio.sleep(NOTICED_AFTER)
            await _report_replicas(stage, all_ready=False)
            yield
    finally:
        await _report_replicas(stage, all_ready=True)


async def _report_replicas(stage, all_ready):
    conditions = [
        {"type": type_, "status": str(holds), "lastTransitionTime": rfc3339(datetime.now(UTC))}
        for type_, holds in (("AllReplicasReady", all_ready), ("ClusterAvailable", True))
    ]
    change = {"status": {"conditions": conditions}}
    await kube.patch(stage.stack, "management", CLUSTERS, CP.namespace, planes.RABBITMQ, change, "status")


@asynccontextmanager
async def _restart(stage, server, silent):
    """A system with only one server is back before the block."""
    async with _away(stage, server, silent):
        await asyncio.sleep(NOTICED_AFTER)
    yield


def postgresql(stage, silent):
    return _restart(stage, "postgresql", silent)


def memcached(stage, silent):
    return _restart(stage, "memcached", silent)
