"""A team on a target cluster, whose administrator can write any spec, status and metadata of its orders."""

import json
from contextlib import suppress
from copy import deepcopy
from datetime import UTC, datetime

from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import ROTATE_NOW
from activities.api.revoke.request import RevokeRequest
from activities.api.specs.mariadbdatabase import REFRESH
from activities.api.steps.payloads import LifecycleState
from activities.revoke.contract import LeaseRef
from activities.revoke.steps import RevokeEnforcer, RevokePassRunner
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.stories.entries import endpoints
from tests.support.stories.inventory import stem
from tests.support.stories.story import ready
from tests.support.stories.targets import NAMESPACE, write
from tests.support.world import run

KINDS = {
    "user": "KeystoneUser",
    "project": "KeystoneProject",
    "role": "KeystoneRoleAssignment",
    "group": "KeystoneRoleAssignment",
    "credential": "KeystoneApplicationCredential",
    "entry": "KeystoneCatalogEntry",
    "database": "MariaDBDatabase",
    "vhost": "RabbitMQVhost",
}
"""The kind of each *part*, which is one of a team's orders. `group` gives a role to a group."""

_PLANE = ("controlPlaneRef.name", "controlPlaneRef.namespace")
IMMUTABLE = {
    "user": ("userName", *_PLANE),
    "project": ("projectName", *_PLANE),
    "role": ("userRef.name", "group.name", "user.name", "projectRef.name", "role", *_PLANE),
    "group": ("group.name", "group.domainName", "userRef.name", "user.domainName", "projectRef.name"),
    "credential": ("userRef.name", "projectRef.name", *_PLANE),
    "entry": ("serviceType", "serviceName", *_PLANE),
    "database": ("databaseName", *_PLANE),
    "vhost": _PLANE,
}
"""The fields to edit in each part. A test compares them with the CRDs."""

ACTORS = ("userRef", "group", "user")
PERSON = {"name": "one-user", "domainName": "Default"}


