"""A cluster with several registered names: which name serves an order and owns its children."""

from __future__ import annotations

import base64
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any, cast

import pytest

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, Registration, UnregisteredCluster
from activities.orders.activities import OrderActivities
from activities.orders.cluster_names import ClaimOwnerUnreachable, ClusterNames
from activities.orders.lockouts import LockoutReader
from tests.support.fakes.apiserver import FakeApiServer
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KEYSTONE_PROJECT, LEASE, Kind
from workflows.api.lockout import Lockout
from workflows.keystoneproject import manifests
from workflows.reconcile.naming import claim_name, ownership_labels
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import ObservedOrder
from workflows.registry import REGISTRY

CLAIM = claim_name("openstack/cp", "Project", "Default", "reporting")
SEEN = ObservedOrder(
    uid="u1",
    plane_key="openstack/cp",
    finalized=True,
    status={"projectID": "p1", "projectName": "reporting", "domainName": "Default"},
)


def ref(cluster: str, made_on: str = "") -> OrderRef:
    return OrderRef(kind="KeystoneProject", cluster=cluster, namespace="team-a", name="reporting", made_on=made_on)


class Held:
    """One API server's objects, by kind and name."""

    def __init__(self, orders: dict[str, str] | None = None) -> None:
        self.objects: dict[tuple[str, str], Object] = {
            (KEYSTONE_PROJECT.plural, name): {"metadata": {"name": name, "uid": uid}}
            for name, uid in (orders or {}).items()
        }
        self.gets = 0
        self.down = False
        self.patches: list[Object] = []

    async def get(self, kind: Kind, _: str, name: str) -> Object | None:
        self.gets += 1
        if self.down:
            raise ClusterError("reading", 0, "TimeoutError", "")
        return self.objects.get((kind.plural, name))

    async def patch(self, kind: Kind, _: str, name: str, body: Object) -> Object:
        self.patches.append(body)
        live = self.objects[kind.plural, name]
        live["spec"] = {**live["spec"], **body["spec"]}
        return live


class Known:
    """Registrations, the oldest first, and what each reaches."""

    def __init__(self, clusters: dict[str, Held], **namespaces: str) -> None:
        self.management = Held()
        self.clusters = clusters
        self._namespaces = namespaces

    async def registrations(self) -> list[Registration]:
        return [Registration(f"2026-01-0{age}", name) for age, name in enumerate(self.clusters, 1)]

    async def registration(self, name: str) -> Object:
        if name not in self.clusters:
            raise UnregisteredCluster(name)
        listed = self._namespaces.get(name)
        return {"data": {"namespaces": base64.b64encode(listed.encode()).decode()} if listed else {}}

    async def get(self, name: str) -> Cluster:
        return cast(Cluster, self.clusters[name])

    def claimed(self, holder: OrderRef) -> None:
        meta = {"name": CLAIM, "uid": "l", "resourceVersion": "1", "labels": ownership_labels(holder)}
        lease = {"metadata": meta, "spec": {"holderIdentity": holder.workflow_id}}
        self.management.objects[LEASE.plural, CLAIM] = lease


def names_of(known: Any) -> ClusterNames:
    return ClusterNames(cast(Clusters, known), REGISTRY)


async def test_order_reachable_by_two_registrations_is_served_under_the_older_name() -> None:
    cluster = Held({"reporting": "u1"})
    known = names_of(Known({"edge-1": cluster, "renamed": cluster, "other": Held({"reporting": "u2"})}))
    assert await known.names(ref("renamed"), "u1") == ("edge-1", "renamed")
    assert await known.names(ref("edge-1"), "u1") == ("edge-1", "renamed")
    assert await known.names(ref("other"), "u2") == ("other",)


async def test_check_whether_two_registrations_are_the_same_cluster_is_made_only_once() -> None:
    other = Held({"reporting": "u2"})
    known = names_of(Known({"other": other, "edge-1": Held({"reporting": "u1"})}))
    for _ in range(3):
        assert await known.names(ref("edge-1"), "u1") == ("edge-1",)
    assert other.gets == 1


async def test_unreachable_or_differently_scoped_registration_does_not_count_as_an_alias() -> None:
    cluster, dead = Held({"reporting": "u1"}), Held()
    dead.down = True
    known = names_of(Known({"dead": dead, "edge-1": cluster, "renamed": cluster}, **{"edge-1": "team-b"}))
    for _ in range(3):
        assert await known.names(ref("renamed"), "u1") == ("renamed",)
    assert dead.gets == 1


