"""Lets several scenarios share one outage, so that they wait for it and for the recovery side by side.

A scenario is an async generator that yields the name of the moment that it needs next. The test brings about each
moment in turn, and continues the scenarios that wait for it.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager

Scenario = AsyncGenerator[str]

_START, _END = "the start", "the end"


@asynccontextmanager
async def side_by_side(*scenarios: Scenario) -> AsyncIterator[Callable[[str], Awaitable[None]]]:
    """Runs each scenario until it first waits, and yields the function that announces a moment.

    That function returns when the continued scenarios wait again. All scenarios have to end within the block.
    """
    awaited = dict.fromkeys(scenarios, _START)

    async def advance(scenario: Scenario) -> None:
        awaited[scenario] = await anext(scenario, _END)

    async def reach(moment: str) -> None:
        async with asyncio.TaskGroup() as group:
            for scenario in scenarios:
                if awaited[scenario] == moment:
                    group.create_task(advance(scenario))

    async with AsyncExitStack() as cleanup:
        for scenario in scenarios:
            cleanup.push_async_callback(scenario.aclose)
        await reach(_START)
        yield reach
        unfinished = {scenario.__name__: moment for scenario, moment in awaited.items() if moment != _END}
        assert not unfinished, f"these scenarios still wait: {unfinished}"
