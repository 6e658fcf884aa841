"""`run`: checks the cluster, takes the Lease, starts Temporal, and then runs worker and watcher.

Worker, watcher and the Lease's renewal share one event loop, so the worker cannot outlive the Lease, even if the
process is killed or suspended. A requested stop lets running steps finish and then releases the Lease. A failure ends
the process at once and keeps the Lease, so that a standby does not start while requests are under way.
"""

import asyncio
import dataclasses
import logging
import signal
import sys
from collections.abc import Awaitable, Coroutine
from typing import Any, NoReturn

import uvloop
from temporalio.service import RPCError

from activities.api.orders.declaration import DeclaredKinds
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import BadKubeconfig, Clusters
from activities.kinds.registry import served_kinds
from watcher import checks as watcher_checks
from watcher import metrics
from watcher import program as watcher
from watcher.health import Health
from watcher.queue.signals import TemporalSignaller
from watcher.standalone import checks, lease
from watcher.standalone.checks import OtherInstallations, check_prepared
from watcher.standalone.lease import SoleLeader
from watcher.standalone.server import (
    HOST,
    TemporalServer,
    choose_port,
    find_program,
    shorten_retention,
    wait_until_unresponsive,
)
from watcher.standalone.settings import HTTP_PORT, RunOptions, RunSettings
from worker import checks as worker_checks
from worker import health
from worker import program as worker
from worker.cli.cluster import kubeconfig
from worker.runtime import release, start, temporal
from worker.runtime.installation import RUN, Installation
from worker.runtime.startup import CannotStart, StopRequested, in_pod, on_stop_signal, run_or_cancel_on_stop
from worker.runtime.telemetry import providers
from workflows.registry import with_workflows

_log = logging.getLogger("run")

_EXPECTED = (CannotStart, BadKubeconfig, ClusterError, temporal.TemporalUnusable, RPCError)


def run(settings: RunSettings, options: RunOptions) -> NoReturn:
    """Runs Temporal, worker and watcher until a stop is requested or one of them ends. Then exits the process."""
    watcher.raise_file_limit()
    telemetry = providers.start(settings, "c5c3-run", programs=("worker", "watcher"))
    if sys.stderr.isatty():
        providers.log_as_text()
    if options.ignored:
        _log.warning(
            "ignoring %s: `c5c3-orders run` uses a built-in Temporal server and always uses leader election",
            ", ".join(options.ignored),
        )
    uvloop.run(_StandaloneProcess(settings, options, telemetry).until_exit())
    raise AssertionError("until_exit ends the process")


