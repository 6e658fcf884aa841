"""The types that a Temporal client needs to call an order's workflow. `workflows.client` is their stable name.

`c5c3_orders.client` loads this module as `c5c3_orders.activities.api.client`, because the user's own code may be called
`activities`. So this module, and every module that it imports, must use relative imports.
"""

from __future__ import annotations

from typing import Protocol

from temporalio import workflow

from .meta import Model
from .verdict import Verdict


class Described(Model):
    """The result of `describe` and `resync_now`: the last verdicts and the current wait.

    left     describes the obstacles to a deletion
    pending  Keystone's answer to a resync is still to come, so the verdicts are from before
    """

    order: str
    phase: str
    verdicts: tuple[Verdict, ...] = ()
    ready: bool = False
    note: str = ""
    left: tuple[str, ...] = ()
    next_look_seconds: float | None = None
    pending: bool = False


def phase_of(*, tearing_down: bool) -> str:
    """Returns the value of `Described.phase`."""
    return "being torn down" if tearing_down else "serving"


class Rotated(Model):
    """The result of `rotate`.

    generation  the current generation of the password or application credential
    delivered   the Secret contains a new credential. If False, the rotation is recorded, and finishes later
    waits_on    what the rotation is waiting for, such as the end of a grace period
    """

    generation: int
    delivered: bool
    waits_on: str = ""


class Order(Protocol):
    """The message handlers of an order's workflow, for any kind: `handle.execute_update(Order.resync_now)`."""

    @workflow.signal
    def resync(self) -> None:
        """Requests a reconciliation, and does not wait for it."""

    @workflow.update
    async def resync_now(self) -> Described:
        """Reconciles the order, and returns the result."""

    @workflow.query
    def describe(self) -> Described:
        """Returns the result of the last reconciliation."""

    @workflow.update
    async def rotate(self) -> Rotated:
        """Replaces the credential of a KeystoneUser, KeystoneApplicationCredential, KeystoneService or vhost."""
