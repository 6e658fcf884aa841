"""Keeps an order from taking over the children or the schema of an earlier namespace with the same name.

`activities.api.orders.origin` describes the records. A new order is recorded when it claims its child prefix. An order
that finds children, or was provisioned by an earlier release, is recorded here. A recorded order is never rejected, so
each worker checks it only once. The steps of a RabbitMQVhost check a retained vhost, because that needs the broker.
"""

import logging
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

from pydantic import ValidationError

from activities.api.kubernetes.kinds import LEASE
from activities.api.orders import origin
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.identity import holder_of
from activities.api.orders.origin import NamespaceIdentity, Origin
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from activities.engine.child_prefixes import ChildPrefix, PrefixOwner
from activities.engine.status import has_run_steps

_log = logging.getLogger(__name__)

_MOST_CACHED = 50_000


class OriginCheck(NamedTuple):
    """The result for one order. `namespace_uid` is empty if it is unknown, or was not needed."""

    is_allowed: bool
    namespace_uid: str


class Origins:
    """Checks and writes the records of all orders."""

    def __init__(self, clusters: Clusters, kinds: DeclaredKinds) -> None:
        self._clusters = clusters
        self._kinds = kinds
        self._recorded: dict[tuple[str, ...], str] = {}

    def is_known(self, inputs: StepInput) -> bool:
        """True if this worker has already found the order in its record."""
        return _key(inputs) in self._recorded

    async def recorded_namespace(self, inputs: StepInput) -> str:
        """Returns the namespace UID of a recorded order, or an empty string. It sends at most one request."""
        if not self.is_known(inputs):
            self._remember(inputs, Origin.of(await self._prefix(inputs).read_own_claim()))
        return self._recorded.get(_key(inputs), "")

    async def check(self, inputs: StepInput, owner: PrefixOwner, *, may_write: bool) -> OriginCheck:
        """Decides whether the order may use what exists under its name.

        may_write  record an allowed order, and mark the Leases that a rejected order wants
        """
        order = inputs.order
        children = Origin.of(owner.claim)
        self._remember(inputs, children)
        if recorded := self._recorded.get(_key(inputs)):
            return OriginCheck(is_allowed=True, namespace_uid=recorded)
        claim = await self._read_retained_claim(inputs)
        if claim is None and not owner.is_own:
            return OriginCheck(is_allowed=True, namespace_uid=order.namespace_uid)

        namespace = await namespaces.identify(await self._clusters.get(inputs.ref.cluster), inputs.ref.namespace)
        has_provisioned = owner.is_own and _has_provisioned(order, children)
        children = replace(children, since=min(filter(None, (children.since, owner.oldest_child)), default=None))
        has_foreign_children = owner.is_own and not has_provisioned and not children.is_from(namespace)
        has_foreign_claim = claim is not None and not has_provisioned and not Origin.of(claim).is_from(namespace)

        if may_write and has_foreign_children:
            await self._mark(inputs, owner.claim, namespace)
        if may_write and has_foreign_claim:
            await self._mark(inputs, claim, namespace)
        if has_foreign_children or has_foreign_claim:
            return OriginCheck(is_allowed=False, namespace_uid=namespace.uid)
        if may_write and not order.paused:
            await self._record(inputs, owner, claim, namespace)
        return OriginCheck(is_allowed=True, namespace_uid=namespace.uid)

    async def _read_retained_claim(self, inputs: StepInput) -> Object | None:
        """Returns the claim on the resource in the order's spec, if an order of this name has retained it."""
        kind = self._kinds[inputs.ref.kind]
        name = ""
        # An invalid spec names no claim.
        with suppress(ValidationError):
            name = kind.identity.claim(inputs.ref, inputs.order, inputs.plane) if kind.identity.retains_claim else ""
        claim = await self._clusters.management.get(LEASE, inputs.order.plane_namespace, name) if name else None
        if claim is None or (holder := holder_of(claim)) is None or holder.workflow_id != inputs.ref.workflow_id:
            return None
        # A claim with labels is one of the children.
        return None if kind.labelled_order(claim["metadata"].get("labels") or {}) else claim

    async def _record(
        self, inputs: StepInput, owner: PrefixOwner, claim: Object | None, namespace: NamespaceIdentity
    ) -> None:
        now = datetime.now(UTC)
        if claim is not None and namespace.uid and Origin.of(claim).namespace_uid != namespace.uid:
            await self._annotate(inputs, claim, origin.replacement(namespace.uid, now))
        if owner.is_own and (namespace.uid or Origin.of(owner.claim).order_uid != inputs.order.uid):
            lease = await self._annotate(inputs, owner.claim, origin.replacement(namespace.uid, now, inputs.order.uid))
            self._remember(inputs, Origin.of(lease))

    async def _mark(self, inputs: StepInput, lease: Object | None, namespace: NamespaceIdentity) -> None:
        """Notes the rejection, so that `hand-over` finds a Lease, and `after-restore` does not renew it."""
        if namespace.uid and Origin.of(lease).rejected_uid != namespace.uid:
            await self._annotate(inputs, lease, {origin.REJECTED_UID: namespace.uid})

    async def _annotate(
        self, inputs: StepInput, lease: Object | None, annotations: dict[str, str | None]
    ) -> Object | None:
        """Patches the Lease. Without one, it creates that of the child prefix, which older orders lack."""
        management = self._clusters.management
        try:
            if lease is None:
                values = {key: value for key, value in annotations.items() if value}
                return await management.create(LEASE, self._prefix(inputs).manifest(values))
            meta = lease["metadata"]
            body = {"metadata": {"resourceVersion": meta["resourceVersion"], "annotations": annotations}}
            return await management.patch(LEASE, meta["namespace"], meta["name"], body)
        except ClusterError as error:
            if error.transient and error.reason != "AlreadyExists":
                raise
            # Continue, because the next reconciliation comes to the same result without the record.
            _log.warning("cannot record the order's namespace: %s", error, extra={"order": inputs.ref.workflow_id})
            return None

    def _remember(self, inputs: StepInput, children: Origin) -> None:
        if children.order_uid != inputs.order.uid or not children.namespace_uid:
            return
        if len(self._recorded) >= _MOST_CACHED:
            self._recorded.clear()
        self._recorded[_key(inputs)] = children.namespace_uid

    def _prefix(self, inputs: StepInput) -> ChildPrefix:
        return ChildPrefix(self._clusters.management, self._kinds[inputs.ref.kind], inputs)


def _key(inputs: StepInput) -> tuple[str, ...]:
    return inputs.ref.workflow_id, inputs.ref.made_on, inputs.order.plane_namespace, inputs.order.uid


def _has_provisioned(order: ObservedOrder, children: Origin) -> bool:
    """True if the children are this very order's. Before any record exists, its status has to show that."""
    if children.order_uid or children.namespace_uid or children.rejected_uid:
        return children.order_uid == order.uid
    return has_run_steps(order)
