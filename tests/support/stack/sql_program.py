"""A tenant's program on an ordered database. It has a pool of connections, and objects with a definer."""

import asyncio
from contextlib import asynccontextmanager

import pymysql
import sqlalchemy

from deploy.local.parts import mariadb
from tests.support.stack.shell import Shell
from tests.support.stack.stage import until

TABLES = ("CREATE TABLE t (a INT)", "CREATE TABLE ticks (n INT)", "INSERT INTO ticks VALUES (0)")
OBJECTS = (
    "CREATE VIEW v AS SELECT a FROM t",
    "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.a = NEW.a + 1",
    "CREATE PROCEDURE p(n INT) INSERT INTO t VALUES (n)",
    "CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DO UPDATE ticks SET n = n + 1",
)


def is_open(connection):
    try:
        connection.ping(reconnect=False)
    except pymysql.Error:
        return False
    return True


async def as_root(stage, *statements):
    return await asyncio.to_thread(mariadb.execute, stage.stack, *((text, ()) for text in statements))


async def dump_as_root(stage, home, databases="--all-databases"):
    """Fails if the platform's backup would fail."""
    shell = Shell(stage, home, MYSQL_PWD=mariadb.root_password(stage.stack))
    await shell.run(f'mariadb-dump -h "$MYSQL_HOST" -u root --routines --events {databases} > /dev/null')


class Program:
    """`held` has the connections that it has opened and never returned to a pool."""

    def __init__(self, order):
        self.order = order
        self.engines = []
        self.held = []

    async def reads_secret(self, server=""):
        """Makes a pool from the delivered URL. Only the address is replaced, because the stack has no Services."""
        url = sqlalchemy.make_url((await self.order.delivered())["url"])
        port = self.order.stage.stack.ports[server] if server else self.order.estate.port
        url = url.set(host="127.0.0.1", port=port)
        self.engines.append(sqlalchemy.create_engine(url, connect_args={"ssl_disabled": True, "read_timeout": 30}))

    async def runs(self, *statements):
        def work():
            with self.engines[-1].begin() as connection:
                results = [connection.exec_driver_sql(text) for text in statements]
                return results[-1].scalar() if results[-1].returns_rows else None

        return await asyncio.to_thread(work)

    async def works(self):
        """Uses the procedure, the trigger and the view, and waits for the event."""
        highest = await self.runs("SELECT COALESCE(MAX(a), 0) FROM v")
        assert await self.runs(f"CALL p({highest + 1})", "SELECT MAX(a) FROM v") == highest + 2
        ticks = await self.runs("SELECT n FROM ticks")
        await until(lambda: self.runs("SELECT n FROM ticks"), lambda now: now > ticks, 30)

    def holds(self, *statements):
        pooled = self.engines[-1].raw_connection()
        connection = pooled.driver_connection
        pooled.detach()
        self.held.append((pooled, connection))
        for text in statements:
            connection.cursor().execute(text)

    def holds_connections_of_each_sort(self):
        """One is idle, one is in a transaction, and one has left the schema during its transaction."""
        self.holds()
        self.holds("INSERT INTO t VALUES (0)")
        self.holds("INSERT INTO t VALUES (0)", "USE information_schema")

    @property
    def open_connections(self):
        return sum(is_open(connection) for _, connection in self.held)

    def close(self):
        for _, connection in self.held:
            if connection.open:
                connection.close()
        for engine in self.engines:
            engine.dispose()


@asynccontextmanager
async def program_on(order, objects=OBJECTS):
    """Places the order, and yields a program that has created its tables and these objects."""
    order.with_url = True
    await (await order.place()).settles()
    program = Program(order)
    try:
        await program.reads_secret()
        await program.runs(*TABLES, *objects)
        yield program
    finally:
        program.close()
