"""Logins through scheduled rotations, and a hundred tenants at once. `-s` shows the figures."""

import asyncio
import random
import time
from collections import deque
from collections.abc import Awaitable, Callable

import pytest

from deploy.local import kube
from tests.bench import history
from tests.prove.conftest import ORDERS, SECONDS
from tests.support import audit
from tests.support.stack.client import Logins
from tests.support.stack.services import Service, account
from tests.support.stack.stage import Object, Stage, condition, unique, until
from tests.support.stack.tenants import Tenant, Tenants

pytestmark = pytest.mark.timeout(3600)

KUBELET_DELAY = 60
SCHEDULE = {"interval": "3m", "gracePeriod": "2m"}
Read = Callable[[], Awaitable[dict[str, str]]]


def mounted(read: Read) -> Read:
    """Returns the Secret as it was a minute ago."""
    past = deque[tuple[float, dict[str, str]]]()

    async def late() -> dict[str, str]:
        past.append((time.monotonic(), await read()))
        while len(past) > 1 and past[1][0] <= time.monotonic() - KUBELET_DELAY:
            past.popleft()
        return past[0][1]

    return late


async def test_client_that_reads_rotated_application_credentials_late_is_never_refused(
    tenants: Tenants, register: Callable[..., Service]
) -> None:
    tenant = tenants()
    tenant.user.spec["rotation"] = {"interval": SCHEDULE["interval"]}
    tenant.credential.spec["rotation"] = SCHEDULE
    scheduled = {"mode": "Scheduled", **SCHEDULE}
    service = register(
        account=lambda name: account(name, "member", credentialType="ApplicationCredential", rotation=scheduled)
    )
    await asyncio.gather(tenant.ready(), service.place(), service.is_ready())
    credential, of_service, password = clients = [
        Logins(mounted(read), tenant.user.logs_in)
        for read in (tenant.credential.delivered, service.credentials, tenant.user.delivered)
    ]
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(loop()) for each in clients for loop in (each.follow, each.run)]
        await asyncio.sleep(1.5 * SECONDS + 30)
        await password.works()
        for task in tasks:
            task.cancel()
    generations = (
        (await tenant.credential.status())["credentialGeneration"],
        (await service.status())["account"]["applicationCredential"]["credentialGeneration"],
        (await tenant.user.status())["passwordGeneration"],
    )
    for name, client, generation in zip(("credential", "service", "password"), clients, generations, strict=True):
        print(f"\n{name}: {generation - 1} rotations, {client}")
    assert min(generations) > 1
    assert credential.failures == of_service.failures == []


async def test_keystone_holds_exactly_what_many_tenants_ordered_although_both_programs_are_killed(
    real_stack: Stage,
) -> None:
    here, keystone, stem = real_stack.stack, real_stack.keystone, unique("many")
    every = [Tenant(real_stack, f"{stem}-{number}") for number in range(ORDERS // 2)]
    orders = [order for tenant in every for order in tenant.orders]

    async def live() -> list[Object]:
        lists = [await kube.items(here, "management", each.resource, each.namespace) for each in every[0].orders]
        return [each for items in lists for each in items if each["metadata"]["name"].startswith(stem)]

    async def ready() -> float:
        return [condition(each, "Ready").get("status") for each in await live()].count("True") / len(orders)

    async def in_keystone() -> list[str]:
        rows = [*await keystone.users(), *await keystone.projects()]
        return sorted(row["name"] for row in rows if row["name"].startswith(stem))

    log = audit.Audit(here)
    mark, began = log.mark(), time.monotonic()
    await kube.apply(here, "management", [order.body for order in orders])
    for share, part in ((0.1, "worker"), (0.3, "watcher"), (0.6, "worker")):
        await until(ready, share.__le__, 600, pause=3)
        await real_stack.kill(part)
        await real_stack.start(part)
    await until(ready, lambda share: share == 1, 600, pause=3)
    served, requests = time.monotonic() - began, len(log.since(mark, audit.OPERATOR))
    events = sum([await history.count(real_stack.temporal, order.workflow_id) for order in orders])

    assert await in_keystone() == sorted(2 * [tenant.name for tenant in every])
    for tenant in every:
        delivered = await tenant.credential.delivered()
        assert [each["id"] for each in await tenant.credentials()] == [delivered["application_credential_id"]]
        assert await tenant.roles() == {"member"}
        assert await tenant.credential.logs_in(delivered)

    mark, began = log.mark(), time.monotonic()
    await asyncio.gather(*(order.delete() for order in random.Random(0).sample(orders, len(orders))))
    await until(live, lambda left: not left, 600, pause=3)
    print(
        f"\n{len(every)} tenants: Ready after {served:.0f} s, with {requests / len(orders):.0f} requests and"
        f" {events / len(orders):.0f} events per order; gone after {time.monotonic() - began:.0f} s, with"
        f" {len(log.since(mark, audit.OPERATOR)) / len(orders):.0f} requests per order"
    )
    assert await in_keystone() == []
    for order in orders:
        assert (await order.children(), await order.delivered(), await order.stored("metadata")) == ({}, {}, None)
