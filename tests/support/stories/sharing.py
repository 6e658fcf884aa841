"""Two teams that share a project and a group's role on it, from two planes with one Keystone."""

from dataclasses import replace

from activities.api.children.naming import CLAIMS, GRANT
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, LEASE, NAMESPACE
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from deploy.local import kube
from deploy.local.api import Api
from tests.support.fakes.external_secrets import FakeExternalSecrets
from tests.support.fakes.keystone import DOMAIN, SOMEBODY
from tests.support.stories import left_out
from tests.support.stories.real import RealServer
from tests.support.stories.story import KeystoneStory, event, ready
from tests.support.stories.tenants import reported
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, USER, prefix
from tests.support.world import World

_GROUP = {"name": "crew"}
_PAIR = {"userRef": {"name": "one-user"}, "projectRef": {"name": "one-project"}}
_ORDERS: dict[str, tuple[str, Object]] = {
    "one-project": (PROJECT, {"projectName": "atlas"}),
    "one-user": (USER, {}),
    "one-role": (ROLE, {"role": "member", **_PAIR}),
    "one-credential": (CREDENTIAL, _PAIR),
    "one-people": (ROLE, {"role": "member", "group": _GROUP, "projectRef": {"name": "one-project"}}),
    "two-project": (PROJECT, {"projectName": "atlas", "existing": True}),
    "two-people": (ROLE, {"role": "member", "group": _GROUP, "projectRef": {"name": "two-project"}}),
}
_USER_AND_PROJECT = ("one-user", "one-project")
_PEOPLE = ("one-people", "two-people")


