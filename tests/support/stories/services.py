"""Two KeystoneServices for one service, user and project in Keystone, and people who use those names as well."""

from __future__ import annotations

from typing import Any

from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.rules import FOLLOWED_BY, MADE_ANEW
from tests.support.services import CATALOG
from tests.support.stories.story import Story, event, ready
from tests.support.world import World
from workflows.api.kinds import KEYSTONE_SERVICE
from workflows.keystoneservice import manifests

_BY_HAND: dict[str, dict[str, Any]] = {
    "Project": {"name": "imaging", "domainID": "default", "tags": []},
    "User": {"name": "imager", "domainID": "default"},
    "Service": {"name": "images", "type": "image"},
}
_SUFFIXES = {"Project": "project", "User": "user", "Service": "service"}
_IDS = {"Project": ("account", "projectID"), "User": ("account", "userID"), "Service": ("catalog", "serviceID")}


class Services(Story):
    """Orders for the service images with the user imager, who works in the project imaging."""

    kind = KEYSTONE_SERVICE

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.shared: set[str] = set()
        self.deleted_by_hand: set[str] = set()

    async def place(self, name: str) -> None:
        account = {"userName": "imager", "project": {"name": "imaging", "create": True}, "roles": ["reader"]}
        await self.registered.order(name, catalog={**CATALOG, "serviceName": "images"}, account=account)

    async def others_act(self) -> None:
        await super().others_act()
        await self.registered.eso.turn()

    @event("somebody creates the {} in Keystone", *_BY_HAND)
    async def somebody_creates(self, kind: str) -> None:
        if self.keystone.up and not self.keystone.list(kind, _named(kind)):
            self.keystone.create(kind, {**_BY_HAND[kind], "description": "ours", "enabled": True}, SOMEBODY)

    @event("somebody deletes the {} in Keystone", *_BY_HAND)
    async def somebody_deletes(self, kind: str) -> None:
        for id_ in self.keystone.list(kind, _named(kind)) if self.keystone.up else ():
            self.keystone.remove(id_)
            self.deleted_by_hand.add(kind)

    @event("somebody deletes the {} in Keystone and creates another one", *_BY_HAND)
    async def somebody_replaces(self, kind: str) -> None:
        await self.somebody_deletes(kind)
        await self.somebody_creates(kind)

    @event("somebody adds an endpoint to the service")
    async def endpoint_is_added(self) -> None:
        """Not during a deletion, because an endpoint that follows the last search goes with the service."""
        searching = any(name.endswith("-search-probe") for _, _, name in self.admin.objects)
        going = any(
            kind == "services" and "deletionTimestamp" in live["metadata"]
            for (kind, _, _), live in self.admin.objects.items()
        )
        for id_ in self.keystone.list("Service", _named("Service")) if not (searching or going) else ():
            self.keystone.create("Endpoint", {"serviceID": id_, "interface": "public", "url": "https://two"}, SOMEBODY)
            self.shared.add(id_)

    @event("somebody edits the K-ORC User of {!r}", *Story.orders)
    async def child_is_edited(self, name: str, kind: str = "User") -> None:
        hand, child = self.registered.hand(self.ref(name), _SUFFIXES[kind])
        if await hand.get(child) is not None:
            await self.admin.patch(hand.kind, self.plane, child, {"spec": {"resource": {"description": "edited"}}})

    @event("somebody deletes the K-ORC User of {!r}", *Story.orders)
    async def child_is_deleted(self, name: str, kind: str = "User") -> None:
        hand, child = self.registered.hand(self.ref(name), _SUFFIXES[kind])
        if (live := await hand.get(child)) is not None:
            await self.admin.delete(hand.kind, self.plane, child, live["metadata"]["uid"])

    @event("the order {!r} loses its account", *Story.orders)
    async def account_goes(self, name: str) -> None:
        if await self.find(name) is not None:
            await self.registered.edit(self.ref(name), account=None)

    async def holds(self) -> None:
        await super().holds()
        for name in self.orders:
            live = await self.find(name)
            for kind, (block, field) in _IDS.items() if live and ready(live) else ():
                row = self.keystone.rows.get((live["status"].get(block) or {}).get(field) or "") if live else None
                mine = f"{kind} {manifests.prefix(self.ref(name))}{_SUFFIXES[kind]}"
                assert row is None or row.maker == mine, f"{name!r} is Ready with a {kind} that {row.maker} made"

    async def nothing_is_left(self) -> None:
        """A shared service stays. So does a user or service that K-ORC has made again, because it could be foreign."""
        remade = self.deleted_by_hand - {"Project"} if self.korc.version in FOLLOWED_BY[MADE_ANEW] else set()
        for id_, row in self.keystone.rows.items():
            if id_ in self.shared or row.kind in remade:
                row.maker = SOMEBODY
        await super().nothing_is_left()
        assert not self.registered.eso.bao, f"OpenBao still has {', '.join(self.registered.eso.bao)}"


def _named(kind: str) -> dict[str, Any]:
    return {key: value for key, value in _BY_HAND[kind].items() if key != "tags"}
