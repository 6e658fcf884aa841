"""A backup is restored by the steps of the operating page. The orders are served, deleted, and leave nothing."""

import asyncio
from collections.abc import Callable

from tests.support.registry import REGISTRY
from tests.support.stack.backups import Backup
from tests.support.stack.client import new_database, refreshed, rotated
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, Stage, unique, until
from tests.support.stack.tenants import Tenants
from tests.support.stack.vhosts import Vhost, opens


async def restore_and_delete(
    real_stack: Stage, shell: Shell, tenants: Tenants, register: Callable[..., Service], *, status: bool, older: bool
) -> None:
    """A CredentialRotation is left out, because its page says to delete it once it is done.

    status  the backup has the objects' status
    older   every credential is rotated between the backup and the loss
    """
    tenant, database = tenants("restored"), new_database(real_stack, "restored")
    user, credential = tenant.user, tenant.credential
    credential.spec["rotation"] = {"gracePeriod": "0s"}
    service = register("restored", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    declared = {"serviceType": unique("type"), "endpoints": endpoints("public")}
    entry = Entry(real_stack, "KeystoneCatalogEntry", unique("entry"), "team-a", "management", CP, declared)
    declared = {"deletionPolicy": "Delete", "rotation": {"gracePeriod": "0s"}}
    vhost = Vhost(real_stack, "RabbitMQVhost", unique("jobs"), "team-a", "management", CP, declared)
    orders = (*tenant.orders, service, database, entry, vhost)
    assert {order.body["kind"] for order in orders} == {kind.name for kind in REGISTRY} - {"CredentialRotation"}
    await asyncio.gather(*(order.place() for order in orders))
    for order in orders:
        await order.is_ready()
    await rotated(service)
    table = f"{database.effective}.kept"
    await database.sql(await database.delivered(), f"CREATE TABLE {table} AS SELECT 42 AS answer")
    await database.settles()
    await vhost.send("kept")

    async def rows() -> list[list[str]]:
        keystone = real_stack.keystone
        found = [await read() for read in (service.service_rows, service.user_rows, service.project_rows, entry.rows)]
        found += [await keystone.users(name=tenant.name), await keystone.projects(name=tenant.name)]
        return [[row["id"] for row in each] for each in found]

    backup = await Backup(real_stack, orders).take()
    before, saved_credential = await rows(), await credential.delivered()
    former = [await user.delivered(), await service.credentials()]
    saved_url = await vhost.url()
    if older:
        await vhost.handle.execute_update("rotate")
        await until(vhost.users, [2].__eq__)
        await asyncio.gather(rotated(service), refreshed(database), user.handle.execute_update("rotate"))
        await user.ready_with(passwordGeneration=2)
        await credential.handle.execute_update("rotate")
        await credential.ready_with(credentialGeneration=2, previousCredentialGeneration=None)
    former += [await user.delivered(), await service.credentials()]
    async with backup.restored(status=status, managers=status):
        await shell.run("c5c3-orders after-restore")

    await backup.reconciled()
    await user.ready_with(passwordGeneration=2)
    await until(service.status, lambda status: status.get("account", {}).get("passwordGeneration") == 3)
    await credential.ready_with(credentialGeneration=3 if older else 2, previousCredentialGeneration=None)
    for order in orders:
        await order.is_ready()
    assert (await rows(), await tenant.roles()) == (before, {"member"})
    assert all([await service.logs_in(), await user.logs_in(), await credential.logs_in()])
    assert await credential.logs_in(saved_credential) is None
    assert [await user.logs_in(values) for values in former] == [None] * 4
    assert (await user.stored())["data"]["password"] == (await user.delivered())["password"]
    generations = [3 if older else 2]
    await until(tenant.credentials, lambda found: sorted(int(each["name"][-1]) for each in found) == generations)
    assert await database.sql(await database.delivered(), f"SELECT * FROM {table}") == [(42,)]
    await until(vhost.users, [3 if older else 2].__eq__)
    assert (await vhost.receive(), await opens(saved_url), list(await entry.urls())) == ("kept", False, ["public"])

    await backup.delete_orders()
    await service.left_nothing()
    await database.left_nothing()
    assert (await backup.objects(), await vhost.users(), await vhost.row()) == ({}, [], None)
    assert await rows() == [[]] * len(before)
