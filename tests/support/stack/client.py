"""An application that logs in to Keystone and MariaDB five times a second with the delivered Secrets.

It reads the Secrets as often, and keeps their last content while the API server is down, as a mounted volume does.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

import aiohttp
import pymysql

from deploy.local.api import ApiError
from deploy.local.keystone_api import KeystoneError
from deploy.local.part import PartError
from deploy.local.parts import openbao, planes
from tests.support.stack.databases import Database, Estate
from tests.support.stack.services import Service
from tests.support.stack.stage import CP, Stage, unique, until

PAUSE = 0.2


@dataclass
class Logins:
    """The logins to one server.

    lost  seconds from the start of a failed login to the end of the next successful one, summed up
    """

    read: Callable[[], Awaitable[dict[str, str]]]
    log_in: Callable[[dict[str, str]], Awaitable[object]]
    succeeded: int = 0
    failures: list[str] = field(default_factory=list)
    lost: float = 0
    _secret: dict[str, str] = field(default_factory=dict, repr=False)

    def __str__(self) -> str:
        return f"{len(self.failures)} of {self.succeeded + len(self.failures)} logins failed, {self.lost:.1f} s"

    async def follow(self) -> None:
        while True:
            with suppress(ApiError, PartError):
                self._secret = await self.read()
            await asyncio.sleep(PAUSE)

    async def run(self) -> None:
        self._secret, failing_since = await self.read(), None
        while True:
            began = time.monotonic()
            try:
                failure = "" if await self.log_in(self._secret) else "refused"
            except (KeyError, ValueError, OSError, aiohttp.ClientError, KeystoneError, pymysql.Error) as error:
                failure = repr(error)
            if failure:
                self.failures.append(failure)
                failing_since = failing_since or began
            else:
                self.succeeded += 1
                self.lost += time.monotonic() - failing_since if failing_since else 0
                failing_since = None
            await asyncio.sleep(began + PAUSE - time.monotonic())

    async def works(self) -> None:
        """Waits for five more successful logins."""
        wanted = self.succeeded + 5
        await until(lambda: asyncio.sleep(0, self), lambda _: self.succeeded >= wanted)


@asynccontextmanager
async def logging_in(during: str, service: Service, database: Database) -> AsyncIterator[tuple[Logins, Logins]]:
    """Yields the logins to Keystone and to MariaDB, and prints them. Both must work before and after the block."""
    keystone = Logins(service.credentials, lambda data: service.stage.keystone.login_with(data["clouds.yaml"]))
    mariadb = Logins(database.delivered, lambda data: database.sql(data, f"USE `{database.effective}`", "SELECT 1"))
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(loop()) for each in (keystone, mariadb) for loop in (each.follow, each.run)]
        await asyncio.gather(keystone.works(), mariadb.works())
        yield keystone, mariadb
        await asyncio.gather(keystone.works(), mariadb.works())
        for task in tasks:
            task.cancel()
    print(f"\n{during}: Keystone {keystone}; MariaDB {mariadb}")


def new_database(stage: Stage, stem: str, cluster: str = "management") -> Database:
    """An order, not placed yet, of the stack's own plane. Its schema is dropped with it."""
    plane = Estate(stage, CP.namespace, openbao.connection(stage.stack).client())
    return plane.database(unique(stem), cluster=cluster, policy="Delete")


async def refreshed(database: Database) -> None:
    """Forces the next credential and waits for its delivery."""
    before = await database.delivered()
    await database.refresh()
    await until(database.delivered, lambda data: data["username"] != before["username"])


async def rotated(service: Service) -> None:
    """Requests the next password and waits for its delivery."""
    before = await service.credentials()
    await service.handle.execute_update("rotate")
    await until(service.credentials, lambda data: data["password"] != before["password"])
    await service.is_ready()


@asynccontextmanager
async def replica_down(plane: Estate) -> AsyncIterator[None]:
    """The plane's MariaDB and its StatefulSet report a missing replica, while the server keeps answering."""

    async def report(replicas: int, reason: str) -> None:
        await plane.patch("statefulsets.apps", planes.MARIADB, {"status": {"readyReplicas": replicas}}, "status")
        server = (plane.stage.stack, "MariaDB", plane.namespace, planes.MARIADB)
        await planes.set_conditions(*server, {"Ready": (reason, reason)}, str(replicas > 0))

    await report(0, "PodNotReady")
    try:
        yield
    finally:
        await report(1, "Ready")
