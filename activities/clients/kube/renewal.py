"""Replaces a connection's transport when its login has ended or the server's certificate is no longer trusted.

The source (a kubeconfig, the pod's files, a registration) is read again. One renewal runs at a time, and every request
that failed on the previous transport waits for it. A renewal that did not help is repeated only after a pause.
"""

from __future__ import annotations

import asyncio
import enum
import logging
import time
from collections.abc import Awaitable, Callable
from contextvars import Context

from activities.clients.kube.transport import Transport

PAUSE_SECONDS = 1.0
"""Minimum interval between two renewals for one cause, unless the first has helped. A Lease outlasts several."""
PLUGIN_PAUSE_SECONDS = 10.0
"""The same, if a renewal runs a login plugin."""
_KEPT = 2
"""How many replaced transports stay open for their requests and watches."""

Renew = Callable[[], Awaitable[Transport]]
"""Reads the source again."""

_log = logging.getLogger(__name__)


class RenewalCause(enum.Enum):
    """Why a transport is replaced. The values are for the log."""

    REJECTED = "authentication failed"
    EXPIRED = "authentication has expired"
    UNTRUSTED = "the TLS handshake failed"


class TransportRenewer:
    """Holds the current transport to one API server, and replaces it by calling `renew`, if that is given."""

    def __init__(self, transport: Transport, renew: Renew | None, cluster_description: str) -> None:
        self.transport = transport
        self._renew = renew
        self._cluster_description = cluster_description
        self._previous: list[Transport] = []
        self._running: asyncio.Task[None] | None = None
        self._paused_until: dict[RenewalCause, float] = {}

    @property
    def is_running(self) -> bool:
        return self._running is not None and not self._running.done()

    async def replace(self, failed_transport: Transport, cause: RenewalCause) -> bool:
        """Returns True once a newer transport has replaced `failed_transport`, and False if that is not possible."""
        if self._renew is None:
            return False
        is_paused = time.monotonic() < self._paused_until.get(cause, 0.0)
        if failed_transport is self.transport and not self.is_running and not is_paused:
            # All requests share the renewal, so it must not inherit the trace or log context of the first one.
            self._running = asyncio.create_task(self._run(self._renew, cause), context=Context())
        if failed_transport is self.transport and self._running is not None:
            # Use `asyncio.wait`, so that a timeout of this request does not cancel the shared renewal.
            await asyncio.wait([self._running])
        return failed_transport is not self.transport

    def answered(self, transport: Transport, status: int) -> None:
        """Records a response. If it shows that the last renewal has helped, the next renewal needs no pause."""
        if transport is not self.transport:
            return
        self._paused_until.pop(RenewalCause.UNTRUSTED, None)
        if status != 401:
            self._paused_until.pop(RenewalCause.REJECTED, None)

    async def close(self) -> None:
        if self._running is not None and not self._running.done():
            self._running.cancel()
            await asyncio.wait([self._running])
        for transport in (*self._previous, self.transport):
            await transport.close()

    async def _run(self, renew: Renew, cause: RenewalCause) -> None:
        if cause is RenewalCause.REJECTED and self.transport.plugin_credentials:
            self.transport.plugin_credentials.discard()
        try:
            renewed = await renew()
        except Exception as error:
            _log.warning(
                "%s%s, and the credentials cannot be renewed: %s", cause.value, self._cluster_description, error
            )
            return
        finally:
            # Expired credentials always come from an exec plugin. Running a plugin is expensive, so
            # wait longer before the next renewal.
            runs_plugin = self.transport.has_expired
            self._paused_until[cause] = time.monotonic() + (PLUGIN_PAUSE_SECONDS if runs_plugin else PAUSE_SECONDS)
        if renewed.server != self.transport.server:
            # Keep the old transport, because a step must not read from one cluster and then write to another.
            _log.warning(
                "%s%s, and the kubeconfig now points to a different server, %s",
                cause.value,
                self._cluster_description,
                renewed.server,
            )
            return
        if renewed.has_same_settings(self.transport):
            # The settings are unchanged, so keep the old transport, whose open connections may still work.
            self.transport.plugin_credentials = renewed.plugin_credentials
            return
        self._previous.append(self.transport)
        self.transport = renewed
        if len(self._previous) > _KEPT:
            # Close the oldest transport. Any watches that still use it will reconnect.
            await self._previous.pop(0).close()
