"""Decides which order owns a child prefix, and claims the prefix for an order.

A prefix such as `app-1a2b3c4d-database-` has only 32 bits of hash, so two orders can have the same one, and a tenant
can arrange that. Names in OpenBao and RabbitMQ are derived from the prefix too, and have no labels that show their
owner. So only one order at a time may use a prefix in a ControlPlane's namespace.

The prefix belongs to the order that has the first of its kind's `Identity.fixed_children`. If none exists, it belongs
to the order that has created its Lease, which the write guard does before an order's first write. The children take
precedence because an order from an earlier release has no Lease, and a Lease can be outdated after a rollback.

The Lease also records the order and its namespace (`activities.api.orders.origin`).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from activities.api.children.naming import CLAIMS, PREFIX, prefix_claim_name
from activities.api.kubernetes.kinds import LEASE, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.orders import origin
from activities.api.orders.declaration import OrderKind
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.payloads import PrefixState, StepInput
from activities.clients.errors import Conflict, NotServed
from activities.clients.kube.cluster import ClusterReader, Object
from activities.engine.claims import manifest
from activities.engine.writer import Writer


@dataclass(frozen=True)
class PrefixOwner:
    """The owner of a child prefix, from the point of view of one order.

    is_own        the order owns the prefix
    rival         the other order that owns it, for the log. A status must not name it, because it may be another
                  tenant's
    claim         the prefix's Lease, if that is the order's
    oldest_child  when the oldest of the order's fixed children was created
    """

    is_own: bool = False
    rival: str = ""
    claim: Object | None = field(default=None, repr=False)
    oldest_child: datetime | None = None

    @property
    def claim_uid(self) -> str:
        return str(self.claim["metadata"]["uid"]) if self.claim else ""

    @property
    def is_free(self) -> bool:
        return not (self.is_own or self.rival)


class ChildPrefix:
    """The child prefix of one order, in its ControlPlane's namespace."""

    def __init__(self, management: ClusterReader, kind: OrderKind, inputs: StepInput) -> None:
        self.management = management
        self._kind = kind
        self._ref = inputs.ref
        self._order = inputs.order
        self._namespace = inputs.order.plane_namespace
        self._marks = kind.marks(inputs.ref, inputs.order.uid)
        self._was_free = inputs.order.prefix is PrefixState.FREE
        self._lease_name = prefix_claim_name(self._marks.prefix)

    async def read_owner(self) -> PrefixOwner:
        """Finds the owner from the children and the Lease. An order of a kind without fixed children always owns it."""
        fixed = self._kind.identity.fixed_children
        if not fixed:
            return PrefixOwner(is_own=True)
        *children, lease = await run_concurrently(
            *(self._read(resource, self._marks.prefix + suffix) for resource, suffix in fixed),
            self._read(LEASE, self._lease_name),
        )
        by_claim = self._owner_of(lease)
        found = [Meta.model_validate(child["metadata"]) for child in children if child]
        for child in found:
            if self._marks.owns(child):
                times = (each.creation_timestamp for each in found if self._marks.owns(each))
                return replace(by_claim, is_own=True, rival="", oldest_child=min(filter(None, times), default=None))
            if rival := self._rival_of(child):
                return PrefixOwner(rival=rival, claim=by_claim.claim)
        return by_claim

    async def read_own_claim(self) -> Object | None:
        """Returns the prefix's Lease, if that is the order's."""
        return self._owner_of(await self._read(LEASE, self._lease_name)).claim

    async def read_owner_again(self) -> PrefixOwner:
        """Like `read_owner`, for a step. If the admission found the prefix free, any new owner has a Lease."""
        if not self._was_free:
            return await self.read_owner()
        return self._owner_of(await self._read(LEASE, self._lease_name))

    async def claim(self, writer: Writer) -> PrefixOwner:
        """Creates the Lease, and returns its owner, which may be a faster order."""
        body = self.manifest(origin.record(self._order.namespace_uid, datetime.now(UTC), self._order.uid))
        try:
            created = await writer.create(LEASE, body)
        except Conflict:
            return self._owner_of(await self._read(LEASE, self._lease_name))
        return PrefixOwner(is_own=True, claim=created)

    def manifest(self, annotations: Mapping[str, str]) -> Object:
        labels = {**self._marks.labels, CLAIMS: PREFIX}
        return manifest(self._namespace, self._lease_name, self._ref.workflow_id, labels, annotations)

    async def release(self, writer: Writer, owner: PrefixOwner) -> None:
        """Deletes the order's Lease, if it has one.

        This needs no write guard, because it is bound to the Lease's uid. A check of the deadline at this point would
        make a slow teardown start over forever.
        """
        if owner.claim_uid:
            await writer.unguarded.delete(LEASE, self._namespace, self._lease_name, owner.claim_uid)

    def _owner_of(self, lease: Object | None) -> PrefixOwner:
        if lease is None:
            return PrefixOwner()
        meta = Meta.model_validate(lease["metadata"])
        if self._marks.owns(meta):
            return PrefixOwner(is_own=True, claim=lease)
        return PrefixOwner(rival=self._rival_of(meta) or f"the creator of Lease {meta.name}")

    def _rival_of(self, child: Meta) -> str:
        """Returns the order with the same prefix that this child belongs to. The steps report other foreign objects."""
        labelled_ref = self._kind.labelled_order(child.labels)
        if labelled_ref is None or self._kind.marks(labelled_ref, "").prefix != self._marks.prefix:
            return ""
        return labelled_ref.workflow_id

    async def _read(self, resource: Kind, name: str) -> Object | None:
        # List by name, because the worker lacks the `get` permission for some kinds.
        try:
            listed = await self.management.list(resource, self._namespace, name=name, metadata_only=resource != LEASE)
        except NotServed:
            return None
        return next(iter(listed["items"]), None)
