"""The names and payloads that the watcher, the lockout's workflow and its activity share."""

from __future__ import annotations

from datetime import timedelta

from temporalio.common import Priority

from workflows.api.meta import Model

WORKFLOW = "Lockout"
ACTIVITY = "enforce_lockout"

PRIORITY = Priority(priority_key=1)
"""A worker takes the tasks of a lockout before those of any order."""

LONGEST_RUN = timedelta(minutes=15)
"""Ends a run that no worker takes, as after a change of the task queue. The watcher then starts another."""


class LeaseRef(Model):
    """Identifies the Lease on which a lockout is recorded."""

    namespace: str
    name: str


class Next(Model):
    """The result of a pass. `seconds` is the pause before the next one, or None if nothing is left to wait for."""

    seconds: float | None = None
