"""Performs the writes of a decision, and adds those that wake a failing controller."""

import logging
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from itertools import groupby

from temporalio.exceptions import ApplicationError

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ChildDeclaration
from activities.api.kubernetes.kinds import Kind
from activities.api.orders.identity import OrderRef
from activities.api.planes.plane_spec import ServiceQuotas
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Fate, Observed, Write, WriteOperation
from activities.api.steps.payloads import TRANSPORT_RETRY_FAILED
from activities.clients.errors import ClusterError, Conflict, error_context
from activities.clients.kube.cluster import Object
from activities.engine import claims
from activities.engine.reader import Reader
from activities.engine.writer import Writer

_log = logging.getLogger(__name__)

# -- waking ------------------------------------------------------------------------------------------------------------
# Finds the children of a step that are due to be woken. `activities.api.children.state` explains the mechanism.


@dataclass
class ControllerRetries:
    """Collects, for the result of one activity, whether a controller is failing on a child.

    in_progress  a child is failing, and the order has its controller try again about once a minute
    due          a read-only check would have woken that controller
    """

    in_progress: bool = False
    due: bool = False


class ControllerWaker:
    """Finds the order's children whose failing controller is to be woken. `is_teardown` is True for a deleted order."""

    def __init__(
        self,
        declarations: Iterable[ChildDeclaration],
        marks: OwnershipMarks,
        retries: ControllerRetries,
        *,
        is_teardown: bool,
    ) -> None:
        self._controllers = {declaration.resource: declaration.controller for declaration in declarations}
        self._marks = marks
        self._removing = is_teardown
        self.retries = retries

    def examine(self, observed: Observed) -> tuple[Write, ...]:
        """Records whether a child is failing, and returns the wake-ups that are due."""
        writes: list[Write] = []
        for child in observed.children.values():
            controller = self._controllers.get(child.kind)
            if controller is None or not self._marks.owns(child.metadata):
                continue
            if controller.is_retried(child, observed.now):
                self.retries.in_progress = True
            writes += controller.wake(child, observed, is_teardown=self._removing)
        return tuple(writes)


# -- writes ------------------------------------------------------------------------------------------------------------
# Performs the writes of a decision. Each passes the write guard, and is bound to the object that the step has read.

Fill = Callable[[Object], Object]
"""Adds the values to a Secret's manifest just before the write, so that no decision receives them."""


@dataclass
class WriteHooks:
    """What writes need from their step. A step that may delete a project sets `read_usage`, which takes its ID."""

    fill: Fill
    announce: Callable[[str, str], Awaitable[object]]
    note_fate: Callable[[Fate], None]
    read_usage: Callable[[str], Awaitable[ServiceQuotas]] | None = None


_NO_VERSION = "1"
"""A resourceVersion that no child has. An apply with it creates a missing object, and conflicts with any other."""


