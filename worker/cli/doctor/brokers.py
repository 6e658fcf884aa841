"""Checks the RabbitMQ brokers of the ControlPlanes."""

import asyncio
import os
import shlex
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import urlsplit

from activities.api.children.manifests import read_revoked_generation
from activities.api.children.model import Child
from activities.api.children.naming import order_from_labels
from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST, RABBITMQ_VHOST, Kind
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import parse_child
from activities.clients import rabbitmq
from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Cluster
from activities.kinds.rabbitmqvhost.steps import broker
from activities.kinds.rabbitmqvhost.topology import TAG, IssuedUser, cluster_of, vhost_of
from worker.cli.cluster.orders import Order
from worker.cli.doctor.check import Check, fail, ok, report_error, skip, warn
from worker.cli.doctor.stores import AREA
from worker.cli.output.names import join_truncated
from worker.cli.output.suggestions import cli, kubectl

# -- connections and alarms --------------------------------------------------------------------------------------------
# Connects the doctor to the brokers, and asks those of ordered vhosts for a memory or disk alarm.
#
# An alarm blocks the publishers of all vhosts. Logins still work, so the orders stay Ready.


class BrokerRef(NamedTuple):
    """Identifies a RabbitmqCluster."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"RabbitmqCluster {self.namespace}/{self.name}"

    def command(self, *words: str, node: int = 0) -> str:
        """Returns a quoted shell command that runs `words` in one of the broker's pods."""
        arguments = ["-n", self.namespace, "exec", f"{self.name}-server-{node}", "--", *words]
        return f"{kubectl()} {shlex.join(arguments)}"


class Unreachable(Exception):
    """The doctor cannot query a broker. The text gives the cause, and `gone` is True if the broker does not exist."""

    def __init__(self, cause: str, *, gone: bool = False) -> None:
        super().__init__(cause)
        self.gone = gone


def broker_of_plane(plane: ControlPlane) -> BrokerRef | None:
    messaging = plane.spec.infrastructure.messaging
    if messaging is None or not messaging.cluster_ref.name:
        return None
    return BrokerRef(plane.namespace, messaging.cluster_ref.name)


@asynccontextmanager
async def connect(
    management: Cluster, ref: BrokerRef
) -> AsyncIterator[tuple[broker.Broker, rabbitmq.ManagementClient]]:
    """Yields the broker and a session with its management API. Raises `Unreachable`, also for a failed request."""
    try:
        located = await broker.find(management, *ref)
    except broker.BrokerLookupError as error:
        raise Unreachable(str(error).removesuffix("."), gone=error.gone) from None
    if _is_service(located.cluster.management_url) and "KUBERNETES_SERVICE_HOST" not in os.environ:
        # Outside the cluster, the Service name could resolve to another server, which would receive the admin password.
        raise Unreachable("its management API is reachable only from inside the cluster")
    try:
        async with located.api() as api:
            yield located, api
    except (rabbitmq.BrokerUnreachable, TimeoutError) as error:
        raise Unreachable(f"the request to its management API failed ({str(error) or 'no response'})") from None


async def check_alarms(management: Cluster, plane: ControlPlane, orders: Sequence[Order]) -> list[Check]:
    ref = broker_of_plane(plane)
    has_vhosts = any(order.kind == RABBITMQ_VHOST.kind and order.control_plane == plane.key for order in orders)
    if not has_vhosts or ref is None:
        return []
    on_node = ref.command("rabbitmq-diagnostics", "check_alarms")
    try:
        async with connect(management, ref) as (_, api):
            has_alarm = await api.has_alarm()
    except Unreachable as error:
        advice = "" if error.gone else f". To check it: {on_node}"
        return [skip(AREA, f"{plane.key}: RabbitMQ was not checked for alarms: {error}{advice}")]
    if has_alarm:
        text = f"{plane.key}: {ref} has a memory or disk alarm, which blocks publishers on all vhosts"
        return [fail(AREA, text, f"empty the longest queues, or add memory or disk space. To list alarms: {on_node}")]
    return [ok(AREA, f"{plane.key}: {ref} has no alarm")]


def _is_service(url: str) -> bool:
    """True if the host is a Service's name, such as `bus.openstack.svc` or `bus.openstack.svc.cluster.local`."""
    return "svc" in (urlsplit(url).hostname or "").split(".")


# -- nodes -------------------------------------------------------------------------------------------------------------
# Compares a broker's running nodes with the replicas of its RabbitmqCluster.
#
# A node that restarts without its data can form a cluster of its own. Its pod is ready and gets connections, but it has
# none of the users. The request may reach either side: the empty node lists only itself, and the other nodes list it as
# a member that is not running.


