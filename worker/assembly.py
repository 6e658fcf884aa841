"""Plugs the product together: which workflows and activities one worker serves, and how it runs them.

Temporal's sandbox is for finding what no replay could repeat. The tests run workflows in it; here it would only cost.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any

from temporalio.client import Client
from temporalio.common import VersioningBehavior, WorkerDeploymentVersion
from temporalio.worker import UnsandboxedWorkflowRunner, Worker, WorkerDeploymentConfig, WorkflowRunner

from activities.clusters import Clusters
from activities.context import Functions
from activities.openbao import OpenBao
from activities.orders import Orders
from activities.registry import FUNCTIONS
from activities.runner import StepRunner
from activities.slots import BackendLimits
from worker.release import version
from worker.settings import WorkerSettings
from workflows.reconcile.kind import Registry


def activities_over(
    clusters: Clusters, openbao: OpenBao, registry: Registry, functions: Functions = FUNCTIONS
) -> list[Callable[..., Any]]:
    """The shared activities, and those of every kind in the registry."""
    runner = StepRunner(clusters, openbao, registry, functions)
    orders = Orders(clusters, runner)
    return [orders.admit, orders.examine, orders.report, orders.release, orders.poll, *runner.activities.values()]


def build(
    client: Client,
    settings: WorkerSettings,
    workflows: Sequence[type],
    activities: Sequence[Callable[..., Any]],
    runner: WorkflowRunner | None = None,
) -> Worker:
    """A worker that is not running yet. Tracing comes with the client, failure types with each workflow."""
    return Worker(
        client,
        task_queue=settings.task_queue,
        workflows=workflows,
        activities=activities,
        workflow_runner=runner or UnsandboxedWorkflowRunner(),
        max_cached_workflows=settings.max_cached_workflows,
        max_concurrent_workflow_tasks=settings.max_concurrent_workflow_tasks,
        max_concurrent_activities=settings.max_concurrent_activities,
        interceptors=[BackendLimits(settings.max_concurrent_activities)],
        graceful_shutdown_timeout=timedelta(seconds=settings.graceful_shutdown_seconds),
        deployment_config=_version(settings),
    )


def _version(settings: WorkerSettings) -> WorkerDeploymentConfig:
    """What runs here, by name. Without a deployment's name it only says so: any worker then serves any order.

    With one, running orders move to the newest version by themselves; `workflow.patched` guards what must not change.
    (Told nothing, Temporal would hash every module at each start, to find a name by itself.)
    """
    versioned = settings.deployment_name is not None and settings.build_id is not None
    return WorkerDeploymentConfig(
        version=WorkerDeploymentVersion(settings.deployment_name or "c5c3-orders", settings.build_id or version()),
        use_worker_versioning=versioned,
        default_versioning_behavior=VersioningBehavior.AUTO_UPGRADE if versioned else VersioningBehavior.UNSPECIFIED,
    )