class DecisionWriter:
    """Performs one step's writes, and records their responses in the reader's cache."""

    def __init__(self, reader: Reader, ref: OrderRef, marks: OwnershipMarks, writer: Writer, hooks: WriteHooks) -> None:
        self._reader = reader
        self._cache = reader.cache
        self._ref = ref
        self._marks = marks
        self._writer = writer
        self._hooks = hooks
        self._name_was_taken = False

    async def perform(self, writes: Iterable[Write]) -> None:
        """Performs the writes in order. Consecutive creates, applies or deletes in one API group run concurrently.

        All of those finish before the first failure is raised. Claims are sequential, because two orders that want the
        same two identities could otherwise get one each.
        """
        self._name_was_taken = False
        for (act, _), alike in groupby(writes, key=lambda write: (write.operation, write.kind.group)):
            if self._name_was_taken:
                # A create has found an existing object that the decision did not know about. Skip the remaining writes,
                # because they could refer to that object.
                return
            if act in (WriteOperation.CREATE, WriteOperation.APPLY, WriteOperation.DELETE):
                # Check the write guard once up front, or each concurrent write would read the order.
                await self._writer.check()
                await run_concurrently(*map(self._perform, alike))
            else:
                for write in alike:
                    await self._perform(write)

    async def _perform(self, write: Write) -> None:
        with error_context(write.context, write.denial_hint):
            await self._writer.check()
            live = self._cache.children.get(write.key)
            match write.operation:
                case WriteOperation.CLAIM:
                    await self._claim(write)
                case WriteOperation.READ_CLAIM:
                    await self._reader.get_claim(write.key)
                case WriteOperation.READ_BESIDE_PLANES:
                    await self._reader.get_beside_planes(write.key)
                case WriteOperation.READ_USAGE:
                    assert self._hooks.read_usage, "the step has prepared the deletion of its projects"
                    self._cache.usage[write.body["id"]] = await self._hooks.read_usage(write.body["id"])
                case WriteOperation.CREATE:
                    await self._create(write)
                # The object was only assumed to be missing, and an apply could change a foreign object of that name.
                case WriteOperation.APPLY if write.key in self._cache.assumed_missing:
                    await self._create(write)
                case WriteOperation.APPLY:
                    await self._apply(write, live)
                case WriteOperation.DELETE if live is not None:
                    await self._delete(write, live)
                case WriteOperation.UNLATCH if live is not None:
                    await self._clear_korc_error(write, live)
                case WriteOperation.PATCH if live is not None:
                    await self._patch(write, live, if_unchanged=write.if_unchanged)
                    self._log("child changed", write)
                case WriteOperation.WAKE if live is not None:
                    await self._patch(write, live, if_unchanged=False)
                    self._log("controller retry triggered", write)
                case WriteOperation.DETACH if live is not None:
                    await self._patch(write, live, if_unchanged=True)
        if write.log:
            self._log(write.log, write, logging.WARNING if write.operation is WriteOperation.DETACH else logging.INFO)
        if write.fate:
            self._hooks.note_fate(write.fate)
        if write.event:
            await self._hooks.announce(*write.event)

    async def _claim(self, write: Write) -> None:
        claimant = self._ref.workflow_id
        labels = {**self._marks.labels, **write.body["metadata"].get("labels", {})}
        holder = await claims.holder_of_legacy_claim(self._reader.management, write, claimant)
        holder = holder or await claims.claim(self._writer, write.namespace, write.name, claimant, labels)
        if holder is not None:
            self._cache.claims[write.name] = holder
        if holder == claimant:
            self._log("identity claimed", write)

    async def _create(self, write: Write) -> None:
        """Creates the object. If the name is taken, that object is read and not changed, whoever owns it."""
        writer = self._writer_for(write)
        body = self._hooks.fill(write.body)
        try:
            if write.operation is WriteOperation.APPLY:
                # Create the object with an apply, because later applies could not remove fields that a POST has set.
                created = await writer.apply(write.kind, _at_version(body, _NO_VERSION), force=False)
            else:
                created = await writer.create(write.kind, body)
        except Conflict:
            self._name_was_taken = True
            await self._reader.get(write.key)
            return
        self._reader.record_write(write.key, created)
        self._log("child created", write)

    async def _apply(self, write: Write, live: Child | None) -> None:
        body = self._hooks.fill(write.body)
        if live is not None and write.if_unchanged:
            body = _at_version(body, live.metadata.resource_version)
        uid = live.metadata.uid if live else None
        applied = await apply_onto(self._writer_for(write), write.kind, body, uid)
        self._reader.record_write(write.key, applied)
        if live is None:
            self._log("child created", write)
        elif applied["metadata"]["resourceVersion"] != live.metadata.resource_version:
            self._log("child changed", write)

    async def _delete(self, write: Write, live: Child) -> None:
        """Deletes the order's child, unless it has changed since it was read.

        A change may mean that its controller has begun to create the resource, so the step has to decide again.
        """
        meta = live.metadata
        if live.deleting or not self._marks.owns(meta):
            return
        left = await self._writer_for(write).delete(*write.key, meta.uid, meta.resource_version)
        if left is None:
            self._cache.record_deleted(write.key, meta.uid)
        else:
            self._reader.record_write(write.key, left)
        if left is None or left["metadata"].get("deletionTimestamp"):
            self._log("child deleted", write)

    async def _clear_korc_error(self, write: Write, live: Child) -> None:
        """Clears K-ORC's error in the status, then records that in an annotation. A conflict is tried again later."""
        writer = self._writer_for(write)
        meta = write.body["metadata"]
        status = {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": write.body["status"]}
        try:
            patched = await writer.patch(*write.key, status, sub="status")
        except ClusterError as error:
            if not error.transient and error.status != 404:
                raise ApplicationError(str(error), type=TRANSPORT_RETRY_FAILED, non_retryable=True) from None
            _log.info(
                "could not clear K-ORC's transport error, retrying later: %s", error, extra=self._log_fields(write)
            )
            await self._reader.get(write.key)
            return
        # A write that only sets the child's ID has no retry to record.
        if annotations := meta.get("annotations"):
            self._log("K-ORC transport error cleared", write)
            stamp = {"metadata": {"uid": live.metadata.uid, "annotations": annotations}}
            try:
                patched = await writer.patch(*write.key, stamp)
            except ClusterError as error:
                text = "could not annotate the K-ORC object after clearing its error: %s"
                _log.info(text, error, extra=self._log_fields(write))
        self._reader.record_write(write.key, patched)

    async def _patch(self, write: Write, live: Child, *, if_unchanged: bool) -> None:
        """Patches the object with this uid, if it still exists. Without `if_unchanged`, concurrent changes are kept."""
        meta = {**write.body.get("metadata", {}), "uid": live.metadata.uid}
        if if_unchanged:
            meta["resourceVersion"] = live.metadata.resource_version
        try:
            patched = await self._writer_for(write).patch(*write.key, {**write.body, "metadata": meta})
        except ClusterError as error:
            if not error.absent:
                raise
            self._cache.record_deleted(write.key, live.metadata.uid)
        else:
            self._reader.record_write(write.key, patched)

    def _writer_for(self, write: Write) -> Writer:
        return self._writer.on(self._reader.cluster_of(write.key))

    def _log(self, message: str, write: Write, level: int = logging.INFO) -> None:
        _log.log(level, message, extra=self._log_fields(write))

    def _log_fields(self, write: Write) -> dict[str, str]:
        return {"order": self._ref.workflow_id, "child": f"{write.kind} {write.namespace}/{write.name}"}


def _at_version(body: Object, version: str) -> Object:
    return {**body, "metadata": {**body["metadata"], "resourceVersion": version}}


async def apply_onto(writer: Writer, kind: Kind, body: Object, uid: str | None) -> Object:
    """Applies the manifest to the object with this uid, and raises `Conflict` if that object was replaced.

    `uid` is None if no object was found. The apply is then not forced, so it overwrites no other manager's fields.
    """
    if uid is not None:
        body = {**body, "metadata": {**body["metadata"], "uid": uid}}
    return await writer.apply(kind, body, force=uid is not None)