async def check_nodes(management: Cluster, ref: BrokerRef) -> list[Check]:
    try:
        async with connect(management, ref) as (located, api):
            nodes = await api.nodes()
    except Unreachable as error:
        if error.gone:
            return []
        command = ref.command("rabbitmqctl", "cluster_status")
        return [skip(AREA, f"{ref} was not checked for missing nodes: {error}. To list its nodes: {command}")]

    replicas = located.cluster.cluster.spec.get("replicas", 1)
    running = sorted(name for name, is_running in nodes.items() if is_running)
    if len(running) == replicas:
        return [ok(AREA, f"{ref} has as many running nodes as spec.replicas ({replicas})")]

    text = f"{ref} has spec.replicas: {replicas}, but reports these running nodes: {join_truncated(running, 9)}"
    if len(running) > replicas:
        return [warn(AREA, text, f"check the cluster's members: {ref.command('rabbitmqctl', 'cluster_status')}")]
    text += (
        ". A node is down, or has lost its data and formed a cluster of its own. Such a node rejects the credentials"
        " of orders, even though they report Ready"
    )
    commands = ";".join(ref.command("rabbitmqctl", "cluster_status", node=node) for node in range(replicas))
    remedy = f"start the missing node, or rejoin it to the cluster. To compare what the nodes report: {commands}"
    return [warn(AREA, text, remedy)]


# -- users -------------------------------------------------------------------------------------------------------------
# Warns of broker users that an order has issued and that no User object declares any more.
#
# An import of RabbitMQ's definitions recreates deleted users with their passwords. Their orders may be gone, so the
# check starts from the broker: it looks for users that are named after a vhost of ours and have a permission on that
# vhost.
#
# A User object exists from before its user is created until after the user is deleted. The check therefore reads the
# broker, then the User objects, and then the broker again, so that a concurrent rotation or deletion is not reported.

_USERS_PER_COMMAND = 50
"""Keeps a command short enough to read and to paste."""

Vhosts = Mapping[BrokerRef, Mapping[str, Child]]
"""The Vhost objects of all orders, by their broker and the name of their vhost."""


@dataclass(frozen=True)
class _BrokerInventory:
    """What one broker has reported.

    url          the address of its management API
    identity     its cluster id and node names. The id alone is not unique, because an import copies it
    tagged       the vhosts that have our tag
    permissions  the vhosts on which each user has a permission
    """

    url: str
    identity: tuple[str, frozenset[str]]
    tagged: frozenset[str]
    permissions: Mapping[str, set[str]]

    def is_same_broker(self, other: _BrokerInventory) -> bool:
        return self.url == other.url or self.identity == other.identity


async def vhost_objects(management: Cluster) -> Vhosts:
    vhosts: dict[BrokerRef, dict[str, Child]] = defaultdict(dict)
    for child in await _list_objects(management, BROKER_VHOST):
        if name := vhost_of(child):
            vhosts[_broker_of(child)][name] = child
    return dict(vhosts)


def brokers_in_use(planes: Sequence[ControlPlane], vhosts: Vhosts) -> list[BrokerRef]:
    """Returns the brokers of the ControlPlanes, and previous brokers on which their orders still have a vhost."""
    namespaces = {plane.namespace for plane in planes}
    current = {ref for ref in map(broker_of_plane, planes) if ref}
    return sorted(current | {ref for ref in vhosts if ref.namespace in namespaces})


async def check_users(management: Cluster, refs: Sequence[BrokerRef], vhosts: Vhosts) -> list[Check]:
    """Checks each broker once, even if several RabbitmqClusters stand for it."""
    results: list[Check] = []
    inventories: dict[BrokerRef, _BrokerInventory] = {}

    async def read(ref: BrokerRef) -> None:
        try:
            inventories[ref] = await _read_inventory(management, ref)
        except Unreachable as error:
            results.extend(_report_skipped(ref, error))
        except Exception as error:
            results.append(report_error(AREA, error, str(ref)))

    await asyncio.gather(*map(read, refs))
    if not inventories:
        return results
    users = await _list_objects(management, BROKER_USER)

    for ref, inventory in sorted(inventories.items()):
        aliases = {other for other in inventories if inventory.is_same_broker(inventories[other])}
        if ref != min(aliases):
            continue
        # Exclude only Users that are known to be on another broker, because an unreachable RabbitmqCluster may refer to
        # this one.
        elsewhere = inventories.keys() - aliases
        declared_users = {IssuedUser.from_child(child) for child in users if _broker_of(child) not in elsewhere}
        ordered_vhosts = {name: child for alias in aliases for name, child in vhosts.get(alias, {}).items()}
        try:
            results += await _check_broker(
                management, ref, inventory, set(filter(None, declared_users)), ordered_vhosts
            )
        except Unreachable as error:
            results += _report_skipped(ref, error)
        except Exception as error:
            results.append(report_error(AREA, error, str(ref)))
    return results


