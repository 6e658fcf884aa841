"""Delivered credentials stay usable after a revocation, after a label change and during an outage."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable

import pytest
import yaml

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.parts import mariadb, openbao
from tests import ROOT
from tests.support.command_line import run
from tests.support.stack.databases import estate
from tests.support.stack.services import Service, account
from tests.support.stack.stage import CP, Object, Stage, unique, until

pytestmark = pytest.mark.timeout(900)


async def test_a_revoked_or_dropped_user_is_replaced(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("revoked")).place()
        for dropped in (False, True):
            await order.settles()
            old = await order.delivered()
            if dropped:
                await asyncio.to_thread(mariadb.execute, real_stack.stack, ("DROP USER %s", (old["username"],)))
            else:
                path = f"sys/leases/revoke-prefix/database/mariadb/creds/{order.role}"
                await asyncio.to_thread(ground.bao.write_data, path, data={"sync": True})
            assert not await order.logs_in(old)
            await order.resync()
            await order.is_ready()
            assert await order.logs_in(await order.delivered())
        await order.settles()
        assert await ground.role(f"{order.role}-check") is None


async def test_refresh_delivers_a_new_credential(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = ground.database(unique("refreshed"), cluster="target")
        place = order.workflow_id.partition(":")[2]
        missing = await run(real_stack.stack, "refresh", place)
        assert (missing.code, "there is no MariaDBDatabase" in missing.err) == (1, True)
        await (await order.place()).settles()
        old = await order.delivered()
        said = await run(real_stack.stack, "refresh", place, "-o", "json")
        assert (said.code, said.json["order"]) == (0, order.workflow_id)
        new = await order.delivered()
        assert new["username"] != old["username"]
        assert await order.logs_in(new)
        assert await order.logs_in(old)


async def test_secrets_follow_the_labels_and_annotations_of_their_order(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    stack, service = real_stack.stack, register("labelled", account=account)
    tracked = {"app.kubernetes.io/instance": "shop", "kustomize.toolkit.fluxcd.io/name": "shop"}
    async with estate(real_stack) as ground:
        database = ground.database(unique("labelled"))

        async def metadata() -> list[Object]:
            source = await kube.get(stack, "management", "secrets", service.namespace, f"{service.prefix}source")
            return [(each or {})["metadata"] for each in (source, await service.consumer(), await database.secret())]

        async def values() -> set[str | None]:
            return {
                each.get(field, {}).get("cost-center")
                for each in await metadata()
                for field in ("labels", "annotations")
            }

        for order in (service, database):
            body = order.body
            body["metadata"] |= {"labels": {"cost-center": "7", **tracked}, "annotations": {"cost-center": "7"}}
            await kube.apply(stack, "management", [body])
            await order.is_ready()
        assert await values() == {"7"}
        assert not any(tracked.keys() & each["labels"].keys() for each in await metadata())
        await database.settles()
        users = await database.users()
        for value in ("8", None):
            change = {"metadata": {field: {"cost-center": value} for field in ("labels", "annotations")}}
            for order in (service, database):
                await kube.patch(stack, "management", order.resource, order.namespace, order.name, change)
            await until(values, {value}.issuperset)
        assert await database.users() == users


async def test_a_role_withdrawn_during_an_outage_is_revoked_afterwards(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    service = await register("withdrawn", account=lambda name: account(name, "member", "reader")).place()
    await service.is_ready()
    async with real_stack.without("keystone"):
        await service.edit(account={"roles": ["reader"]})
        await until(service.conditions, lambda found: "stays granted" in found["AccountReady"]["message"])
    await service.is_ready(120)
    assert await service.role_names() == {"reader"}
    assert not [name for name in await service.children() if name.endswith("-probe")]


async def test_an_account_is_delivered_through_the_documented_cluster_store(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    stack, page = real_stack.stack, (ROOT / "docs" / "security.md").read_text()
    (store,) = map(yaml.safe_load, re.findall(r"```yaml\n([^`]*kind: ClusterSecretStore[^`]*)```", page))
    store["spec"]["provider"]["vault"]["server"] = openbao.url(stack)
    await kube.apply(stack, "management", [store])
    name, plane = store["metadata"]["name"], (stack, "management", "controlplanes.c5c3.io", CP.namespace, CP.name)
    before = (await kube.get(*plane) or {})["spec"].get("secretStoreRef")
    await kube.patch(*plane, {"spec": {"secretStoreRef": {"kind": store["kind"], "name": name}}})
    try:
        service = await register("shared", account=lambda name: account(name, "member")).place()
        await service.is_ready()
        assert (await service.external_secret() or {})["spec"]["secretStoreRef"]["name"] == name
        assert await service.logs_in()
        await service.delete()
        await service.gone()
    finally:
        await kube.patch(*plane, {"spec": {"secretStoreRef": before}})


async def test_a_paused_order_keeps_its_secret_in_a_foreground_deletion(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    service = await register("kept", account=lambda name: account(name, "member")).place()
    await service.is_ready()
    stack, place = real_stack.stack, (service.resource, service.namespace, service.name)
    await kube.patch(stack, "management", *place, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
    try:
        api = Api(kube.kubeconfig(stack, "management"))
        await asyncio.to_thread(api.call, "DELETE", api.path(*place) or "", {"propagationPolicy": "Foreground"})
        # The garbage collector removes the order's reference from what it keeps.
        for read in (service.external_secret, service.push_secret):
            assert await until(read, lambda live: live is None or len(live["metadata"]["ownerReferences"]) == 1)
        assert await service.logs_in()
    finally:
        await kube.patch(stack, "management", *place, {"metadata": {"annotations": {"c5c3.io/paused": None}}})
    await service.gone()
    await until(service.consumer, lambda live: live is None)
