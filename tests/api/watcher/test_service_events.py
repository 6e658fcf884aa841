"""Which objects signal which KeystoneServices, on real API servers with the operator's rights."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    EXTERNAL_SECRET,
    KEYSTONE_SERVICE,
    KORC_APPLICATION_CREDENTIAL,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_USER,
    PUSH_SECRET,
    SECRET,
)
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice import delivery
from activities.kinds.keystoneservice.kind import KIND
from activities.kinds.keystoneservice.manifests import ServiceOrder, prefix
from deploy.local.part import Stack
from tests.support.kinds import KINDS
from tests.support.registration import FULL, everything
from tests.support.waiting import until
from tests.support.watcher.objects import service
from tests.support.watcher.place import (
    NAMESPACE,
    PLANE_NAMESPACE,
    Mine,
    Object,
    Place,
    created,
    operator,
    patiently,
    place_on,
    quiet,
    watching,
    woken,
)
from watcher.queue.workqueue import RateLimits

pytestmark = pytest.mark.row("S21")
RATES = RateLimits(
    min_interval=0.2,
    child_min_interval=0.2,
    max_child_delay=0,
    cold_start_per_second=200,
    first_pause=0.05,
    longest_pause=0.5,
)
WHEN = "2026-11-30T00:00:00Z"


class Services:
    """KeystoneServices in two namespaces and the children of one, all created by the test."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.near, self.far = place.namespace, f"{place.namespace}-b"

    async def order(self, ref: OrderRef) -> Object:
        catalog, account = (block.model_dump(mode="json", by_alias=True, exclude_unset=True) for block in FULL)
        plane = {"name": self.place.plane, "namespace": PLANE_NAMESPACE}
        spec = {"controlPlaneRef": plane, "catalog": catalog, "account": account}
        meta = {"name": ref.name, "namespace": ref.namespace}
        return await self.place.create(KEYSTONE_SERVICE, {"metadata": meta, "spec": spec})

    def children(self, order: Object) -> list[Object]:
        """Everything that a KeystoneService with both blocks makes."""
        meta = order["metadata"]
        plane = {"metadata": {"name": self.place.plane, "namespace": PLANE_NAMESPACE, "uid": "p"}, "spec": {}}
        reg = ServiceOrder(
            ref=service(meta["name"], meta["namespace"]), uid=meta["uid"], plane=ControlPlane.model_validate(plane)
        )
        return everything(reg, FULL)

    async def make(self, body: Object) -> Object:
        return await self.place.create(body["kind"], body)

    async def set_status(self, child: Object, status: str, **more: object) -> None:
        """Updates an object's status as its controller would. A Secret has no status, so it is written instead."""
        kind, meta = KINDS[child["kind"]], child["metadata"]
        if kind == SECRET:
            await self.touch(child, {"written": status})
            return
        type_ = "Available" if kind.group == KORC_USER.group else "Ready"
        condition = {"type": type_, "status": status, "reason": "R", "message": "m", "lastTransitionTime": WHEN}
        if type_ == "Available":
            condition["observedGeneration"] = meta["generation"]
        await self.place.status(kind, child, {"conditions": [condition], **more})

    async def touch(self, child: Object, annotations: dict[str, str]) -> Object:
        kind, meta = KINDS[child["kind"]], child["metadata"]
        body = {"metadata": {"annotations": annotations}}
        to = self.place.management
        return await patiently(lambda: to.patch(kind, meta["namespace"], meta["name"], body))

    async def secret(self, name: str, namespace: str) -> Object:
        return await self.make({"kind": SECRET, "metadata": {"name": name, "namespace": namespace}})

    async def delete(self, child: Object) -> None:
        await self.place.delete(KINDS[child["kind"]], child)


@pytest.fixture
async def services(api_stack: Stack) -> AsyncIterator[Services]:
    async with place_on(api_stack) as place:
        services = Services(place)
        await created(place.management, NAMESPACE, {"metadata": {"name": services.far}})
        yield services


