"""Finds the workloads that still use a replaced credential."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from fnmatch import fnmatchcase
from pathlib import PurePosixPath

from activities.api.declaration import OrderKind
from activities.api.gates import ACCESS_REVOKED
from activities.api.kinds import MARIADB_DATABASE, RABBITMQ_VHOST, SECRET, Kind
from activities.api.meta import Model
from activities.api.rotation import Schedule, application_credential_of
from activities.api.secret import secret_name
from activities.api.times import parse_rfc3339
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.kinds.rabbitmqvhost.spec import CONNECTED_USERS, users_from_status
from worker.cli.cluster.clients import CliClients, describe_error, is_forbidden
from worker.cli.cluster.orders import Order, format_time_with_distance
from worker.cli.cluster.rotations import credential_of
from worker.cli.output.errors import runs_elsewhere
from worker.cli.output.names import join_truncated
from worker.cli.output.show import Advice

# -- mounts ------------------------------------------------------------------------------------------------------------
# Finds the keys of Secrets that a container has mounted with `subPath` or `subPathExpr`.
#
# The kubelet updates a mounted Secret by writing new files and switching a link. A `subPath` mount is bound to the file
# that the link pointed to, so it keeps the previous content. The kubelet binds it again whenever the container starts.


def sub_path_keys(pod_spec: Object, container: Object, keys: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yields the name of a Secret and one of `keys` for each file that a `subPath` mount may contain."""
    volumes = {volume["name"]: volume for volume in pod_spec.get("volumes", ())}
    for mount in container.get("volumeMounts", ()):
        pattern = _sub_path_pattern(mount, container)
        for secret, items in _secret_sources(volumes.get(mount["name"], {})):
            # Without `items`, each key is a file of the same name.
            files = [(item["key"], item["path"]) for item in items] or [(key, key) for key in keys]
            for key, path in files:
                if key in keys and _is_within(path, pattern):
                    yield secret, key


def _sub_path_pattern(mount: Object, container: Object) -> str:
    """Returns the mounted path, with `*` for each variable whose value is not in the pod's spec.

    For a mount of the whole volume, it returns `.`, which matches no file.
    """
    values = {variable["name"]: variable.get("value", "*") for variable in container.get("env", ())}
    expanded = re.sub(r"\$\(([^)]+)\)", lambda match: values.get(match[1], "*"), mount.get("subPathExpr", ""))
    return str(PurePosixPath(mount.get("subPath") or expanded))


def _secret_sources(volume: Object) -> Iterator[tuple[str, list[Object]]]:
    """Yields the name and the `items` of each Secret in a secret volume or a projected volume."""
    if secret := volume.get("secret"):
        yield secret.get("secretName", ""), secret.get("items", [])
    for source in volume.get("projected", {}).get("sources") or ():
        if secret := source.get("secret"):
            yield secret.get("name", ""), secret.get("items", [])


def _is_within(path: str, pattern: str) -> bool:
    """True if the pattern matches the file or one of its directories."""
    file = str(PurePosixPath(path))
    return fnmatchcase(file, pattern) or fnmatchcase(file, f"{pattern}/*")


# -- pods --------------------------------------------------------------------------------------------------------------
# Reads which running containers keep the credential that a Secret contained when they started.
#
# That is the case for environment variables and `subPath` mounts. Other mounts are ignored, because the kubelet updates
# their files in a running container.

POD = Kind("", "v1", "pods", "Pod")

CREDENTIAL_KEYS = frozenset(
    {
        *("username", "password", "url", "transport_url"),
        *("clouds.yaml", "cloud.conf", "application_credential_id", "application_credential_secret"),
        *("OS_PASSWORD", "OS_APPLICATION_CREDENTIAL_ID", "OS_APPLICATION_CREDENTIAL_SECRET"),
    }
)
"""The keys of delivered Secrets that a rotation changes. Other keys, such as `host`, keep their values."""


@dataclass(frozen=True)
class Owner:
    """The workload that a pod belongs to, or the pod itself if it has no controller."""

    api_version: str
    kind: str
    name: str


@dataclass(frozen=True)
class Consumer:
    """A running container with a credential from the Secret `secret`.

    mounted_key  the key in its `subPath` mount, or None if the credential is in its environment
    """

    owner: Owner
    secret: str
    started: datetime
    mounted_key: str | None = None


