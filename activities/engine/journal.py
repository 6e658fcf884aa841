"""Lets a slow step continue where its previous attempt stopped.

Most steps need no journal, because they read from their children what is left to do. A statement that runs on a
database leaves no such trace, so a step with many of them would start over at every deadline and never finish.

The step wraps each operation in `once`, which returns the recorded result if an earlier attempt has run it. The results
are saved on a Lease beside the plane, but only while the step is slow, so a fast step writes nothing. Any operation may
still run twice. Operations can be nested, but must not run concurrently.

The compensations of one reconciliation share a journal without saving it. Each returns the results to the workflow,
which passes them to the next.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, TypeVar, cast

from activities.api.kinds import LEASE
from activities.api.times import parse_rfc3339, rfc3339
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.engine.guard import WriteGuard
from activities.engine.writer import Writer

_log = logging.getLogger(__name__)

_PURPOSE = "c5c3.io/journal-of"
_RESULTS = "c5c3.io/journal"
_SAVED_AT = "c5c3.io/journal-saved-at"
_WAITS_UNTIL = "c5c3.io/waits-until"

_UNSAVED_SECONDS = 4.0
"""Results are saved after this much work, and after each operation once the step's deadline is this close."""
_VALID = timedelta(hours=1)
"""Older results are ignored, because a system may have been restored since. The longest pause of a retry is shorter."""

Result = TypeVar("Result")


class Journal:
    """The results of the operations that a step has finished. They must be JSON values, and never secret.

    lease    the manifest of the Lease
    purpose  identifies the work, such as one deletion. Results that were saved for other work are ignored
    """

    def __init__(self, writer: Writer, guard: WriteGuard, lease: Object, purpose: str) -> None:
        self._writer = writer
        self._guard = guard
        self._lease = lease
        self._place: tuple[str, str] = lease["metadata"]["namespace"], lease["metadata"]["name"]
        self._purpose = purpose
        self._uid = ""
        self._results: dict[str, Any] = {}
        self._saved_results: dict[str, Any] = {}
        self._waits_until: datetime | None = None
        self._scope = ""
        self._synced = time.monotonic()

    @property
    def results(self) -> dict[str, Any]:
        return dict(self._results)

    async def load(self, unsaved: Mapping[str, Any]) -> None:
        """Reads the saved results, and adds those that an earlier compensation has passed on."""
        await self._read()
        self._results |= unsaved

    async def _read(self) -> None:
        live = await self._writer.cluster.get(LEASE, *self._place)
        if live is None:
            return
        self._uid = live["metadata"]["uid"]
        annotations = live["metadata"].get("annotations") or {}
        saved_at = parse_rfc3339(annotations.get(_SAVED_AT, ""))
        if annotations.get(_PURPOSE) != self._purpose or saved_at is None or datetime.now(UTC) - saved_at > _VALID:
            await self.discard()
            return
        try:
            self._results = dict(json.loads(annotations.get(_RESULTS, "")))
        except (ValueError, TypeError):
            # The annotation is invalid, as after a manual edit. Start over, because repeating
            # operations is always safe.
            self._results = {}
        self._saved_results = dict(self._results)
        self._waits_until = parse_rfc3339(annotations.get(_WAITS_UNTIL, ""))

    async def once(self, name: str, operation: Callable[[], Awaitable[Result]]) -> Result:
        """Runs the operation, unless an attempt has finished it. Its result replaces those of the operations in it."""
        key = self._scope + name
        if key in self._results:
            return cast(Result, self._results[key])
        await self._guard.check()
        outer_scope = self._scope
        self._scope = f"{key}/"
        try:
            result = await operation()
        finally:
            self._scope = outer_scope
        self._results = {other: value for other, value in self._results.items() if not other.startswith(f"{key}/")}
        self._results[key] = result
        if time.monotonic() - self._synced > _UNSAVED_SECONDS or self._guard.seconds_left < _UNSAVED_SECONDS:
            await self._save({})
        return result

    async def repeat(self, name: str) -> None:
        """Makes the next attempt run this outermost operation again."""
        self._results.pop(name, None)
        if name in self._saved_results:
            await self._save({})

    async def end_of_wait(self, max_wait: timedelta) -> datetime | None:
        """Returns when the work's wait ends. The first call starts the wait. None if its start cannot be saved."""
        if self._waits_until is None:
            end = rfc3339(datetime.now(UTC) + max_wait)
            if await self._save({_WAITS_UNTIL: end}):
                self._waits_until = parse_rfc3339(end)
        return self._waits_until

    async def discard(self) -> None:
        """Forgets all results, and deletes the Lease.

        It does not check the write guard, because a late deletion of this Lease can only cause repeated work.
        """
        if self._uid:
            await self._writer.unguarded.delete(LEASE, *self._place, self._uid)
        self._uid = ""
        self._results = {}
        self._saved_results = {}
        self._waits_until = None

    async def _save(self, annotations: dict[str, str]) -> bool:
        """Returns False if the API server rejects the write. That must not stop the work, which may be a revocation."""
        annotations = {
            **annotations,
            _PURPOSE: self._purpose,
            _RESULTS: json.dumps(self._results),
            _SAVED_AT: rfc3339(datetime.now(UTC)),
        }
        # Check outside the `try`, because a failure to read the order is not a rejected write.
        await self._guard.check()
        try:
            if self._uid:
                await self._writer.patch(LEASE, *self._place, {"metadata": {"annotations": annotations}})
            else:
                meta = {**self._lease["metadata"], "annotations": annotations}
                self._uid = (await self._writer.create(LEASE, {**self._lease, "metadata": meta}))["metadata"]["uid"]
        except ClusterError as error:
            _log.warning("the step's progress could not be saved, so a retry would start over: %s", error)
            return False
        finally:
            self._synced = time.monotonic()
        self._saved_results = dict(self._results)
        return True
