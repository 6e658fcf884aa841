"""Finds the workloads that still use a replaced credential."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from activities.api.kubernetes.kinds import MARIADB_DATABASE, POD, RABBITMQ_VHOST
from activities.api.kubernetes.meta import Model
from activities.api.kubernetes.secret import secret_name
from activities.api.orders.conditions import false_condition_types
from activities.api.orders.declaration import OrderKind
from activities.api.orders.gates import ACCESS_REVOKED
from activities.api.specs.rabbitmqvhost import CONNECTED_USERS, users_from_status
from activities.api.text.times import parse_rfc3339
from activities.clients.errors import ClusterError
from activities.delivery.secret import DELIVERY_READY
from activities.workloads import replacements
from activities.workloads.consumers import Consumer, Owner, Pod, ReplacedSecret, pods_in
from worker.cli.cluster.clients import CliClients, describe_error, is_forbidden
from worker.cli.cluster.orders import Order, format_time_with_distance
from worker.cli.output.names import join_truncated
from worker.cli.output.suggestions import kubectl

# -- replacements ------------------------------------------------------------------------------------------------------
# Reads from an order's status when its credential was last replaced, and how long an earlier one can work.


@dataclass(frozen=True)
class Deadline:
    """When a replaced credential stops working, as a time and in words. `at` is None if no such time lies ahead."""

    at: datetime | None
    text: str


_ENDED = Deadline(None, "no longer works")
_WHILE_CONNECTED = "a scheduled rotation keeps it until its last connection closes"


def replaced_at(order: Order) -> datetime | None:
    """Returns the time before which a container has received a replaced credential. None without a credential."""
    replaced = replacements.replaced_at(order.spec, order.status, order.created)
    progress = replacements.Progress.read(order.status)
    if replaced and progress:
        return progress.stale_before
    # A restart does not help before the new credential is delivered.
    return None if false_condition_types(order.status, [DELIVERY_READY]) else replaced


def deadline_of(order: Order, kind: OrderKind, started: datetime) -> Deadline:
    """Returns the deadline of the replaced credential that a container received at `started`."""
    if order.kind == MARIADB_DATABASE.kind:
        return _lease_deadline(order, kind, started)
    if order.kind == RABBITMQ_VHOST.kind:
        return _broker_user_deadline(order)
    return _deadline_at(max(replacements.grace_periods(order.status), default=None))


def _broker_user_deadline(order: Order) -> Deadline:
    if grace_ends := users_from_status(order.status).previous_delete_at:
        when = format_time_with_distance(grace_ends)
        return Deadline(grace_ends, f"can stop working at {when} or earlier, but {_WHILE_CONNECTED}")
    if order.status.get(CONNECTED_USERS):
        return Deadline(None, f"is past its grace period, but {_WHILE_CONNECTED}")
    return _ENDED


def _lease_deadline(order: Order, kind: OrderKind, started: datetime) -> Deadline:
    """A database credential has a fixed lifetime, which began at an unknown time before the container started."""
    lifetime = kind.lifetime(order.spec, order.status) if kind.lifetime else None
    assert lifetime is not None, "every issued database credential expires"
    duration = lifetime.expires_at - datetime.fromisoformat(order.status["credentialsRefreshedAt"])
    revoked_up_to = parse_rfc3339(order.status.get("credentialsRevokedUpTo") or "")
    if revoked_up_to and started <= revoked_up_to:
        return _ENDED
    if revoked_up_to and started < revoked_up_to + duration:
        return _deadline_at(started + duration, ", and `rotate --now` may have revoked it already")
    if order.created and started < order.created:
        return _deadline_at(
            started + duration, ", and was revoked already if an earlier order of this name was deleted"
        )
    return _deadline_at(started + duration, ", or up to a day earlier if it was already old when the container started")


def _deadline_at(time: datetime | None, remark: str = "") -> Deadline:
    if time is None or time <= datetime.now(UTC):
        return _ENDED
    return Deadline(time, f"stops working by {format_time_with_distance(time)}{remark}")


# -- stale containers --------------------------------------------------------------------------------------------------
# Compares the start of each container with the last replacement of the credential that it received then.
#
# It uses the caller's own permissions, and works only on the caller's cluster.

_SKIPPED = "did not check whether workloads use a replaced credential"
_ROLLED_OUT = ("Deployment", "StatefulSet", "DaemonSet")


class StaleWorkload(Model):
    """A workload that uses a replaced credential. `expires` is None if that credential is past its deadline."""

    kind: str
    name: str
    expires: datetime | None
    message: str
    remedy: str


def has_credential(order: Order) -> bool:
    """True if the order has a credential that a restarted workload could use."""
    return not order.deleting and ACCESS_REVOKED not in order.reasons and replaced_at(order) is not None


async def find(clients: CliClients, orders: Sequence[Order]) -> list[StaleWorkload]:
    """Checks the workloads of these orders, which share one namespace. Raises ClusterError if pods cannot be listed."""
    cluster = (await clients.clusters()).management
    by_secret: dict[str, list[Pod]] = {}
    for pod in await pods_in(cluster, orders[0].namespace):
        for name in {consumer.secret for consumer in pod.consumers}:
            by_secret.setdefault(name, []).append(pod)

    found = []
    for order in orders:
        name, replaced = secret_name(order.name), replaced_at(order)
        if replaced is None:
            continue
        secret = ReplacedSecret(name, order.status.get("secretKeys") or (), replaced)
        pods = by_secret.get(name, ())
        stale = [(pod.owner, consumer) for pod in pods if (consumer := secret.stale_consumer(pod))]
        oldest: dict[Owner, Consumer] = {}
        for owner, consumer in sorted(stale, key=lambda each: each[1].started):
            oldest.setdefault(owner, consumer)
        found += [_describe_workload(clients, order, owner, consumer) for owner, consumer in oldest.items()]
    return found


def skipped_namespaces_message(namespaces: Sequence[str], error: ClusterError) -> str:
    why = "you are not allowed to list pods there" if is_forbidden(error) else describe_error(error)
    return f"{_SKIPPED} in {join_truncated(namespaces)}: {why}"


def skipped_on(targets: Sequence[str]) -> str:
    return (
        f"{_SKIPPED} on {join_truncated(targets)}: use `c5c3-orders explain` with your own kubeconfig for that cluster"
    )


def _describe_workload(clients: CliClients, order: Order, owner: Owner, consumer: Consumer) -> StaleWorkload:
    deadline = deadline_of(order, clients.registry[order.kind], consumer.started)
    how = ", unless it has reloaded the mounted file" if consumer.mounted_keys else ""
    return StaleWorkload(
        kind=owner.kind,
        name=owner.name,
        expires=deadline.at,
        message=(
            f"{owner.kind} {order.namespace}/{owner.name} still uses a replaced credential from Secret"
            f" {consumer.secret}{how}. That credential {deadline.text}. Restart the workload, unless the operator,"
            " Reloader or another tool is going to"
        ),
        remedy=_restart_advice(owner, order.namespace),
    )


def _restart_advice(owner: Owner, namespace: str) -> str:
    if owner.api_version == "apps/v1" and owner.kind in _ROLLED_OUT:
        target = f"{owner.kind.lower()}/{owner.name}"
        return f"{kubectl()} {shlex.join(['-n', namespace, 'rollout', 'restart', target])}"
    # Do not suggest a command that deletes these pods, because a Job would lose its work, and a bare pod would not be
    # recreated.
    if owner.kind == "Job":
        return "run the Job again if it cannot finish in time"
    if owner.kind == POD.kind:
        return "recreate the pod from its manifest, because no controller would replace it"
    return f"replace the pods of this {owner.kind}, one at a time"
