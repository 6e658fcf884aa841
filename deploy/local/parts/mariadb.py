"""MariaDB: the database of Keystone and of the ordered schemas, on its own data directory and port.

It runs as the calling user. Root's password is set by an init file, before the first connection can be made.
"""

import asyncio
import getpass
import shlex
import shutil
from pathlib import Path
from typing import Any

import pymysql
from pymysql.cursors import Cursor

from deploy.local.commands import password, run
from deploy.local.files import write_secret
from deploy.local.part import Part, Process, Stack, say
from deploy.local.provide import mariadb
from deploy.local.topology import port_of_plane

BINARY_LOG = ("--log-bin=binlog", "--max-binlog-size=64M", "--binlog-expire-logs-seconds=86400")


def root_password(stack: Stack) -> str:
    """The password of root on all of the stack's servers, generated once."""
    return password(stack.folder / "mariadb" / "root-password")


def connect(stack: Stack, *, timeout: float = 5, port: int = 0) -> pymysql.Connection[Cursor]:
    """A connection as root with autocommit, by default to the ordinary server. Blocking: call it in a thread."""
    return pymysql.connect(
        host="127.0.0.1",
        port=port or stack.ports["mariadb"],
        user="root",
        password=root_password(stack),
        connect_timeout=int(timeout),
        read_timeout=timeout,
        charset="utf8mb4",
        autocommit=True,
    )


def execute(stack: Stack, *statements: tuple[str, tuple[Any, ...]], port: int = 0) -> list[tuple[Any, ...]]:
    """Runs statements as root and returns the rows of the last one. Blocking."""
    connection = connect(stack, timeout=30, port=port)
    try:
        with connection.cursor() as cursor:
            for text, values in statements:
                cursor.execute(text, values or None)
            return list(cursor.fetchall())
    finally:
        connection.close()


def answers(stack: Stack, port: int) -> bool:
    """True if root can log in. The init file has run by then. Blocking."""
    try:
        connect(stack, timeout=1, port=port).close()
    except pymysql.MySQLError, OSError:
        return False
    return True


class Server(Part):
    """One server. Its folder and its port have the part's name."""

    replication_switch = "sql_log_bin"

    def options(self, stack: Stack) -> tuple[str, ...]:
        """Returns the options in which the stack's servers differ."""
        return BINARY_LOG

    def settings_file(self, stack: Stack) -> Path:
        return stack.folder / self.name / "my.cnf"

    async def prepare(self, stack: Stack) -> None:
        """Finds or unpacks the server, then lays out the data directory under a scratch name and renames it."""
        await mariadb.provide(stack.home)
        server = mariadb.server(stack.home)
        usr = server.prefix
        folder = stack.folder / self.name
        (folder / "tmp").mkdir(parents=True, exist_ok=True)
        _write_init_file(stack, folder, self.replication_switch)
        self.settings_file(stack).touch(0o600)
        data = folder / "data"
        if data.exists():
            return
        say("creating MariaDB's data directory")
        scratch = folder / "data.new"
        await asyncio.to_thread(shutil.rmtree, scratch, ignore_errors=True)
        scratch.mkdir(parents=True)
        await run(
            server.program("mariadb-install-db"),
            "--no-defaults",
            "--auth-root-authentication-method=normal",
            "--skip-name-resolve",
            "--skip-test-db",
            f"--user={getpass.getuser()}",
            f"--basedir={usr}",
            f"--datadir={scratch}",
            f"--lc-messages-dir={usr / 'share' / 'mysql'}",
            env=_environment(server, folder),
            remedy=f"inspect {folder}, and remove it to start over",
        )
        scratch.rename(data)

    def process(self, stack: Stack) -> Process:
        """The server. The socket's name is relative: a deep folder would be too long for the kernel."""
        folder = stack.folder / self.name
        server = mariadb.server(stack.home)
        usr = server.prefix
        argv = (
            str(server.program("mariadbd")),
            f"--defaults-file={self.settings_file(stack)}",
            f"--user={getpass.getuser()}",
            f"--basedir={usr}",
            f"--datadir={folder / 'data'}",
            f"--plugin-dir={usr / 'lib' / 'mysql' / 'plugin'}",
            f"--lc-messages-dir={usr / 'share' / 'mysql'}",
            f"--character-sets-dir={usr / 'share' / 'mysql' / 'charsets'}",
            f"--init-file={folder / 'init.sql'}",
            "--bind-address=127.0.0.1",
            f"--port={stack.ports[self.name]}",
            "--socket=mariadb.sock",
            "--pid-file=mariadb.pid",
            "--skip-name-resolve",
            "--binlog-format=ROW",  # the manual asks for this option and the next
            "--log-bin-trust-function-creators=1",
            "--character-set-server=utf8mb3",
            "--collation-server=utf8mb3_general_ci",
            "--max-connections=300",
            "--event-scheduler=ON",
            "--innodb-buffer-pool-size=64M",
            "--innodb-flush-log-at-trx-commit=2",
            *self.options(stack),
        )
        return Process(argv, _environment(server, folder))

    async def ready(self, stack: Stack) -> bool:
        return await asyncio.to_thread(answers, stack, stack.ports[self.name])


class MariaDB(Server):
    """The ordinary server."""

    name = "mariadb"
    port_names = ("mariadb",)

    async def prepare(self, stack: Stack) -> None:
        await super().prepare(stack)
        _write_clients(stack)

    def exports(self, stack: Stack) -> dict[str, str]:
        return {"MYSQL_HOST": "127.0.0.1", "MYSQL_TCP_PORT": str(port_of_plane(stack))}


def _write_clients(stack: Stack) -> None:
    """Puts `mariadb` and `mariadb-dump` where `python -m deploy.local env` adds them to the PATH."""
    clients = mariadb.clients(stack.home)
    settings = [f"{name}={value}" for name, value in clients.variables.items()]
    folder = stack.folder / "bin"
    folder.mkdir(exist_ok=True)
    for name in mariadb.CLIENTS:
        command = shlex.join(["env", *settings, str(clients.program(name))])
        (folder / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (folder / name).chmod(0o755)


def _environment(server: mariadb.Installation, folder: Path) -> dict[str, str]:
    """Sets a private TMPDIR, because a starting server deletes all temporary tables there, even another's."""
    return {"TMPDIR": str(folder / "tmp"), **server.variables}


def _write_init_file(stack: Stack, folder: Path, replication_switch: str) -> None:
    secret = root_password(stack)  # url-safe letters only, so quoting is enough
    statements = [
        f"SET {replication_switch}=0;",  # each server runs the file itself, so it is not replicated
        f"SET PASSWORD FOR 'root'@'localhost' = PASSWORD('{secret}');",
        "DROP USER IF EXISTS 'root'@'127.0.0.1', 'root'@'::1';",
        f"CREATE OR REPLACE USER 'root'@'%' IDENTIFIED BY '{secret}';",
        "GRANT ALL PRIVILEGES ON *.* TO 'root'@'%' WITH GRANT OPTION;",
    ]
    write_secret(folder / "init.sql", "\n".join([*statements, ""]).encode())


PARTS = (MariaDB(),)
