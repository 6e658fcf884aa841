"""Stories with a *twin*: another tenant's order that has the same child prefix as one of the story's orders.

The twin is applied as soon as that order, its *original*, has the prefix. Whatever then happens to either, the twin
must report a collision, and must change nothing but its own status. If the original lets go of the prefix, the twin is
deleted before it can take over. tests/unit/stories/test_same_prefix.py plays the takeover.
"""

from contextlib import asynccontextmanager, suppress
from copy import deepcopy
from datetime import UTC, datetime

from temporalio import activity
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import ROTATE_NOW
from activities.api.planes.controlplane import ControlPlane
from activities.api.revoke.request import RevokeRequest
from activities.revoke.steps import RevokePassRunner
from tests.support.registry import REGISTRY
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries
from tests.support.stories.projects import Projects
from tests.support.stories.services import Services
from tests.support.stories.story import Story, event, ready
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts
from tests.support.world import NAMESPACE, run

_MAIN_CHILDREN = ("project", "user", "service", "assignment", "mint-cloud", "database", "vhost")


class WithTwin(Story):
    """Adds the twin to a story. A subclass names the original and two namespaces that give it the same hash."""

    original_name = "one"
    twin_namespace: str

    def __init__(self, korc, real=None):
        super().__init__(korc, real)
        self.original = next(ref for ref in self.all_refs() if ref.name == self.original_name)
        self.twin = self.original.model_copy(update={"namespace": self.twin_namespace})
        self.declared = REGISTRY[self.twin.kind]
        self.prefix = self.declared.marks(self.original, "").prefix
        assert self.declared.marks(self.twin, "").prefix == self.prefix
        self.claim = f"c5c3-prefix-{self.prefix[:-1]}"
        self.collisions = 0
        self._claim_may_be_missing = False

    # -- events -----------------------------------------------------------------------------------------------------

    @event("the twin is deleted", weight=4)
    async def twin_is_deleted(self):
        await self.delete_order(self.twin)
        await self._twin_acts()

    @event("the twin is resynced", weight=2)
    async def twin_is_resynced(self):
        await self._twin_acts(resync=True)

    @event("the twin copies the original's status, and {}", "is rotated at once", "is deleted", weight=2)
    async def twin_forges_its_status(self, then):
        """A tenant can write the status on a cluster of its own."""
        original, twin = await self.world.find(self.original), await self.world.find(self.twin)
        if original is None or twin is None:
            return
        status = deepcopy(original.get("status") or {})
        for condition in status.get("conditions") or ():
            condition["observedGeneration"] = twin["metadata"]["generation"]
        place = (self.declared.resource, self.twin.namespace, self.twin.name)
        await self.admin.patch(*place, {"status": status}, sub="status")
        if then == "is deleted":
            await self.delete_order(self.twin)
        elif self.declared.credential:
            live = self.declared.credential(twin["spec"], status)
            await self.world.annotate(self.twin, ROTATE_NOW, live.name(twin["metadata"]["uid"]))
        await self._twin_acts()

    @event("the twin's namespace is revoked", weight=2)
    async def twin_is_revoked(self):
        await revoke_once(self, self.twin, watching=self._changing_nothing)

    @event("the claim on the prefix is missing, as after an upgrade", weight=2)
    async def claim_is_lost(self):
        if lease := await self.admin.get(LEASE, self.plane, self.claim):
            await self.admin.delete(LEASE, self.plane, lease["metadata"]["name"], lease["metadata"]["uid"])
        self._claim_may_be_missing = True

    # -- the twin's turn --------------------------------------------------------------------------------------------

    async def others_act(self):
        await super().others_act()
        await self._twin_acts()
        original = await self.world.find(self.original)
        if original is not None and self._original_has_the_prefix():
            await allow_like(self, self.twin_namespace)
            await self.order(self.twin, **own_names(self.twin.kind, original["spec"]))

    async def _twin_acts(self, *, resync=False):
        if await self.world.find(self.twin) is None:
            return
        is_loser = self._original_has_the_prefix()
        if not is_loser:
            await self.delete_order(self.twin)
        twin = await self.world.find(self.twin)
        if twin is None:
            return
        if not is_loser:
            # The teardown may claim the free prefix for a moment.
            with suppress(ApplicationError):
                await self.world.torn_down(self.twin)
            return
        async with self._changing_nothing():
            if "deletionTimestamp" in twin["metadata"]:
                await self.world.torn_down(self.twin)
                assert await self.world.find(self.twin) is None, "the twin's deletion waits"
                return
            admitted = await self.world.reconcile(self.twin, resync=resync)
        assert not ready(await self.world.live(self.twin)), "the twin is Ready"
        assert admitted.refused, "the twin is admitted"
        self.collisions += any(verdict.reason.endswith("Collision") for verdict in admitted.refused)

    @asynccontextmanager
    async def _changing_nothing(self):
        before = outside_kubernetes(self)
        async with recording_writes(self) as writes:
            yield
        # A teardown deletes claims by the twin's own labels.
        foreign = [write for write in writes if write[1] != self.twin.namespace and write != ("DELETE", self.plane, "")]
        assert not foreign, f"the twin has written {foreign}"
        assert outside_kubernetes(self) == before, "the twin has changed something outside Kubernetes"

    def _suffixes_of_original(self):
        """Returns the ends of the names of the original's children, and the whole name of its claim."""
        labels = self.declared.marks(self.original, "").labels.items()
        return {
            name.removeprefix(self.prefix)
            for (_, namespace, name), live in self.admin.objects.items()
            if namespace == self.plane
            and name.startswith((self.prefix, self.claim))
            and labels <= (live["metadata"].get("labels") or {}).items()
        }

    def _original_has_the_prefix(self):
        return not self._suffixes_of_original().isdisjoint((self.claim, *_MAIN_CHILDREN))

    # -- invariants -------------------------------------------------------------------------------------------------

    async def holds(self):
        await super().holds()
        suffixes = self._suffixes_of_original()
        if await self.world.find(self.original) and not (self._claim_may_be_missing or self.was_restored):
            # The Secret that External Secrets writes is collected after the teardown.
            children = suffixes - {"unrevoked", "credentials"}
            assert not children or self.claim in suffixes, f"the original has {sorted(suffixes)} without its claim"

    async def nothing_is_left(self):
        await self.twin_is_deleted()
        assert await self.world.find(self.twin) is None, "the twin stays"
        await super().nothing_is_left()


