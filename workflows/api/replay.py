"""Marks the code that Temporal replays.

A worker restores a running workflow by executing its code again against the stored history. If an edit changes which
activities or timers that code starts, the replay fails. Even a reworded status message can do that, because a workflow
skips the status write when nothing has changed. `workflows.run.patches` explains how to make such an edit safely.

Workflows may execute only:

- `workflows/run/`, and each kind's `workflow.py`, `teardown.py` and `kind.py`
- modules whose docstring says that Temporal replays them
- functions and methods that are decorated with `@replayed`

All other code runs in activities, whose results are stored. `tests/temporal/replay/test_boundary.py` enforces the rule.
"""

from __future__ import annotations

from typing import TypeVar

_Function = TypeVar("_Function")


def replayed(function: _Function) -> _Function:
    """Marks a function that workflows execute, so an edit can break running workflows. It has no effect at run time."""
    return function
