"""A command's connections to the clusters and to Temporal."""

import asyncio
import dataclasses
import getpass
import logging
import os
import pkgutil
import socket
import sys
import traceback
from contextlib import AsyncExitStack
from functools import cached_property
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

from activities.api.kubernetes.kinds import Kind
from activities.clients.errors import ClusterError, Overloaded
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from worker.cli import arguments
from worker.cli.cluster import kubeconfig as kubeconfigs
from worker.cli.output.errors import CommandError
from worker.runtime.start import importing
from worker.settings import WorkerSettings, load

if TYPE_CHECKING:
    from temporalio.client import Client

    from activities.api.orders.declaration import DeclaredKinds, OrderKind

_log = logging.getLogger(__name__)


# -- errors ------------------------------------------------------------------------------------------------------------
# Words the failures that affect every request to an API server, with their cause and the next step.

_OVERLOADED = (429, 502, 503, 504)


def describe(error: ClusterError) -> str:
    """Returns the message for the user. An error that concerns only one request keeps its own text."""
    target = error.context.partition(" on cluster ")[2]
    server = f"the API server of cluster {target}" if target else "the API server"
    source = "the Secret that registers the cluster" if target else "your kubeconfig context"
    check_address = f"Check your network, and the server address in {source}"

    if error.status == 401:
        fix = "Renew them" if target else "Log in again, or renew them"
        return f"{server} rejected the credentials (401), which are expired or invalid. {fix} in {source}"
    if error.reason in ("ClientConnectorCertificateError", "ClientConnectorSSLError"):
        return (
            f"cannot establish TLS with {server} at {error.message}. Check the server address and the certificates in"
            f" {source}"
        )
    if error.reason.startswith(("ClientConnector", "ConnectionTimeout", "ClientProxy", "ClientHttpProxy")):
        return f"cannot connect to {server} at {error.message}. {check_address}"
    # The remaining messages name the request, because the server may have acted on it.
    if error.reason == "Unreadable" and error.status not in _OVERLOADED:
        return f"{error}. {check_address}"
    if error.status == 0:
        return f"no response while {error.context}: {error.message}. {check_address}"
    if isinstance(error, Overloaded) and error.kind_fault:
        return str(error)
    if error.status in _OVERLOADED:
        return f"{error}. The API server is overloaded or unavailable, so try again later"
    return str(error)


# -- clients -----------------------------------------------------------------------------------------------------------
# A command's connections: to clusters by the user's kubeconfig, to Temporal by the worker's settings.
#
# Connections are lazy, so a command depends only on the systems that it uses. So are the imports of Temporal's client
# and of the kinds' declarations, which take longer than the whole of `list`.


def describe_error(error: Exception) -> str:
    """Returns a message for any error, also an unexpected one.

    A target cluster's registration can point to any server, so parsing its responses can raise any exception.

    The text of an unexpected error is left out, because it may quote a credential.
    """
    if isinstance(error, ClusterError):
        return describe(error)
    if isinstance(error, BadKubeconfig | UnregisteredCluster | CommandError) or is_temporal_error(error):
        return str(error)
    _log.debug("%s", "".join(traceback.format_tb(error.__traceback__)))
    return f"unexpected data ({type(error).__name__}); check the server's address, or set C5C3_LOG_LEVEL=debug"


def is_temporal_error(error: Exception) -> bool:
    if "temporalio" not in sys.modules:
        return False
    from temporalio.service import RPCError

    from activities.clients.encryption import CannotOpen
    from worker.runtime.temporal import TemporalUnusable

    return isinstance(error, TemporalUnusable | RPCError | CannotOpen)


def is_forbidden(error: Exception) -> bool:
    return isinstance(error, ClusterError) and error.status == 403


class CommandLineSettings(WorkerSettings):
    """Accepts all worker settings, so that the command line runs in the worker's pod."""


def settings(**flags: str | None) -> CommandLineSettings:
    """Loads the settings from the environment. A flag that is not None overrides its setting. Raises BadSettings."""
    return load(CommandLineSettings, **{name: value for name, value in flags.items() if value is not None})


