"""The watcher's memory through a cold start with 5,000 KeystoneServices and their children.

One order is served on the whole stack. Copies of its objects are written into the etcd of a second instance, because
creating them through the API takes two requests each. The watcher reads them from that instance's real API server.
"""

import dataclasses
import json
import time
from collections.abc import AsyncIterator, Callable

import aiohttp
import pytest
import pytest_asyncio
from prometheus_client.parser import text_string_to_metric_families
from temporalio.client import Client

from deploy.local import kube, processes, stack
from deploy.local.part import Stack
from deploy.local.parts import planes, product, temporal
from tests.prove.conftest import ORDERS
from tests.scale.clones import Original
from tests.scale.measure import peak_mebibytes
from tests.support.stack.fixtures import instance
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import until

pytestmark = pytest.mark.timeout(2400)

SERVICES = 25 * ORDERS
FASTER = {"C5C3_COLD_RINGS_PER_SECOND": "1000", "C5C3_RINGS_PER_SECOND": "1000"}
"""At the default of ten signals a second the run would take eight minutes more."""
BUILT_IN = {"Secret": "v1", "Lease": "coordination.k8s.io/v1"}


@pytest_asyncio.fixture
async def empty() -> AsyncIterator[Stack]:
    name = f"{instance()}-cold"
    try:
        yield await stack.up(name, ("crds", "operator", "temporal"))
    finally:
        await stack.down(name, forget=True)


async def test_watcher_stays_below_400_mib_during_a_cold_start_with_many_orders(
    register: Callable[..., Service], empty: Stack
) -> None:
    service = register(catalog=catalog("public", "internal"), account=lambda name: account(name, "reader", "member"))
    await service.place()
    await service.is_ready()
    await service.quiet()
    objects = [await service.is_ready()]
    for name, live in (await service.objects()).items():
        kind = name.partition("/")[0]
        objects.append({"kind": kind, "apiVersion": BUILT_IN.get(kind), **live})
    whole = service.stage.stack
    await kube.apply(empty, "management", planes.supplied(whole, planes.managed(whole)))

    async with aiohttp.ClientSession(raise_for_status=True) as http:
        await stack.kill_part(empty, "management")
        await Original(service.name, objects).store(empty, (f"service-{number}" for number in range(SERVICES)))
        await stack.start_part(empty, "management")

        began = time.monotonic()
        watcher = product.Program("watcher").process(empty)
        processes.start(empty, "watcher", dataclasses.replace(watcher, env={**watcher.env, **FASTER}))
        client = await Client.connect(temporal.address(empty))
        await until(client.count_workflows, lambda runs: runs.count == SERVICES, 400, pause=2)
        print(f"\nall workflows started after {time.monotonic() - began:.0f} s, {peak_mebibytes(empty, 'watcher')} MiB")
        async with http.get(f"http://127.0.0.1:{empty.ports['watcher']}/metrics") as answer:
            samples = [
                each for family in text_string_to_metric_families(await answer.text()) for each in family.samples
            ]

    peak = peak_mebibytes(empty, "watcher")
    read = sum(each.value for each in samples if each.name == "c5c3_watcher_events_total")
    print(
        f"\n{SERVICES} orders of {len(objects)} objects and {len(json.dumps(objects)) >> 10} KiB each, {read:.0f} read;"
        f" at most {peak} MiB, a scrape included"
    )
    assert read >= SERVICES * sum(live["kind"] != "Lease" for live in objects)
    assert peak < 400
