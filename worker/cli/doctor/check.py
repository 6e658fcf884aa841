"""Check results. A check that could not run is distinguished from one that failed."""

from __future__ import annotations

from collections.abc import Awaitable
from enum import Enum

from activities.errors import ClusterError
from workflows.api.meta import Model

ASK = "ask as somebody who may"


class State(Enum):
    """WARN: it works or cannot be checked from here. FAIL: action is required."""

    OK = "ok"
    WARN = "warn"
    FAIL = "fail"


class Check(Model):
    """One line, grouped by `area`. `remedy` is empty if no action is needed or `text` includes it."""

    area: str
    state: State
    text: str
    remedy: str = ""


class Diagnosis(Model):
    """Everything that was checked; `healthy` when nothing failed."""

    healthy: bool
    checks: tuple[Check, ...]


def ok(area: str, text: str) -> Check:
    return Check(area=area, state=State.OK, text=text)


def warn(area: str, text: str, remedy: str = "") -> Check:
    return Check(area=area, state=State.WARN, text=text, remedy=remedy)


def fail(area: str, text: str, remedy: str = "") -> Check:
    return Check(area=area, state=State.FAIL, text=text, remedy=remedy)


async def asked(area: str, checking: Awaitable[list[Check]]) -> list[Check]:
    """Turns a cluster error into a check result, so that the other checks continue."""
    try:
        return await checking
    except ClusterError as error:
        if error.status == 403:
            return [warn(area, f"you may not look: {error}", ASK)]
        return [fail(area, str(error), "see that the API server answers")]
