"""Two orders that give groups a role on one project, and an administrator who changes those groups."""

from datetime import UTC, datetime, timedelta

from activities.api.children.naming import CLAIMS, GRANT
from activities.api.kubernetes.kinds import KEYSTONE_ROLE_ASSIGNMENT, KORC_DOMAIN, KORC_KEYSTONE_GROUP, KORC_USER, LEASE
from activities.api.orders.identity import OrderRef
from activities.api.planes.plane_spec import parse_entry
from activities.api.text.times import rfc3339
from activities.kinds.keystoneroleassignment.checks import IS_OLDER
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories import left_out
from tests.support.stories.story import KeystoneStory, event, ready
from tests.support.tenants import PROJECT, prefix
from tests.support.world import World

GROUP = {"name": "Équipe livres", "domainName": "corp"}
RENAMED = {"name": "books", "domainName": "corp"}
SPELLINGS = {
    "the same group": GROUP,
    "that group in capitals": {"name": "ÉQUIPE LIVRES", "domainName": "CORP"},
    "that name without its accent": {"name": "Equipe livres", "domainName": "corp"},
    "that name in the plane's domain": {"name": "Équipe livres"},
    "the name that the group may get": RENAMED,
    "a group that is not allowed": {"name": "admins", "domainName": "corp"},
}
ALLOWED = [group for group in SPELLINGS.values() if group["name"] != "admins"]


class Groups(KeystoneStory):
    """The order `one` is Ready at the start. Each group also has the role `reader`, from the administrator.

    changed       a group was deleted behind K-ORC's back
    was_replaced  the first order has the children of a predecessor
    """

    kind = KEYSTONE_ROLE_ASSIGNMENT
    orders = ("one", "two", "project")
    noun = "group"
    imported = (KORC_KEYSTONE_GROUP, "group")

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.changed = False
        self.was_replaced = False
        self.member = self.keystone.id_of("Role", "member")
        self.corp = self.keystone.add("Domain", "corp")
        self.admins = self.add_group("admins", self.corp)
        self.add_group(GROUP["name"], self.corp)

    def add_group(self, name: str, domain: str) -> str:
        id_ = self.keystone.add(self.noun.title(), name, domainID=domain)
        ids = {"roleID": self.keystone.id_of("Role", "reader"), "projectID": self.keystone.id_of("Project", "admin")}
        self.keystone.create("RoleAssignment", {**ids, f"{self.noun}ID": id_}, SOMEBODY)
        return id_

    def ref(self, name: str) -> OrderRef:
        kind = PROJECT if name == "project" else self.kind.kind
        return OrderRef(kind=kind, cluster="", namespace=self.tenant, name=name)

    async def begins(self) -> None:
        await super().begins()
        await self.allow(*ALLOWED)
        await self.order(self.ref("project"))
        await self.place("one")
        await self.turns(10)
        assert ready(await self.world.live(self.ref("one")))
        await self.backup_is_made()

    async def allow(self, *groups: dict[str, str]) -> None:
        entry = {"namespace": self.tenant, "allowedRoles": ["member"], "allowedGroups": list(groups)}
        await self.edit_plane(namespaceAssignments=[entry])

    async def place(self, name: str, group: dict[str, str] = GROUP) -> None:
        await self.order(self.ref(name), group=group, projectRef={"name": "project"}, role="member")

    def granted(self) -> list[str]:
        """The ids of the groups to which an order has given the role."""
        rows = [self.keystone.rows[id_] for id_ in self.keystone.list("RoleAssignment", {"roleID": self.member})]
        return [row.fields[f"{self.noun}ID"] for row in rows if row.maker != SOMEBODY]

    def is_renamed(self) -> bool:
        return bool(self.keystone.list(self.noun.title(), {"name": RENAMED["name"], "domainID": self.corp}))

    # -- events -----------------------------------------------------------------------------------------------------

    @event("the second order names {}", *SPELLINGS, weight=2)
    async def second_is_placed(self, spelling: str) -> None:
        await self.place("two", SPELLINGS[spelling])

    @event("the first order is replaced by force with one for {}", *SPELLINGS)
    async def is_replaced(self, spelling: str) -> None:
        self.was_replaced |= await self.strip(self.ref("one"))
        await self.place("one", SPELLINGS[spelling])

    @event("the first order is lost and restored {} status", "with", "without")
    async def is_restored(self, status: str) -> None:
        live = await self.find("one")
        if live and any(saved["metadata"]["uid"] == live["metadata"]["uid"] for _, saved in self._saved):
            await self.lose_and_restore([self.ref("one")], status=status == "with")
            await self.after_restore()

    @event("the first order's import of the {} is deleted", "group", "domain")
    async def import_is_deleted(self, suffix: str) -> None:
        kind, suffix = self.imported if suffix == "group" else (KORC_DOMAIN, suffix)
        name = prefix(self.ref("one")) + suffix
        if live := await self.admin.get(kind, self.plane, name):
            await self.admin.delete(kind, self.plane, name, live["metadata"]["uid"])

    @event("the project is deleted")
    async def project_is_deleted(self) -> None:
        await self.delete("project")

    @event("no group is allowed any more")
    async def groups_are_withdrawn(self) -> None:
        await self.allow()

    @event("the administrator deletes the group")
    async def group_is_deleted(self) -> None:
        for id_ in self.keystone.list(self.noun.title(), {"name": GROUP["name"], "domainID": self.corp}):
            self.keystone.remove(id_)
            self.changed = True

    @event("the administrator renames the group", weight=3)
    async def group_is_renamed(self) -> None:
        if not self.is_renamed():
            for id_ in self.keystone.list(self.noun.title(), {"name": GROUP["name"], "domainID": self.corp}):
                self.keystone.rows[id_].fields["name"] = RENAMED["name"]

    @event("the Leases of the grants are missing, as after an upgrade")
    async def leases_are_missing(self) -> None:
        await self.admin.delete_all(LEASE, self.plane, {CLAIMS: GRANT})

    @event("the administrator creates the group in {}", "corp", "Default")
    async def group_is_created(self, domain: str) -> None:
        domain_id = self.keystone.id_of("Domain", domain)
        if not self.keystone.list(self.noun.title(), {"name": GROUP["name"], "domainID": domain_id}):
            self.add_group(GROUP["name"], domain_id)

    async def heals(self) -> None:
        await super().heals()
        await self.allow(*ALLOWED)

    # -- invariants -------------------------------------------------------------------------------------------------

    async def holds(self) -> None:
        """Duplicates hand a grant over, so only the administrator's resources count as foreign."""
        assert not [each for each in self.keystone.trespasses if each.endswith(SOMEBODY)]
        assert self.admins not in self.granted(), "a group that is not allowed has the role"
        if not any([await self.world.find(ref) for ref in self.all_refs() if ref.kind == self.kind.kind]):
            assert not self.granted(), "a role outlives its order"

    async def holds_in_the_end(self) -> None:
        await super().holds_in_the_end()
        for name in ("one", "two"):
            live = await self.find(name)
            if live and ready(live) and not self.changed:
                assert live["status"][f"{self.noun}ID"] in self.granted(), (
                    f"{name!r} is Ready, and its group lacks the role"
                )

    async def is_served_again(self, ref: OrderRef) -> None:
        """A restored or replaced order can be younger than its duplicate, which then has to be Ready in its place."""
        if (self.was_restored or self.was_replaced) and left_out.DUPLICATES_REORDERED in self.left_out:
            conditions = await self.world.conditions(ref)
            if IS_OLDER in conditions["Ready"]["message"]:
                ref = self.ref("two" if ref.name == "one" else "one")
        await super().is_served_again(ref)


