"""Orders with the fields that 0.2.0 lacks."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from tests.support.stack.stage import Object, Plane, Stage, unique
from tests.support.stack.tenants import Ordered, Tenant
from tests.support.upgrades.installing import CHECKOUT
from tests.support.upgrades.proof import acts


@dataclass
class NewFields:
    """`team` works in the project `existing`, which was made by hand. The project of `kept` is retained."""

    stage: Stage
    team: Tenant
    existing: Object
    kept: Ordered

    async def apply(self) -> None:
        """Applies the consent and the orders."""
        plane = self.team.plane
        consent = ["--project", self.existing["name"], "--project-id", self.existing["id"]]
        await CHECKOUT.run(self.stage, "plane", "assign", f"{plane.namespace}/{plane.name}", "team-a", *consent)
        await self.team.ready()
        await self.check_served()

    async def check_served(self) -> None:
        await acts(self.team.project)
        await acts(self.kept)
        assert await self.team.credential.logs_in()


@asynccontextmanager
async def new_fields(stage: Stage, plane: Plane) -> AsyncIterator[NewFields]:
    """After the block the orders are deleted, and both projects have to be as before, apart from the owner's tag."""
    api = stage.keystone
    team = Tenant(stage, unique("existing"), plane=plane)
    existing = await api.create("projects", name=team.name, domain_id="default", description="By hand", tags=["old"])
    team.project.spec["existing"] = True
    retained = {"deletionPolicy": "Retain", "description": "Ordered"}
    kept = team.order("KeystoneProject", unique("retained"), **retained)
    names = (team.name, kept.name)

    async def rows() -> list[Object]:
        return [row for name in names for row in await api.projects(name=name)]

    try:
        orders = NewFields(stage, team, existing, kept)
        await orders.apply()
        before = await rows()
        assert len(before) == len(names)
        yield orders
        login = await team.credential.delivered()
        await team.remove()
        untouched, retained = await rows()
        assert set(retained["tags"]) == {*before[1]["tags"], "c5c3-namespace=team-a"}
        assert [untouched, retained | {"tags": before[1]["tags"]}] == before
        assert not await team.credential.logs_in(login)
        assert await api.assignments(project=existing["id"]) == []
    finally:
        await team.remove()
        for row in await rows():
            await api.delete("projects", row["id"])