class Sharing(KeystoneStory):
    """The team `one` has made the project. The team `two` uses it from another plane.

    second   the world of the second plane and its team
    names    all names that each order has had, with the present one last
    allowed  the id of the project that the second plane allows
    in_use   the second team has used that project at the last turn
    """

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.second = replace(self.world, plane_ns="openstack-two", order_ns="team-b")
        if real is not None:
            admin = Api(kube.kubeconfig(real.stack, "management"))
            for name in (self.second.plane_ns, self.second.order_ns):
                admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}, "tests")
        self.second.keystone = self.second.korc.keystone = self.keystone
        self.second.korc.version = korc
        self.second.korc.paced = True
        self.backups = FakeExternalSecrets(self.admin, self.plane)
        self.crew = self.keystone.add("Group", _GROUP["name"], domainID=DOMAIN)
        self.names = {name: [name] for name in _ORDERS}
        self.allowed = ""
        self.in_use = False

    def world_of(self, name: str) -> World:
        return self.world if name.startswith("one") else self.second

    def named(self, order: str) -> list[OrderRef]:
        """The order under each name that it has had."""
        kind, namespace = _ORDERS[order][0], self.world_of(order).order_ns
        return [OrderRef(kind=kind, cluster="", namespace=namespace, name=name) for name in self.names[order]]

    def ref(self, name: str) -> OrderRef:
        return self.named(name)[-1]

    def refs(self, name: str) -> list[OrderRef]:
        return [ref for order in _ORDERS if order.startswith(name) for ref in self.named(order)]

    async def find(self, name: str) -> Object | None:
        return await self.world.find(self.ref(name))

    async def lives(self, name: str) -> bool:
        live = await self.find(name)
        return live is not None and "deletionTimestamp" not in live["metadata"]

    async def reason(self, name: str) -> str:
        return str((await reported(self, self.ref(name)))[0])

    def is_granted(self) -> bool:
        return bool(self.keystone.list("RoleAssignment", {"groupID": self.crew, "projectID": self.allowed}))

    async def begins(self) -> None:
        await self.project_is_made()
        for name in ("one-user", "one-role", "one-credential", "two-project"):
            await self.place(name)
        await self.turns(11, 1)
        assert [await self.reason(name) for name in ("one-credential", "two-project")] == ["AllReady"] * 2
        await self.backup_is_made()

    async def project_is_made(self) -> None:
        for name in (self.world.order_ns, self.second.order_ns):
            if not isinstance(self.admin, RealServer):  # a real server has the namespaces already
                await self.admin.create(NAMESPACE, {"metadata": {"name": name}})
        await self.registered.plane()
        await self.second.plane(assigned=False)
        await self.allow(self.world)
        await self.place("one-project")
        await self.turns(4, 1)
        self.allowed = self.keystone.id_of("Project", "atlas")
        await self.allow(self.second, self.allowed)

    async def allow(self, world: World, *ids: str) -> None:
        entry = {
            "namespace": world.order_ns,
            "allowedRoles": ["member"],
            "allowedGroups": [_GROUP],
            "allowedProjects": [{"name": "atlas", "domainName": "Default", "id": id_} for id_ in ids],
        }
        await self.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"spec": {"namespaceAssignments": [entry]}})

    async def others_act(self) -> None:
        await super().others_act()
        self.second.korc.hesitates = self.korc.hesitates
        await self.second.korc.turn()
        await self.backups.turn()

    # -- events -----------------------------------------------------------------------------------------------------

    @event("the order {!r} is placed", *KeystoneStory.orders)
    async def is_placed(self, name: str) -> None:
        for order in _ORDERS:
            if order.startswith(name):
                await self.place(order)

    @event("the order {!r} is placed", *_PEOPLE)
    async def place(self, name: str, **changes: object) -> None:
        plane = {"name": "cp", "namespace": self.world_of(name).plane_ns}
        await self.order(self.ref(name), **{"controlPlaneRef": plane, **_ORDERS[name][1], **changes})

    @event("both teams order the group's role, and {!r} is first", *_PEOPLE, weight=3)
    async def both_order(self, first: str) -> None:
        """Single events would rarely come in this order."""
        await self.place(first)
        await self.turns(8, 1)
        for name in _PEOPLE:
            await self.place(name)

    @event("the order {!r} is deleted", *_PEOPLE, weight=2)
    async def role_is_deleted(self, name: str) -> None:
        await self.delete(name)

    @event("the order {!r} is renamed", "one-role", "one-credential", *_PEOPLE, weight=3)
    async def is_renamed(self, name: str, **changes: object) -> None:
        """A GitOps tool applies the new name and prunes the former one."""
        if await self.lives(name):
            former = self.ref(name)
            self.names[name].append(f"{name}-{len(self.names[name])}")
            await self.place(name, **changes)
            await self.delete_order(former)

    @event("the second plane allows no project")
    async def project_is_withdrawn(self) -> None:
        await self.allow(self.second)

    @event("the Leases of the first plane's grants are missing, as after an upgrade")
    async def leases_are_missing(self) -> None:
        await self.admin.delete_all(LEASE, self.plane, {CLAIMS: GRANT})

    async def heals(self) -> None:
        await super().heals()
        await self.allow(self.second, self.allowed)

    # -- invariants -------------------------------------------------------------------------------------------------

    async def holds(self) -> None:
        """Duplicates hand a grant over, so it does not count as foreign."""
        assert not [each for each in self.keystone.trespasses if not each.startswith("RoleAssignment")]
        exists = self.allowed in self.keystone.rows
        assert exists or not self.in_use, "a project was deleted that the second team uses"
        name = f"{prefix(self.ref('two-project'))}project"
        self.in_use = exists and await self.admin.get(KORC_PROJECT, self.second.plane_ns, name) is not None

    async def holds_in_the_end(self) -> None:
        people = [live for name in _PEOPLE for ref in self.named(name) if (live := await self.world.find(ref))]
        owners = [live for live in people if ready(live) and live["status"]["projectID"] == self.allowed]
        assert len(owners) <= 1, "the group's role has two owners"
        assert self.is_granted() or not owners, "an order is Ready, and the group lacks the role"
        assert people or not self.is_granted(), "the group's role outlives its orders"
        is_wanted = self.in_use and await self.lives("two-project") and await self.lives("two-people")
        if is_wanted and not any(map(self._blocks_after_restore, people)):
            assert self.is_granted(), "no order has taken the group's role over"
            assert await self.reason("two-people") != "RoleAssignmentCollision", "an ordered role counts as hand-made"

        can_grant = all([await self.lives(name) and ready(await self.find(name) or {}) for name in _USER_AND_PROJECT])
        if can_grant and await self.lives("one-role"):
            for ref in self.named("one-role"):
                live = await self.world.find(ref)
                assert live is None or "deletionTimestamp" not in live["metadata"], f"the renamed {ref.name!r} stays"

    def _blocks_after_restore(self, order: Object) -> bool:
        """True for a restored order that has the grant's claim, and reports that it cannot grant the role again."""
        if not self.was_restored or left_out.RESTORED_CLAIM not in self.left_out:
            return False
        claim = {CLAIMS: GRANT, f"c5c3.io/{ROLE.lower()}-name": order["metadata"]["name"]}
        labels = (live["metadata"].get("labels") or {} for live in self.admin.objects.values())
        has_claim = any(claim.items() <= its_labels.items() for its_labels in labels)
        reasons = {condition["reason"] for condition in order["status"]["conditions"]}
        return has_claim and bool(reasons & {"MissingInKeystone", "WaitingForProject"})

    async def undo_restores_the_orders(self) -> None:
        """The second team's order would take the group's role over, and keep it."""
        await self.delete("two-people")
        await self.rests()
        await super().undo_restores_the_orders()

    def grants(self) -> set[str]:
        """Only the first team is revoked."""
        if self.is_granted() and self._second_team_has_grant():
            return {maker for maker in super().grants() if "-people-" not in maker}
        return super().grants()

    def _second_team_has_grant(self) -> bool:
        """The Lease outlasts the assignment until the role is proved gone."""
        kinds = {plural for plural, namespace, _ in self.admin.objects if namespace == self.second.plane_ns}
        return bool(kinds & {"roleassignments", "leases"})

    async def nothing_is_left(self) -> None:
        if shared := self.keystone.rows.get(self.allowed):
            shared.maker = SOMEBODY  # it stays if its maker goes first
        await super().nothing_is_left()
