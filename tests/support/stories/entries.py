"""Two KeystoneCatalogEntries for aliases of one type, and people who register that type as well."""

import hashlib

from activities.api.kubernetes.kinds import KEYSTONE_CATALOG_ENTRY
from activities.clients.kube.cluster import Object
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.story import KeystoneStory, event, ready
from tests.support.world import World

TYPES = {"one": "workflow", "two": "workflowv2"}


def endpoints(*interfaces: str, host: str = "flows.example.org") -> list[Object]:
    return [{"interface": each, "url": f"https://{host}/{each}"} for each in interfaces]


class Entries(KeystoneStory):
    """K-ORC lacks the kind Region until it is upgraded."""

    kind = KEYSTONE_CATALOG_ENTRY

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.one = self.ref("one")

    async def begins(self) -> None:
        await super().begins()
        await self.allow(True)

    async def allow(self, allowed: bool) -> None:
        await self.edit_plane(namespaceAssignments=[{"namespace": self.tenant, "allowCatalogEntries": allowed}])

    async def place(self, name: str) -> None:
        await self.order(self.ref(name), serviceType=TYPES[name], endpoints=endpoints("public"))

    def child_name(self, suffix: str) -> str:
        return f"one-{hashlib.sha256(f'/{self.tenant}/one'.encode()).hexdigest()[:8]}-catalogentry-{suffix}"

    def rows(self, kind: str) -> list[Object]:
        return [row.fields for row in self.keystone.rows.values() if row.kind == kind]

    @event("the first order gets the endpoints {}", "public", "public internal", "admin", weight=2)
    async def endpoints_change(self, interfaces: str) -> None:
        if await self.find("one") is not None:
            await self.edit(self.one, endpoints=endpoints(*interfaces.split()))

    @event("the first order loses its finalizer, and is placed again with the type {}", "workflow", "image", "volumev3")
    async def is_ordered_again(self, type_: str) -> None:
        await self.strip(self.one)
        await self.order(self.one, serviceType=type_, endpoints=endpoints("public"))

    @event("somebody registers a service of the type {}", *TYPES.values())
    async def foreign_service_is_made(self, type_: str) -> None:
        self.keystone.add("Service", "one", type=type_)

    @event("somebody removes their services", weight=2)
    async def foreign_services_go(self) -> None:
        for id_ in [id_ for id_, row in self.keystone.rows.items() if (row.kind, row.maker) == ("Service", SOMEBODY)]:
            self.keystone.remove(id_)

    @event("K-ORC gets the kind Region")
    async def korc_is_upgraded(self) -> None:
        self.admin.lacks = set()

    async def holds(self) -> None:
        await super().holds()
        assert {row["type"] for row in self.rows("Service")} <= set(TYPES.values()), "an order has a reserved type"
        services = {row["serviceID"] for row in self.rows("Endpoint")}
        assert len(services) <= 1, "two orders have endpoints for aliases of one type"

    async def holds_in_the_end(self) -> None:
        await super().holds_in_the_end()
        for name in self.orders:
            if (live := await self.find(name)) is not None and ready(live):
                found = {
                    row["interface"] for row in self.rows("Endpoint") if row["serviceID"] == live["status"]["serviceID"]
                }
                assert found == {each["interface"] for each in live["spec"]["endpoints"]}, f"{name!r} has {found}"
