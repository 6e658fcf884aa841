"""Lists orders across clusters, one summary each.

An unreadable cluster or kind is reported with its error and does not stop the listing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, NamedTuple

from pydantic import Field

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, Unregistered, namespaces_of
from worker.cli.arguments import MANAGEMENT
from worker.cli.errors import NotDone
from worker.cli.reach import cause, forbidden
from workflows.api.controlplane import NOT_REPORTED
from workflows.api.kinds import CONTROL_PLANE, Kind
from workflows.api.meta import Condition, Meta, Model, find
from workflows.controlplane.rivals import is_servable
from workflows.declaration.kind import OrderKind
from workflows.reconcile.order import OrderRef, finalizer, plane_of

_NO_STATUS = "no status yet; if it stays so, `c5c3-orders doctor` checks watcher and worker"
_NOT_SERVED = (
    "no operator reports on it; the chart's planes.serve lists the namespaces whose External planes are served"
)
TARGETS = "registered target clusters"
PAUSED_REASON = "Paused"


class Order(Model):
    """One order. `cluster` is `management` or a target cluster's name; `reason` and `message` explain its state.

    foreign  a ControlPlane that the product has not reported on
    raw      its spec and its status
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
        """Reason and message. An order without conditions has only a message."""
        return f"{self.reason}: {self.message}" if self.reasons else self.message

    @property
    def ref(self) -> OrderRef:
        cluster = "" if self.cluster == MANAGEMENT else self.cluster
        return OrderRef(kind=self.kind, cluster=cluster, namespace=self.namespace, name=self.name)


class Unread(Model):
    """A failed listing and its error. `forbidden` if the user lacks a right, but not if a registration does."""

    cluster: str
    what: str
    error: str
    forbidden: bool = False
    unserved: bool = Field(False, exclude=True)

    @property
    def sentence(self) -> str:
        return f"{self.cluster}: {self.what} could not be read: {self.error}"


def unread_of(cluster: str, what: str, error: Exception) -> Unread:
    return Unread(
        cluster=cluster,
        what=what,
        error=cause(error),
        forbidden=cluster == MANAGEMENT and forbidden(error),
        unserved=isinstance(error, NotServed),
    )


class Listed(Model):
    """The result of `list`. `answered` is False if every request for orders failed."""

    orders: tuple[Order, ...] = ()
    unread: tuple[Unread, ...] = ()
    answered: bool = Field(True, exclude=True)

    @property
    def failed(self) -> bool:
        """A list of everything that the user may see is a success."""
        return not self.answered or not all(each.forbidden for each in self.unread)


class Source(NamedTuple):
    """The orders of one kind on one cluster, in one namespace or in all (None), that match a label selector."""

    cluster: str
    kind: Kind
    namespace: str | None
    selector: str = ""

    async def connect(self, clusters: Clusters) -> Cluster:
        return await clusters.get("" if self.cluster == MANAGEMENT else self.cluster)

    def order(self, raw: Object) -> Order:
        return order_of(self.kind, self.cluster, raw)

    def covers(self, order: Order) -> bool:
        same = (order.cluster, order.kind) == (self.cluster, self.kind.kind)
        return same and self.namespace in (None, order.namespace)


async def sources(
    clusters: Clusters, kinds: Sequence[OrderKind], namespace: str | None, cluster: str, selector: str = ""
) -> tuple[list[Source], list[Unread]]:
    """The sources of these orders, and the registrations that cannot be used.

    namespace  None for all
    cluster    `all`, `management`, or a target cluster's name
    """
    names = [MANAGEMENT if cluster == "all" else cluster]
    unread: list[Unread] = []
    if cluster == "all" and any(kind.on_targets for kind in kinds):
        try:
            names += await clusters.registered()
        except ClusterError as error:
            unread.append(unread_of(MANAGEMENT, TARGETS, error))
    if MANAGEMENT in names[1:]:
        text = f"the name {MANAGEMENT} means the management cluster here; register the target under another name"
        unread.append(Unread(cluster=MANAGEMENT, what="the target cluster of this name", error=text))

    async def on(name: str) -> list[Source]:
        try:
            target = (await clusters.get("" if name == MANAGEMENT else name)).name
            served = await served_in(clusters, target)
        except Exception as error:
            text = await with_known_clusters(clusters, error) if isinstance(error, Unregistered) else cause(error)
            unread.append(Unread(cluster=name, what="the cluster", error=text))
            return []
        if namespace is not None:
            served = (namespace,) if served == (None,) or namespace in served else ()
        here = [kind.resource for kind in kinds if kind.on_targets or not target]
        return [Source(name, resource, each, selector) for resource in here for each in served]

    return [source for found in await asyncio.gather(*map(on, dict.fromkeys(names))) for source in found], unread


