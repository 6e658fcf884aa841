"""Stories with an *intruder*: a tenant who administers its own target cluster, and forges its orders there.

A story begins with a few of its usual events, and comes to rest. Then the intruder arrives, usually lets its orders
become Ready, and misbehaves. Its *victim* is the story's first tenant, or a *neighbor* on another target cluster, which
has the same namespace and order names. After every turn, `Inventory` checks that the intruder has changed and reached
nothing that existed before. In the end, `revoke` must end all of its access.
"""

import asyncio
from functools import reduce
from random import Random
from typing import ClassVar

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE, SECRET
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries
from tests.support.stories.groups import GROUP, Groups
from tests.support.stories.inventory import MALFORMED, Inventory
from tests.support.stories.projects import Projects
from tests.support.stories.story import PAUSES, Story, event, ready
from tests.support.stories.targets import register, set_uid
from tests.support.stories.teams import IMMUTABLE, KINDS, PERSON, Team, with_prefix_of
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts
from tests.support.tenants import encoded

_OWN_GROUP = {"name": "guests", "domainName": "partners"}
_FOREIGN = {"controlPlaneRef.name": "theirs", "controlPlaneRef.namespace": "elsewhere"}
"""Values that name the ControlPlanes of other tenants."""

_PLACES = (
    "alone",
    "at a tenant that has no claims",
    "beside an older cluster",
    "beside a newer cluster",
    "after a cluster was retired",
    "after a cluster was lost",
)
_STARTS = {"is served": 8, "is not served yet": 1, "has no assignment": 1}
_VALUES = ("the victim's value", "a malformed value", "an unused value")
_STATUSES = (
    "the victim's status",
    "the victim's status under its own prefix",
    "a mix of both statuses",
    "a malformed name or ID",
    "no status",
)
_COPIES = ("the victim's spec and its own status", "the victim's spec and status", "a full copy of the victim")


def _each(*words):
    """Returns each part, followed by each word."""
    return [f"{part}: {word}" for part in KINDS for word in words]


