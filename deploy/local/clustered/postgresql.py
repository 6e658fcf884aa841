"""PostgreSQL, the database of Temporal's servers. As in production, it syncs each commit to the disk."""

import asyncio
import os
import shlex
import shutil
from pathlib import Path

from deploy.local import commands
from deploy.local.part import Part, PartError, Process, Stack
from deploy.local.provide.packaged import POSTGRESQL

USER = "temporal"
_CLIENTS = ("psql", "pg_dump", "pg_restore")
_REMEDY = "see the postgresql log"


def password(stack: Stack) -> str:
    return commands.password(_folder(stack) / "password")


async def run_client(stack: Stack, program: str, *arguments: str | Path) -> str:
    """Runs psql, pg_dump or pg_restore as the databases' owner, and returns its output."""
    return await commands.run(stack.folder / "bin" / program, *arguments, remedy=_REMEDY)


class PostgreSQL(Part):
    name = "postgresql"
    port_names = (name,)

    async def prepare(self, stack: Stack) -> None:
        await POSTGRESQL.provide(stack.home)
        password(stack)
        _write_clients(stack)
        folder = _folder(stack)
        if (folder / "data").exists():
            return
        scratch = folder / "data.new"
        await asyncio.to_thread(shutil.rmtree, scratch, ignore_errors=True)
        await commands.run(
            *_without_root(POSTGRESQL.program(stack.home).with_name("initdb")),
            *(f"--pgdata={scratch}", f"--username={USER}", f"--pwfile={folder / 'password'}"),
            *("--auth=scram-sha-256", "--encoding=UTF8", "--no-locale", "--no-sync"),
            env=POSTGRESQL.variables(stack.home),
            remedy="if you are root, run this as another user",
        )
        scratch.rename(folder / "data")

    def process(self, stack: Stack) -> Process:
        argv = (
            *_without_root(POSTGRESQL.program(stack.home)),
            *("-D", str(_folder(stack) / "data")),
            *("--listen-addresses=127.0.0.1", f"--port={stack.ports[self.name]}", "--unix-socket-directories="),
            "--idle-in-transaction-session-timeout=10s",  # or a silent server keeps its shards locked
            "--jit=off",  # the unpacked server lacks LLVM
        )
        return Process(argv, POSTGRESQL.variables(stack.home))

    async def ready(self, stack: Stack) -> bool:
        try:
            await run_client(stack, "psql", "--list")
        except PartError:
            return False
        return True


def _folder(stack: Stack) -> Path:
    return stack.folder / "postgresql"


def _without_root(program: Path) -> tuple[str, ...]:
    """PostgreSQL refuses to run as root, and no other user can enter root's instance. A user namespace solves both."""
    if os.geteuid() == 0:
        return ("unshare", "--user", "--map-user=nobody", str(program))
    return (str(program),)


def _write_clients(stack: Stack) -> None:
    """Puts clients for this server where `python -m deploy.local env` adds them to the PATH."""
    login = {"PGHOST": "127.0.0.1", "PGPORT": stack.ports["postgresql"], "PGUSER": USER}
    settings = [f"{name}={value}" for name, value in (POSTGRESQL.variables(stack.home) | login).items()]
    password_file = shlex.quote(str(_folder(stack) / "password"))
    folder = stack.folder / "bin"
    folder.mkdir(exist_ok=True)
    for name in _CLIENTS:
        command = shlex.join(["env", *settings, str(POSTGRESQL.program(stack.home).with_name(name))])
        (folder / name).write_text(f'#!/bin/sh\nexport PGPASSWORD="$(cat {password_file})"\nexec {command} "$@"\n')
        (folder / name).chmod(0o755)


PARTS = (PostgreSQL(),)