class CliClients:
    """Connections that are opened on first use and closed on exit.

    registry  None for the product's own kinds
    ui        the URL of the Temporal UI, or empty
    """

    def __init__(
        self,
        registry: DeclaredKinds | None,
        settings: CommandLineSettings,
        kubeconfig: Path | None,
        context: str | None,
        ui: str = "",
    ) -> None:
        self._given_registry = registry
        self.settings = settings
        self.ui = ui.rstrip("/")
        self._kubeconfig = kubeconfig
        self._context = context
        self._clusters: Clusters | None = None
        self._client: Client | None = None
        self._lock = asyncio.Lock()
        self._closers = AsyncExitStack()

    @property
    def cluster_options(self) -> tuple[Path | None, str | None]:
        """The values of --kubeconfig and --context, as the user gave them."""
        return self._kubeconfig, self._context

    @property
    def context_namespace(self) -> str:
        """The namespace of the kubeconfig's context. Empty if it has none."""
        return kubeconfigs.namespace(self._kubeconfig, self._context)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: type[BaseException] | BaseException | TracebackType | None) -> None:
        await self._closers.aclose()

    @cached_property
    def kinds(self) -> dict[str, Kind]:
        """The resources of the kinds of order, by name. Unlike `registry`, this imports no declaration."""
        if self._given_registry is not None:
            return self._given_registry.resources
        return {kind.kind: kind for kind in arguments.KINDS}

    @cached_property
    def registry(self) -> DeclaredKinds:
        if self._given_registry is not None:
            return self._given_registry
        with importing():
            from activities.kinds.registry import ALL_KINDS
        return ALL_KINDS

    def declaration(self, kind: str) -> OrderKind:
        """Returns the same as `registry[kind]`, without importing the other kinds."""
        if self._given_registry is not None:
            return self._given_registry[kind]
        with importing():
            declared: OrderKind = pkgutil.resolve_name(f"activities.kinds.{kind.lower()}.kind:KIND")
        return declared

    async def clusters(self) -> Clusters:
        """Returns the management cluster and its registrations. Raises BadKubeconfig."""
        async with self._lock:
            if self._clusters is None:
                management = await kubeconfigs.connect(self._kubeconfig, self._context)
                self._clusters = Clusters(management, self.settings.clusters_namespace)
                self._closers.push_async_callback(self._clusters.close)
            return self._clusters

    @property
    def names_temporal(self) -> bool:
        """True if the user has given Temporal's address. A server at the default address may be anybody's."""
        return "temporal_address" in self.settings.model_fields_set

    async def temporal(self) -> Client:
        """Returns Temporal's client. Raises TemporalUnusable if it does not answer or lacks the namespace."""
        from temporalio.contrib.pydantic import pydantic_data_converter

        from activities.clients.encryption import Keyless
        from worker.runtime import temporal

        async with self._lock:
            if self._client is None:
                identity = f"c5c3-orders@{socket.gethostname()}:{_local_user_name()}"
                keyless = dataclasses.replace(pydantic_data_converter, payload_codec=Keyless())
                converter = None if self.settings.payload_keys_dir else keyless
                self._client = await temporal.connect(self.settings, identity=identity, wait=False, converter=converter)
            return self._client

    async def reaches_temporal(self) -> bool:
        """True if the user has given Temporal's address, and that server responds."""
        if not self.names_temporal:
            return False
        from worker.runtime.temporal import TemporalUnusable

        try:
            await self.temporal()
        except TemporalUnusable:
            return False
        return True

    def link(self, workflow_id: str, run_id: str) -> str:
        """Returns the URL of the run's timeline in the Temporal UI. Empty if no UI is configured."""
        if not self.ui:
            return ""
        escaped = workflow_id.replace("/", "%2F").replace(":", "%3A").replace("@", "%40")
        return f"{self.ui}/namespaces/{self.settings.temporal_namespace}/workflows/{escaped}/{run_id}/timeline"


def _local_user_name() -> str:
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return str(os.getuid())
