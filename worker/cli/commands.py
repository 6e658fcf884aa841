"""Runs a command's function, which prints its result and returns the exit code, or raises an error.

Only the module of that function is imported, so only a command that connects to Temporal loads its SDK.
"""

import asyncio
import logging
import pkgutil
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from activities.api.orders.identity import OrderRef
from worker.cli.cluster.clients import CliClients, CommandLineSettings, describe_error, is_temporal_error, settings
from worker.cli.output.errors import CommandError
from worker.runtime.start import importing
from worker.settings import BadSettings

if TYPE_CHECKING:
    from activities.api.orders.declaration import DeclaredKinds


_FUNCTIONS = {
    "list": "listing.listing:run",
    "get": "listing.listing:run",
    "names": "cluster.orders:names",
    "explain": "explain.printing:run",
    "describe": "explain.printing:run",
    "wait": "waiting.wait:run",
    "credentials": "credentials:run",
    "resync": "act.resync:run",
    "rotate": "act.rotate:run",
    "refresh": "act.rotate:refresh",
    "pause": "act.pause:pause",
    "unpause": "act.pause:unpause",
    "revoke": "revoke.revoke:run",
    "offboard": "offboard.offboard:run",
    "report": "report.printing:run",
    "hand-over": "act.handover:run",
    "doctor": "doctor.doctor:run",
    "selftest": "selftest.selftest:run",
    "audit": "audit.audit:run",
    "after-restore": "restore.restore:run",
}
"""Each command's module in this package, and its function. `names` serves tab completion."""
_SETTINGS = ("temporal_address", "temporal_namespace", "task_queue", "operator_namespace")
"""Options that override the setting of the same name."""


def run(name: str, registry: DeclaredKinds | None, params: dict[str, Any]) -> Any:
    """Runs a command with its parsed parameters. Raises CommandError for any failure."""
    loaded = checked_settings(**{option: params.pop(option, None) for option in _SETTINGS})
    logging.basicConfig(level=logging.ERROR, format="%(message)s")
    logging.getLogger("worker.cli").setLevel(loaded.log_level.upper())
    with importing():
        function = pkgutil.resolve_name(f"worker.cli.{_FUNCTIONS[name]}")

    ui = params.pop("temporal_ui", None) or ""
    kubeconfig, context = params.pop("kubeconfig"), params.pop("context")
    clients = CliClients(registry, loaded, kubeconfig, context, ui)
    if order := params.pop("order", None):
        params["ref"] = OrderRef(**order._asdict())

    return run_connected(clients, lambda: function(clients, **params))


def checked_settings(**flags: str | None) -> CommandLineSettings:
    """Loads the settings. Raises CommandError with the exit code of a usage error if one is invalid."""
    try:
        return settings(**flags)
    except BadSettings as error:
        raise CommandError(str(error), 2) from None


def run_connected[T](clients: CliClients, work: Callable[[], Awaitable[T]]) -> T:
    """Runs `work`, and then closes the connections. Raises CommandError for any failure."""

    async def connected() -> T:
        async with clients:
            return await work()

    try:
        return asyncio.run(connected())
    except CommandError, BrokenPipeError:
        raise
    except Exception as error:
        if is_temporal_error(error):
            from temporalio.service import RPCError

            if isinstance(error, RPCError):
                raise CommandError(f"Temporal at {clients.settings.temporal_address}: {error.message}") from None
        raise CommandError(describe_error(error)) from None
