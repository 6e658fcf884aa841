"""The whole stack for one session of tests, which ends with a search for leaked secrets.

Tests mostly wait, so several processes can work on one stack. `tests/run.py` then starts and searches the stack, and
the processes only join it. Everything that the search needs is in the instance's folder, so the next run can also
search the stack of an interrupted session.
"""

import asyncio
import math
import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter

from deploy.local import processes, stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import keystone, mariadb, operator, planes, rabbitmq, temporal
from tests.support.stack import leaks
from tests.support.stack.collector import collector
from tests.support.stack.stage import SHARED, Stage

PARTS = (
    "controllers-management",
    "controllers-target",
    "operator",
    "temporal",
    "planes",
    "external-plane",
    "standin-kubelet",
    "stores",
    "standin-roleassignment",
    "standin-database",
    "rabbitmq",
    "topology-operator",
)
PRODUCT = ("worker", "watcher")


@asynccontextmanager
async def own_stack(instance: str, *, search: bool = True) -> AsyncIterator[Stage]:
    """Starts the instance with worker and watcher. It stays up after the block."""
    traces: list[bytes] = []
    copy = stack.open_stack(instance).folder / leaks.TRACES
    with collector(traces, copy) as address, pytest.MonkeyPatch.context() as environment:
        environment.setenv("C5C3_STACK_OTLP", address)
        began = time.time()
        here = await stack.up(instance, (*PARTS, *PRODUCT))
        async with _connected(here, traces) as stage:
            stage.provoke(began, time.time())  # a server briefly refuses all requests after it starts
            yield stage
            if search:
                await mend(stage)
                await leaks.search(stage)


@asynccontextmanager
async def shared_stack(instance: str) -> AsyncIterator[None]:
    """Starts the instance for the test processes that are started within the block."""
    async with own_stack(instance):
        with pytest.MonkeyPatch.context() as environment:
            environment.setenv(SHARED, instance)
            yield


@asynccontextmanager
async def joined_stack() -> AsyncIterator[Stage]:
    """Connects to the shared stack. Its traces go to the process that has started it."""
    async with _connected(stack.existing(os.environ[SHARED]), traces=[]) as stage:
        yield stage


async def search_if_interrupted(instance: str) -> None:
    """Restarts and searches a stack whose session has ended without a search. Deletes one that no test has used."""
    folder = stack.open_stack(instance).folder
    if (folder / leaks.FINDINGS).exists() or not (folder / leaks.TRACES).exists():
        return  # it was searched, or belongs to a single file of tests
    if not (saved := [file.stat().st_mtime for file in (folder / leaks.SEEN).glob("*.json")]):
        await stack.down(instance, forget=True)
        return
    try:
        async with own_stack(instance) as stage:
            stage.provoke(max(saved), math.inf)  # the interrupted test has not declared its refusals, and is repeated
    finally:
        await stack.down(instance)


@asynccontextmanager
async def _connected(here: Stack, traces: list[bytes]) -> AsyncIterator[Stage]:
    client = await Client.connect(temporal.address(here), data_converter=pydantic_data_converter)
    async with KeystoneAPI(here) as api:
        yield Stage(here, client, api, traces, secrets=await asyncio.to_thread(_secrets, here))


async def mend(stage: Stage) -> None:
    """Restarts dead parts, because a test may have failed after killing one."""
    here = stage.stack
    wanted = [part for part in stack.chosen((*PARTS, *PRODUCT), here.is_clustered) if not part.why_skipped(here)]
    absent = [part for part in wanted if processes.running(here, part.name) is None]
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
