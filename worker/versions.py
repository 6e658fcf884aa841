"""Logs changes in the share of orders that Temporal routes to this worker version.

A versioned worker becomes ready before it receives orders, because a rollout waits for readiness before it makes the
version current.
"""

import asyncio
import logging
from collections.abc import Callable
from datetime import timedelta

from temporalio.api.workflowservice.v1 import DescribeWorkerDeploymentRequest
from temporalio.client import Client
from temporalio.service import RPCError, RPCStatusCode

_log = logging.getLogger("worker")

_POLL_SECONDS = 30.0
# Delay the first check, because Temporal creates a worker deployment only when its first worker polls.
_FIRST_POLL_SECONDS = 3.0


async def log_routing_changes(client: Callable[[], Client], deployment: str, build_id: str) -> None:
    """Logs whenever this worker version starts or stops getting orders. `client` returns the current client."""
    logged = ""
    served = False
    pause = _FIRST_POLL_SECONDS
    while True:
        await asyncio.sleep(pause)
        try:
            level, message = await _describe_routing(client(), deployment, build_id, served)
        except RPCError as error:
            if error.status in (RPCStatusCode.UNIMPLEMENTED, RPCStatusCode.PERMISSION_DENIED):
                _log.warning("Temporal does not report which worker version is current: %s", error.message)
                return
            if error.status == RPCStatusCode.NOT_FOUND:
                continue
            level = logging.WARNING
            message = "temporarily unable to get the current worker version from Temporal"
        if message != logged:
            _log.log(level, "%s", message)
            logged = message
            if level == logging.INFO:
                served = True
        pause = _POLL_SECONDS


async def _describe_routing(client: Client, deployment: str, build_id: str, served: bool) -> tuple[int, str]:
    answer = await client.workflow_service.describe_worker_deployment(
        DescribeWorkerDeploymentRequest(namespace=client.namespace, deployment_name=deployment),
        timeout=timedelta(seconds=10),
    )
    routing = answer.worker_deployment_info.routing_config
    mine = f"version {build_id} of worker deployment {deployment}"
    if routing.current_deployment_version.build_id == build_id:
        return (
            logging.INFO,
            f"{mine} is current: it receives all orders that are not routed to a ramping version (one in"
            " a gradual rollout)",
        )
    if routing.ramping_deployment_version.build_id == build_id:
        return logging.INFO, f"{mine} is ramping: it receives {routing.ramping_version_percentage:g}% of the orders"
    current = routing.current_deployment_version.build_id
    instead = f"version {current} is" if current else "unversioned workers are"
    if served:
        return logging.INFO, f"{mine} no longer receives orders: {instead} current"
    where = f"--address {client.service_client.config.target_host} --namespace {client.namespace}"
    return logging.WARNING, (
        f"{mine} receives no orders, because {instead} current: run"
        f" `temporal worker deployment set-current-version {where} --deployment-name {deployment} --build-id"
        f" {build_id}` unless a worker controller manages the versions"
    )
