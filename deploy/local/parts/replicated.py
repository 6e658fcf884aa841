"""The servers and the Services of the replicated MariaDBs in `deploy.local.topology`, and their switchover.

Settings, certificate names and the steps of the switchover follow mariadb-operator 26.6.
"""

import asyncio
import os
import re
import shutil
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pymysql

from deploy.local import processes, services
from deploy.local.authority import LOCAL_NAMES, Pair, authority, issue
from deploy.local.part import Part, PartError, Process, Stack
from deploy.local.parts import mariadb
from deploy.local.provide.mariadb import provide_galera
from deploy.local.topology import GALERA, REPLICATION, Topology

_STANDINS = Path(__file__).parents[1] / "standins"
_CATCH_UP_SECONDS = 20


def execute(stack: Stack, server: str, *statements: str) -> list[tuple[Any, ...]]:
    """Runs statements as root on one server, and returns the rows of the last one. Blocking."""
    return mariadb.execute(stack, *((text, ()) for text in statements), port=stack.ports[server])


def write_certificate(stack: Stack, topology: Topology, signer: Pair, namespace: str) -> None:
    """Gives the servers a certificate for a MariaDB in this namespace. A running server loads it at `FLUSH SSL`."""
    names = (f"{services.MARIADB}-primary.{namespace}.svc", f"*.{services.MARIADB}-internal.{namespace}.svc")
    pair = issue(signer, signer.certificate.parent, "mariadb", (*LOCAL_NAMES, *names))
    shutil.copy(pair.certificate, topology.folder(stack) / "tls.crt")
    shutil.copy(pair.key, topology.folder(stack) / "tls.key")


class Member(mariadb.Server):
    """One server of a replicated MariaDB. The first starts before the others, and stops after them."""

    asked_for = True

    def __init__(self, topology: Topology, number: int) -> None:
        self.topology = topology
        self.number = number
        self.name = topology.servers[number]
        self.port_names = (self.name,)
        self.needs = (topology.servers[0],) if number else ()

    async def configure(self, stack: Stack) -> None:
        folder = self.topology.folder(stack)
        if not (folder / "tls.key").exists():
            write_certificate(stack, self.topology, authority(folder, "mariadb-ca"), services.PLANE_NAMESPACE)

    def options(self, stack: Stack) -> tuple[str, ...]:
        folder = self.topology.folder(stack)
        return (f"--ssl-cert={folder / 'tls.crt'}", f"--ssl-key={folder / 'tls.key'}")


class ReplicationServer(Member):
    def options(self, stack: Stack) -> tuple[str, ...]:
        return (
            *super().options(stack),
            *mariadb.BINARY_LOG,
            "--relay-log=relay",
            f"--server-id={10 + self.number}",
            "--gtid-strict-mode",
            "--rpl-semi-sync-master-enabled",
            "--rpl-semi-sync-slave-enabled",
            "--rpl-semi-sync-master-timeout=300",
        )

    async def bootstrap(self, stack: Stack) -> None:
        """Makes it a replica, unless it is the primary. A restart forgets `read_only`."""
        primary = self.topology.primary(stack)
        if self.name != primary:
            await asyncio.to_thread(_follow, stack, self.name, primary)


class GaleraNode(Member):
    replication_switch = "wsrep_on"

    def __init__(self, number: int) -> None:
        super().__init__(GALERA, number)
        self.port_names = (self.name, f"{self.name}-cluster", f"{self.name}-ist")

    async def prepare(self, stack: Stack) -> None:
        await provide_galera(stack.home)
        await super().prepare(stack)

    async def configure(self, stack: Stack) -> None:
        """Joins the running nodes. Without one, it founds a cluster with the newest data, which the others copy."""
        await super().configure(stack)
        peers = ",".join(f"127.0.0.1:{stack.ports[f'{node}-cluster']}" for node in GALERA.servers)
        if not any(processes.running(stack, node) for node in GALERA.servers):
            peers = ""
            await asyncio.to_thread(_take_newest_data, stack, self.name)
            for node in GALERA.servers:
                for state in ("grastate.dat", "gvwstate.dat", "galera.cache"):
                    (stack.folder / node / "data" / state).unlink(missing_ok=True)
        library = await provide_galera(stack.home)
        # The peers are not an argument, because `up` restarts a process whose arguments have changed.
        self.settings_file(stack).write_text(
            f'[mariadbd]\nwsrep_provider="{library}"\nwsrep_cluster_address=gcomm://{peers}\n'
        )

    def options(self, stack: Stack) -> tuple[str, ...]:
        cluster = f"127.0.0.1:{stack.ports[f'{self.name}-cluster']}"
        transfer = f"127.0.0.1:{stack.ports[f'{self.name}-ist']}"
        return (
            *super().options(stack),
            "--wsrep-on",
            f"--wsrep-node-name={self.name}",
            f"--wsrep-node-address={cluster}",
            f"--wsrep-provider-options=gmcast.listen_addr=tcp://{cluster};ist.recv_addr={transfer};gcache.size=16M",
            "--wsrep-sst-method=copy",
            "--innodb-autoinc-lock-mode=2",
        )

    def process(self, stack: Stack) -> Process:
        process = super().process(stack)
        return replace(process, env={**process.env, "PATH": f"{_STANDINS}{os.pathsep}{os.defpath}"})

    async def ready(self, stack: Stack) -> bool:
        try:
            rows = await asyncio.to_thread(execute, stack, self.name, "SHOW STATUS LIKE 'wsrep_local_state_comment'")
        except pymysql.MySQLError:
            return False
        return [state for _, state in rows] == ["Synced"]