async def consumers_in(cluster: Cluster, namespace: str) -> list[Consumer]:
    """Returns the consumers in a namespace. Raises ClusterError."""
    consumers: list[Consumer] = []
    async for page in cluster.pages(POD, namespace):
        for pod in page["items"]:
            if "deletionTimestamp" not in pod["metadata"]:
                consumers += _consumers(pod)
    return consumers


def _consumers(pod: Object) -> Iterator[Consumer]:
    spec, status = pod["spec"], pod.get("status", {})
    # Init containers count too, because a sidecar is an init container that keeps running.
    statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    started = {each["name"]: each.get("state", {}).get("running", {}).get("startedAt") for each in statuses}
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        if time := started.get(container["name"]):
            owner, start = _owner(pod["metadata"]), datetime.fromisoformat(time)
            for secret in _secrets_in_environment(container):
                yield Consumer(owner, secret, start)
            for secret, key in sub_path_keys(spec, container, CREDENTIAL_KEYS):
                yield Consumer(owner, secret, start, mounted_key=key)


def _secrets_in_environment(container: Object) -> set[str]:
    whole = {source["secretRef"]["name"] for source in container.get("envFrom", ()) if "secretRef" in source}
    keys = (variable.get("valueFrom", {}).get("secretKeyRef", {}) for variable in container.get("env", ()))
    return whole | {reference["name"] for reference in keys if reference.get("key") in CREDENTIAL_KEYS}


def _owner(meta: Object) -> Owner:
    controller = next((each for each in meta.get("ownerReferences", ()) if each.get("controller")), None)
    if controller is None:
        return Owner(POD.api_version, POD.kind, meta["name"])
    # Derive the Deployment's name from the ReplicaSet's, which is `<deployment>-<pod-template-hash>`.
    deployment, _, suffix = controller["name"].rpartition("-")
    if controller["kind"] == "ReplicaSet" and suffix == meta.get("labels", {}).get("pod-template-hash"):
        return Owner(controller["apiVersion"], "Deployment", deployment)
    return Owner(controller["apiVersion"], controller["kind"], controller["name"])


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
    """Returns when the order's credential was last replaced, or None if it has no credential."""
    application = application_credential_of(order.status)
    account = order.spec.get("account")
    if account and application.previous_delete_at and not application.id:
        # The service switched from an application credential back to its password when the grace period started.
        return application.previous_delete_at - Schedule.model_validate(account.get("rotation") or {}).grace_period
    if account and application.id and order.status.get("observedGeneration", 1) > 1:
        # After an edit, even the first application credential of a service may have replaced its password.
        return application.last_rotation
    dates = credential_of(order.status)
    if dates is None:
        return None
    # For the first credential, use the order's creation time: it can only have replaced the credential of a deleted
    # order with the same name.
    return order.created if dates.generation == 1 else dates.last_rotation


def deadline_of(order: Order, kind: OrderKind, started: datetime) -> Deadline:
    """Returns the deadline of the replaced credential that a container received at `started`."""
    if order.kind == MARIADB_DATABASE.kind:
        return _lease_deadline(order, kind, started)
    if order.kind == RABBITMQ_VHOST.kind:
        return _broker_user_deadline(order)
    # A password has a grace period only after a service has switched to an application credential.
    password_ends = parse_rfc3339((order.status.get("account") or {}).get("previousPasswordDeleteAt") or "")
    credential_ends = application_credential_of(order.status).previous_delete_at
    return _deadline_at(max(filter(None, (password_ends, credential_ends)), default=None))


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
# The operator has no permission on pods, so this uses the caller's own, and works only on the caller's cluster.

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
    return not order.deleting and ACCESS_REVOKED not in order.reasons and replaced_at(order) is not None


async def find(clients: CliClients, orders: Sequence[Order]) -> list[StaleWorkload]:
    """Checks the workloads of these orders, which share one namespace. Raises ClusterError if pods cannot be listed."""
    cluster = (await clients.clusters()).management
    by_secret: dict[str, list[Consumer]] = {}
    for consumer in await consumers_in(cluster, orders[0].namespace):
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
    replaced = replaced_at(order)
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
    deadline = deadline_of(order, clients.registry[order.kind], consumer.started)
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
    if owner.kind == POD.kind:
        return "recreate the pod from its manifest, because no controller would replace it"
    return f"replace the pods of this {owner.kind}, one at a time"
