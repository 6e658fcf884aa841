"""The names and payloads that the watcher, the revoke request's workflow and its activity share."""

from datetime import timedelta

from temporalio.common import Priority

from activities.api.kubernetes.meta import Model

WORKFLOW = "Lockout"
ACTIVITY = "enforce_lockout"

PRIORITY = Priority(priority_key=1)
"""A worker takes the tasks of `revoke` before those of any order."""

LONGEST_RUN = timedelta(minutes=15)
"""The run timeout.

It closes a run that no worker picks up, as after a change of the task queue. The watcher then starts a new run.
"""


class LeaseRef(Model):
    """Identifies the Lease on which a revoke request is recorded."""

    namespace: str
    name: str


class NextPass(Model):
    """The result of `enforce_lockout`. `seconds` is the delay before it runs again, or None if nothing is pending."""

    seconds: float | None = None