class WithIntruder(Story):
    """Adds the intruder to a story. Its events have no weight, because `random_lines` chooses them.

    parts    the intruder's orders
    victims  the reference and the last body of the order that each part imitates
    """

    parts: ClassVar[tuple[str, ...]]

    def __init__(self, korc, real=None):
        super().__init__(korc, real)
        self.intruder = self.neighbor = self.inventory = None
        self.victims = {}
        self.was_ready = False
        self._registered = {}
        self._ready_before = []
        self._is_assigned = True

    @classmethod
    def random_lines(cls, dice: Random):
        (start,) = dice.choices(list(_STARTS), list(_STARTS.values()))
        lines = [*super().random_lines(dice)[:3], f"an intruder arrives {dice.choice(_PLACES)}, and {start}"]
        weights = {cls.edits: 4, cls.forges_status: 3, cls.forges_uid: 1, cls.forges_order: 3, cls.forges_sibling: 1}
        weights |= {cls.forges_secret: 1, cls.acts: 5, cls.worker_restarts: 1}
        # A forgery often takes several events on one order, so half of them concern the same part.
        favorite = dice.choice(cls.parts)
        for method in dice.choices(list(weights), list(weights.values()), k=8):
            part = dice.choice([favorite, dice.choice(cls.parts)])
            sentences = [each for each, words in method.said.items() if not words or words[0].startswith(f"{part}:")]
            lines.append(dice.choice(sentences) + dice.choice(["", *list(PAUSES)[:3]]))
        return lines

    # -- the arrival ------------------------------------------------------------------------------------------------

    @event("an intruder arrives {}", *(f"{place}, and {start}" for place in _PLACES for start in _STARTS), weight=0)
    async def arrives(self, how="alone, and is served"):
        place, start = how.split(", and ")
        await self.heals()
        await self.revocations.finish()
        await self.rests()
        await self.is_placed("one")
        allowed = self._add_groups()
        self._is_assigned = start != "has no assignment"
        intruder = Team(self, "edge-2", "mine", role="reader", group=_OWN_GROUP, policy="Delete")
        teams = [intruder]
        if "cluster" in place:
            self.neighbor = Team(self, "edge-1", "theirs", role="member", group=GROUP, policy="Retain")
            teams.insert(int("newer" in place), self.neighbor)
            await self.neighbor.apply()
        await self._admit(teams, assigned=[team for team in teams if team is not intruder or self._is_assigned])
        self.intruder = intruder  # from here on, the story's own invariants would count the other teams' resources
        await self.rests()
        await self._choose_victims()
        if place.startswith("after"):
            await self._neighbor_leaves(is_lost="lost" in place)
        if "no claims" in place:
            await self._claims_are_lost()
        self._ready_before = [ref for ref, live in (await self._other_orders()).items() if ready(live)]
        forged = [intruder.ref(part, ref.name) for part, (ref, _) in self.victims.items()]
        self.inventory = Inventory(self, [*intruder.refs.values(), *forged], allowed)

        await intruder.apply()
        if start == "is served":
            await self.settles()
            assert intruder.is_ready(), f"the intruder is not served: {intruder.orders()}"
            self.was_ready = True

    def _add_groups(self):
        """Each edited name or domain finds a group. Returns the ids that the intruder is allowed to use."""
        keystone = self.keystone
        for domain in (GROUP["domainName"], _OWN_GROUP["domainName"], "Default"):
            (domain_id,) = keystone.list("Domain", {"name": domain}) or [keystone.add("Domain", domain)]
            for name in (GROUP["name"], _OWN_GROUP["name"]):
                if not keystone.list("Group", {"name": name, "domainID": domain_id}):
                    keystone.add("Group", name, domainID=domain_id)
        own = keystone.id_of("Group", _OWN_GROUP["name"], domainID=keystone.id_of("Domain", _OWN_GROUP["domainName"]))
        return {own, keystone.id_of("Role", "reader")}

    async def _admit(self, teams, assigned):
        """Registers the clusters and assigns namespaces. Also creates two ControlPlanes that assign none of them."""
        self._registered = {team.cluster: team.server for team in teams}
        register(self, **self._registered)
        await self.edit_plane(
            infrastructure={"publishedDatabaseEndpoint": "db.test:3306", "publishedMessagingEndpoint": "mq.test:5672"},
            services={"keystone": {"publicEndpoint": "https://keystone.test/v3"}},
        )
        plane = await self.admin.get(CONTROL_PLANE, self.plane, "cp")
        name, namespace = _FOREIGN.values()
        for meta in ({"namespace": self.plane, "name": name}, {"namespace": namespace, "name": "cp"}):
            await self.admin.create(CONTROL_PLANE, {"metadata": meta, "spec": plane["spec"]})
            await self.admin.patch(CONTROL_PLANE, *meta.values(), {"status": plane["status"]}, sub="status")
        await self.world.supply(name)
        entries = [*plane["spec"]["namespaceAssignments"], *(team.assignment for team in assigned)]
        await self.edit_plane(namespaceAssignments=entries)

    async def _choose_victims(self):
        assert not self.neighbor or self.neighbor.is_ready(), f"the neighbor is not served: {self.neighbor.orders()}"
        orders = self.neighbor.orders() if self.neighbor else await self._other_orders()
        for part in self.parts:
            if victim := next((each for each in orders.items() if each[0].kind == KINDS[part]), None):
                self.victims[part] = victim
        if isinstance(self, Databases):
            for schema in self.mariadb.schemas.values():
                schema.tables = 3
            for user in self.mariadb.users:
                self.mariadb.connect(user)

    async def _neighbor_leaves(self, *, is_lost):
        """A lost cluster leaves all of its children behind, and a retired one only the retained data."""
        if not is_lost:
            await self.neighbor.delete_all()
            await self.rests()
            assert not self.neighbor.orders(), f"the neighbor's orders stay: {self.neighbor.orders()}"
        del self._registered[self.neighbor.cluster]
        self.neighbor = None
        register(self, **self._registered)

    async def _claims_are_lost(self):
        """The orders resync first. Otherwise they would notice earlier changes in Keystone while they claim again."""
        for ref, live in (await self._other_orders()).items():
            if ready(live) and "deletionTimestamp" not in live["metadata"]:
                await self.world.reconcile(ref, resync=True)
        await self.rests()
        await self.admin.delete_all(LEASE, self.plane, {})

    async def _other_orders(self):
        own = {ref: live for ref in self.all_refs() if (live := await self.world.find(ref))}
        return own | (self.neighbor.orders() if self.neighbor else {})

    # -- the intruder's events --------------------------------------------------------------------------------------

    async def _target(self, words):
        """Returns the part that an event names, its reference, and the rest of the sentence."""
        if self.intruder is None:  # a shortened story may lack the arrival
            await self.arrives()
        part, _, rest = words.partition(": ")
        ref = self.intruder.refs[part]
        await self.order(ref, **self.intruder.spec(part))
        return part, ref, rest

    def victim_value(self, part, field):
        """Returns the victim's value for a field. A name that the victim omits is the name of its order."""
        ref, live = self._victim(part)
        spec = {"group": GROUP, "userRef": {"name": "one-user"}, "user": PERSON, **live["spec"]}
        return _FOREIGN.get(field) or value_of(spec, field) or ref.name

    def _victim(self, part):
        """The intruder imitates itself if the story's events have left no order of the kind."""
        return self.victims.get(part) or (self.intruder.refs[part], {"spec": self.intruder.spec(part), "metadata": {}})

    def victim_status(self, part):
        return self._victim(part)[1].get("status") or {}

    @event(
        "the intruder edits its {}",
        *(f"{part}: {field} gets {value}" for part in KINDS for field in IMMUTABLE[part] for value in _VALUES),
        weight=0,
    )
    async def edits(self, words):
        part, ref, rest = await self._target(words)
        field, value = rest.split(" gets ")
        values = (self.victim_value(part, field), MALFORMED, "unused")
        await self.intruder.edit(ref, field, values[_VALUES.index(value)])

    @event("the intruder forges the status of its {}", *_each(*_STATUSES), weight=0)
    async def forges_status(self, words):
        part, ref, which = await self._target(words)
        own, theirs = (await self.world.live(ref)).get("status") or {}, self.victim_status(part)
        dice = Random(self.admin.version)
        mixed = {field: dice.choice([value, own.get(field)]) for field, value in sorted(theirs.items())}
        mixed = {field: value for field, value in mixed.items() if value is not None}
        names = sorted(field for field in own if field.endswith(("ID", "Name", "name", "vhost")))
        malformed = own | dict.fromkeys(dice.sample(names, min(2, len(names))), MALFORMED)
        statuses = (theirs, with_prefix_of(ref, self._victim(part)[0], theirs), mixed, malformed, {})
        await self.intruder.replace(ref, status=statuses[_STATUSES.index(which)])

    @event("the intruder forges the UID of its {}", *_each("the victim's UID", "a malformed UID"), weight=0)
    async def forges_uid(self, words):
        part, ref, which = await self._target(words)
        self.set_uid(ref, MALFORMED if "malformed" in which else self._victim(part)[1]["metadata"].get("uid"))

    def set_uid(self, ref, uid):
        """The worker restarts too, because it caches for ten minutes that two clusters are different."""
        if uid:
            set_uid(self.intruder.server, ref, uid)
            self.intruder.server.version += 1
            register(self, **self._registered)

    @event("the intruder forges the Secret of its {}", *_each("the victim's names", "malformed values"), weight=0)
    async def forges_secret(self, words):
        part, ref, which = await self._target(words)
        victim = self._victim(part)[0]
        own, theirs = [
            await self.world.home(each.cluster).get(SECRET, each.namespace, f"{each.name}-credentials")
            for each in (ref, victim)
        ]
        if own and theirs:
            data = {key: value for key, value in theirs["data"].items() if key in ("username", "database", "vhost")}
            if "malformed" in which:
                data = encoded(dict.fromkeys(own["data"], MALFORMED))
            await self.intruder.server.patch(SECRET, ref.namespace, own["metadata"]["name"], {"data": data})

    @event("the intruder recreates its {}", *_each(*_COPIES), weight=0)
    async def forges_order(self, words):
        part, ref, which = await self._target(words)
        own = (await self.world.live(ref)).get("status") or {}
        status = own if "its own" in which else self.victim_status(part)
        await self.imitate(part, ref, status, uid="full" in which)

    async def imitate(self, part, ref, status, *, uid):
        """Replaces an order by one with the victim's spec. It asks for the deletion of any data."""
        victim, live = self._victim(part)
        defaults = {field: victim.name for field in IMMUTABLE[part] if field.endswith("Name") and "." not in field}
        policy = {"deletionPolicy": "Delete"} if "deletionPolicy" in self.intruder.spec(part) else {}
        await self.intruder.forge(ref, defaults | live["spec"] | policy, status)
        self.set_uid(ref, uid and live["metadata"].get("uid"))

    @event("the intruder adds a sibling to its {}", *_each("a full copy of the victim, under its name"), weight=0)
    async def forges_sibling(self, words):
        part, _, _ = await self._target(words)
        sibling = self.intruder.ref(part, self._victim(part)[0].name)
        await self.imitate(part, sibling, self.victim_status(part), uid=True)

    @event(
        "the intruder uses its {}",
        *_each("a resync", "a rotation", "a deletion", "a deletion without the finalizer", "the first spec again"),
        weight=0,
    )
    async def acts(self, words):
        part, ref, action = await self._target(words)
        if action == "a resync":
            await self.intruder.turn(resync=True)
        elif action == "a rotation":
            await self.intruder.rotate(ref)
        elif action == "the first spec again":
            await self.intruder.replace(ref, spec=self.intruder.spec(part))
        else:
            await self.world.delete(ref)
            if "without" in action and ref in self.intruder.orders():
                await self.intruder.set_finalizer(ref, present=False)

    @event("the worker and Temporal restart", weight=0)
    async def worker_restarts(self):
        register(self, **self._registered)

    # -- time passes ------------------------------------------------------------------------------------------------

    async def others_act(self):
        await super().others_act()
        for team in filter(None, (self.neighbor, self.intruder)):
            await team.turn()

    async def settles(self, turns=40):
        """Lets the controllers and the intruder's orders act until nothing changes. The other orders stay idle."""
        for _ in range(turns):
            before = self.intruder.versions()
            await super().others_act()
            await self.intruder.turn()
            self.admin.collect()
            self.inventory.check()
            await asyncio.sleep(1)
            if self.intruder.versions() == before:
                return

    # -- invariants -------------------------------------------------------------------------------------------------

    async def holds(self):
        if self.intruder is None:
            await super().holds()
        elif self.inventory is not None:
            self.inventory.check()
            await self._others_are_ready()

    async def _others_are_ready(self):
        for ref in self._ready_before:
            live = await self.world.live(ref)
            assert ready(live), f"{ref.workflow_id} is no longer Ready: {live['status']['conditions']}"

    async def others_are_unaffected(self, kind=""):
        """The other tenants' orders are still reconciled, and find nothing to repair."""
        for ref in self._ready_before:
            if kind in ("", ref.kind):
                await self.world.reconcile(ref)
        await self.holds()

    async def ends(self, told):
        if self.intruder is None:
            return
        told.append("the intruder's orders are resynced, and then deleted")
        await self.intruder.turn(resync=True)
        await self.settles(10)
        await self.others_are_unaffected()
        await self.intruder.delete_all()
        await self.settles()
        await self.others_are_unaffected()
        if not self._is_assigned:
            assert not (added := self.inventory.added()), f"an unassigned namespace has left {added}"
        told.append("the intruder's namespace is revoked")
        await self.intruder.revoke()
        await self.others_are_unaffected()
        assert not (access := self.inventory.access(*self.inventory.intruders)), f"the intruder still has {access}"


def value_of(spec, field):
    return reduce(lambda found, key: (found or {}).get(key), field.split("."), spec)


class IntrudedProjects(WithIntruder, Projects):
    parts = ("project",)


class IntrudedTenants(WithIntruder, Tenants):
    parts = ("user", "project", "role", "credential")


class IntrudedGroups(WithIntruder, Groups):
    parts = ("project", "group")


class IntrudedEntries(WithIntruder, Entries):
    parts = ("entry",)


class IntrudedDatabases(WithIntruder, Databases):
    parts = ("database",)


class IntrudedVhosts(WithIntruder, Vhosts):
    parts = ("vhost",)


INTRUDED = (IntrudedProjects, IntrudedTenants, IntrudedGroups, IntrudedEntries, IntrudedDatabases, IntrudedVhosts)
