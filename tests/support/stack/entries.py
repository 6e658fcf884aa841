"""Places KeystoneCatalogEntries, and looks them up as a client of Keystone does."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from keystoneauth1.access.service_catalog import ServiceCatalogV3

from deploy.local.parts import keystone
from tests.support.stack.stage import CP, Object, Plane, Stage, unique
from tests.support.stack.tenants import Ordered


def endpoints(*interfaces: str, host: str = "dns.example.com") -> list[Object]:
    return [{"interface": each, "url": f"https://{host}/{each}"} for each in interfaces]


class Entry(Ordered):
    async def rows(self) -> list[Object]:
        return await self.stage.keystone.services(type=self.spec["serviceType"])

    async def urls(self) -> dict[str, str]:
        """The endpoints of its service in Keystone, by interface."""
        rows = await self.stage.keystone.endpoints((await self.status())["serviceID"])
        return {each["interface"]: each["url"] for each in rows}

    async def found_in(self, region: str) -> list[str]:
        """The public URLs that a client of this region gets from its token."""
        token = await self.stage.keystone.login("admin", keystone.admin_password(self.stage.stack), project="admin")
        return list(ServiceCatalogV3(token["catalog"]).get_urls(self.spec["serviceType"], "public", region))


@asynccontextmanager
async def catalog_entries(stage: Stage) -> AsyncIterator[Callable[..., Entry]]:
    made: list[Entry] = []

    def one(*interfaces: str, cluster: str = "management", plane: Plane = CP, **spec: object) -> Entry:
        spec = {"serviceType": unique("type"), "endpoints": endpoints(*interfaces), **spec}
        made.append(Entry(stage, "KeystoneCatalogEntry", unique("entry"), "team-a", cluster, plane, spec))
        return made[-1]

    yield one
    await asyncio.gather(*(each.delete() for each in made))
    for each in made:
        await each.gone(120)
        assert await each.children() == {}
