"""A plane on a replicated MariaDB, the faults of its servers, and a second team that writes throughout a test."""

import asyncio
from contextlib import asynccontextmanager

import psutil
import sqlalchemy

from deploy.local import processes
from deploy.local.parts import mariadb, openbao, replicated
from deploy.local.topology import REPLICATION
from tests.support.stack.shell import Shell
from tests.support.stack.sql_program import OBJECTS, program_on
from tests.support.stack.stage import unique, until

VIEW_AND_TRIGGER = OBJECTS[:2]
_READ_ONLY = 1290


class ReplicatedPlane:
    def __init__(self, ground, home):
        self.ground = ground
        self.stage = ground.stage
        self.stack = ground.stage.stack
        self.topology = ground.topology
        self.shell = Shell(ground.stage, home)

    @property
    def primary(self):
        return self.topology.primary(self.stack)

    @property
    def secondary(self):
        """One of the servers that the Service does not lead to."""
        return next(server for server in self.topology.servers if server != self.primary)

    async def as_root(self, server, *statements):
        return await asyncio.to_thread(replicated.execute, self.stack, server, *statements)

    async def set_up_openbao(self):
        login = openbao.connection(self.stack)
        servers = " ".join(f"--server-address 127.0.0.1:{self.stack.ports[name]}" for name in self.topology.servers)
        await self.shell.run(
            f'c5c3-orders openbao setup-database-tenant {self.ground.namespace} cp --minimal --kubeconfig "$KUBECONFIG"'
            f" --url {login.url} --ca {login.verify} --cert {login.cert[0]} --key {login.cert[1]} --token-file -"
            f" --address 127.0.0.1:{self.ground.port} {servers}",
            stdin=login.token,
        )

    def set_up_openbao_as_0_4_0(self):
        path = f"database/mariadb/config/keystone-{self.ground.namespace}"
        for suffix in ("", *(f".{number}" for number in range(self.topology.size))):
            self.ground.bao.delete(path + suffix)
        connection = {
            "plugin_name": "mysql-database-plugin",
            "connection_url": f"{{{{username}}}}:{{{{password}}}}@tcp(127.0.0.1:{self.ground.port})/",
            "username": "root",
            "password": mariadb.root_password(self.stack),
            "allowed_roles": [f"order.{self.ground.namespace}.*"],
        }
        self.ground.bao.write_data(path, data=connection)

    @asynccontextmanager
    async def switching_over(self):
        """Within the block, the Service still leads to the former primary."""
        await asyncio.to_thread(replicated.switch_over, self.stack, self.topology)
        try:
            yield
        finally:
            self.topology.move_service(self.stack)

    async def switch_over(self):
        async with self.switching_over():
            pass

    def down(self, server):
        return self.stage.without(server)

    @asynccontextmanager
    async def frozen(self, server):
        """The server accepts connections, and answers none. Galera's other nodes first have to evict it."""
        process = psutil.Process(processes.running(self.stack, server).pid)
        process.suspend()
        try:
            if self.topology != REPLICATION:
                size = "SHOW STATUS LIKE 'wsrep_cluster_size'"
                await until(lambda: self.as_root(self.primary, size), lambda rows: rows[0][1] == "2")
            yield
        finally:
            await self.stage.kill(server)
            await self.stage.start(server)

    @asynccontextmanager
    async def lagging(self, server):
        """The server applies nothing, as during a backup."""
        with mariadb.connect(self.stack, timeout=30, port=self.stack.ports[server]) as backup:
            backup.query("FLUSH TABLES WITH READ LOCK")
            yield
        await self.is_consistent()

    async def is_consistent(self):
        """Waits until all servers have applied everything. A replica's binary log would show a write of its own."""
        if self.topology == REPLICATION:
            assert await asyncio.to_thread(replicated.has_caught_up, self.stack, self.secondary, self.primary)
            assert await self.as_root(self.secondary, "SELECT @@gtid_binlog_pos") == [("",)]
            return
        for server in self.topology.servers:
            await self.as_root(server, "SET wsrep_sync_wait=1", "SELECT COUNT(*) FROM mysql.db")

    async def servers_that_admit(self, order, login):
        return [server for server in self.topology.servers if await order.logs_in(login, server)]

    async def connects_everywhere(self, program):
        """On each server, one connection is idle, and one has left the schema during a transaction."""
        await self.is_consistent()
        for server in self.topology.servers:
            await program.reads_secret(server)
            program.holds()
            program.holds("SELECT * FROM v", "USE information_schema")

    @asynccontextmanager
    async def second_team(self):
        """Fails if one of its writes fails, hangs or is lost. Only a read-only former primary may refuse one."""
        order = self.ground.database(unique("second"), namespace="team-b", policy="Delete")
        stopped = asyncio.Event()

        async def write(program):
            written = 0
            while not stopped.is_set():
                try:
                    await program.runs("INSERT INTO t VALUES (1)")
                    written += 1
                except sqlalchemy.exc.OperationalError as error:
                    if error.orig.args[0] != _READ_ONLY:
                        raise
                    program.engines[-1].dispose()
                await asyncio.sleep(0.05)
            return written

        async with program_on(order, objects=()) as program:
            writing = asyncio.create_task(write(program))
            try:
                yield
            finally:
                stopped.set()
                written = await writing
            await self.is_consistent()
            assert written
            for server in self.topology.servers:
                assert await self.as_root(server, f"SELECT COUNT(*) FROM {order.effective}.t") == [(written,)]