class People(Groups):
    """The same events with people in the place of groups. The one who is not allowed is the ControlPlane's admin."""

    noun = "user"
    imported = (KORC_USER, "person")

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.admins = self.keystone.id_of("User", "admin")
        self.entry = {"namespace": self.tenant, "allowedRoles": ["member"]}

    async def allow(self, *people: dict[str, str]) -> None:
        self.entry["allowedUserDomains"] = sorted({person.get("domainName", "Default") for person in people})
        await self.edit_plane(namespaceAssignments=[self.entry])

    async def place(self, name: str, person: dict[str, str] = GROUP) -> None:
        user = {"domainName": "Default", **({"name": "ADMÍN"} if person["name"] == "admins" else person)}
        await self.order(self.ref(name), user=user, projectRef={"name": "project"}, role="member")

    @event("the end date is set to {}", "yesterday", "next month", weight=3)
    async def date_is_set(self, when: str) -> None:
        date = datetime.now(UTC) + timedelta(days=-1 if when == "yesterday" else 30)
        self.entry["expiresAt"] = rfc3339(date)
        await self.edit_plane(namespaceAssignments=[self.entry])
        await self.revocations.apply_end_date(parse_entry(self.entry))

    @event("the revocation is undone", weight=2)
    async def is_given_back(self) -> None:
        """The command fails while the date has passed."""
        if not parse_entry(self.entry).has_expired(datetime.now(UTC)):
            await super().is_given_back()

    async def heals(self) -> None:
        self.entry.pop("expiresAt", None)
        await super().heals()
