"""Fixtures for the shared real stack with worker and watcher, and for orders that are cleaned up.

C5C3_STACK_TEST_INSTANCE names the instance (test), which stays up between runs of pytest. Each parallel test process
has its own instance, with the process's name as a suffix, unless its phase shares one stack.
"""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Callable, Generator
from typing import Any

import pytest
import pytest_asyncio

from tests.support.stack import leaks
from tests.support.stack.services import Service
from tests.support.stack.session import joined_stack, mend, own_stack
from tests.support.stack.stage import CP, SHARED, Object, Order, Plane, Stage, unique
from tests.support.stack.tenants import Tenant, Tenants

_NAME = os.environ.get("C5C3_STACK_TEST_INSTANCE", "test")


def instance() -> str:
    """The name of this process's instance."""
    return "-".join([_NAME, *filter(None, [os.environ.get("PYTEST_XDIST_WORKER")])])


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def real_stack(request: pytest.FixtureRequest) -> AsyncIterator[Stage]:
    """The stage. An unavailable part is a test error, never a skip.

    The session ends with a search for secrets, except in tests/prove, whose histories are too many.
    """
    if SHARED in os.environ:
        session = joined_stack()
    else:
        is_long = any(item.nodeid.startswith("tests/prove/") for item in request.session.items)
        session = own_stack(instance(), search=not is_long)
    async with session as stage:
        yield stage


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None]:
    """The audits ignore the refusals during a failed test, because it may not have got as far as declaring them."""
    began = time.time()
    try:
        return (yield)
    except BaseException:
        if isinstance(stage := item.funcargs.get("real_stack"), Stage):
            stage.provoke(began, time.time())
        raise


@pytest_asyncio.fixture(autouse=True)
async def whole_again(request: pytest.FixtureRequest) -> AsyncIterator[None]:
    """Restores the shared stack after every test."""
    yield
    if isinstance(stage := (request.node.funcargs or {}).get("real_stack"), Stage):
        await mend(stage)
        await leaks.save_for_search(stage)


@pytest_asyncio.fixture
async def place(real_stack: Stage) -> AsyncIterator[Callable[..., Order]]:
    """A factory of unplaced orders. Placed orders are deleted afterwards and must leave nothing behind."""
    made: list[Order] = []

    def one(stem: str = "order", **where: object) -> Order:
        order = real_stack.order(unique(stem), **where)  # type: ignore[arg-type]
        made.append(order)
        return order

    yield one
    await mend(real_stack)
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
    await mend(real_stack)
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
    await mend(real_stack)
    await asyncio.gather(*(each.remove() for each in made))