class _StandaloneProcess:
    def __init__(self, settings: RunSettings, options: RunOptions, telemetry: providers.Telemetry) -> None:
        self._settings = settings
        self._options = options
        self._telemetry = telemetry
        self._identity = lease.new_identity(lease.claim_uid())
        self._stop = asyncio.Event()
        self._worker_readiness = worker.Readiness()
        self._watcher_health = Health()
        self._step = ""
        self._server: TemporalServer | None = None
        self._leader: SoleLeader | None = None
        self._parts: list[asyncio.Task[None]] = []

    async def until_exit(self) -> None:
        on_stop_signal(self._request_stop)
        # Stop on SIGHUP too, unless the process was started with that signal ignored, as under nohup.
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
            asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._request_stop)
        code = 0
        try:
            clusters = await run_or_cancel_on_stop(self._stop, self._start())
        except StopRequested:
            _log.info("stop requested during startup")
        except Exception as error:
            _log_failure(error)
            code = 1
        else:
            await self._run_worker(clusters)
        await self._release()
        await asyncio.to_thread(self._telemetry.shutdown)
        start.exit_process(code)

    async def _start(self) -> Clusters:
        """Starts everything but the worker, and returns the worker's clients."""
        settings = self._settings
        self._server = TemporalServer(find_program())
        await self._serve_http()

        self._report_step("checking the cluster")
        # Each component has its own client, so that a Retry-After for one does not stop the others. Create all clients
        # now, because the kubeconfig's current context may change while this process waits for the Lease.
        for_worker, for_watcher, for_lease = [await self._connect() for _ in range(3)]
        _log.info("using the cluster at %s", for_worker.connection.transport.server)
        cluster_options = kubeconfig.options(self._options.kubeconfig or settings.kubeconfig, self._options.context)
        await check_prepared(for_worker, settings, self._registry(planes=True), cluster_options)
        for warning in await checks.warnings(for_worker, settings):
            _log.warning("%s", warning)
        await watcher_checks.check_cluster(for_watcher, settings, self._registry(planes=bool(settings.serve_planes)))
        await worker_checks.check_cluster(for_worker, settings, self._registry(planes=True))

        leader = await self._take_lease(for_lease)
        # Repeat the check, because CobaltCore may have started while this process waited for the Lease.
        if leader.has_waited:
            await worker_checks.check_cluster(for_worker, settings, self._registry(planes=True))

        self._report_step("starting Temporal")
        await self._server.start(self._options, settings.temporal_namespace)
        self._start_part(self._server.wait_for_exit())
        settings = settings.model_copy(update={"temporal_address": self._server.address})
        self._settings = settings
        client = await temporal.connect(settings, identity=self._identity, runtime=self._telemetry.runtime, wait=False)
        self._start_part(wait_until_unresponsive(client))
        await temporal.check_search_attributes(client)
        namespace_id = await shorten_retention(client)
        leader.installation = dataclasses.replace(
            leader.installation, temporal_address=self._server.address, temporal_namespace_id=namespace_id
        )

        signaller = TemporalSignaller(client, settings.task_queue)
        registry = self._registry(planes=bool(settings.serve_planes))
        self._start_part(self._run_watcher(for_watcher, signaller, registry, namespace_id))
        if self._server.ui:
            _log.info("Temporal is at %s, and its UI at %s", self._server.address, self._server.ui)
        else:
            _log.info("Temporal is at %s, and its UI is disabled", self._server.address)
        return Clusters(for_worker, settings.clusters_namespace)

    async def _take_lease(self, cluster: Cluster) -> SoleLeader:
        namespace = self._settings.operator_namespace
        take_over = self._options.take_over
        others = OtherInstallations(cluster, namespace)
        await others.check(take_over=take_over)
        installation = Installation(
            RUN,
            temporal_namespace=self._settings.temporal_namespace,
            login="" if in_pod() else "kubeconfig",
            operator_version=release.version(),
            served_planes=self._settings.serve_planes or "",
        )
        self._leader = leader = SoleLeader(cluster, namespace, self._identity, installation, take_over=take_over)
        leader.silent_clusters = self._watcher_health.silent_clusters
        await leader.acquire(self._report_step)
        self._start_part(leader.keep())
        self._start_part(others.started())
        if seconds := leader.seconds_until_alone():
            self._report_step(f"waiting {seconds:.0f} s for the previous installation's activities to finish")
            await asyncio.sleep(seconds)
        return leader

    async def _run_watcher(
        self, cluster: Cluster, signaller: TemporalSignaller, registry: DeclaredKinds, temporal_id: str
    ) -> str:
        await watcher.lead(cluster, signaller, self._settings, registry, self._watcher_health, temporal_id)
        return "the watcher exited"

    async def _run_worker(self, clusters: Clusters) -> None:
        """Runs the worker until a requested stop."""
        try:
            registry = with_workflows(self._registry(planes=True))
            await worker.serve(self._settings, registry, self._telemetry, clusters, self._worker_readiness, self._stop)
        except StopRequested:
            _log.info("stop requested during startup")
        except Exception as error:
            _log_failure(error)
            self._fail()

    async def _release(self) -> None:
        """Stops watcher and Temporal, and releases the Lease. Call it only when the worker is not running."""
        for part in self._parts:
            part.cancel()
        if self._parts:
            await asyncio.wait(self._parts, timeout=3)
        if self._server:
            self._server.kill()
        if self._leader:
            await self._leader.release()

    def _start_part(self, part: Coroutine[Any, Any, str]) -> None:
        """Runs a coroutine, such as the watcher, in the background. If it ends, the process exits with 1.

        The coroutine returns why it has ended, as text for the log.
        """

        async def followed(exit_reason: Awaitable[str]) -> None:
            try:
                _log.critical(
                    "%s; shutting down. Orders are not reconciled until `c5c3-orders run` is restarted",
                    await exit_reason,
                )
            except Exception as error:
                _log_failure(error)
            self._fail()

        self._parts.append(asyncio.create_task(followed(part)))

    def _fail(self) -> NoReturn:
        if self._server:
            self._server.kill()
        start.exit_process(1)

    def _request_stop(self) -> None:
        if self._stop.is_set():
            _log.critical("second stop request: exiting immediately; unfinished steps are retried at the next start")
            self._fail()
        self._stop.set()

    def _report_step(self, step: str) -> None:
        if step != self._step:
            _log.info("%s", step)
        self._step = step
        self._worker_readiness.set_step(step)

    async def _serve_http(self) -> None:
        async def why_not_ready() -> str:
            return await self._worker_readiness() or "; ".join(self._watcher_health.why_not_ready())

        metrics.expose(self._watcher_health.snapshot)
        bind = self._settings.http_bind
        if "http_address" not in self._settings.model_fields_set:
            bind = (HOST, choose_port(None, HTTP_PORT, "C5C3_HTTP_ADDRESS"))
        try:
            await health.serve(bind, why_not_ready, self._telemetry.prometheus_text, self._worker_readiness)
        except OSError as error:
            raise CannotStart(f"cannot listen on port {bind[1]} ({error}): set C5C3_HTTP_ADDRESS") from None

    async def _connect(self) -> Cluster:
        file = self._options.kubeconfig or self._settings.kubeconfig
        return await kubeconfig.connect(file, self._options.context, person=False)

    def _registry(self, *, planes: bool) -> DeclaredKinds:
        """Returns the kinds to serve. ControlPlane is among them if `planes` is True.

        The worker always passes True, so that it can end the run of a plane that is no longer served.
        """
        namespaces = self._settings.plane_namespaces if planes else None
        return served_kinds(namespaces, rotations=self._settings.serves_rotations)


def _log_failure(error: Exception) -> None:
    if isinstance(error, _EXPECTED):
        _log.critical("%s", error)
    else:
        _log.critical("a component failed; this is a bug", exc_info=error)