async def _check_broker(
    management: Cluster,
    ref: BrokerRef,
    before: _BrokerInventory,
    declared_users: set[IssuedUser],
    ordered_vhosts: Mapping[str, Child],
) -> list[Check]:
    """Reports the issued users that are not in `declared_users`.

    `ordered_vhosts` has the Vhost objects for this broker.
    """
    undeclared = _issued_users(before, ordered_vhosts) - declared_users
    after = await _read_inventory(management, ref) if undeclared else before
    undeclared &= _issued_users(after, ordered_vhosts)
    if not undeclared:
        return [ok(AREA, f"{ref} has no revoked users")]

    newest = {user.vhost: user.generation for user in sorted(declared_users)}
    deletable = []
    doubtful = []
    for user in sorted(undeclared):
        vhost = ordered_vhosts.get(user.vhost)
        if after.permissions[user.name] != {user.vhost}:
            doubtful.append(_warn_of_other_vhosts(ref, user))
        elif vhost is not None and user.generation > max(newest.get(user.vhost, 0), read_revoked_generation(vhost)):
            # The order has neither replaced nor revoked this user, so it may still be in use although its User object
            # is missing.
            doubtful.append(_warn_of_possible_use(ref, user, vhost))
        else:
            deletable.append(user.name)
    starts = range(0, len(deletable), _USERS_PER_COMMAND)
    return [*(_warn_of_revoked(ref, deletable[start : start + _USERS_PER_COMMAND]) for start in starts), *doubtful]


def _issued_users(inventory: _BrokerInventory, ordered_vhosts: Collection[str]) -> set[IssuedUser]:
    """Returns the users that can open the vhost after which they are named, if that vhost is ours.

    A vhost from CobaltCore has no tag while its order exists, so `ordered_vhosts` count too.
    """
    ours = inventory.tagged.union(ordered_vhosts)
    users = filter(None, map(IssuedUser.parse, inventory.permissions))
    return {user for user in users if user.vhost in ours and user.vhost in inventory.permissions[user.name]}


async def _read_inventory(management: Cluster, ref: BrokerRef) -> _BrokerInventory:
    async with connect(management, ref) as (located, api):
        identity = (await api.cluster_id(), frozenset(await api.nodes()))
        return _BrokerInventory(
            located.cluster.management_url, identity, await api.vhosts_tagged(TAG), await api.permissions()
        )


async def _list_objects(management: Cluster, kind: Kind) -> list[Child]:
    """Lists all objects of the kind, without a label selector, because children from CobaltCore may have no labels."""
    children = []
    with suppress(NotServed):
        async for page in management.pages(kind):
            children += [parse_child(kind, raw) for raw in page["items"]]
    return children


def _broker_of(child: Child) -> BrokerRef:
    return BrokerRef(child.metadata.namespace, cluster_of(child))


def _report_skipped(ref: BrokerRef, error: Unreachable) -> list[Check]:
    if error.gone:
        return []
    text = (
        f"{ref} was not checked for revoked users: {error}. After an import of its definitions, compare its users with"
        f" the User objects: {ref.command('rabbitmqctl', 'list_users')}"
    )
    return [skip(AREA, text)]


def _warn_of_revoked(ref: BrokerRef, names: Sequence[str]) -> Check:
    text = f"{ref} has revoked users that can log in again, for example after an import of its definitions"
    command = ref.command("sh", "-c", f"echo {shlex.join(names)} | xargs -n 1 rabbitmqctl delete_user")
    return warn(
        AREA,
        f"{text}: {join_truncated(names)}",
        f"delete the revoked users, which also closes their connections: {command}",
    )


def _warn_of_possible_use(ref: BrokerRef, user: IssuedUser, vhost: Child) -> Check:
    text = f"{ref} has the user {user.name}, which has no User object but may still be in use"
    remedy = f"if no client needs the user, delete it: {ref.command('rabbitmqctl', 'delete_user', user.name)}"
    if order := order_from_labels(RABBITMQ_VHOST.kind, vhost.metadata.labels):
        resync = f"{cli()} resync {shlex.quote(order.workflow_id)}"
        remedy = f"run `{resync}` so that its order removes the user. If this warning remains, and {remedy}"
    return warn(AREA, text, remedy)


def _warn_of_other_vhosts(ref: BrokerRef, user: IssuedUser) -> Check:
    text = f"{ref} has the user {user.name}, which has no User object and also has permissions on other vhosts"
    command = ref.command("rabbitmqctl", "list_user_permissions", user.name)
    return warn(AREA, text, f"delete the user only if it was created for an order. To see its permissions: {command}")