async def test_each_source_signals_exactly_its_keystoneservices(
    api_stack: Stack, services: Services, tmp_path: Path
) -> None:
    mine, beside, away = (
        service("images", services.near), service("volumes", services.near), service("images", services.far),
    )  # fmt: skip
    everyone = (mine, beside, away)
    signaller = Mine(services.near, services.far)
    async with watching(await operator(api_stack, tmp_path), signaller, rates=RATES) as engine:
        order = await services.order(mine)
        await woken(signaller, mine)
        for ref in (beside, away):
            await services.order(ref)
            await woken(signaller, ref)

        made = [await services.make(body) for body in services.children(order)]
        assert await quiet(signaller) == [], "what it made itself"
        made.append(await services.make(undeclared_credential(mine, made)))
        await woken(signaller, mine)
        kinds = {child["kind"] for child in made}
        assert kinds == {each.resource.kind for each in KIND.children} - {"Region"}, "K-ORC 2.6 lacks Region"
        first = {child["kind"]: child for child in reversed(made)}
        secrets = [child for child in made if child["kind"] == SECRET.kind]
        assert [child["metadata"]["namespace"] for child in secrets] == [PLANE_NAMESPACE, services.near]
        for child in (*(first[kind] for kind in sorted(kinds - {"Secret"})), *secrets):
            await services.set_status(child, "False")
            await woken(signaller, mine)
        for child in (*(first[kind] for kind in sorted(kinds - {"Secret"})), *secrets):
            await services.delete(child)
            await woken(signaller, mine)

        await of_nobody(services, signaller, mine, made)
        await by_owner(services, signaller, mine, order)
        await by_name(services, signaller, mine, away)
        await by_plane(services, signaller, everyone)
        assert engine.describe_stale_streams(90) == []


def undeclared_credential(mine: OrderRef, made: list[Object]) -> Object:
    user = next(child for child in made if child["kind"] == KORC_USER.kind)
    meta = {"name": f"{prefix(mine)}stale", "namespace": PLANE_NAMESPACE, "labels": user["metadata"]["labels"]}
    spec = {"cloudCredentialsRef": user["spec"]["cloudCredentialsRef"], "resource": {"userRef": "u", "secretRef": "s"}}
    return {"kind": KORC_APPLICATION_CREDENTIAL, "metadata": meta, "spec": spec}


async def of_nobody(services: Services, signaller: Mine, mine: OrderRef, made: list[Object]) -> None:
    """Objects that name an order partly or not at all signal none. Nor do foreign objects with its prefix."""
    spec = next(child["spec"] for child in made if child["kind"] == KORC_PROJECT.kind)
    name, namespace = "c5c3.io/keystoneservice-name", "c5c3.io/keystoneservice-namespace"
    for labels in ({}, {name: mine.name}, {name: "", namespace: mine.namespace}):
        meta = {"name": f"{prefix(mine)}{len(labels)}{len(str(labels))}", "namespace": PLANE_NAMESPACE}
        for body in ({"kind": KORC_PROJECT, "spec": spec}, {"kind": SECRET}):
            child = await services.make({**body, "metadata": {**meta, "labels": labels}})
            await services.set_status(child, "True")
            await services.delete(child)
    assert await quiet(signaller) == []


async def by_owner(services: Services, signaller: Mine, mine: OrderRef, order: Object) -> None:
    """CobaltCore leaves the labels off its delivery objects."""
    for body in services.children(order):
        if body["kind"] in (PUSH_SECRET, EXTERNAL_SECRET):
            meta = {**body["metadata"], "name": f"{body['metadata']['name']}-x", "labels": {}}
            assert meta["ownerReferences"][0]["uid"] == order["metadata"]["uid"]
            child = await services.make({**body, "metadata": meta})
            await services.set_status(child, "True")
            await woken(signaller, mine)
            await services.delete(child)
            await woken(signaller, mine)
            stray = await services.make({**body, "metadata": {**meta, "ownerReferences": []}})
            await services.set_status(stray, "True")
            await services.delete(stray)
            assert await quiet(signaller) == []