def own_names(kind, spec):
    """Returns the spec with names in Keystone and MariaDB that no other order wants."""
    own = {
        "KeystoneProject": {"projectName": "twin", "existing": False},
        "KeystoneUser": {"userName": "twin"},
        "KeystoneCatalogEntry": {"serviceType": "twin"},
        "KeystoneService": {"account": {"userName": "twin", "project": {"name": "twin", "create": True}}},
        "MariaDBDatabase": {"databaseName": "twin", "deletionPolicy": "Delete"},
        "RabbitMQVhost": {"deletionPolicy": "Delete"},
    }
    return {**spec, **own.get(kind, {})}


async def allow_like(story, namespace):
    """Creates the namespace, and allows it the orders of the story's tenant."""
    if await story.admin.get(NAMESPACE, None, namespace) is None:
        await story.admin.create(NAMESPACE, {"metadata": {"name": namespace}})
    spec = (await story.admin.get(CONTROL_PLANE, story.plane, "cp"))["spec"]
    if namespace not in (entry["namespace"] for entry in spec["namespaceAssignments"]):
        entry = {"namespace": namespace, "allowedRoles": ["member", "reader"], "allowCatalogEntries": True}
        allowed = {"allowedNamespaces": [*spec["korc"]["serviceRegistrations"]["allowedNamespaces"], namespace]}
        await story.edit_plane(
            namespaceAssignments=[*spec["namespaceAssignments"], entry], korc={"serviceRegistrations": allowed}
        )


async def revoke_once(story, order: OrderRef, watching):
    """Runs one pass of a revoke request of the order's namespace, inside the block `watching()`."""
    now = datetime.now(UTC)
    request = RevokeRequest(
        plane_namespace=story.plane, namespace=order.namespace, undo=False, since=now, requested=now
    )
    lease = await story.admin.create(LEASE, request.lease())
    plane = ControlPlane.model_validate(await story.admin.get(CONTROL_PLANE, story.plane, "cp"))
    async with watching():
        await run(RevokePassRunner(story.world.steps).run, RevokeRequest.from_lease(lease), [plane])
    await story.admin.delete(LEASE, story.plane, request.name, lease["metadata"]["uid"])


def outside_kubernetes(story):
    """Returns the content of Keystone, MariaDB or the broker, and the number of requests to OpenBao."""
    openbao_calls = len(story.engine.calls) if isinstance(story, Databases) else 0
    broker_users = dict(story.broker.users) if isinstance(story, Vhosts) else {}
    return deepcopy(story.resources()), story.logins(), broker_users, openbao_calls


@asynccontextmanager
async def recording_writes(story):
    """Yields the list to which method, namespace and name of the product's writes are added."""
    writes = []
    send = story.admin._request

    async def record(method, kind, namespace, name=None, **options):
        if method != "GET" and activity.in_activity():
            created = (options.get("body") or {}).get("metadata", {}).get("name", "")
            writes.append((method, namespace, name or created))
        return await send(method, kind, namespace, name, **options)

    story.admin._request = record
    try:
        yield writes
    finally:
        story.admin._request = send


class ProjectTwins(WithTwin, Projects):
    tenant, twin_namespace = "pr-32547", "pr-149743"


class EntryTwins(WithTwin, Entries):
    tenant, twin_namespace = "pr-32547", "pr-149743"


class DatabaseTwins(WithTwin, Databases):
    tenant, twin_namespace = "pr-32547", "pr-149743"


class VhostTwins(WithTwin, Vhosts):
    tenant, twin_namespace = "pr-32547", "pr-149743"


class ServiceTwins(WithTwin, Services):
    tenant, twin_namespace = "pr-6479", "pr-20213"


class UserTwins(WithTwin, Tenants):
    original_name = "one-user"
    tenant, twin_namespace = "pr-4500", "pr-66755"


class RoleTwins(WithTwin, Tenants):
    original_name = "one-role"
    tenant, twin_namespace = "pr-50610", "pr-83453"


class CredentialTwins(WithTwin, Tenants):
    original_name = "one-credential"
    tenant, twin_namespace = "pr-86326", "pr-157216"


TWINS = (ProjectTwins, EntryTwins, DatabaseTwins, VhostTwins, ServiceTwins, UserTwins, RoleTwins, CredentialTwins)