async def located(known: Known, cluster: str, order: ObservedOrder = SEEN) -> OrderRef:
    return await names_of(known).locate_children(ref(cluster), order, None, transfer_claim=True)


async def test_order_takes_over_children_made_under_a_former_name_of_its_cluster() -> None:
    known = Known({"renamed": Held({"reporting": "u1"})})
    known.claimed(ref("edge-1"))
    found = await located(known, "renamed")
    assert manifests.marks(found) == manifests.marks(ref("edge-1"))
    assert found.workflow_id == ref("renamed").workflow_id
    # The order holds the claim under its new name. The claim still records the children's name.
    assert known.management.objects[LEASE.plural, CLAIM]["spec"]["holderIdentity"] == ref("renamed").workflow_id
    assert await located(known, "renamed") == found
    assert len(known.management.patches) == 1
    known.clusters = {"edge-1": known.clusters["renamed"]}
    assert await located(known, "edge-1") == ref("edge-1")


async def test_paused_order_does_not_take_over_the_claim_of_a_former_cluster_name() -> None:
    known = Known({"renamed": Held({"reporting": "u1"})})
    known.claimed(ref("edge-1"))
    activities = SimpleNamespace(_cluster_names=names_of(known))
    paused = SimpleNamespace(order=SEEN.model_copy(update={"paused": "by a person"}), plane=None)
    assert (await OrderActivities._locate_children(activities, ref("renamed"), paused)).made_on == "edge-1"
    assert known.management.patches == []


async def test_children_of_a_same_named_order_on_another_cluster_are_not_taken_over() -> None:
    known = Known({"edge-1": Held({"reporting": "u2"}), "edge-2": Held({"reporting": "u1"})})
    known.claimed(ref("edge-1"))
    assert await located(known, "edge-2") == ref("edge-2")
    del known.clusters["edge-1"]
    # Its cluster is gone, but this order never had a project.
    assert await located(known, "edge-2", SEEN.model_copy(update={"status": {}})) == ref("edge-2")
    assert known.management.patches == []


async def test_no_claim_is_taken_over_while_the_other_cluster_is_unreachable() -> None:
    """It may be the same one, restored elsewhere under the same uids."""
    dead = Held()
    dead.down = True
    known = Known({"edge-1": dead, "restored": Held({"reporting": "u1"})})
    known.claimed(ref("edge-1"))
    with pytest.raises(ClaimOwnerUnreachable, match="delete the Secret that registers edge-1"):
        await located(known, "restored")
    assert known.management.patches == []


async def test_a_claim_of_the_management_cluster_is_never_taken_over() -> None:
    known = Known({"edge-1": Held({"reporting": "u1"})})
    known.claimed(ref(""))
    assert await located(known, "edge-1") == ref("edge-1")
    assert known.management.patches == []


@pytest.mark.parametrize(("revoked", "holds"), [("edge-1", True), ("renamed", True), ("other", False), ("", False)])
async def test_a_lockout_holds_under_every_name_of_its_cluster_also_for_a_new_order(revoked: str, holds: bool) -> None:
    known: Any = Known({"renamed": Held({"reporting": "u1", "new": "u3"}), "other": Held({"reporting": "u2"})})
    known.claimed(ref("edge-1"))
    claim = known.management.objects[LEASE.plural, CLAIM]
    known.management = FakeApiServer()
    now = datetime.now(UTC)
    lockout = Lockout(plane_namespace="openstack", namespace="team-a", cluster=revoked, since=now, requested=now)
    await known.management.create(LEASE, lockout.lease())
    meta = {"name": CLAIM, "namespace": "openstack", "labels": claim["metadata"]["labels"]}
    await known.management.create(LEASE, {**claim, "metadata": meta})
    lockouts = LockoutReader(known, names_of(known))
    plane = ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}})

    paused = SEEN.model_copy(update={"paused": "by its annotation"})
    assert bool(await lockouts.read(ref("renamed"), paused, plane)) is holds
    new = ref("renamed").model_copy(update={"name": "new"})
    assert bool(await lockouts.read(new, ObservedOrder(uid="u3", plane_key="openstack/cp"), plane)) is holds
