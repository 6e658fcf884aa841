"""The script of docs/how-to/temporal-client.md, run from the wheel beside the user's own `workflows.py`."""

import asyncio

from deploy.local.parts import temporal
from tests.support.deploy.application import PAGE
from tests.support.pages import blocks


async def test_documented_client_resyncs_an_order_and_prints_the_output_shown(real_stack, place, application):
    order = await place("client").place()
    await order.is_ready()
    address = temporal.address(real_stack.stack)
    printed = await asyncio.to_thread(application.python, "resync.py", address, "default", order.workflow_id)
    (shown,) = blocks(PAGE, "text")
    assert printed == shown.text == "ProjectReady True ProjectProvisioned\n"
