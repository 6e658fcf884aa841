"""Restarts the runs whose workflow task keeps failing, as after a rollback to a release that cannot replay them.

A worker fails such a run only at the task's first attempt, and Temporal refuses even that for a run that has answered
an update. The task is then retried for ever, and the run ignores every signal. Temporal marks the run after five
attempts, which take about a minute. It is terminated and signalled again, which loses nothing, because all state is in
the clusters. A task that only times out gets more attempts first, because its worker may just be slow.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass

from watcher import metrics
from watcher.index.orders import OrderIndex
from watcher.queue.signals import Signaller, SignalNotAccepted
from workflows.api.kinds import CONTROL_PLANE
from workflows.lockout import contract
from workflows.reconcile.order import OrderRef
from workflows.registry import REGISTRY

SEARCH_SECONDS = 15.0
_PER_SECOND = 10
_FIRST_PAUSE = 60.0
"""The least time until an order's next restart. It doubles with each restart, because a defect would also hit that."""
_LONGEST_PAUSE = 1800.0
_FORGOTTEN_AFTER = 2 * _LONGEST_PAUSE

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class _Restart:
    at: float
    pause: float


class StuckRuns:
    """Terminates stuck runs, and calls `signal` for each. A lockout is named by its Lease, with the kind `Lockout`."""

    def __init__(self, signaller: Signaller, index: OrderIndex, signal: Callable[[OrderRef], None]) -> None:
        self._signaller = signaller
        self._index = index
        self._signal = signal
        self._restarts: dict[OrderRef, _Restart] = {}

    async def run(self) -> None:
        # Prometheus sees no increase in a series that begins at 1, so the alert would miss a kind's first restart.
        for kind in {*(workflow.kind.name for workflow in REGISTRY.workflows), CONTROL_PLANE.kind, contract.WORKFLOW}:
            metrics.RESTARTS.add(0, {"kind": kind})
        level = logging.WARNING
        while True:
            await asyncio.sleep(SEARCH_SECONDS)
            try:
                await self._search_and_restart()
            except SignalNotAccepted as error:
                _log.log(level, "cannot restart stuck workflows, retrying: %s", error)
                level = logging.DEBUG
            else:
                level = logging.WARNING

    async def _search_and_restart(self) -> None:
        """Restarts each stuck run that is due. An error for one run is raised only after the others were tried."""
        failure = None
        oldest = time.monotonic() - _FORGOTTEN_AFTER
        self._restarts = {ref: restart for ref, restart in self._restarts.items() if restart.at > oldest}
        for ref in sorted(await self._signaller.stuck_runs(), key=self._urgency):
            last = self._restarts.get(ref)
            if last is not None and time.monotonic() < last.at + last.pause:
                continue
            try:
                cause = await self._signaller.end_stuck_run(ref)
            except SignalNotAccepted as error:
                failure = SignalNotAccepted(f"{ref.workflow_id}: {error}", affects_all=error.affects_all)
                continue
            if cause:
                pause = _FIRST_PAUSE if last is None else min(_LONGEST_PAUSE, 2 * last.pause)
                self._restarts[ref] = _Restart(time.monotonic(), pause)
                _log.warning("restarting workflow %s, because %s", ref.workflow_id, cause)
                metrics.RESTARTS.add(1, {"kind": ref.kind})
                self._signal(ref)
                await asyncio.sleep(1 / _PER_SECOND)
        if failure is not None:
            raise failure

    def _urgency(self, ref: OrderRef) -> int:
        """Lockouts come first, and Ready orders last."""
        if ref.kind == contract.WORKFLOW:
            return 0
        return 2 if self._index.is_ready(ref) else 1
