"""What the watcher, the workflow and its activity agree on."""

from __future__ import annotations

from datetime import timedelta

from temporalio.common import Priority

from workflows.api.meta import Model

WORKFLOW = "Lockout"
ACTIVITY = "enforce_lockout"

PRIORITY = Priority(priority_key=1)
"""A lockout goes before every order."""

LONGEST_RUN = timedelta(minutes=15)
"""Ends a run that no worker takes, as after a change of the task queue. The watcher then starts another."""


class LeaseRef(Model):
    """The Lease of a lockout."""

    namespace: str
    name: str


class Next(Model):
    """The result of a pass. `seconds` is the pause before the next one, or None if nothing is left to wait for."""

    seconds: float | None = None
