"""Both blocks of a reconciliation run to completion. The first failure becomes its result."""

import asyncio

import pytest

from activities.api.steps.concurrency import run_concurrently
from tests.support import clock
from workflows.loop import OrderChanged, StepFailed


async def answering(value: str, log: list[str], *, after: float = 0) -> str:
    await asyncio.sleep(after)
    log.append(value)
    return value


async def failing(error: Exception, log: list[str], *, after: float = 0) -> str:
    await asyncio.sleep(after)
    log.append(str(error))
    raise error


@pytest.mark.row("S20")
@clock.virtual
async def test_parallel_steps_return_their_results_in_the_order_they_were_given() -> None:
    log: list[str] = []
    assert await run_concurrently(answering("a", log, after=0.02), answering("b", log)) == ["a", "b"]
    assert log == ["b", "a"], "at the same time"


@pytest.mark.row("S20")
@pytest.mark.parametrize("slow", [0, 1])
@clock.virtual
async def test_failure_of_a_step_is_raised_only_after_the_parallel_step_has_finished(slow: int) -> None:
    log: list[str] = []
    delays = [0.02 if slow == which else 0 for which in (0, 1)]
    with pytest.raises(OrderChanged):
        await run_concurrently(
            failing(OrderChanged("moved"), log, after=delays[0]), answering("b", log, after=delays[1])
        )
    assert sorted(log) == ["b", "moved"]


@clock.virtual
async def test_first_steps_failure_is_raised_if_both_parallel_steps_fail() -> None:
    log: list[str] = []
    with pytest.raises(StepFailed, match="one"):
        await run_concurrently(failing(StepFailed("one"), log, after=0.02), failing(OrderChanged("two"), log))
