"""Databases whose roles, leases and connections are from before an upgrade."""

from contextlib import AsyncExitStack, asynccontextmanager

from tests.support.stack.databases import estate
from tests.support.stack.shell import Shell
from tests.support.stack.sql_program import dump_as_root, program_on
from tests.support.stack.stage import unique, until


@asynccontextmanager
async def databases_in_use(stage, home):
    """Starts programs before the block, which upgrades. After it, each order's first login ends in another way."""
    shell = Shell(stage, home)
    async with estate(stage) as ground, AsyncExitStack() as running:

        async def start(name, namespace="team-a", policy="Delete"):
            order = ground.database(unique(name), namespace=namespace, policy=policy)
            return await running.enter_async_context(program_on(order))

        refreshed = await start("refreshed")
        rotated = await start("rotated")
        retained = await start("retained", policy="Retain")
        revoked = await start("revoked", "team-b")
        programs = (refreshed, rotated, retained, revoked)
        for program in programs:
            program.holds_connections_of_each_sort()
        for program in (retained, revoked):  # the upgrade does not update the role of a paused order
            await shell.run(f"c5c3-orders pause {program.order.workflow_id}")
        login = await refreshed.order.delivered()

        dropped = await start("dropped")
        dropped.holds()
        await dropped.order.delete()
        await dropped.order.gone()

        yield

        await until(lambda: ground.role(refreshed.order.role), lambda role: "LOCK" in role["revocation_statements"][0])
        assert await refreshed.order.delivered() == login
        await refreshed.order.refresh_and_end_older_leases()
        await shell.run(f"c5c3-orders rotate --now {rotated.order.workflow_id}")
        revoke = f"c5c3-orders revoke team-b --plane {ground.namespace}/cp --yes"
        await shell.run(f"{revoke}; c5c3-orders unpause {revoked.order.workflow_id}; {revoke} --undo")
        await retained.order.delete()
        await retained.order.annotate(**{"c5c3.io/paused": None})
        await retained.order.gone()
        assert [program.open_connections for program in programs] == [3, 0, 0, 0]

        retained.order.policy = "Delete"
        await retained.order.place()
        successor = await ground.database(dropped.order.name, namespace="team-b", policy="Delete").place()
        await successor.is_ready()
        assert dropped.open_connections == 0

        for program in programs:
            await program.order.is_ready()
            await program.reads_secret()
            await program.works()
        await refreshed.order.delete()  # its transactions would hold the dump
        await refreshed.order.gone()
        await dump_as_root(stage, home)
    for program in programs:
        assert await program.order.users() == set()
