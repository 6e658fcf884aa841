"""Counts an order's history events, across continue-as-new, and the actions that Temporal Cloud would bill."""

import asyncio
import time
from collections import Counter
from collections.abc import Collection

import aiohttp
from prometheus_client.parser import text_string_to_metric_families
from temporalio.api.enums.v1 import EventType
from temporalio.api.history.v1 import HistoryEvent
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter

from deploy.local.part import Stack
from deploy.local.parts import temporal


async def connect(stack: Stack) -> Client:
    return await Client.connect(temporal.address(stack), data_converter=pydantic_data_converter)


async def actions(metrics_port: int) -> int:
    """Reads the server's own counter, which lags by a second. It omits the updates by which tests skip time."""
    async with aiohttp.request("GET", f"http://127.0.0.1:{metrics_port}/metrics") as response:
        lines = [line for line in (await response.text()).splitlines() if line.startswith("action{")]
    samples = [each for family in text_string_to_metric_families("\n".join(lines)) for each in family.samples]
    ours = [each for each in samples if each.labels["namespace"] == "default"]
    return int(sum(each.value for each in ours if "Options" not in each.labels["operation"]))


async def count(client: Client, workflow_id: str) -> int:
    """Events of the order's current run and of those it continues."""
    return sum((await kinds(client, workflow_id)).values())


async def kinds(client: Client, workflow_id: str) -> Counter[str]:
    """The same, by type of event."""
    events = await _events(client, workflow_id)
    return Counter(EventType.Name(event.event_type).removeprefix("EVENT_TYPE_").lower() for event in events)


async def event_sizes(client: Client, workflow_id: str) -> list[int]:
    """The bytes of each of these events with its payloads, oldest first."""
    return [event.ByteSize() for event in await _events(client, workflow_id)]


async def _events(client: Client, workflow_id: str) -> list[HistoryEvent]:
    found: list[HistoryEvent] = []
    run_id: str | None = None
    while True:
        run = await client.get_workflow_handle(workflow_id, run_id=run_id).fetch_history()
        found = [*run.events, *found]
        run_id = run.events[0].workflow_execution_started_event_attributes.continued_execution_run_id
        if not run_id:
            return found


async def quiet(client: Client, workflow_id: str, seconds: float = 2.0, limit: float = 60.0) -> int:
    """Waits until the history has stopped growing. Returns the number of events."""
    until = time.monotonic() + limit
    seen, since = -1, time.monotonic()
    while time.monotonic() - since < seconds:
        now = await count(client, workflow_id)
        if now != seen:
            seen, since = now, time.monotonic()
        if time.monotonic() > until:
            raise TimeoutError(f"{workflow_id} still writes history after {limit:.0f} s")
        await asyncio.sleep(0.2)
    return seen


async def closed(client: Client, workflow_ids: Collection[str]) -> bool:
    """True if visibility, which lags slightly, lists none of these workflows as open."""
    return not {run.id async for run in client.list_workflows('ExecutionStatus = "Running"')}.intersection(workflow_ids)
