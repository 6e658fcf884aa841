"""Reads the state of an order's workflow run."""

import asyncio

from temporalio.client import Client
from temporalio.service import RPCError

from activities.api.orders.identity import OrderRef


async def state(client: Client, ref: OrderRef) -> str:
    try:
        described = await client.get_workflow_handle(ref.workflow_id).describe()
    except RPCError:
        return "none"
    assert described.status is not None
    return described.status.name


async def until_state(client: Client, ref: OrderRef, wanted: str) -> None:
    for _ in range(600):
        if await state(client, ref) == wanted:
            return
        await asyncio.sleep(0.1)
    raise AssertionError(f"{ref.workflow_id} is {await state(client, ref)}, not {wanted}")
