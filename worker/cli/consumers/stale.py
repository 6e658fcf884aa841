"""Compares the start of each container with the last replacement of the credential that it received then.

The operator has no permission on pods, so this uses the caller's own, and works only on the caller's cluster.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.cluster.clients import CliClients, describe_error, is_forbidden
from worker.cli.cluster.orders import Order
from worker.cli.consumers import pods, replacement
from worker.cli.consumers.pods import Consumer, Owner
from worker.cli.output.names import join_truncated
from worker.cli.output.show import Advice
from worker.cli.output.suggestions import runs_elsewhere
from workflows.api.kinds import SECRET
from workflows.api.meta import Model
from workflows.api.secret import secret_name
from workflows.reconcile.gates import ACCESS_REVOKED

_SKIPPED = "did not check whether workloads use a replaced credential"
_ROLLED_OUT = ("Deployment", "StatefulSet", "DaemonSet")


class StaleWorkload(Model):
    """A workload that uses a replaced credential. `expires` is None if that credential is past its deadline."""

    kind: str
    name: str
    expires: datetime | None
    message: str
    remedy: Advice


def has_credential(order: Order) -> bool:
    """True if the order has a credential that a restarted workload could use."""
    return not order.deleting and ACCESS_REVOKED not in order.reasons and replacement.replaced_at(order) is not None


async def find(clients: CliClients, orders: Sequence[Order]) -> list[StaleWorkload]:
    """Checks the workloads of these orders, which share one namespace. Raises ClusterError if pods cannot be listed."""
    cluster = (await clients.clusters()).management
    by_secret: dict[str, list[Consumer]] = {}
    for consumer in await pods.consumers_in(cluster, orders[0].namespace):
        by_secret.setdefault(consumer.secret, []).append(consumer)

    found = []
    for order in orders:
        oldest: dict[Owner, Consumer] = {}
        stale = await _stale_consumers(cluster, order, by_secret.get(secret_name(order.name), ()))
        for consumer in sorted(stale, key=lambda each: each.started):
            oldest.setdefault(consumer.owner, consumer)
        found += [_describe_workload(clients, order, consumer) for consumer in oldest.values()]
    return found


def skipped_namespaces_message(namespaces: Sequence[str], error: ClusterError) -> str:
    why = "you are not allowed to list pods there" if is_forbidden(error) else describe_error(error)
    return f"{_SKIPPED} in {join_truncated(namespaces)}: {why}"


def skipped_on(targets: Sequence[str]) -> str:
    return runs_elsewhere(
        f"{_SKIPPED} on {join_truncated(targets)}: use `c5c3-orders explain` with your own kubeconfig for that cluster"
    )


async def _stale_consumers(cluster: Cluster, order: Order, consumers: Sequence[Consumer]) -> list[Consumer]:
    replaced = replacement.replaced_at(order)
    older = [each for each in consumers if replaced and each.started < replaced and _reads_from(order, each)]
    if not older:
        return []
    # The rotation time in the status can be newer than the Secret, before delivery or after a restore. Skip containers
    # that started after the Secret was last written, because a restart would not help them.
    written = await _last_write(cluster, order)
    return [consumer for consumer in older if written is None or consumer.started < written]


def _reads_from(order: Order, consumer: Consumer) -> bool:
    """False if the order's Secret lacks the mounted key, which then belongs to another source of a projected volume."""
    keys = order.status.get("secretKeys")
    return consumer.mounted_key is None or not keys or consumer.mounted_key in keys


async def _last_write(cluster: Cluster, order: Order) -> datetime | None:
    """Returns when an owner of the Secret's data last changed it. None if that is unknown, as with the role `view`."""
    with suppress(ClusterError):
        listed = await cluster.list(SECRET, order.namespace, name=secret_name(order.name), metadata_only=True)
        entries = [entry for secret in listed["items"] for entry in secret["metadata"].get("managedFields", ())]
        times = [entry["time"] for entry in entries if "time" in entry and "f:data" in entry.get("fieldsV1", {})]
        return max(map(datetime.fromisoformat, times), default=None)
    return None


def _describe_workload(clients: CliClients, order: Order, consumer: Consumer) -> StaleWorkload:
    owner = consumer.owner
    deadline = replacement.deadline(order, clients.registry[order.kind], consumer.started)
    how = ", through a subPath mount that the kubelet does not update" if consumer.mounted_key else ""
    return StaleWorkload(
        kind=owner.kind,
        name=owner.name,
        expires=deadline.at,
        message=(
            f"{owner.kind} {order.namespace}/{owner.name} still uses a replaced credential from Secret"
            f" {consumer.secret}{how}. That credential {deadline.text}. Restart the workload, unless Reloader or"
            " another tool is already doing so"
        ),
        remedy=_restart_advice(owner, order.namespace),
    )


def _restart_advice(owner: Owner, namespace: str) -> str:
    if owner.api_version == "apps/v1" and owner.kind in _ROLLED_OUT:
        target = f"{owner.kind.lower()}/{owner.name}"
        return shlex.join(["kubectl", "-n", namespace, "rollout", "restart", target])
    # Do not suggest a command that deletes these pods, because a Job would lose its work, and a bare pod would not be
    # recreated.
    if owner.kind == "Job":
        return "run the Job again if it cannot finish in time"
    if owner.kind == pods.POD.kind:
        return "recreate the pod from its manifest, because no controller would replace it"
    return f"replace the pods of this {owner.kind}, one at a time"
