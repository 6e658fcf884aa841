"""A team whose orders are on its own cluster, beside the tenant `one` on the management cluster."""

from activities.api.kubernetes.kinds import CONTROL_PLANE, SECRET
from activities.api.orders.identity import OrderRef
from tests.support.registry import REGISTRY
from tests.support.stories import targets
from tests.support.stories.snapshots import begun_test
from tests.support.stories.story import Story, ready
from tests.support.stories.tenants import Tenants
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, USER

DEVS = {"name": "devs", "domainName": "corp"}
OPS = {"name": "ops", "domainName": "corp"}


def on_edge(kind: str, name: str) -> OrderRef:
    return OrderRef(kind=kind, cluster="edge-1", namespace=Tenants.tenant, name=name)


def pair(user: str, project: str) -> dict[str, object]:
    return {"userRef": {"name": user}, "projectRef": {"name": project}}


ANN, BOB = on_edge(USER, "ann"), on_edge(USER, "bob")
SHOP, LAB = on_edge(PROJECT, "shop"), on_edge(PROJECT, "lab")
ANNS_ROLE, GROUP_ROLE = on_edge(ROLE, "ann-shop"), on_edge(ROLE, "devs-shop")
KEY = on_edge(CREDENTIAL, "key")
SPECS = {
    ANN: {},
    BOB: {},
    SHOP: {},
    LAB: {},
    ANNS_ROLE: {"role": "member", **pair("ann", "shop")},
    on_edge(ROLE, "ann-lab"): {"role": "reader", **pair("ann", "lab")},
    on_edge(ROLE, "bob-shop"): {"role": "reader", **pair("bob", "shop")},
    GROUP_ROLE: {"role": "member", "group": DEVS, "projectRef": {"name": "shop"}},
    KEY: pair("ann", "shop"),
}


class EdgeTeam(Tenants):
    """All orders in `SPECS` are Ready at the start. They act only when a test calls `run`."""

    async def begins(self) -> None:
        await super().begins()
        targets.register(self, **{"edge-1": self.world.target})
        corp = self.keystone.add("Domain", "corp")
        for group in (DEVS, OPS):
            self.keystone.add("Group", group["name"], domainID=corp)
        await self.edit_plane(services={"keystone": {"publicEndpoint": "https://keystone.example.org/v3"}})
        await self.allow("member", "reader")
        for ref, spec in SPECS.items():
            await self.order(ref, **spec)
        await self.run(*SPECS, count=16)
        for ref in SPECS:
            assert await self.is_ready(ref), await self.world.conditions(ref)

    async def allow(self, *roles: str, **more: object) -> None:
        own, *_ = (await self.admin.get(CONTROL_PLANE, self.plane, "cp"))["spec"]["namespaceAssignments"]
        entry = {"targetClusterRef": {"name": "edge-1"}, "allowedRoles": list(roles), **more}
        groups = [DEVS, OPS, {"name": DEVS["name"]}]
        await self.edit_plane(namespaceAssignments=[own, {**own, **entry, "allowedGroups": groups}])

    async def restrict_admin(self) -> None:
        """Lets the admin log in only with a restricted application credential, which cannot delete other ones."""
        restricted = await self.admin.get(SECRET, self.plane, "k-orc-clouds-yaml")
        await self.admin.patch(SECRET, self.plane, "cp-admin-password-cloud", {"data": restricted["data"]})

    async def holds(self) -> None:
        """The invariants of `Tenants` do not cover groups."""
        await Story.holds(self)

    async def run(self, *refs: OrderRef, count: int = 6) -> None:
        await targets.turns(self, *refs, count=count)

    async def is_ready(self, ref: OrderRef) -> bool:
        return ready(await self.world.live(ref))

    async def forge(self, ref: OrderRef, *, spec: object = None, **status: object) -> None:
        """Changes the spec and the status of an order that is not reconciled afterward, as if it were paused."""
        if spec is not None:
            await targets.write(self, ref, {"spec": spec})
        await targets.write(self, ref, {"status": status}, "status")

    async def change(self, ref: OrderRef, how: str, spec: dict[str, object]) -> None:
        """Gives the order other values in one of the `WAYS`."""
        status = (await self.world.live(ref))["status"]
        if how.startswith("recreated"):
            await targets.write(self, ref, {"metadata": {"finalizers": None}})
            await self.world.delete(ref)
            self.world.target.collect()
            await self.order(ref, **SPECS[ref])
        await targets.write(self, ref, {"spec": spec})
        if how == "recreated with its status":
            await targets.write(self, ref, {"status": status}, "status")

    def children(self) -> dict[tuple[str, str, str], str]:
        """The versions of all objects in the ControlPlane's namespace.

        The Lease of a child prefix has its uid instead, because it records each recreated order.
        """
        return {
            place: live["metadata"]["uid" if place[2].startswith("c5c3-prefix-") else "resourceVersion"]
            for place, live in self.admin.objects.items()
            if place[1] == self.plane
        }

    def made_by(self, ref: OrderRef) -> list[str]:
        """The ids of the order's resources in Keystone."""
        prefix = REGISTRY[ref.kind].marks(ref, "").prefix
        return [id_ for id_, row in self.keystone.rows.items() if prefix in row.maker]


WAYS = ("edited", "recreated with its status", "recreated")


def team_test(test):
    return begun_test(EdgeTeam, test)
