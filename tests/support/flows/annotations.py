"""Requests a reconciliation by an order's annotation."""

from tests.support.flows.flow import Flow

RESYNC = "c5c3.io/resync-requested-at"


async def reconciled(flow: Flow, **annotations: str) -> None:
    before = flow.world.count("admit")
    flow.world.touch(annotations=annotations)
    await flow.send_signal()
    await flow.idle(before + 1)
