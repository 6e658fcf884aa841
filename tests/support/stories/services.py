"""Two KeystoneServices for one service, user and project in Keystone, and people who use those names as well.

A CredentialRotation concerns the first order.
"""

from collections import Counter
from typing import Any

from activities.api.children.manifests import REQUESTED
from activities.api.kubernetes.kinds import CREDENTIAL_ROTATION, KEYSTONE_SERVICE, KORC_USER, SECRET
from activities.api.orders.identity import OrderRef
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice import manifests
from tests.support.fakes.keystone import SOMEBODY, Resource
from tests.support.services import CATALOG
from tests.support.stories.story import Story, event, ready
from tests.support.world import World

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
        self.rotation = OrderRef(kind=CREDENTIAL_ROTATION.kind, cluster="", namespace=self.tenant, name="now")
        self._requests: Counter[tuple[str, int, str]] = Counter()

    async def place(self, name: str) -> None:
        account = {"userName": "imager", "project": {"name": "imaging", "create": True}, "roles": ["reader"]}
        await self.registered.order(name, catalog={**CATALOG, "serviceName": "images"}, account=account)

    async def others_act(self) -> None:
        await super().others_act()
        await self.registered.eso.turn()
        await self._rotation_acts()

    async def _rotation_acts(self) -> None:
        """Reconciles the rotation, and counts its requests for each generation of its spec and each marked child."""
        if (live := await self.world.find(self.rotation)) is None:
            return
        before = await self._marks()
        for _ in range(2):  # the record of a request outdates the first status
            await self.world.reconcile(self.rotation, raising=False)
        for child_uid, _ in await self._marks() - before:
            self._requests[live["metadata"]["uid"], live["metadata"]["generation"], child_uid] += 1

    async def _marks(self) -> set[tuple[str, str | None]]:
        """The uids of the children on which a rotation is requested, each with its annotation's value."""
        marks = set()
        for kind, suffix, annotation in ((KORC_USER, "user", GENERATION), (SECRET, LOGIN, REQUESTED)):
            if child := await self.admin.get(kind, self.plane, self.registered.name(self.ref("one"), suffix)):
                marks.add((child["metadata"]["uid"], (child["metadata"].get("annotations") or {}).get(annotation)))
        return marks

    @event("somebody creates the {} in Keystone", *_BY_HAND)
    async def somebody_creates(self, kind: str) -> None:
        if self.keystone.up and not self.keystone.list(kind, _named(kind)):
            self.keystone.create(kind, {**_BY_HAND[kind], "description": "ours", "enabled": True}, SOMEBODY)

    @event("somebody deletes the {} in Keystone", *_BY_HAND)
    async def somebody_deletes(self, kind: str) -> None:
        for id_ in self.keystone.list(kind, _named(kind)) if self.keystone.up else ():
            self.keystone.remove(id_)

    @event("somebody deletes the {} in Keystone and creates another one", *_BY_HAND)
    async def somebody_replaces(self, kind: str) -> None:
        await self.somebody_deletes(kind)
        await self.somebody_creates(kind)

    @event("somebody adds an endpoint to the service")
    async def endpoint_is_added(self) -> None:
        for id_ in self.keystone.list("Service", _named("Service")):
            self.keystone.create("Endpoint", {"serviceID": id_, "interface": "public", "url": "https://two"}, SOMEBODY)
            self.shared.add(id_)

    @event("K-ORC gets the kind Region")
    async def korc_is_upgraded(self) -> None:
        self.admin.lacks = set()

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

    @event("a rotation is requested", weight=3)
    async def rotation_is_requested(self) -> None:
        """By a new CredentialRotation, or by an edit of the existing one."""
        if live := await self.world.find(self.rotation):
            await self.edit(self.rotation, gracePeriodDays=live["metadata"]["generation"])
            return
        spec = {"target": "serviceAccountPassword", "keystoneService": "one", "reMint": True}
        meta = {"name": self.rotation.name, "namespace": self.tenant}
        await self.admin.create(CREDENTIAL_ROTATION, {"metadata": meta, "spec": spec})

    @event("the rotation is deleted")
    async def rotation_is_deleted(self) -> None:
        await self.delete_order(self.rotation)

    @event("the first order gets the credential type {}", "ApplicationCredential", "Password")
    async def credential_type_changes(self, type_: str) -> None:
        if (live := await self.find("one")) and live["spec"].get("account"):
            await self.registered.edit(self.ref("one"), account={"credentialType": type_})

    @event("somebody withdraws the user's roles in Keystone")
    async def roles_are_withdrawn(self) -> None:
        for user in self.keystone.list("User", _named("User")):
            for id_ in self.keystone.list("RoleAssignment", {"userID": user}):
                self.keystone.remove(id_)

    @event("the first order has an application credential, loses its roles, and is rotated", weight=2)
    async def rotation_is_refused(self) -> None:
        """Single events would rarely come in this order."""
        await self.is_placed("one")
        await self.credential_type_changes("ApplicationCredential")
        await self.turns(20)
        await self.roles_are_withdrawn()
        await self.rotation_is_requested()

    async def holds(self) -> None:
        await super().holds()
        assert max(self._requests.values(), default=0) <= 1, "one generation of a CredentialRotation has rotated twice"
        for name in self.orders:
            live = await self.find(name)
            for kind, (block, field) in _IDS.items() if live and ready(live) else ():
                row = self.keystone.rows.get((live["status"].get(block) or {}).get(field) or "") if live else None
                mine = f"{kind} {manifests.prefix(self.ref(name))}{_SUFFIXES[kind]}"
                assert row is None or row.maker == mine, f"{name!r} is Ready with a {kind} that {row.maker} made"

    def made_for_orders(self) -> dict[str, Resource]:
        """A shared service is left to those who have added endpoints to it."""
        return {id_: row for id_, row in super().made_for_orders().items() if id_ not in self.shared}

    async def nothing_is_left(self) -> None:
        await super().nothing_is_left()
        assert not self.registered.eso.bao, f"OpenBao still has {', '.join(self.registered.eso.bao)}"


def _named(kind: str) -> dict[str, Any]:
    return {key: value for key, value in _BY_HAND[kind].items() if key != "tags"}