class PrimaryService(Part):
    asked_for = True

    def __init__(self, topology: Topology) -> None:
        self.topology = topology
        self.name = topology.name
        self.port_names = (self.name,)
        self.needs = tuple(topology.servers)

    async def configure(self, stack: Stack) -> None:
        self.topology.move_service(stack)

    def process(self, stack: Stack) -> Process:
        arguments = (_STANDINS / "primary.py", stack.ports[self.name], self.topology.service_file(stack))
        return Process((sys.executable, *map(str, arguments)))

    async def ready(self, stack: Stack) -> bool:
        return await asyncio.to_thread(mariadb.answers, stack, stack.ports[self.name])


def _take_newest_data(stack: Stack, founder: str) -> None:
    """The other nodes have gone on if the founder was killed. A node records its position when it stops cleanly."""

    def position(node: str) -> int:
        state = stack.folder / node / "data" / "grastate.dat"
        recorded = re.search(r"seqno: +(\d+)", state.read_text()) if state.exists() else None
        return int(recorded[1]) if recorded else -1

    newest = max(GALERA.servers, key=position)
    if position(newest) > position(founder):
        shutil.rmtree(stack.folder / founder / "data")
        shutil.copytree(stack.folder / newest / "data", stack.folder / founder / "data")


def switch_over(stack: Stack, topology: Topology) -> str:
    """Makes the next server the primary, and returns its name. The caller moves the Service. Blocking."""
    former = topology.primary(stack)
    successor = topology.servers[(topology.servers.index(former) + 1) % topology.size]
    if not mariadb.answers(stack, stack.ports[successor]):
        raise PartError(f"{successor} is unreachable: start it with `make up INSTANCE={stack.instance}`")
    if topology == REPLICATION:  # every Galera node accepts writes already
        _swap_roles(stack, former, successor)
    topology.set_primary(stack, successor)
    return successor


def has_caught_up(stack: Stack, replica: str, primary: str) -> bool:
    """Waits a limited time until the replica has applied all that the primary has written so far. Blocking."""
    ((position,),) = execute(stack, primary, "SELECT @@gtid_binlog_pos")
    return execute(stack, replica, f"SELECT MASTER_GTID_WAIT('{position}', {_CATCH_UP_SECONDS})") == [(0,)]


def _swap_roles(stack: Stack, former: str, successor: str) -> None:
    with mariadb.connect(stack, timeout=30, port=stack.ports[former]) as locking:
        locking.query("FLUSH TABLES WITH READ LOCK")
        locking.query("SET GLOBAL read_only=1")
        if not has_caught_up(stack, successor, former):
            locking.query("SET GLOBAL read_only=0")
            raise PartError(f"{successor} did not catch up with {former}: see SHOW SLAVE STATUS on the replica")
        execute(stack, successor, "STOP SLAVE", "RESET SLAVE ALL", "RESET MASTER", "SET GLOBAL gtid_slave_pos=''")
        execute(stack, successor, "SET GLOBAL read_only=0")
    # Both have the same data now, so the former primary reads its successor's new binary log from the beginning.
    execute(stack, former, "RESET MASTER", "SET GLOBAL gtid_slave_pos=''")
    _follow(stack, former, successor)


def _follow(stack: Stack, replica: str, primary: str) -> None:
    link = (
        f"CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={stack.ports[primary]}, MASTER_USER='root',"
        f" MASTER_PASSWORD='{mariadb.root_password(stack)}', MASTER_USE_GTID=current_pos, MASTER_CONNECT_RETRY=1,"
        " MASTER_SSL_VERIFY_SERVER_CERT=0"
    )
    execute(stack, replica, "SET GLOBAL read_only=1", "STOP SLAVE", link, "START SLAVE")


PARTS = (
    *(ReplicationServer(REPLICATION, number) for number in range(REPLICATION.size)),
    *(GaleraNode(number) for number in range(GALERA.size)),
    PrimaryService(REPLICATION),
    PrimaryService(GALERA),
)
