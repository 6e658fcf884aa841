"""The functions of the commands. Each prints its result and returns the exit code, or raises an error."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from temporalio.service import RPCError

from worker.cli import credentials, orders, show
from worker.cli.act import pause, resync, rotate
from worker.cli.arguments import MANAGEMENT
from worker.cli.errors import NotDone
from worker.cli.explain import report
from worker.cli.listing import listing
from worker.cli.reach import Reach, cause, settings
from worker.cli.revoke import revoke
from worker.cli.waiting import wait
from worker.runtime.start import allow_deep_objects
from worker.settings import BadSettings
from workflows.api.kinds import MARIADB_DATABASE
from workflows.declaration.kind import Registry
from workflows.reconcile.order import OrderRef
from workflows.registry import with_planes

_SETTINGS = ("temporal_address", "temporal_namespace", "task_queue", "operator_namespace")
"""Options that override the setting of the same name."""
_COMPLETION_SECONDS = 3


def run(name: str, registry: Registry | None, given: dict[str, Any]) -> Any:
    """Runs a command with its parsed parameters. Raises NotDone for any failure."""
    try:
        loaded = settings(**{each: given.pop(each, None) for each in _SETTINGS})
    except BadSettings as error:
        raise NotDone(str(error), 2) from None
    logging.basicConfig(level=logging.ERROR, format="%(message)s")
    allow_deep_objects()
    logging.getLogger("worker.cli").setLevel(loaded.log_level.upper())
    ui = given.pop("temporal_ui", None) or ""
    reach = Reach(
        registry or with_planes(loaded.plane_namespaces), loaded, given.pop("kubeconfig"), given.pop("context"), ui
    )
    if order := given.pop("order", None):
        given["ref"] = OrderRef(**order._asdict())

    async def connected() -> object:
        async with reach:
            return await _FUNCTIONS[name](reach, **given)

    try:
        return asyncio.run(connected())
    except (NotDone, BrokenPipeError):
        raise
    except RPCError as error:
        raise NotDone(f"Temporal at {loaded.temporal_address}: {error.message}") from None
    except Exception as error:
        raise NotDone(cause(error)) from None


async def _names(reach: Reach, *, kind: str, namespace: str, cluster: str | None) -> list[str]:
    """The names for tab completion."""
    async with asyncio.timeout(_COMPLETION_SECONDS):
        clusters = await reach.clusters()
        found = await orders.listed(clusters, [reach.registry[kind]], namespace or None, cluster or MANAGEMENT)
    return [each.name if namespace else each.ref.key for each in found.orders]


async def _explain(reach: Reach, *, ref: OrderRef, output: str) -> int:
    found = await report.explained(reach, ref)
    show.data(found, output) if output in show.DATA else report.shown(show.console(), found)
    return 0 if found.order and not found.failed else 1


async def _resync(reach: Reach, *, ref: OrderRef, timeout: float, no_wait: bool, output: str) -> int:
    found = await resync.resynced(reach, ref, None if no_wait else timeout)
    show.data(found, output) if output in show.DATA else resync.shown(show.console(), found)
    return found.exit_code


async def _rotate(reach: Reach, *, ref: OrderRef, timeout: float, now: bool, output: str) -> int:
    if reach.registry[ref.kind].credential is None:
        others = ", ".join(kind.name for kind in reach.registry if kind.credential)
        raise NotDone(f"a {ref.kind} has no credential to rotate. These kinds have one: {others}", 2)
    found = await rotate.rotated(reach, ref, timeout, now=now)
    show.data(found, output) if output in show.DATA else rotate.shown(found)
    return rotate.exit_code(found)


async def _refresh(reach: Reach, *, ref: OrderRef, timeout: float, output: str) -> int:
    if ref.kind != MARIADB_DATABASE.kind:
        raise NotDone("refresh is for a MariaDBDatabase. `c5c3-orders rotate` replaces other credentials", 2)
    return await _rotate(reach, ref=ref, timeout=timeout, now=False, output=output)


async def _pause(reach: Reach, *, ref: OrderRef, paused: bool, output: str) -> int:
    found = await pause.set_paused(reach, ref, paused)
    state = ("already paused", "paused") if paused else ("was not paused", "unpaused")
    show.data(found, output) if output in show.DATA else print(f"{found.order}: {state[found.changed]}")
    return 0


async def _doctor(reach: Reach, *, service_account: str, stuck_after: float, output: str) -> int:
    from worker.cli.doctor import doctor

    found = await doctor.examined(reach, service_account, stuck_after)
    show.data(found, output) if output in show.DATA else doctor.shown(
        show.console(), found, everything=output == "wide"
    )
    return 0 if found.healthy else 1


async def _audit(reach: Reach, *, plane: str | None, os_cloud: str | None, with_resync: bool, output: str) -> int:
    from worker.cli.audit import audit

    found = await audit.audited(reach, plane, os_cloud, with_resync=with_resync)
    show.data(found, output) if output in show.DATA else audit.shown(show.console(), found)
    return 0 if found.clean else 1


_FUNCTIONS: dict[str, Callable[..., Awaitable[object]]] = {
    "list": listing.run,
    "get": listing.run,
    "names": _names,
    "explain": _explain,
    "describe": _explain,
    "wait": wait.run,
    "credentials": credentials.run,
    "resync": _resync,
    "rotate": _rotate,
    "refresh": _refresh,
    "pause": partial(_pause, paused=True),
    "unpause": partial(_pause, paused=False),
    "revoke": revoke.run,
    "doctor": _doctor,
    "audit": _audit,
}
