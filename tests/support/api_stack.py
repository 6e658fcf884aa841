"""Real API servers without K-ORC, and one test's part of them, as fixtures."""

import os
from collections.abc import AsyncIterator

import pytest_asyncio

from deploy.local import stack
from deploy.local.part import Stack
from tests.support import connections
from tests.support.programs import Product, alone, over
from tests.support.world import World, made

API_PARTS = ("crds", "operator", "controllers-management", "controllers-target", "temporal")


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def api_stack() -> AsyncIterator[Stack]:
    """Two real API servers with their controllers, all CRDs and our rights, and Temporal. K-ORC does not run.

    Each run starts its own instance, which is slow. C5C3_STACK_FOR_TESTS names an instance to reuse and leave running.
    """
    kept = os.environ.get("C5C3_STACK_FOR_TESTS")
    instance = kept or f"tests-{os.getpid()}"
    try:
        here = await stack.up(instance, parts=API_PARTS)
        yield here
        await alone(here)
    finally:
        await connections.close()
        if not kept:
            await stack.down(instance, forget=True)


@pytest_asyncio.fixture
async def world(api_stack: Stack) -> AsyncIterator[World]:
    """Private plane and order namespaces, in which the test runs the product's steps itself."""
    await alone(api_stack)
    async with made(api_stack) as one:
        yield one


@pytest_asyncio.fixture
async def product(api_stack: Stack) -> AsyncIterator[Product]:
    """A world served by the watcher and worker. They stay up until a test needs to run steps itself."""
    async with over(api_stack) as one:
        yield one
