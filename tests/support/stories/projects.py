"""Two KeystoneProjects for one name in Keystone, and people who use that name as well.

Either order may make the project, retain it, or use it as an existing one.
"""

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KORC_PROJECT
from activities.clients.kube.cluster import Object
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.story import Story, event, ready
from tests.support.world import World


class Projects(Story):
    """Orders for the project atlas.

    allowed    the id in the plane's `allowedProjects`
    promised   ids of the projects that the product must not delete, as of the last turn
    kept       ids of the projects that an order has ever wanted to keep, which may therefore stay in the end
    tagged     ids of the projects to which the administrator has added a tag
    """

    kind = KEYSTONE_PROJECT

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.allowed = ""
        self.promised: set[str] = set()
        self.kept: set[str] = set()
        self.tagged: set[str] = set()

    async def place(self, name: str) -> None:
        await self.world.order(name, "atlas")

    async def child(self, name: str) -> Object | None:
        return await self.admin.get(KORC_PROJECT, self.plane, self.world.project_of(self.ref(name)))

    async def change(self, name: str, **spec: object) -> None:
        """Edits the order, which is placed first if necessary."""
        await self.is_placed(name)
        await self.edit(self.ref(name), **spec)

    # -- tenants and the platform team ------------------------------------------------------------------------------

    @event("the order {!r} retains its project", *Story.orders, weight=2)
    async def retains(self, name: str) -> None:
        await self.change(name, deletionPolicy="Retain")

    @event("the order {!r} takes Retain back", *Story.orders)
    async def takes_retain_back(self, name: str) -> None:
        self.promised.clear()
        await self.change(name, deletionPolicy="Delete")

    @event("the order {!r} asks for the existing project", *Story.orders, weight=2)
    async def uses_existing(self, name: str) -> None:
        await self.change(name, existing=True, description=None)

    @event("the order {!r} gets a description", *Story.orders)
    async def is_described(self, name: str) -> None:
        await self._drop_promise(name)
        await self.change(name, existing=None, description=f"Version {self.admin.version}")

    @event("an older CRD drops the new fields of {!r}", *Story.orders)
    async def is_pruned(self, name: str) -> None:
        if await self.find(name) is not None:
            await self._drop_promise(name)
            await self.edit(self.ref(name), existing=None, deletionPolicy=None, description=None)

    async def _drop_promise(self, name: str) -> None:
        """Only the spec protects a project until its child is detached."""
        if not _is_detached(await self.child(name) or {"spec": {}}):
            self.promised.clear()

    @event("the plane allows the project that has the name", weight=3)
    async def is_allowed(self) -> None:
        for id_ in self.keystone.list("Project", {"name": "atlas"}):
            self.allowed = id_
            allowed = [{"name": "atlas", "domainName": "Default", "id": id_}]
            await self.edit_plane(namespaceAssignments=[{"namespace": self.tenant, "allowedProjects": allowed}])

    @event("the plane allows no project")
    async def is_not_allowed(self) -> None:
        self.allowed = ""
        await self.world.assign("")

    # -- Keystone's administrator, and others -----------------------------------------------------------------------

    @event("somebody creates the project in Keystone")
    async def somebody_creates(self) -> None:
        if self.keystone.up and not self.keystone.list("Project", {"name": "atlas"}):
            fields = {"name": "atlas", "domainID": "default", "description": "ours", "enabled": True, "tags": []}
            self.keystone.create("Project", fields, SOMEBODY)

    @event("somebody deletes the project in Keystone")
    async def somebody_deletes(self) -> None:
        for id_ in self.keystone.list("Project", {"name": "atlas"}) if self.keystone.up else ():
            self.keystone.remove(id_)
            self.promised.discard(id_)

    @event("somebody deletes the project in Keystone and creates another one")
    async def somebody_replaces(self) -> None:
        await self.somebody_deletes()
        await self.somebody_creates()

    @event("the administrator tags the project", weight=2)
    async def is_tagged(self) -> None:
        """Only between two writes. A change that K-ORC has yet to send would erase the tag, whoever made it."""
        children = (await self.admin.list(KORC_PROJECT, self.plane))["items"]
        if all(_is_idle(child) and not child["metadata"]["name"].endswith("-probe") for child in children):
            for id_ in self.keystone.list("Project", {"name": "atlas"}):
                fields = self.keystone.rows[id_].fields
                fields["tags"] = sorted({*fields["tags"], "billing"})
                self.tagged.add(id_)

    @event("somebody edits the K-ORC Project of {!r}", *Story.orders)
    async def child_is_edited(self, name: str) -> None:
        child = await self.child(name)
        if child is not None and "resource" in child["spec"]:
            self.tagged.clear()
            edit = {"spec": {"resource": {"description": "edited"}}}
            await self.admin.patch(KORC_PROJECT, self.plane, child["metadata"]["name"], edit)

    @event("somebody deletes the K-ORC Project of {!r}", *Story.orders)
    async def child_is_deleted(self, name: str) -> None:
        if (child := await self.child(name)) is not None:
            await self._drop_promise(name)
            await self.admin.delete(KORC_PROJECT, self.plane, child["metadata"]["name"], child["metadata"]["uid"])

    # -- invariants -------------------------------------------------------------------------------------------------

    async def holds(self) -> None:
        await super().holds()
        rows = self.keystone.rows
        assert self.promised <= rows.keys(), "a project was deleted that had to stay"
        for id_ in self.tagged & rows.keys():
            assert "billing" in rows[id_].fields["tags"], "the administrator's tag was erased"
        await self._note_promises()
        for name in self.orders:
            live = await self.find(name)
            if live is None or not ready(live) or "deletionTimestamp" in live["metadata"]:
                continue
            if live["status"]["observedGeneration"] != live["metadata"]["generation"]:
                continue
            await self._check_ready(name, live)

    async def _check_ready(self, name: str, live: Object) -> None:
        id_ = live["status"]["projectID"]
        if live["spec"].get("existing"):
            assert id_ == self.allowed, f"{name!r} is Ready with a project that the plane does not allow"
            return
        if (row := self.keystone.rows.get(id_)) is not None:
            maker = f"Project {self.world.project_of(self.ref(name))}"
            assert row.maker == maker, f"{name!r} is Ready with a project that {row.maker} made"
        if live["spec"].get("deletionPolicy") == "Retain":
            assert _is_detached(await self.child(name) or {"spec": {}}), f"{name!r} is Ready, and not retained"

    async def _note_promises(self) -> None:
        children = {name: child for name in self.orders if (child := await self.child(name))}
        imported = {child["spec"]["import"]["id"] for child in children.values() if "import" in child["spec"]}
        self.kept |= imported
        self.promised = set()
        for name, child in children.items():
            spec = (await self.find(name) or {}).get("spec") or {}
            asked = spec.get("existing") or spec.get("deletionPolicy") == "Retain"
            stays = _is_detached(child) and spec.get("deletionPolicy") != "Delete"
            made = {
                id_ for id_, row in self.keystone.rows.items() if row.maker == f"Project {child['metadata']['name']}"
            }
            if asked or _is_detached(child):
                self.kept |= made
            id_ = (child.get("status") or {}).get("id")
            is_in_time = "deletionTimestamp" not in child["metadata"]
            if id_ in made and (stays or (is_in_time and (asked or id_ in imported))):
                self.promised.add(id_)

    async def nothing_is_left(self) -> None:
        for id_ in self.kept & self.keystone.rows.keys():
            self.keystone.rows[id_].maker = SOMEBODY
        await super().nothing_is_left()


def _is_detached(child: Object) -> bool:
    return (child["spec"].get("managedOptions") or {}).get("onDelete") == "detach"


def _is_idle(child: Object) -> bool:
    conditions = (child.get("status") or {}).get("conditions") or []
    progressing = next((each for each in conditions if each["type"] == "Progressing"), {})
    return progressing.get("status") == "False" and progressing["observedGeneration"] == child["metadata"]["generation"]
