"""The errors that end a step's writes."""

from __future__ import annotations

from activities.clients.errors import StepError


class StepObsolete(Exception):
    """The step's writes are obsolete: the order is gone, re-created, being deleted, paused or no longer allowed."""


class StepExpired(StepError):
    """The step's own deadline has passed; the next attempt may already be running, so nothing more is written."""


class ChangedBack(StepError):
    """A policy or another controller reverts the step's write at once, so repeating it would never end."""


class ReadOnlyWrite(Exception):
    """A read-only check, or a step of a paused order, has asked for the writer. That is a bug in the step."""
