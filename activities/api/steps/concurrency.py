"""Concurrent execution for workflows and steps."""

import asyncio
from collections.abc import Awaitable


async def run_concurrently[Answer](*blocks: Awaitable[Answer]) -> list[Answer]:
    """Runs the coroutines concurrently and returns their results. If any fails, raises its error after all end."""
    answers = await asyncio.gather(*blocks, return_exceptions=True)
    for answer in answers:
        if isinstance(answer, BaseException):
            raise answer
    return [answer for answer in answers if not isinstance(answer, BaseException)]
