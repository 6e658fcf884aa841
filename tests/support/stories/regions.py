"""A story of a catalog entry under a K-ORC that has regions."""

from tests.support.fakes.keystone import REGION
from tests.support.stories.entries import Entries
from tests.support.stories.story import ready

URL = "https://flows.example.org/public"


class Entry(Entries):
    """One order with a public endpoint."""

    orders = ("one",)
    plain = "endpoint-public-plain"
    regional = "endpoint-public"

    async def declare(self, declared):
        await self.edit(self.one, endpoints=declared)

    async def serve(self):
        await self.begins()
        await self.is_placed("one")
        await self.turns(14, 1)
        assert ready(await self.find("one")), await self.message()

    async def is_woken(self, turns=10):
        await self.world.reconcile(self.one, raising=False)
        await self.turns(turns, 1)

    async def message(self):
        return await self.registered.message(self.one, "CatalogReady")

    def children(self):
        start = self.child_name("")
        return sorted(name.removeprefix(start) for _, _, name in self.admin.objects if name.startswith(start))

    def found(self):
        """The URLs that a client of the plane's region gets."""
        return [row["url"] for row in self.rows("Endpoint") if row["enabled"] and row.get("regionID") == REGION]

    async def has_moved(self, url=URL):
        assert ready(await self.find("one")), await self.message()
        assert (await self.message()).endswith("with 1 endpoint in region 'RegionOne'.")
        assert (self.found(), len(self.rows("Endpoint"))) == ([url], 1)
        assert self.children() == sorted(["region", self.regional, "service"])

    async def is_deleted(self):
        await self.delete("one")
        await self.turns(16, 1)
        await self.nothing_is_left()
        assert REGION in self.keystone.rows
