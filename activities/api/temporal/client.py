"""The message handlers of an order's workflow, for a Temporal client. `workflows.client` is their stable name.

`c5c3_orders.client` loads this module as `c5c3_orders.activities.api.client`, because the user's own code may be called
`activities`. So this module, and every module that it imports, must use relative imports.
"""

from typing import Protocol

from temporalio import workflow

from .replies import Described, Rotated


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
