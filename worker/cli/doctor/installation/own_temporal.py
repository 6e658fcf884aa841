"""Finds the Temporal of `c5c3-orders run`. It listens on loopback, so the doctor often cannot reach it."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta

from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest
from temporalio.client import Client
from temporalio.service import RPCError

from activities.clients.kube.cluster import Cluster
from worker.cli.cluster import workloads
from worker.cli.cluster.clients import CliClients, CommandLineSettings
from worker.cli.doctor.check import Check, skip
from worker.cli.output.suggestions import runs_elsewhere
from worker.runtime.installation import Installation
from worker.runtime.temporal import TemporalUnusable
from worker.settings import TEMPORAL_LOGIN

_WITHOUT_LOGIN = dict.fromkeys(TEMPORAL_LOGIN) | {"temporal_tls": False}

TAKE_OVER = (
    "the Deployment c5c3-orders does not start, because the Lease belongs to an installation with an external Temporal."
    " Stop any remaining workers of that installation, run `helm upgrade` with `--set standalone.takeOver=true --wait`,"
    " and then again without it"
)


async def find(clients: CliClients, installation: Installation) -> tuple[Client, CommandLineSettings] | None:
    """Returns a client and the settings for the Temporal of `c5c3-orders run`, or None if it cannot be reached.

    It tries the address in the watcher's Lease, and then the user's address, which may be a forwarded port.

    Another Temporal may answer at either, so the id of the namespace is compared.
    """
    # Use the Lease's address only if it is loopback, because the Temporal of `c5c3-orders run` listens nowhere else.
    named = [installation.temporal_address] if installation.temporal_address.startswith("127.0.0.1:") else []
    for address in dict.fromkeys([*named, clients.settings.temporal_address]):
        place = {"temporal_address": address, "temporal_namespace": installation.temporal_namespace}
        settings = clients.settings.model_copy(update=_WITHOUT_LOGIN | place)
        with suppress(TemporalUnusable, RPCError):
            client = await CliClients(clients.registry, settings, None, None).temporal()
            request = DescribeNamespaceRequest(namespace=client.namespace)
            described = await client.workflow_service.describe_namespace(request, timeout=timedelta(seconds=10))
            if described.namespace_info.id == installation.temporal_namespace_id:
                return client, settings
    return None


async def needs_take_over(cluster: Cluster, namespace: str, installation: Installation | None) -> bool:
    """True if the chart's single pod has replaced an installation with an external Temporal, and may not take over.

    A failed `helm upgrade --atomic` leaves this state, if its watcher has taken the Lease before the rollback.
    """
    if installation is None or installation.is_run:
        return False
    commands = {workload.title: workload.command_line.split() for workload in await workloads.read(cluster)}
    command = commands.get(f"Deployment {namespace}/c5c3-orders", [])
    return "run" in command and "--take-over" not in command


def report_unreachable(installation: Installation, namespace: str) -> Check:
    """Returns the result "skipped" for a Temporal of `c5c3-orders run` that the doctor cannot reach.

    That is no failure, because the watcher's Lease shows whether `installation` is working.
    """
    command = runs_elsewhere("run `c5c3-orders doctor` on the same machine")
    if not installation.login:
        command = f"kubectl -n {namespace} exec deployment/c5c3-orders -- c5c3-orders doctor"
    text = "the built-in Temporal server of `c5c3-orders run` is not reachable from here"
    return skip("temporal", f"{text}. To check it while it is running: {command}")
