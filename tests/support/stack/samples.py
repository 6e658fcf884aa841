"""Places the demonstration's sample orders for a test."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from deploy.local.demo.orders import PERSON, Sample
from deploy.local.parts.external_plane import allow_people
from tests.support.stack.stage import Stage, until


@asynccontextmanager
async def placed(stage: Stage, samples: Sequence[Sample], *, apply: bool = True) -> AsyncIterator[None]:
    """Waits until the orders have their expected reasons, and deletes them after the block.

    apply  False if the caller has applied orders of these names
    """

    async def unsettled() -> list[str]:
        return [sample.name for sample in samples if not sample.settled(await sample.read(stage.stack))]

    async def remaining() -> list[str]:
        return [sample.name for sample in samples if await sample.read(stage.stack)]

    try:
        if PERSON in samples:
            await allow_people(stage.stack)
        if apply:
            for sample in samples:
                await sample.place(stage.stack)
        await until(unsettled, lambda names: not names, pause=1)
        yield
    finally:
        for sample in samples:
            await sample.delete(stage.stack)
        await until(remaining, lambda names: not names, pause=1)
        if PERSON in samples:
            # The upgrade tests run an earlier release on this stack, which rejects the key.
            await allow_people(stage.stack, is_allowed=False)