async def listed(
    clusters: Clusters, kinds: Sequence[OrderKind], namespace: str | None, cluster: str, selector: str = ""
) -> Listed:
    """The orders of all `sources`. A cluster that fails as a whole is reported once."""
    found, unread = await sources(clusters, kinds, namespace, cluster, selector)

    async def read(source: Source) -> list[Order] | Unread:
        try:
            answer = await (await source.connect(clusters)).list(source.kind, source.namespace, labels=selector)
            return [source.order(item) for item in answer["items"]]
        except Exception as error:
            if selector and isinstance(error, ClusterError) and error.status == 400:
                raise NotDone(f"{selector!r} is not a label selector: {error}", 2) from None
            of_kind = forbidden(error) or isinstance(error, NotServed)
            return unread_of(source.cluster, source.kind.plural if of_kind else "the cluster", error)

    results = await asyncio.gather(*map(read, found))
    lists = [each for each in results if isinstance(each, list)]
    unread += [each for each in results if isinstance(each, Unread)]
    whole = {each.cluster: each for each in unread if each.what == "the cluster"}
    return Listed(
        orders=tuple(sorted((order for one in lists for order in one), key=lambda o: (o.namespace, o.kind, o.name))),
        unread=(*(each for each in unread if each.cluster not in whole), *whole.values()),
        answered=bool(lists) or not unread,
    )


async def served_in(clusters: Clusters, name: str) -> tuple[str | None, ...]:
    """The namespaces whose orders are served on a cluster: all (None), or those that its registration is limited to."""
    limits = namespaces_of(await clusters.registration(name)) if name else None
    return tuple(limits) if limits else (None,)


async def with_known_clusters(clusters: Clusters, error: Unregistered) -> str:
    with suppress(ClusterError):
        return f"{error}. The clusters are {', '.join([MANAGEMENT, *await clusters.registered()])}"
    return str(error)


def order_of(kind: Kind, cluster: str, raw: Object) -> Order:
    """Summarizes an order from its API object."""
    meta = Meta.model_validate(raw["metadata"])
    conditions = conditions_of(raw)
    ready = find(conditions, "Ready")
    unready = next((each for each in conditions if each.type != "Ready" and each.status != "True"), None)
    condition = unready or ready
    is_plane = kind == CONTROL_PLANE
    unreported = _NOT_SERVED if is_plane else _NO_STATUS
    reason, message = (condition.reason, condition.message) if condition else ("-", unreported)
    if meta.deletion_timestamp and ready is not None and unready is None:
        reason, message = "Deleting", "The teardown has not begun yet." if ready.status == "True" else ready.message
    elif unready is not None and ready is not None and _is_a_note(ready, conditions):
        message = f"{ready.message} {message}"
    if ready is not None and ready.reason == PAUSED_REASON:
        reason = PAUSED_REASON
    return Order(
        kind=kind.kind,
        cluster=cluster,
        namespace=meta.namespace,
        name=meta.name,
        ready=ready is not None and ready.status == "True" and not meta.deletion_timestamp,
        reason=reason,
        message=message,
        control_plane=plane_key(raw),
        uid=meta.uid,
        created=meta.creation_timestamp,
        deleting=meta.deletion_timestamp,
        reasons=tuple(each.reason for each in conditions),
        finalized=finalizer(kind.kind) in meta.finalizers,
        foreign=is_plane and (ready is None or not is_servable(raw)),
        annotations=meta.annotations,
        raw={part: raw.get(part) for part in ("spec", "status")},
    )


def plane_key(raw: Object) -> str:
    """NAMESPACE/NAME of the order's plane. Empty if it names no plane."""
    parts = plane_of(raw)
    return "/".join(parts) if all(parts) else ""


def _is_a_note(ready: Condition, conditions: Iterable[Condition]) -> bool:
    """True if Ready's message reports a pause, an error or a deletion instead of naming other conditions."""
    return not any(ready.message.startswith(each.type) for each in conditions)


def conditions_of(raw: Object) -> tuple[Condition, ...]:
    found: list[Any] = (raw.get("status") or {}).get("conditions") or []
    return tuple(Condition.model_validate(each) for each in found if each.get("reason") != NOT_REPORTED)


def age(since: datetime | None, now: datetime | None = None) -> str:
    """The age in kubectl's format, or a dash for None."""
    if since is None:
        return "-"
    seconds = max(0, round(((now or datetime.now(UTC)) - since).total_seconds()))
    for limit, unit, word in ((120, 1, "s"), (7200, 60, "m"), (172800, 3600, "h")):
        if seconds < limit:
            return f"{seconds // unit}{word}"
    return f"{seconds // 86400}d"
