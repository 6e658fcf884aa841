"""Lists and finds orders across clusters."""

import asyncio
import difflib
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from pydantic import Field

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KEYSTONE_PROJECT,
    KEYSTONE_ROLE_ASSIGNMENT,
    KEYSTONE_USER,
    Kind,
)
from activities.api.kubernetes.meta import Condition, Meta, Model, find_condition
from activities.api.orders import conditions as status_writer
from activities.api.orders import gates
from activities.api.orders.conditions import PAUSED, READY
from activities.api.orders.identity import TURN_SECONDS, OrderRef, finalizer, plane_of
from activities.api.orders.verdict import cut
from activities.api.planes.controlplane import NOT_REPORTED
from activities.api.specs.on_targets import SPECS
from activities.api.text.commands import on_one_line
from activities.api.validation.order import is_addressable, validate_order
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, UnregisteredCluster, namespaces_of
from activities.kinds.controlplane.eligibility import is_manageable
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster.clients import CliClients, describe_error, is_forbidden
from worker.cli.output.errors import CommandError, OrderNotFound, print_stderr

# -- validation --------------------------------------------------------------------------------------------------------
# Validates each order that the CLI reads, with the worker's rules.
#
# The user's kubeconfig may point to a tenant's own cluster, where the tenant can write anything into an order.
# Invalid values count as unset, so they reach no request and no suggested command, and cannot make a command fail.


class MalformedOrder(CommandError):
    """An object has a namespace or name that no API server accepts. The worker ignores it, so it has no children."""


