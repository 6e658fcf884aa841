"""What may be done at the same time, in a workflow as in a step."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

Answer = TypeVar("Answer")


async def side_by_side(*blocks: Awaitable[Answer]) -> list[Answer]:
    """Runs all to their ends, so that none works on when the caller is over; then raises what the first failed with."""
    answers = await asyncio.gather(*blocks, return_exceptions=True)
    for answer in answers:
        if isinstance(answer, BaseException):
            raise answer
    return [answer for answer in answers if not isinstance(answer, BaseException)]
