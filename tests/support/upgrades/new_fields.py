"""Orders with the fields that 0.2.0 lacks, and that its CRDs drop in a rollback."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from tests.support.stack.stage import Object, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import Ordered, Tenant
from tests.support.upgrades.installing import CHECKOUT
from tests.support.upgrades.proof import acts


@dataclass
class NewFields:
    """`team` works in the project `existing`, which was made by hand. Both other orders have retained projects."""

    stage: Stage
    team: Tenant
    existing: Object
    kept: Ordered
    deleted: Ordered

    async def apply(self) -> None:
        """Applies the consent and the orders, as Git does again after the next upgrade."""
        plane = self.team.plane
        consent = ["--project", self.existing["name"], "--project-id", self.existing["id"]]
        await CHECKOUT.run(self.stage, "plane", "assign", f"{plane.namespace}/{plane.name}", "team-a", *consent)
        await self.team.ready()
        await self.check_served()

    async def check_served(self) -> None:
        await acts(self.team.project)
        await acts(self.kept)
        assert await self.team.credential.logs_in()

    async def delete_a_retained_project(self) -> None:
        """Release 0.2.0 has to leave the project, although it no longer sees `deletionPolicy`."""
        await until(self.deleted.live, lambda live: "deletionPolicy" not in live["spec"])
        await acts(self.kept)
        await until(self.team.project.live, lambda live: condition(live, "Ready")["status"] == "False")
        assert await self.team.credential.logs_in()
        await self.deleted.delete()
        await self.deleted.gone()
        self.team.orders.remove(self.deleted)


@asynccontextmanager
async def new_fields(stage: Stage, plane: Plane) -> AsyncIterator[NewFields]:
    """After the block the orders are deleted, and all three projects have to be exactly as they were at its start."""
    api = stage.keystone
    team = Tenant(stage, unique("existing"), plane=plane)
    existing = await api.create("projects", name=team.name, domain_id="default", description="By hand", tags=["old"])
    team.project.spec["existing"] = True
    retained = {"deletionPolicy": "Retain", "description": "Ordered"}
    kept, deleted = (team.order("KeystoneProject", unique("retained"), **retained) for _ in range(2))
    names = (team.name, kept.name, deleted.name)

    async def rows() -> list[Object]:
        return [row for name in names for row in await api.projects(name=name)]

    try:
        orders = NewFields(stage, team, existing, kept, deleted)
        await orders.apply()
        before = await rows()
        assert len(before) == len(names)
        yield orders
        login = await team.credential.delivered()
        await team.remove()
        assert await rows() == before
        assert not await team.credential.logs_in(login)
        assert await api.assignments(project=existing["id"]) == []
    finally:
        await team.remove()
        for row in await rows():
            await api.delete("projects", row["id"])