def validated_body(kind: Kind, raw: Object) -> Object:
    """Returns the order's body without its invalid values. Raises `MalformedOrder`."""
    if kind not in SPECS:
        return raw
    meta = raw.get("metadata") if isinstance(raw, dict) else None
    if not isinstance(meta, dict) or not is_addressable(meta.get("namespace"), meta.get("name")):
        raise MalformedOrder(f"the cluster returned a {kind.kind} without a valid namespace and name")
    body = validate_order(SPECS[kind], raw, on_target=False).body
    return {**body, "apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"uid": "", **body["metadata"]}}


# -- lists -------------------------------------------------------------------------------------------------------------
# Lists orders across clusters, one summary each.
#
# An unreadable cluster or kind is reported with its error and does not stop the listing.

_NO_STATUS = "no status yet; if this persists, the operator is not running or is not watching this namespace"
_AWAITS_TURN = "no status yet; the orders that it refers to may be reconciled first"
_LATE_TURN = (
    "no status yet; either the orders that it refers to are still being reconciled, or the operator is not running or"
    " is not watching this namespace"
)
_SIGNAL_DELAY = timedelta(seconds=20)
_USUAL_TURN = timedelta(minutes=1) + _SIGNAL_DELAY
"""Within this time of its creation, an order that refers to others has its run, unless the worker is very busy."""
_LONGEST_TURN = timedelta(seconds=TURN_SECONDS) + _SIGNAL_DELAY
_NOT_SERVED = (
    f"no operator has reported a status; if this persists, add its namespace to the managed namespaces ({gates.SERVE})"
)
TARGETS = "registered target clusters"
EVERYWHERE: tuple[str | None, ...] = (None,)
"""All namespaces of a cluster, which one list without a namespace covers."""
_WHOLE_CLUSTER = "the cluster"


class Order(Model):
    """One order. `cluster` is `management` or a target cluster's name; `reason` and `message` explain its state.

    reasons      those of all its conditions
    finalized    it still has the product's finalizer
    foreign      it is a ControlPlane that the product has not reported on
    awaits_turn  it is new, and the watcher may not have started its run because other orders come first
    in_progress  its generation has no status yet, or a condition has changed a moment ago
    raw          its spec and its status, without invalid values
    """

    kind: str
    cluster: str
    namespace: str
    name: str
    ready: bool
    reason: str
    message: str
    control_plane: str
    created: datetime | None = None
    deleting: datetime | None = None
    uid: str = Field("", exclude=True)
    reasons: tuple[str, ...] = Field((), exclude=True)
    finalized: bool = Field(False, exclude=True)
    foreign: bool = Field(False, exclude=True)
    awaits_turn: bool = Field(False, exclude=True)
    in_progress: bool = Field(False, exclude=True)
    annotations: dict[str, str] = Field(default_factory=dict, exclude=True)
    raw: dict[str, Any] = Field(default_factory=dict, exclude=True)

    @property
    def spec(self) -> dict[str, Any]:
        return self.raw.get("spec") or {}

    @property
    def status(self) -> dict[str, Any]:
        return self.raw.get("status") or {}

    @property
    def cause(self) -> str:
        """Returns `Reason: message`, or only the message if the order has no conditions yet."""
        return f"{self.reason}: {self.message}" if self.reasons else self.message

    @property
    def ref(self) -> OrderRef:
        cluster = "" if self.cluster == MANAGEMENT else self.cluster
        return OrderRef(kind=self.kind, cluster=cluster, namespace=self.namespace, name=self.name)

    @property
    def needs_run(self) -> bool:
        """True if Temporal should have an open run for it. A deletion needs none once the finalizer is removed."""
        if self.foreign or self.awaits_turn:
            return False
        return self.finalized or not self.deleting

    @property
    def place(self) -> str:
        """Returns NAMESPACE/NAME, with @CLUSTER for an order on a target cluster."""
        return self.ref.workflow_id.partition(":")[2]

    def kubectl_name(self, namespace: str) -> str:
        """Returns a name such as `keystoneuser.c5c3.io/owner`.

        If the order is not in `namespace`, its own namespace is included: `keystoneuser.c5c3.io/shop/owner`.
        """
        return on_one_line(f"{self.kind.lower()}.{CONTROL_PLANE.group}/{self.place.removeprefix(f'{namespace}/')}")


class FailedList(Model):
    """A list that has failed.

    forbidden  the user lacks a right. It is False if a target cluster's registration lacks one
    unserved   the cluster lacks the kind's CRD
    """

    cluster: str
    what: str
    error: str
    forbidden: bool = False
    unserved: bool = Field(False, exclude=True)

    @property
    def sentence(self) -> str:
        return f"{self.cluster}: {self.what} could not be read: {self.error}"

    @property
    def error_line(self) -> str:
        """Returns the line for stderr. It starts with the cluster's name, so that a script can tell which failed."""
        return f"{self.cluster}: error: {self.what} could not be read: {self.error}"


def failed_list(cluster: str, what: str, error: Exception) -> FailedList:
    return FailedList(
        cluster=cluster,
        what=what,
        error=describe_error(error),
        forbidden=cluster == MANAGEMENT and is_forbidden(error),
        unserved=isinstance(error, NotServed),
    )


class OrderList(Model):
    """The result of `list`. `answered` is False if every request for orders failed."""

    orders: tuple[Order, ...] = ()
    unread: tuple[FailedList, ...] = ()
    answered: bool = Field(True, exclude=True)

    @property
    def failed(self) -> bool:
        """True if the command must exit with 1: no request succeeded, or one failed for another cause than rights."""
        return not self.answered or not all(failure.forbidden for failure in self.unread)


class OrderSource(NamedTuple):
    """The orders of one kind on one cluster, in one namespace or in all (None), that match a label selector."""

    cluster: str
    kind: Kind
    namespace: str | None
    selector: str = ""

    async def connect(self, clusters: Clusters) -> Cluster:
        return await clusters.get("" if self.cluster == MANAGEMENT else self.cluster)

    def orders(self, items: Sequence[Object]) -> list[Order]:
        """Summarizes the listed objects. It skips a malformed one with a warning, so that it cannot hide the others."""
        summaries = []
        for raw in items:
            try:
                summaries.append(order_of(self.kind, self.cluster, raw))
            except MalformedOrder as error:
                print_stderr(f"{self.cluster}: warning: {error}")
        return summaries

    def covers(self, order: Order) -> bool:
        same = (order.cluster, order.kind) == (self.cluster, self.kind.kind)
        return same and self.namespace in (None, order.namespace)


async def sources(
    clusters: Clusters, kinds: Sequence[Kind], namespace: str | None, cluster: str, selector: str = ""
) -> tuple[list[OrderSource], list[FailedList]]:
    """Returns the sources of these orders, and the registrations that cannot be used.

    namespace  None for all
    cluster    `all`, `management`, or a target cluster's name
    """
    names = [MANAGEMENT if cluster == "all" else cluster]
    unread: list[FailedList] = []
    if cluster == "all" and any(kind.on_targets for kind in kinds):
        try:
            names += await clusters.registered()
        except ClusterError as error:
            unread.append(failed_list(MANAGEMENT, TARGETS, error))
    if MANAGEMENT in names[1:]:
        text = f"the name {MANAGEMENT} is reserved for the management cluster; register the target under another name"
        unread.append(FailedList(cluster=MANAGEMENT, what="the target cluster of this name", error=text))

    async def sources_on(name: str) -> list[OrderSource]:
        try:
            target = (await clusters.get("" if name == MANAGEMENT else name)).name
            served = await registered_namespaces(clusters, target)
        except Exception as error:
            text = (
                await with_known_clusters(clusters, error)
                if isinstance(error, UnregisteredCluster)
                else describe_error(error)
            )
            unread.append(FailedList(cluster=name, what=_WHOLE_CLUSTER, error=text))
            return []
        if namespace is not None:
            if served != EVERYWHERE and namespace not in served:
                return []
            served = (namespace,)
        kinds_here = [kind for kind in kinds if kind.on_targets or not target]
        return [OrderSource(name, kind, within, selector) for kind in kinds_here for within in served]

    by_cluster = await asyncio.gather(*map(sources_on, dict.fromkeys(names)))
    return [source for of_cluster in by_cluster for source in of_cluster], unread


async def list_orders(
    clusters: Clusters, kinds: Sequence[Kind], namespace: str | None, cluster: str, selector: str = ""
) -> OrderList:
    """Lists the orders of all `sources`. A cluster that fails as a whole is reported once."""
    all_sources, unread = await sources(clusters, kinds, namespace, cluster, selector)

    async def read(source: OrderSource) -> list[Order] | FailedList:
        try:
            answer = await (await source.connect(clusters)).list(source.kind, source.namespace, labels=selector)
            return source.orders(answer["items"])
        except Exception as error:
            if selector and isinstance(error, ClusterError) and error.status == 400:
                raise CommandError(f"{selector!r} is not a label selector: {error}", 2) from None
            concerns_kind = is_forbidden(error) or isinstance(error, NotServed)
            return failed_list(source.cluster, source.kind.plural if concerns_kind else _WHOLE_CLUSTER, error)

    results = await asyncio.gather(*map(read, all_sources))
    lists = [result for result in results if isinstance(result, list)]
    unread += [result for result in results if isinstance(result, FailedList)]
    failed_clusters = {failure.cluster: failure for failure in unread if failure.what == _WHOLE_CLUSTER}
    failed_kinds = [failure for failure in unread if failure.cluster not in failed_clusters]
    orders = [order for of_source in lists for order in of_source]
    return OrderList(
        orders=tuple(sorted(orders, key=lambda order: (order.namespace, order.kind, order.name))),
        unread=(*failed_kinds, *failed_clusters.values()),
        answered=bool(lists) or not unread,
    )


async def registered_namespaces(clusters: Clusters, name: str) -> tuple[str | None, ...]:
    """Returns the namespaces to which a cluster's registration is limited, or EVERYWHERE."""
    limits = namespaces_of(await clusters.registration(name)) if name else None
    return tuple(limits) if limits else EVERYWHERE


async def with_known_clusters(clusters: Clusters, error: UnregisteredCluster) -> str:
    with suppress(ClusterError):
        return f"{error}. Known clusters: {', '.join([MANAGEMENT, *await clusters.registered()])}"
    return str(error)


def order_of(kind: Kind, cluster: str, raw: Object) -> Order:
    """Summarizes an order from its API object. Raises `MalformedOrder`."""
    raw = validated_body(kind, raw)
    meta = Meta.model_validate(raw["metadata"])
    conditions = conditions_of(raw)
    ready = find_condition(conditions, READY)
    is_plane = kind == CONTROL_PLANE
    reason, message = _reason_and_message(conditions, is_plane=is_plane, is_deleting=bool(meta.deletion_timestamp))
    awaits_turn = not conditions and _may_await_turn(meta, raw)
    if awaits_turn:
        message = _AWAITS_TURN if _is_within(_USUAL_TURN, meta.creation_timestamp) else _LATE_TURN
    return Order(
        kind=kind.kind,
        cluster=cluster,
        namespace=meta.namespace,
        name=meta.name,
        ready=ready is not None and ready.status == "True" and not meta.deletion_timestamp,
        reason=PAUSED if ready and ready.reason == PAUSED else reason,
        message=message,
        awaits_turn=awaits_turn,
        in_progress=_is_in_progress(meta, conditions),
        control_plane=plane_key(raw),
        uid=meta.uid,
        created=meta.creation_timestamp,
        deleting=meta.deletion_timestamp,
        reasons=tuple(condition.reason for condition in conditions),
        finalized=finalizer(kind.kind) in meta.finalizers,
        foreign=is_plane and (ready is None or not is_manageable(raw)),
        annotations=meta.annotations,
        raw={part: raw.get(part) for part in ("spec", "status")},
    )


def _may_await_turn(meta: Meta, raw: Object) -> bool:
    """True for a young role assignment or application credential. Both kinds need a project."""
    if "projectRef" not in (raw.get("spec") or {}) or meta.deletion_timestamp:
        return False
    return _is_within(_LONGEST_TURN, meta.creation_timestamp)


def _is_in_progress(meta: Meta, conditions: tuple[Condition, ...]) -> bool:
    ready = find_condition(conditions, READY)
    if ready is None or ready.observed_generation != meta.generation:
        return True
    return any(_is_within(_SIGNAL_DELAY, condition.last_transition_time) for condition in conditions)


def _is_within(period: timedelta, time: datetime | None) -> bool:
    return time is not None and datetime.now(UTC) - time < period


def missed_turn(orders: Sequence[Order]) -> list[Order]:
    """Returns the orders that have waited long for their turn, although no order ahead of them is in progress."""
    busy = {(order.cluster, order.namespace, order.kind) for order in orders if order.in_progress}
    missed = []
    for order in orders:
        if not order.awaits_turn or _is_within(_USUAL_TURN, order.created):
            continue
        kinds_ahead = {KEYSTONE_PROJECT.kind, KEYSTONE_USER.kind, KEYSTONE_ROLE_ASSIGNMENT.kind} - {order.kind}
        if not any((order.cluster, order.namespace, kind) in busy for kind in kinds_ahead):
            missed.append(order)
    return missed


def _reason_and_message(conditions: tuple[Condition, ...], *, is_plane: bool, is_deleting: bool) -> tuple[str, str]:
    """Returns the reason and the message that summarize an order.

    They come from the first condition that is not True, or from `Ready` if all others are True.
    """
    ready = find_condition(conditions, READY)
    counted = (condition for condition in conditions if condition.type not in (READY, status_writer.WORKLOADS_CURRENT))
    false_conditions = [condition for condition in counted if condition.status != "True"]
    if false_conditions:
        first = false_conditions[0]
        if ready is None or ready.message in _redundant_ready_messages(false_conditions):
            return first.reason, first.message
        # Show both messages, because Ready reports something else: a pause, an error or a deletion.
        return first.reason, f"{ready.message.removesuffix('.')}. {first.message}"
    if ready is None:
        return "-", _NOT_SERVED if is_plane else _NO_STATUS
    if not is_deleting:
        return ready.reason, ready.message
    if ready.status == "True":
        return "Deleting", "Deletion was requested, and nothing has been reported as blocking it yet."
    return "Deleting", ready.message


def _redundant_ready_messages(false_conditions: Sequence[Condition]) -> set[str]:
    """Returns the messages of `Ready` that would only repeat or list these unmet conditions.

    Any other message of `Ready` has news of its own, such as a pause, and is worth showing.
    """
    types = [condition.type for condition in false_conditions]
    status = {"conditions": [condition.model_dump() for condition in false_conditions]}
    causes = {cut(status_writer.first_cause(status, [type_], ())) for type_ in types}
    return {*causes, status_writer.ready_verdict(types, {}, "").message}


def plane_key(raw: Object) -> str:
    """Returns NAMESPACE/NAME of the order's plane. Empty if no plane can have that name, which the CRDs allow."""
    namespace, name = plane_of(raw)
    return f"{namespace}/{name}" if is_addressable(namespace, name) else ""


def conditions_of(raw: Object) -> tuple[Condition, ...]:
    """Returns the object's conditions, without the placeholder that a new ControlPlane gets from its CRD."""
    stored: list[Any] = (raw.get("status") or {}).get("conditions") or []
    return tuple(Condition.model_validate(fields) for fields in stored if fields.get("reason") != NOT_REPORTED)


def age(since: datetime | None, now: datetime | None = None) -> str:
    """Returns the age in kubectl's format, such as `5m`, or a dash for None."""
    if since is None:
        return "-"
    seconds = max(0, round(((now or datetime.now(UTC)) - since).total_seconds()))
    for limit, unit, word in ((120, 1, "s"), (7200, 60, "m"), (172800, 3600, "h")):
        if seconds < limit:
            return f"{seconds // unit}{word}"
    return f"{seconds // 86400}d"


def format_time_with_distance(at: datetime) -> str:
    """Returns the time with its distance from now, such as `2026-01-02T00:00:00Z (in 3h)`."""
    now = datetime.now(UTC)
    distance = f"in {age(now, at)}" if at > now else f"{age(at)} ago"
    return f"{at.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ} ({distance})"


# -- lookup ------------------------------------------------------------------------------------------------------------
# Finds one order, and suggests orders for a mistyped or an incomplete name.

_SEARCH_SECONDS = 3.0
_SIMILAR = 0.75
_MOST_SUGGESTIONS = 3


async def home(clients: CliClients, ref: OrderRef) -> Cluster:
    """Returns the order's cluster. Raises CommandError if the order cannot be served there."""
    clusters = await clients.clusters()
    if ref.cluster and not clients.kinds[ref.kind].on_targets:
        raise OrderNotFound(f"a {ref.kind} exists only on the management cluster")
    try:
        served = await registered_namespaces(clusters, ref.cluster)
    except UnregisteredCluster as error:
        unknown = await with_known_clusters(clusters, error)
        raise CommandError(f"{unknown}. If you are connected to {ref.cluster} itself, omit {ref.cluster}") from None
    except ClusterError as error:
        if not is_forbidden(error):
            raise
        raise CommandError(
            f"you do not have permission to read the registration of cluster {ref.cluster}: omit {ref.cluster}, and"
            " connect to that cluster directly with --context or --kubeconfig"
        ) from None
    if served != EVERYWHERE and ref.namespace not in served:
        named = ", ".join(map(str, served))
        raise CommandError(f"{ref.key}: cluster {ref.cluster} is registered only for orders in {named}")
    return await clusters.get(ref.cluster)


async def require_order(clients: CliClients, cluster: Cluster, ref: OrderRef) -> Object:
    """Returns the order's object. Raises CommandError if it does not exist."""
    if raw := await cluster.get(clients.kinds[ref.kind], ref.namespace, ref.name):
        return raw
    raise await not_found_error(clients, ref)


async def not_found_error(clients: CliClients, ref: OrderRef) -> CommandError:
    """Returns the error for an order that does not exist, with suggestions."""
    where = ref.cluster or f"the {MANAGEMENT} cluster"
    return OrderNotFound(
        f"there is no {ref.kind} {ref.key} on {where}{did_you_mean(await similar_orders(clients, ref))}"
    )


def did_you_mean(workflow_ids: tuple[str, ...]) -> str:
    return f". Did you mean {' or '.join(workflow_ids)}?" if workflow_ids else ""


async def similar_orders(clients: CliClients, ref: OrderRef) -> tuple[str, ...]:
    """Returns the workflow ids of the closest orders of any kind, namespace and cluster. Slow clusters are left out."""
    clusters = await clients.clusters()
    kinds = list(clients.kinds.values())
    candidates: set[OrderRef] = set()

    async def search(cluster: str) -> None:
        order_list = await list_orders(clusters, kinds, None, cluster)
        # Fall back to the order's namespace, because tenants cannot list all namespaces.
        if not order_list.answered:
            order_list = await list_orders(clusters, kinds, ref.namespace, cluster)
        candidates.update(order.ref for order in order_list.orders)

    cluster_names = [MANAGEMENT]
    with suppress(ClusterError):
        cluster_names += await clusters.registered()
    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.gather(*map(search, cluster_names)), _SEARCH_SECONDS)

    ranked = []
    for other in candidates:
        likeness = difflib.SequenceMatcher(None, ref.name.lower(), other.name).ratio()
        if likeness >= _SIMILAR and other.workflow_id != ref.workflow_id:
            differences = (other.kind != ref.kind) + (other.namespace != ref.namespace) + (other.cluster != ref.cluster)
            ranked.append((-likeness, differences, other.workflow_id))
    return tuple(workflow_id for _, _, workflow_id in sorted(ranked)[:_MOST_SUGGESTIONS])


async def names(clients: CliClients, *, kind: str, namespace: str, cluster: str | None) -> list[str]:
    """Returns the names for tab completion. Without a namespace they read NAMESPACE/NAME."""
    async with asyncio.timeout(_SEARCH_SECONDS):
        clusters = await clients.clusters()
        order_list = await list_orders(clusters, [clients.kinds[kind]], namespace or None, cluster or MANAGEMENT)
    return [order.name if namespace else order.ref.key for order in order_list.orders]
