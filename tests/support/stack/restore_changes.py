"""Keystone is changed after a backup, and the restore undoes none of it."""

import asyncio

from deploy.local.parts import planes
from tests.support.stack.backups import Backup
from tests.support.stack.services import account, catalog
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Stage, unique


async def keystone_rows(stage: Stage) -> dict[str, object]:
    api = stage.keystone
    rows = {row["id"]: row for read in (api.users, api.projects, api.services, api.endpoints) for row in await read()}
    return rows | {row["links"]["assignment"]: "granted" for row in await api.assignments()}


async def change(stage: Stage, kind: str, id_: str, **fields: object) -> None:
    await stage.keystone.request("PATCH", f"/{kind}s/{id_}", {kind: fields})


async def restore_after_changes(stage: Stage, shell: Shell, tenants, register, *, status: bool, managers: bool) -> None:
    keystone = stage.keystone
    disabled, renamed, deleted = tenants("disabled", cluster="target"), tenants("renamed"), tenants("deleted")
    people = renamed.for_group()
    for team in (disabled, renamed):
        team.project.spec["deletionPolicy"] = "Retain"
    service = register("changed", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    without_orders = await keystone_rows(stage)
    await asyncio.gather(disabled.ready(), renamed.ready(), deleted.ready(), service.place())
    served = (await service.is_ready())["status"]
    backup = await Backup(stage, [*disabled.orders, *renamed.orders, *deleted.orders, service]).take()

    await deleted.remove()
    first, second = await disabled.role.status(), await renamed.role.status()
    await change(stage, "user", first["userID"], enabled=False)
    await change(stage, "project", first["projectID"], enabled=False)
    await change(stage, "user", second["userID"], name=unique("user"))
    await change(stage, "project", second["projectID"], name=unique("project"), tags=["gold"])
    (endpoint,) = await keystone.endpoints(served["catalog"]["serviceID"])
    await change(stage, "endpoint", endpoint["id"], enabled=False)
    (grant,) = await keystone.assignments(user=served["account"]["userID"])
    await keystone.request("DELETE", grant["links"]["assignment"].partition("/v3")[2])
    group = (await people.status())["groupID"]
    await change(stage, "group", group, name=unique("group"))
    retained = {first["projectID"], second["projectID"]}
    try:
        before = await keystone_rows(stage)
        async with backup.restored(status=status, managers=managers):
            assert "Next:" in await shell.run("c5c3-orders after-restore")
        await backup.reconciled()
        assert await keystone_rows(stage) == before
        await disabled.user.wait_for_message("UserReady", "is disabled in Keystone")
        await renamed.user.wait_for_message("UserReady", "was renamed")
        await deleted.user.wait_for_message("UserReady", "no longer exists in Keystone")
        findings = await shell.run("! c5c3-orders audit --resync")
        assert deleted.project.workflow_id in findings
        assert disabled.credential.prefix not in findings
        await deleted.project.reads("ProjectReady", "MissingInKeystone")
        await disabled.project.reads("ProjectReady", "DisabledInKeystone")
        await renamed.project.reads("ProjectReady", "ChangedInKeystone")
        assert await keystone_rows(stage) == before

        await backup.delete_orders()
        assert await keystone_rows(stage) == without_orders | {id_: before[id_] for id_ in retained}
    finally:
        await change(stage, "group", group, name=planes.GROUP)
    for id_ in retained:
        await keystone.request("DELETE", f"/projects/{id_}")