async def by_name(services: Services, signaller: Mine, mine: OrderRef, away: OrderRef) -> None:
    """The consumer Secret of an existing registration."""
    for ref in (mine, away):
        consumer = await services.secret(delivery.consumer_name(ref), ref.namespace)
        await woken(signaller, ref)
        await services.touch(consumer, {"a": "b"})
        await woken(signaller, ref)
        await services.delete(consumer)
        await woken(signaller, ref)
    for name in ("absent-credentials", "images", f"{prefix(mine)}stranger"):
        theirs = await services.secret(name, services.near)
        await services.touch(theirs, {"a": "b"})
        await services.delete(theirs)
    assert await quiet(signaller) == []


async def by_plane(services: Services, signaller: Mine, everyone: tuple[OrderRef, ...]) -> None:
    """Gate and allow-list, at once and in every namespace."""
    plane = await services.place.create_plane()
    await woken(signaller, *everyone)
    elsewhere = [each for each in everyone if each.namespace != PLANE_NAMESPACE]
    namespaces = sorted({each.namespace for each in elsewhere})
    allowed = {"spec": {"korc": {"serviceRegistrations": {"allowedNamespaces": namespaces}}}}
    to, name = services.place.management, services.place.plane
    await patiently(lambda: to.patch(CONTROL_PLANE, PLANE_NAMESPACE, name, allowed))
    await woken(signaller, *elsewhere)
    for status in ("True", "False"):
        condition = {"type": "AdminCredentialReady", "status": status, "reason": "R", "message": "m",
                     "lastTransitionTime": WHEN}  # fmt: skip
        await services.place.status(CONTROL_PLANE, plane, {"conditions": [condition]})
        await woken(signaller, *everyone)
    await services.place.delete(CONTROL_PLANE, plane)
    await woken(signaller, *everyone)


@pytest.mark.row("A20")
async def test_ready_keystoneservice_is_signalled_for_edited_or_deleted_children_but_not_recovered_ones(
    api_stack: Stack, services: Services, tmp_path: Path
) -> None:
    mine, signaller = service("images", services.near), Mine(services.near)
    async with watching(await operator(api_stack, tmp_path), signaller, rates=RATES) as engine:
        order = await services.order(mine)
        made = [await services.make(body) for body in services.children(order)]
        consumer = await services.secret(delivery.consumer_name(mine), mine.namespace)
        ready = {"type": "Ready", "status": "True", "reason": "AllReady", "message": "", "observedGeneration": 1,
                 "lastTransitionTime": WHEN}  # fmt: skip
        await services.place.status(KEYSTONE_SERVICE, order, {"conditions": [ready]})
        await until(lambda: engine.index.is_ready(mine))
        await quiet(signaller)
        for child in made:
            if child["kind"] != SECRET.kind:
                more = {"syncedResourceVersion": "1-a"} if child["kind"] == PUSH_SECRET.kind else {}
                await services.set_status(child, "True", **more)
        by_name = {child["metadata"]["name"].removeprefix(prefix(mine)): child for child in made}
        await services.delete(by_name["user-probe"])
        assert await quiet(signaller) == []

        await services.touch(by_name["user"], {GENERATION: ""})
        await woken(signaller, mine)
        for child in (by_name["domain"], next(child for child in made if child["kind"] == KORC_ROLE.kind)):
            await services.delete(child)
            await woken(signaller, mine)
        await services.set_status(by_name["service"], "False")
        await woken(signaller, mine)
        await services.touch(by_name["backup"], {delivery.PUSH_HASH: "0"})
        await woken(signaller, mine)
        for child in (consumer, by_name["source"], by_name["password-v1"]):
            await services.touch(child, {"a": "b"})
            await woken(signaller, mine)
            await services.delete(child)
            await woken(signaller, mine)
        await services.secret(delivery.consumer_name(mine), mine.namespace)
        assert await quiet(signaller) == [], "what it waits for is there again, and it never ceased to be Ready"
