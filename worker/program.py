"""The worker: runs the startup checks, then serves orders until it is stopped.

/healthz responds from the start, and the most basic problem is reported first. SIGTERM lets running steps finish.
"""

import asyncio
import gc
import logging
import os
import socket
import threading
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from typing import Any

import uvloop
from temporalio.client import Client
from temporalio.service import RPCError
from temporalio.worker import Worker

from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig, Clusters, connect_management
from activities.clients.openbao.sessions import OpenBao
from activities.engine.context import StepOptions
from activities.engine.steps import Registry
from worker import assembly, health, versions
from worker.checks import check_cluster, wait_for_standalone_handover
from worker.runtime import temporal
from worker.runtime.startup import CannotStart, StopRequested, on_stop_signal, run_or_cancel_on_stop
from worker.runtime.telemetry import providers as telemetry
from worker.settings import WorkerSettings
from workflows.lockout.workflow import LockoutRun

_log = logging.getLogger("worker")

_AFTER_GRACE_SECONDS = 10
"""Time after the grace period for cancelling steps and disconnecting from Temporal."""


def run(settings: WorkerSettings, registry: Registry) -> int:
    """Runs the worker and returns the exit code."""
    return uvloop.run(_run(settings, registry))


async def _run(settings: WorkerSettings, registry: Registry) -> int:
    providers = telemetry.start(settings, "c5c3-worker")
    stop = asyncio.Event()
    on_stop_signal(stop.set)
    try:
        await _serve(settings, registry, providers, stop)
    except StopRequested:
        _log.info("stop requested during startup")
    except (CannotStart, BadKubeconfig, ClusterError, temporal.TemporalUnusable) as error:
        _log.critical("%s", error)
        return 1
    except RPCError as error:
        _log.critical("Temporal at %s stopped responding: %s", settings.temporal_address, error.message)
        return 1
    except Exception:
        _log.critical("the worker failed", exc_info=True)
        return 1
    finally:
        await asyncio.to_thread(providers.shutdown)
    return 0


async def _serve(
    settings: WorkerSettings, registry: Registry, providers: telemetry.Telemetry, stop: asyncio.Event
) -> None:
    readiness = Readiness()
    async with AsyncExitStack() as stack:
        try:
            runner = await health.serve(settings.http_bind, readiness, providers.prometheus_text)
        except OSError as error:
            raise CannotStart(f"cannot listen on {settings.http_address} ({error}): set C5C3_HTTP_ADDRESS") from None
        stack.push_async_callback(runner.cleanup)

        readiness.set_step("checking the management cluster")
        clusters = Clusters(await connect_management(settings.kubeconfig), settings.clusters_namespace)
        stack.push_async_callback(clusters.close)
        await run_or_cancel_on_stop(stop, check_cluster(clusters.management, settings, registry))

        await run_or_cancel_on_stop(
            stop, wait_for_standalone_handover(clusters.management, settings, readiness.set_step)
        )
        await serve(settings, registry, providers, clusters, readiness, stop)


async def serve(
    settings: WorkerSettings,
    registry: Registry,
    providers: telemetry.Telemetry,
    clusters: Clusters,
    readiness: Readiness,
    stop: asyncio.Event,
) -> None:
    """Connects to Temporal and serves orders until `stop` is set.

    Raises `StopRequested` if that happens during startup.
    """
    identity = f"worker@{socket.gethostname()}:{os.getpid()}"
    async with AsyncExitStack() as stack:
        readiness.set_step(f"waiting for Temporal at {settings.temporal_address}")
        client = await run_or_cancel_on_stop(
            stop, temporal.connect(settings, identity=identity, runtime=providers.runtime)
        )
        await run_or_cancel_on_stop(stop, temporal.check_search_attributes(client))

        openbao = OpenBao(settings.service_account_token_file)
        options = _step_options(settings)
        activities = assembly.build_activities(clusters, openbao, registry, options=options)
        worker = assembly.build(client, settings, [*registry.workflows, LockoutRun], activities)
        polling = health.PollerCheck(worker, identity)

        async def why_not_ready() -> str:
            return await clusters.management.why_unusable() or await polling.why_not_ready()

        readiness.set_check(why_not_ready)
        # Exempt the objects loaded so far from garbage collection. They are permanent, and scanning them would delay
        # every step.
        gc.collect()
        gc.freeze()
        for work in _background_work(settings, client, worker):
            await stack.enter_async_context(temporal.run_in_background(work))
        _log.info("serving orders from task queue %s as %s", settings.task_queue, identity)
        await _until_stopped(worker, stop, settings.graceful_shutdown_seconds)


def _background_work(settings: WorkerSettings, client: Client, worker: Worker) -> list[Coroutine[Any, Any, None]]:
    """Returns the coroutines that run alongside the worker."""

    def use(renewed: Client) -> None:
        worker.client = renewed

    work = [temporal.follow_credentials(settings, client, use)]
    if settings.deployment_name and settings.build_id:
        work.append(versions.log_routing_changes(lambda: worker.client, settings.deployment_name, settings.build_id))
    return work


async def _until_stopped(worker: Worker, stop: asyncio.Event, grace: int) -> None:
    """Runs the worker until it fails or `stop` is set. Running steps then get `grace` seconds to finish."""
    running = asyncio.create_task(worker.run())
    stopped = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait({running, stopped}, return_when=asyncio.FIRST_COMPLETED)
        if not running.done():
            _log.info("stop requested: running steps have %d s to finish", grace)
            _exit_after(grace + _AFTER_GRACE_SECONDS)
            await worker.shutdown()
        await running
        _log.info("stopped, no step is running")
    finally:
        stopped.cancel()


def _exit_after(seconds: float) -> None:
    """Starts a timer thread that ends the process, in case a step ignores its cancellation."""

    def leave() -> None:
        _log.critical("steps did not finish within %g s: exiting anyway, Temporal will retry them", seconds)
        os._exit(1)

    timer = threading.Timer(seconds, leave)
    timer.daemon = True
    timer.start()


class Readiness:
    """The worker's readiness check. A call returns why the worker is not ready, or "" if it is.

    During startup that is the current step. After `set_check`, it is the result of that check.
    """

    def __init__(self) -> None:
        self._step = "starting"
        self._check: health.Why | None = None

    def set_step(self, step: str) -> None:
        self._step = step

    def set_check(self, check: health.Why) -> None:
        self._check = check

    async def __call__(self) -> str:
        return await self._check() if self._check else self._step


def _step_options(settings: WorkerSettings) -> StepOptions:
    limits = {"connections": settings.vhost_connection_limit, "queues": settings.vhost_queue_limit}
    return StepOptions(
        backup=settings.backup,
        evict_pods=settings.evict_pods,
        operator_namespace=settings.operator_namespace,
        reference_namespace=settings.reference_namespace,
        openbao_url=settings.planes_openbao_url or "",
        shared_types=settings.shared_types,
        vhost_limits={name: limit for name, limit in limits.items() if limit},
        database_connections=settings.database_connection_limit,
        target_check=settings.target_check_seconds,
    )