class Team:
    """The orders of the namespace team-b on a new cluster. All teams give their orders the same names.

    name     the name of its resources in Keystone and MariaDB
    policy   its `deletionPolicy`
    """

    def __init__(self, story, cluster, name, *, role, group, policy):
        self.story, self.cluster, self.name = story, cluster, name
        self.role, self.group, self.policy = role, group, policy
        self.server = story.world.other_targets[cluster] = FakeApiServer(cluster)
        self.server.version = 10**6 * len(story.world.other_targets)  # the fake derives each uid from its version
        self.server.authenticated_server = self._server_name  # `Registered` would set a mock, which has no snapshot
        self.refs = {part: self.ref(part, f"app-{part}") for part in story.parts}
        self._seen = {}

    async def _server_name(self):
        return self.cluster

    def ref(self, part, name):
        return OrderRef(kind=KINDS[part], cluster=self.cluster, namespace=NAMESPACE, name=name)

    @property
    def assignment(self):
        """The team's entry in the ControlPlane."""
        allowed = {"allowedRoles": [self.role], "allowedGroups": [self.group], "allowCatalogEntries": True}
        return {"namespace": NAMESPACE, "targetClusterRef": {"name": self.cluster}, **allowed}

    def spec(self, part):
        user, project = {"userRef": {"name": "app-user"}}, {"projectRef": {"name": "app-project"}}
        specs = {
            "user": {"userName": self.name},
            "project": {"projectName": self.name, "deletionPolicy": self.policy},
            "role": {**user, **project, "role": self.role},
            "group": {"group": self.group, **project, "role": self.role},
            "credential": {**user, **project},
            "entry": {"serviceType": self.name, "serviceName": self.name, "endpoints": endpoints("public")},
            "database": {"databaseName": self.name, "deletionPolicy": self.policy},
            "vhost": {"deletionPolicy": self.policy},
        }
        return {"controlPlaneRef": {"name": "cp", "namespace": self.story.plane}, **specs[part]}

    def orders(self):
        """Returns the orders on the cluster, including forged ones."""
        found = (live for live in self.server.objects.values() if live["kind"] in KINDS.values())
        return {
            OrderRef(kind=live["kind"], cluster=self.cluster, namespace=NAMESPACE, name=live["metadata"]["name"]): live
            for live in found
        }

    def is_ready(self):
        orders = self.orders()
        return all(ref in orders and ready(orders[ref]) for ref in self.refs.values())

    # -- what any tenant can do -------------------------------------------------------------------------------------

    async def apply(self):
        for part, ref in self.refs.items():
            await self.story.order(ref, **self.spec(part))

    async def delete_all(self):
        for ref in self.orders():
            await self.story.world.delete(ref)

    async def rotate(self, ref):
        live, credential = await self.story.world.live(ref), REGISTRY[ref.kind].credential
        if credential:
            name = credential(live["spec"], live.get("status") or {}).name(live["metadata"]["uid"])
            annotations = {ROTATE_NOW: name, REFRESH: str(self.server.version)}
            await write(self.story, ref, {"metadata": {"annotations": annotations}})

    # -- what only the cluster's administrator can do ---------------------------------------------------------------

    async def edit(self, ref, field, value):
        """Sets a field such as `group.name`, and removes the fields that it excludes."""
        outer, _, inner = field.partition(".")
        spec = {outer: {inner: value} if inner else value}
        if outer == "user":
            spec[outer] = PERSON | spec[outer]
        if outer in ACTORS:
            spec = dict.fromkeys(ACTORS) | spec
        await write(self.story, ref, {"spec": spec})

    async def replace(self, ref, **blocks):
        """Replaces the whole `spec` or `status`. A status looks as if it had been written for the present spec."""
        for block, content in deepcopy(blocks).items():
            live = await self.story.world.live(ref)
            sub = "status" if block == "status" else None
            for each in (content, *content.get("conditions", ())):
                if "observedGeneration" in each:
                    each["observedGeneration"] = live["metadata"]["generation"]
            await write(self.story, ref, {block: dict.fromkeys(live.get(block) or ())}, sub)
            await write(self.story, ref, {block: content}, sub)

    async def set_finalizer(self, ref, *, present):
        finalizers = [REGISTRY[ref.kind].finalizer] if present else None
        await write(self.story, ref, {"metadata": {"finalizers": finalizers}})

    async def forge(self, ref, spec, status):
        """Replaces the order, without a teardown, by one that has our finalizer and this status."""
        if ref in self.orders():
            await self.set_finalizer(ref, present=False)
        if ref in self.orders():
            await self.story.world.delete(ref)
        await self.story.order(ref, **spec)
        await self.set_finalizer(ref, present=True)
        await self.replace(ref, status=status)

    # -- the operator -----------------------------------------------------------------------------------------------

    async def turn(self, *, resync=False):
        """Reconciles each order once, unless it is Ready and the watcher would not signal it."""
        for ref, live in self.orders().items():
            is_idle = ready(live) and "deletionTimestamp" not in live["metadata"]
            if resync or not is_idle or self._seen.get(ref) != self._watched(ref):
                with suppress(ApplicationError):
                    await self._reconcile(ref, live["metadata"], resync)
                self._seen[ref] = self._watched(ref)
        self.server.collect()

    def _watched(self, ref):
        """Returns the versions of the order, the orders it refers to, its children, the plane and revoke requests."""
        orders = self.orders()
        spec = orders.get(ref, {}).get("spec", {})
        names = (ref.name, *(spec[field]["name"] for field in ("userRef", "projectRef") if field in spec))
        watched = [live for each, live in orders.items() if each.name in names]
        watched += [live for place, live in self.server.objects.items() if place[2] == f"{ref.name}-credentials"]
        beginnings = (stem(ref), "cp", "c5c3-lockout")
        watched += [live for place, live in self.story.admin.objects.items() if place[2].startswith(beginnings)]
        return [live["metadata"]["resourceVersion"] for live in watched]

    async def _reconcile(self, ref, meta, resync):
        world = self.story.world
        try:
            if "deletionTimestamp" not in meta:
                await world.reconcile(ref, raising=False, resync=resync)
            elif REGISTRY[ref.kind].finalizer in meta["finalizers"]:
                await world.torn_down(ref)
        except AssertionError:
            # The workflow runs no step for an order that is skipped, or whose admission has failed.
            seen = await run(world.orders.examine if "deletionTimestamp" in meta else world.orders.admit, ref)
            if seen.state is not LifecycleState.GONE and not seen.trouble:
                raise

    def versions(self):
        return self.story.admin.version, self.server.version

    async def revoke(self):
        """Runs `c5c3-orders revoke` for the team until it has finished."""
        story, now = self.story, datetime.now(UTC)
        where = {"plane_namespace": story.plane, "namespace": NAMESPACE, "cluster": self.cluster}
        request = RevokeRequest(**where, since=now, requested=now)
        await story.admin.create(LEASE, request.lease())
        enforcer = RevokeEnforcer(story.world.clusters, REGISTRY, RevokePassRunner(story.world.steps))
        for _ in range(30):
            await run(enforcer.enforce, LeaseRef(namespace=story.plane, name=request.name))
            revoke_request = RevokeRequest.from_lease(await story.admin.get(LEASE, story.plane, request.name))
            if revoke_request.is_settled:
                return
            await story.settles(1)
        raise AssertionError(f"the revocation does not finish: {revoke_request.report.text}")


def with_prefix_of(ref, other, status):
    """Returns the status of the order `other`, with the names of children and roles that `ref` would have."""
    return json.loads(json.dumps(status).replace(stem(other), stem(ref)))
