"""Two KeystoneProjects for one name in Keystone, and people who use that name as well."""

from __future__ import annotations

from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.story import Story, event, ready
from workflows.api.kinds import KEYSTONE_PROJECT, KORC_PROJECT


class Projects(Story):
    """Orders for the project atlas."""

    kind = KEYSTONE_PROJECT

    async def place(self, name: str) -> None:
        await self.world.order(name, "atlas")

    @event("somebody creates the project in Keystone")
    async def somebody_creates(self) -> None:
        if self.keystone.up and not self.keystone.list("Project", {"name": "atlas"}):
            fields = {"name": "atlas", "domainID": "default", "description": "ours", "enabled": True, "tags": []}
            self.keystone.create("Project", fields, SOMEBODY)

    @event("somebody deletes the project in Keystone")
    async def somebody_deletes(self) -> None:
        for id_ in self.keystone.list("Project", {"name": "atlas"}) if self.keystone.up else ():
            self.keystone.remove(id_)

    @event("somebody deletes the project in Keystone and creates another one")
    async def somebody_replaces(self) -> None:
        await self.somebody_deletes()
        await self.somebody_creates()

    @event("somebody edits the K-ORC Project of {!r}", *Story.orders)
    async def child_is_edited(self, name: str) -> None:
        child = self.world.project_of(self.ref(name))
        if await self.admin.get(KORC_PROJECT, self.plane, child) is not None:
            await self.admin.patch(KORC_PROJECT, self.plane, child, {"spec": {"resource": {"description": "edited"}}})

    @event("somebody deletes the K-ORC Project of {!r}", *Story.orders)
    async def child_is_deleted(self, name: str) -> None:
        child = self.world.project_of(self.ref(name))
        if (live := await self.admin.get(KORC_PROJECT, self.plane, child)) is not None:
            await self.admin.delete(KORC_PROJECT, self.plane, child, live["metadata"]["uid"])

    async def holds(self) -> None:
        await super().holds()
        for name in self.orders:
            live = await self.find(name)
            row = self.keystone.rows.get(live["status"]["projectID"]) if live and ready(live) else None
            if row is not None:
                assert row.maker == f"Project {self.world.project_of(self.ref(name))}", (
                    f"{name!r} is Ready with a project that {row.maker} made"
                )
