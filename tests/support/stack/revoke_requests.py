"""A tenant with orders of every kind, whose access is checked at the real servers."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from deploy.local import kube
from tests.support.stack.databases import Database
from tests.support.stack.entries import Entry, catalog_entries
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, LEASES, TARGET, Object, Placed, Stage, unique
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import Vhost, bus_of, opens

Secrets = dict[str, dict[str, str]]


@dataclass
class WholeTenant:
    """The orders of team-a on one cluster. Only the management cluster has a `service`."""

    stage: Stage
    shell: Shell
    identity: Tenant
    database: Database
    vhost: Vhost
    entry: Entry
    service: Service | None

    @property
    def orders(self) -> list[Placed]:
        return [*self.identity.orders, self.database, self.vhost, self.entry, *filter(None, [self.service])]

    async def revoke(self, options: str = "") -> Object:
        """The command's JSON. It must succeed."""
        place = f"team-a@{TARGET}" if self.identity.cluster == "target" else "team-a"
        printed = await self.shell.run(f"c5c3-orders revoke {place} --yes -o json {options}")
        return dict(json.loads(printed[printed.index("{") :]))

    async def leases(self) -> list[Object]:
        return await kube.items(self.stage.stack, "management", LEASES, selector="c5c3.io/lockout")

    async def delivered(self) -> Secrets:
        found = {
            "password": await self.identity.user.delivered(),
            "application credential": await self.identity.credential.delivered(),
            "database": await self.database.delivered(),
            "vhost": await self.vhost.delivered(),
        }
        if self.service:
            found["service"] = await self.service.credentials()
        return found

    async def accepted(self, secrets: Secrets) -> set[str]:
        """The names of the Secrets that their servers accept."""
        works = {
            "database": await self.database.logs_in(secrets["database"]),
            "vhost": await opens(secrets["vhost"]["transport_url"]),
        }
        for name in secrets.keys() - works.keys():
            works[name] = bool(await self.stage.keystone.login_with(secrets[name]["clouds.yaml"]))
        return {name for name in works if works[name]}

    async def has_role(self) -> bool:
        return bool(await self.identity.roles())

    async def is_in_catalog(self) -> bool:
        rows = await self.stage.keystone.endpoints((await self.entry.status())["serviceID"])
        return any(row["enabled"] for row in rows)

    async def remove(self) -> None:
        await asyncio.gather(*(order.delete() for order in self.orders))
        for order in self.orders:
            await order.gone(120)


@asynccontextmanager
async def whole_tenant(stage: Stage, home: Path, cluster: str = "management") -> AsyncIterator[WholeTenant]:
    """The orders are Ready at the start of the block. Orders and revoke requests are gone after it."""
    async with bus_of(stage) as bus, catalog_entries(stage) as entry:
        name = unique("service")
        service = Service(stage, name, "team-a", CP, catalog("public", type_=name), account(name, "member"))
        tenant = WholeTenant(
            stage,
            Shell(stage, home),
            Tenant(stage, unique("tenant"), cluster=cluster),
            bus.ground.database(unique("database"), cluster=cluster, policy="Delete"),
            bus.order(cluster=cluster),
            entry("public", cluster=cluster),
            service if cluster == "management" else None,
        )
        try:
            await asyncio.gather(*(order.place() for order in tenant.orders))
            for order in tenant.orders:
                await order.is_ready(120)
            yield tenant
        finally:
            for lease in await tenant.leases():
                await stage.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])
            await tenant.remove()
