"""The watcher's /healthz, /readyz and /metrics, on one port.

The active replica is ready if its streams on the management cluster are fresh and no signal is overdue. A standby is
ready if it can read the Lease. The response lists each failed check.
"""

import time
from dataclasses import dataclass

from aiohttp import web

from watcher.engine import Engine
from watcher.leader import Leader
from watcher.metrics import GaugeValues
from worker.runtime import health_server
from worker.runtime.health_server import Metrics

FRESH_SECONDS = 90.0
QUEUE_SECONDS = 60.0


@dataclass
class Health:
    """The state of the process. `watcher.program` sets the fields as components start and stop."""

    phase: str = "starting"
    leader: Leader | None = None
    engine: Engine | None = None
    fresh_seconds: float = FRESH_SECONDS
    queue_seconds: float = QUEUE_SECONDS

    @property
    def role(self) -> str:
        if self.engine:
            return "active"
        return "standby" if self.leader else self.phase

    def why_not_ready(self) -> list[str]:
        """Returns a sentence for each failed check, and none if the watcher is ready."""
        if self.engine is None:
            if self.leader is None:
                return [self.phase]
            age = time.monotonic() - self.leader.read_at
            return [f"the leader election Lease was last seen {age:.0f} s ago"] if age > self.queue_seconds else []
        why = self.engine.describe_stale_streams(self.fresh_seconds)
        if (oldest := self.engine.queue.oldest) > self.queue_seconds:
            why.append(f"a signal has been pending for {oldest:.0f} s: Temporal has not accepted it")
        return why

    def silent_clusters(self) -> list[str]:
        return self.engine.silent_clusters(self.fresh_seconds) if self.engine else []

    def snapshot(self) -> GaugeValues:
        return self.engine.snapshot() if self.engine else GaugeValues()


async def serve(bind: tuple[str | None, int], health: Health, metrics: Metrics) -> web.AppRunner:
    """Starts serving /healthz, /readyz and /metrics. Raises OSError if the address cannot be bound."""

    async def readyz(_: web.Request) -> web.Response:
        why = health.why_not_ready()
        snapshot = health.engine.status() if health.engine else GaugeValues()
        clusters = {name: "listening" if ok else "unusable registration" for name, ok in snapshot.clusters.items()}
        clusters |= {name: f"registered twice: served as {served}" for name, served in snapshot.duplicate_orders}
        body = {
            "ready": not why,
            "why": why,
            "role": health.role,
            "pending_rings": snapshot.pending,
            "oldest_pending_ring_seconds": round(snapshot.oldest_pending, 1),
            "clusters": clusters,
        }
        return web.json_response(body, status=503 if why else 200)

    return await health_server.serve(bind, readyz, metrics)
