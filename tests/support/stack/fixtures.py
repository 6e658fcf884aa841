"""Fixtures for the shared real stack with worker and watcher, and for orders that are cleaned up.

C5C3_STACK_TEST_INSTANCE names the instance (test), which stays up between runs of pytest. Each parallel test process
has its own instance, with the process's name as a suffix.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
import pytest_asyncio
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter

from deploy.local import processes, stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import keystone, mariadb, operator, planes, rabbitmq, temporal
from tests.support.stack import leaks
from tests.support.stack.collector import collector
from tests.support.stack.services import Service
from tests.support.stack.stage import CP, Object, Order, Plane, Stage, unique
from tests.support.stack.tenants import Tenant, Tenants

PARTS = (
    "controllers-management",
    "controllers-target",
    "operator",
    "temporal",
    "planes",
    "external-plane",
    "stores",
    "standin-roleassignment",
    "standin-database",
    "rabbitmq",
    "topology-operator",
)
PRODUCT = ("worker", "watcher")
_NAME = os.environ.get("C5C3_STACK_TEST_INSTANCE", "test")


def instance() -> str:
    """The name of this process's instance."""
    return "-".join([_NAME, *filter(None, [os.environ.get("PYTEST_XDIST_WORKER")])])


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def real_stack(request: pytest.FixtureRequest) -> AsyncIterator[Stage]:
    """The stage. An unavailable part is a test error, never a skip.

    The session ends with a search for secrets, except in `make prove`, whose histories are too many.
    """
    traces: list[bytes] = []
    with collector(traces) as address, pytest.MonkeyPatch.context() as environment:
        environment.setenv("C5C3_STACK_OTLP", address)
        began = time.time()
        here = await stack.up(instance(), (*PARTS, *PRODUCT))
        client = await Client.connect(temporal.address(here), data_converter=pydantic_data_converter)
        async with KeystoneAPI(here) as api:
            stage = Stage(here, client, api, traces)
            stage.provoke(began, time.time())  # a server briefly refuses all requests after it starts
            stage.secrets |= await asyncio.to_thread(_secrets, here)
            yield stage
            if not any(item.get_closest_marker("prove") for item in request.session.items):
                await _mend(stage)
                await leaks.search(stage)


@pytest_asyncio.fixture(autouse=True)
async def whole_again(request: pytest.FixtureRequest) -> AsyncIterator[None]:
    """Restores the shared stack after every test."""
    yield
    if isinstance(stage := (request.node.funcargs or {}).get("real_stack"), Stage):
        await _mend(stage)


async def _mend(stage: Stage) -> None:
    """Restarts dead parts, because a test may have failed after killing one."""
    here = stage.stack
    absent = [part for part in stack.chosen((*PARTS, *PRODUCT)) if processes.running(here, part.name) is None]
    await stage.start(*(part.name for part in absent if part.process(here) is not None and not stage.away[part.name]))


def _secrets(here: Stack) -> set[str]:
    """The secret values that the stack's bootstrap generated."""
    found = {keystone.admin_password(here), mariadb.root_password(here), operator.token_file(here).read_text()}
    found.add(rabbitmq.admin_password(here))
    found.add(planes.admin_credential(here)["application_credential_secret"])
    for file in (here.folder / "kube").glob("*.kubeconfig"):
        for line in file.read_text().splitlines():
            key, _, value = line.strip().partition(":")
            if key.strip('"') in ("token", "client-key-data"):
                found.add(value.strip().strip('",'))
    for file in (here.folder / "keystone").glob("*password"):
        found.add(file.read_text().strip())
    return {value for value in found if len(value) > 8}


@pytest_asyncio.fixture
async def place(real_stack: Stage) -> AsyncIterator[Callable[..., Order]]:
    """A factory of unplaced orders. Placed orders are deleted afterwards and must leave nothing behind."""
    made: list[Order] = []

    def one(stem: str = "order", **where: object) -> Order:
        order = real_stack.order(unique(stem), **where)  # type: ignore[arg-type]
        made.append(order)
        return order

    yield one
    await _mend(real_stack)
    await asyncio.gather(*(order.delete() for order in made))
    await asyncio.gather(*(order.gone(120) for order in made))
    left = [child["metadata"]["name"] for order in made for child in await order.children()]
    assert left == [], left


@pytest_asyncio.fixture
async def register(real_stack: Stage) -> AsyncIterator[Callable[..., Service]]:
    """A factory of unplaced KeystoneServices. Placed orders are deleted afterwards and must leave nothing behind."""
    made: list[Service] = []

    def one(
        stem: str = "service",
        *,
        name: str = "",
        namespace: str = "team-a",
        plane: Plane = CP,
        catalog: Object | None = None,
        account: Object | Callable[[str], Object] | None = None,
    ) -> Service:
        """`account` may be a function of the order's name, for values that must be unique."""
        name = name or unique(stem)
        block = account(name) if callable(account) else account
        made.append(Service(real_stack, name, namespace, plane, catalog, block))
        return made[-1]

    yield one
    await _mend(real_stack)
    await asyncio.gather(*(service.delete() for service in made))
    await asyncio.gather(*(service.gone(120) for service in made))
    left = [name for service in made for name in await service.left()]
    assert left == [], left


@pytest_asyncio.fixture
async def tenants(real_stack: Stage) -> AsyncIterator[Tenants]:
    """A factory of unplaced tenants. Placed orders are deleted afterwards and must leave nothing behind."""
    made: list[Tenant] = []

    def one(stem: str = "tenant", **where: Any) -> Tenant:
        made.append(Tenant(real_stack, unique(stem), **where))
        return made[-1]

    yield one
    await _mend(real_stack)
    await asyncio.gather(*(each.remove() for each in made))
