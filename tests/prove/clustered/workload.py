"""Three sets of the chaos run's orders, each with every kind: one is used and rotated, one is deleted, one is new."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

from tests.chaos.run import Run
from tests.prove.clustered.access import Access
from tests.prove.clustered.programs import Publisher, TokenUser, Writer
from tests.support.stack.kinds import DELIVERING, delivered_to, kind_of
from tests.support.stack.shell import Shell
from tests.support.stack.stage import until


def orders_of(bundles):
    return [order for bundle in bundles for order in bundle.orders]


async def logins_of(bundles):
    return [Access(order, await delivered_to(order)) for order in orders_of(bundles) if kind_of(order) in DELIVERING]


class Workload:
    def __init__(self, stage, home, cleanup):
        self.stage = stage
        self.shell = Shell(stage, home)
        self.run = Run(stage, seed=1, searches_for_leaks=False)
        self.run.bundles[:] = [bundle for bundle in self.run.bundles if not bundle.lasting]
        for bundle in self.run.bundles:
            bundle.contested = False
        self.used, self.leaving, self.new = (self.run.bundles[number::3] for number in range(3))
        self._cleanup = cleanup

    async def begin(self):
        """Orders the first two sets, connects their logins to every node, and starts the programs."""
        await self.order(self.used + self.leaving)
        await self.run.clients.round()
        self.rotated_logins = await logins_of(self.used)
        self.deleted_logins = await logins_of(self.leaving)
        for login in self.rotated_logins + self.deleted_logins:
            await login.connect_everywhere(self._cleanup)
        by_kind = {kind_of(order): order for order in orders_of(self.used)}
        self._storing = [Writer(by_kind["MariaDBDatabase"]), Publisher(by_kind["RabbitMQVhost"])]
        self._programs = [*self._storing, TokenUser(by_kind["KeystoneApplicationCredential"])]
        for program in self._programs:
            self._cleanup.push_async_callback(program.stop)
        await self.programs_make_progress()

    async def order(self, bundles):
        await asyncio.gather(*map(self.run.people.place, bundles))
        for order in orders_of(bundles):
            await order.is_ready()

    async def rotate_and_delete(self):
        """Only asks for both."""
        await asyncio.gather(*map(self.run.people.rotate, self.used), *map(self.run.people.delete, self.leaving))

    async def rotate_now(self):
        """Ends all older logins of the used orders."""
        commands = [f"c5c3-orders rotate --now {login.order.workflow_id}" for login in self.rotated_logins]
        await asyncio.gather(*map(self.shell.run, commands))

    async def programs_make_progress(self):
        for program in self._programs:
            await program.makes_progress()

    async def deleted_access_ends(self):
        await until(lambda: _remaining_access(self.deleted_logins), lambda remaining: not remaining, pause=1)

    async def settles(self):
        assert await self.run.settle() == []

    async def check(self):
        """Checks the logins on every node, the programs' data, and all that the chaos auditor compares."""
        await self.settles()
        assert await _remaining_access(self.rotated_logins + self.deleted_logins) == []
        for login in await logins_of(self.used + self.new):
            assert await login.admitting_nodes() == login.nodes, login.order.workflow_id
        await self.programs_make_progress()
        for program in self._storing:
            await program.stop()
            assert program.confirmed - await program.stored() == set()
        assert await self.run.audit() == []


async def _remaining_access(logins):
    remaining = []
    for login in logins:
        remaining += [f"{login.order.workflow_id} logs in to {node}" for node in await login.admitting_nodes()]
        remaining += [f"{login.order.workflow_id} is connected to {node}" for node in await login.connected_nodes()]
    return remaining


@asynccontextmanager
async def workload_on(stage, home):
    async with AsyncExitStack() as cleanup:
        workload = Workload(stage, home, cleanup)
        await workload.begin()
        yield workload
    assert await workload.run.clear() == []
