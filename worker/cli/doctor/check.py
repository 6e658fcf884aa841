"""Check results. A check that could not run is distinguished from one that failed."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from enum import Enum
from itertools import islice
from typing import TypeVar

from worker.cli.reach import cause, forbidden
from workflows.api.meta import Model

T = TypeVar("T")
_AT_ONCE = 6
ASK = "run the doctor as a cluster administrator"


class State(Enum):
    """WARN: it works or cannot be checked from here. FAIL: action is required."""

    OK = "ok"
    WARN = "warn"
    FAIL = "fail"


class Check(Model):
    """One line, grouped by `area`. `remedy` is empty if no action is needed or `text` includes it.

    skipped  the check was not possible, and that is no fault
    """

    area: str
    state: State
    text: str
    remedy: str = ""
    skipped: bool = False


class Diagnosis(Model):
    """Everything that was checked; `healthy` when nothing failed."""

    healthy: bool
    checks: tuple[Check, ...]


def ok(area: str, text: str) -> Check:
    return Check(area=area, state=State.OK, text=text)


def skip(area: str, text: str) -> Check:
    return Check(area=area, state=State.OK, text=text, skipped=True)


def warn(area: str, text: str, remedy: str = "") -> Check:
    return Check(area=area, state=State.WARN, text=text, remedy=remedy)


def fail(area: str, text: str, remedy: str = "") -> Check:
    return Check(area=area, state=State.FAIL, text=text, remedy=remedy)


async def in_batches(requests: Iterable[Awaitable[T]]) -> list[T]:
    """Like `gather`, a few at a time. Each concurrent request opens a connection, and hundreds of them time out."""
    found: list[T] = []
    pending = iter(requests)
    while batch := list(islice(pending, _AT_ONCE)):
        found += await asyncio.gather(*batch)
    return found


async def asked(area: str, checking: Awaitable[list[Check]], subject: str = "") -> list[Check]:
    """Turns an error into a check result, so that the other checks continue."""
    try:
        return await checking
    except Exception as error:
        text = f"{subject}: {cause(error)}" if subject else cause(error)
        if forbidden(error):
            return [warn(area, f"not checked: {text}", ASK)]
        return [fail(area, text, "check the API server and its address")]
