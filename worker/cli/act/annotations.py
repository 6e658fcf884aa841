"""Writes a request on an order, and follows the order's status until the command has its result.

Every request includes a new value of `RESYNC_REQUESTED`. Its record in the status shows that a worker has read the
request. `activities.api.orders.requests` explains why a request may be written again.
"""

import asyncio
import shlex
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from typing import Self

from activities.api.kubernetes.kinds import CREDENTIAL_ROTATION, KEYSTONE_SERVICE
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import LAST_RESYNC, RESYNC_REQUESTED
from activities.api.planes.controlplane import is_paused
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, is_forbidden
from worker.cli.cluster.orders import Order, validated_body
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.suggestions import cli

ATTEMPTS = 10
_QUIET_SECONDS = 3.0
_POLL_SECONDS = 0.3


class SelectedOrder:
    """The order that a command acts on, as it was read last.

    raw   its body without invalid values
    gone  it was deleted meanwhile, and `raw` is its last state
    """

    def __init__(self, clients: CliClients, cluster: Cluster, ref: OrderRef, raw: Object) -> None:
        self.ref = ref
        self.kind = clients.registry[ref.kind]
        self._remember(raw)
        self.gone = False
        self._cluster = cluster
        self._handled_before = self.status.get(LAST_RESYNC)

    @classmethod
    async def read(cls, clients: CliClients, ref: OrderRef) -> Self:
        """Reads the order. Raises CommandError if it does not exist."""
        cluster = await orders.home(clients, ref)
        return cls(clients, cluster, ref, await orders.require_order(clients, cluster, ref))

    @property
    def order(self) -> Order:
        return orders.order_of(self.kind.resource, self.ref.cluster, self.raw)

    @property
    def status(self) -> Object:
        return self.raw.get("status") or {}

    @property
    def annotations(self) -> Mapping[str, str]:
        return self.raw["metadata"].get("annotations") or {}

    @property
    def paused(self) -> bool:
        return is_paused(self.annotations)

    @property
    def is_answered(self) -> bool:
        """True if a worker has reported a reconciliation that began after this command's request.

        Any new value in the status counts, because another user's request may have replaced ours meanwhile.
        """
        return self.status.get(LAST_RESYNC) != self._handled_before

    @property
    def is_withdrawn(self) -> bool:
        """True if a GitOps tool has removed the request, or put an earlier one back, before a worker answered."""
        return not self.is_answered and self.annotations.get(RESYNC_REQUESTED) in (None, self._handled_before)

    async def annotate(self, changes: Mapping[str, str | None]) -> bool:
        """Sets or removes annotations. If the order has changed since it was read, reads it and returns False."""
        after = {key: value for key, value in {**self.annotations, **changes}.items() if value is not None}
        if after == self.annotations:
            return True
        fields = {"namespace": self.ref.namespace, "name": self.ref.name, "annotations": after}
        try:
            self._remember(await self._cluster.update_metadata(self.kind.resource, self._stored, **fields))
        except Conflict:
            await self._read_again()
            return False
        except ClusterError as error:
            if is_forbidden(error) and self.kind.resource in (KEYSTONE_SERVICE, CREDENTIAL_ROTATION):
                error.args = (f"{error}. Changing a {self.ref.kind} requires the role c5c3-orders-services-edit",)
            raise
        return True

    async def request(self, extra_annotations: Mapping[str, str]) -> bool:
        """Annotates the order with a request for a reconciliation, and with the annotations in `extra_annotations`.

        Returns False, and writes nothing, if the order has changed since it was read.
        """
        stamp = datetime.now(UTC).isoformat().replace("+00:00", "Z")
        handled = self.status.get(LAST_RESYNC)
        if not await self.annotate({**extra_annotations, RESYNC_REQUESTED: stamp}):
            return False
        self._handled_before = handled
        return True

    async def poll(self) -> None:
        """Sleeps briefly and reads the order again. After a transient error, `raw` keeps its previous value."""
        await asyncio.sleep(_POLL_SECONDS)
        try:
            await self._read_again()
        except ClusterError as error:
            if not error.transient:
                raise

    async def cannot_answer(self) -> bool:
        """True if the order's CRD is too old to have the status field in which a worker confirms a request.

        The API server then drops the confirmation, so waiting for it is useless.
        """
        if LAST_RESYNC in self.status:
            return False
        resource = self.kind.resource
        name = ".".join([*reversed(resource.group.split(".")), resource.version, resource.kind])
        with suppress(ClusterError, LookupError):
            status = (await self._cluster.schemas(resource))[name]["properties"]["status"]
            return LAST_RESYNC not in status["properties"] and not status.get("x-kubernetes-preserve-unknown-fields")
        return False

    def suggest(self, verb: str) -> str:
        """Returns a command for this order."""
        return f"{cli()} {verb} {shlex.quote(self.ref.workflow_id)}"

    def keeps_changing(self) -> CommandError:
        return CommandError(f"{self.ref.workflow_id} keeps changing and could not be annotated; try again")

    def timeout_message(self, seconds: float) -> str:
        """Returns the error after a timeout. It names no cause, because a Ready order reports a failed step late."""
        name = self.ref.workflow_id
        fact = f"{name} has not confirmed the request within {seconds:g} s, and the request remains pending"
        if not self.order.ready:
            return f"{fact}. It reports {self.order.cause}"
        return (
            f"{fact}. Either a step keeps failing, which `{self.suggest('explain')}` will show within a few minutes,"
            f" or no worker is running, which the platform team can check with `{cli()} doctor`"
        )

    async def _read_again(self) -> None:
        raw = await self._cluster.get(self.kind.resource, self.ref.namespace, self.ref.name)
        if raw is None or validated_body(self.kind.resource, raw)["metadata"]["uid"] != self.raw["metadata"]["uid"]:
            self.gone = True
        else:
            self._remember(raw)

    def _remember(self, stored: Object) -> None:
        # Keep the stored body for updates, which must not remove the values that the validation has dropped.
        self._stored = stored
        self.raw = validated_body(self.kind.resource, stored)


@asynccontextmanager
async def timeout_with_progress(subject: str, seconds: float) -> AsyncIterator[None]:
    """Limits the block to `seconds`. If it is slow, prints on stderr what the command waits for."""
    text = f"waiting up to {seconds:g} s for {subject}"
    notice = asyncio.get_running_loop().call_later(_QUIET_SECONDS, print_stderr, text)
    try:
        async with asyncio.timeout(seconds):
            yield
    finally:
        notice.cancel()
