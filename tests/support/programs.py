"""Runs watcher and worker as processes on the test API servers, and observes their workflows.

Tests that run single steps stop the programs first.
"""

import asyncio
import json
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

from temporalio.client import Client, WorkflowExecutionStatus
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.service import RPCError, RPCStatusCode

from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from deploy.local import processes
from deploy.local import stack as local
from deploy.local.part import Stack
from deploy.local.parts import temporal
from tests.support.waiting import until
from tests.support.world import World, made

PROGRAMS = ("worker", "watcher")


@dataclass
class Product:
    """A world whose orders are served by the running product."""

    world: World
    client: Client

    @property
    def stack(self) -> Stack:
        return self.world.stack

    async def stop(self, program: str) -> None:
        await local.stop_part(self.stack, program)

    async def kill(self, program: str) -> None:
        await local.kill_part(self.stack, program)

    async def start(self, program: str) -> None:
        await local.start_part(self.stack, program)

    # -- orders, as people see them ------------------------------------------------------------------------------

    async def reads(self, ref: OrderRef, reason: str, seconds: float = 60) -> Object:
        """Waits until ProjectReady has this reason. Returns the order."""
        last: Object = {}

        async def holds() -> bool:
            nonlocal last
            last = await self.world.live(ref)
            conditions = (last.get("status") or {}).get("conditions") or []
            return any(c["type"] == "ProjectReady" and c["reason"] == reason for c in conditions)

        try:
            await until(holds, seconds=seconds)
        except AssertionError:
            told = json.dumps(last.get("status"), indent=1)
            raise AssertionError(f"{ref.key} does not read {reason} within {seconds:g} s: {told}") from None
        return last

    async def gone(self, ref: OrderRef, seconds: float = 60) -> None:
        async def holds() -> bool:
            return await self.world.find(ref) is None

        await until(holds, seconds=seconds)

    # -- runs, as the Temporal UI shows them ----------------------------------------------------------------------

    async def events(self, ref: OrderRef) -> int:
        """The history length of the order's current run."""
        described = await self.client.get_workflow_handle(ref.workflow_id).describe()
        return int(described.history_length)

    async def history(self, ref: OrderRef) -> list[str]:
        """The types of its events."""
        found = await self.client.get_workflow_handle(ref.workflow_id).fetch_history()
        return [event.WhichOneof("attributes") or "" for event in found.events]

    async def pending(self, ref: OrderRef) -> list[Any]:
        """Its pending activities."""
        described = await self.client.get_workflow_handle(ref.workflow_id).describe()
        return list(described.raw_description.pending_activities)

    async def is_open(self, ref: OrderRef) -> bool:
        try:
            described = await self.client.get_workflow_handle(ref.workflow_id).describe()
        except RPCError as error:
            if error.status == RPCStatusCode.NOT_FOUND:
                return False
            raise
        return described.status == WorkflowExecutionStatus.RUNNING

    async def closed(self, ref: OrderRef, seconds: float = 60) -> None:
        async def holds() -> bool:
            return not await self.is_open(ref)

        await until(holds, seconds=seconds)

    async def signals(self, ref: OrderRef) -> int:
        return (await self.history(ref)).count("workflow_execution_signaled_event_attributes")

    async def resync(self, ref: OrderRef) -> Object:
        """Waits for the end of a new reconciliation. Returns its description."""
        return await self.client.get_workflow_handle(ref.workflow_id).execute_update("resync_now", result_type=dict)

    async def watcher_caught_up(self) -> None:
        """Waits until the watcher has started the run of a later order, so it has handled all earlier events."""
        later = await self.world.order(f"later-{uuid.uuid4().hex[:8]}", plane="none")
        await until(lambda: self.is_open(later))


async def alone(stack: Stack) -> None:
    """Stops any running watcher and worker, so that a test can run steps itself."""
    for program in reversed(PROGRAMS):
        if processes.read_note(stack, program):
            await local.stop_part(stack, program)


@asynccontextmanager
async def over(stack: Stack) -> AsyncIterator[Product]:
    """A world with the programs running. The test still controls K-ORC."""
    await asyncio.gather(*(local.start_part(stack, program) for program in PROGRAMS))
    client = await Client.connect(temporal.address(stack), data_converter=pydantic_data_converter)
    async with made(stack) as world:
        yield Product(world, client)
