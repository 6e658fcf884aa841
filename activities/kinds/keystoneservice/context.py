"""The step context of a KeystoneService: its spec, its last status, and access to its children."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from activities.clients.errors import Failure
from activities.projection import claims
from activities.projection.projection import Projection
from activities.step.context import StepContext
from workflows.api.keystoneservice import Account, AccountStatus, KeystoneServiceSpec
from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL
from workflows.keystone.child import Body, Seen
from workflows.keystone.removal import Removing, decide_removal
from workflows.keystoneservice import delivery, gates, identity, sweep
from workflows.keystoneservice.identity import Replaced
from workflows.keystoneservice.manifests import Registration
from workflows.reconcile.naming import CLAIMS
from workflows.reconcile.verdict import Decision

_CLAIMED = {"catalog": ("Service",), "account": ("User", "Project")}
"""The kinds that each block claims identities of."""

_DEPENDENTS = ("Endpoint", "Role", "RoleAssignment")
"""The kinds that are created only after a block's other children."""

_RIVALS = {"catalog": ("Service",), "account": ("User", "Domain")}
"""The kinds that an adopting block lists for all owners, so that it never adopts another child's resource."""

Decide = Callable[[Seen], Decision]


@dataclass(frozen=True)
class Block:
    """The result of reading one block's children.

    whole     all existing children were read, not only the declared ones
    replaced  returns the children whose identity differs from the declared one
    begins    the block is being created again, because a child that carries its identity was missing or replaced
    """

    name: str
    whole: bool = False
    replaced: Callable[[Seen], Replaced] = lambda _: Replaced()
    begins: bool = False


@dataclass(frozen=True)
class RegistrationContext(StepContext):
    """A step context with accessors for a KeystoneService."""

    @cached_property
    def reg(self) -> Registration:
        order = self.inputs.order
        return Registration(
            order=self.inputs.ref, uid=order.uid, namespace_uid=order.namespace_uid, plane=self.plane,
            inherited=order.inherited, paused=bool(order.paused),
        )  # fmt: skip

    @cached_property
    def spec(self) -> KeystoneServiceSpec:
        return KeystoneServiceSpec.model_validate(self.inputs.order.spec)

    @property
    def account(self) -> Account:
        account = self.spec.account
        if account is None:
            raise ValueError("only a declared account is published or rotated")
        return account

    @property
    def status(self) -> AccountStatus:
        return AccountStatus.model_validate(self.inputs.order.status.get("account") or {})

    @property
    def new(self) -> bool:
        """True if the order has no conditions yet and its spec has never changed."""
        return self.inputs.order.generation == 1 and not self.inputs.order.status.get("conditions")

    def believes(self, block: str) -> bool:
        """True if this check may trust the status that the block has no undeclared children.

        A reconciliation never does, because a restored backup can bring such a child back. Neither does the read-only
        check of a Ready order, which replaces a reconciliation.
        """
        order = self.inputs.order
        return self.guard is None and not order.was_ready and gates.swept(order.status, order.generation, block)

    async def read(
        self, projection: Projection, block: str, wanted: Sequence[Body], probes: Mapping[str, Body]
    ) -> Block:
        """Reads a block's children in the plane's namespace: all of them, or only `wanted` if `believes` allows.

        One list per kind finds the labelled children. Missing ones are then read by name, because a foreign object may
        have the name. A new order skips the lists if none of `wanted` exists.

        probes  by the name of their child; a probe matters until K-ORC reports the child's id
        """
        believed = self.believes(block)
        if believed:
            await projection.get(*wanted)
        elif self.new:
            await projection.get(*(body for body in wanted if body["kind"] not in _DEPENDENTS))
            if not projection.seen.children:
                await projection.presume_absent(*(body for body in wanted if body["kind"] in _DEPENDENTS))
            if not projection.seen.children:
                await self._read_rivals(projection, block)
                return Block(block)
        if not believed:
            await projection.list(self.plane.namespace, sweep.KINDS[block], contents=True)
            if identity.may_have_credentials(self.inputs, projection.seen):
                await projection.list(self.plane.namespace, (KORC_APPLICATION_CREDENTIAL.kind,))
        missing = [body for body in wanted if projection.seen.of(body) is None]
        await projection.get(*([] if believed else missing))
        asked = [probe for child in wanted if (probe := _probe_of(child, probes, projection.seen)) is not None]
        await projection.get(*(probe for probe in asked if projection.seen.of(probe) is None))
        begins = any(body["metadata"]["name"] in probes for body in missing)
        if begins:
            await self._read_rivals(projection, block)
        order, reg, spec, seen = self.inputs.order, self.reg, self.spec, projection.seen
        # If this generation was already swept, a difference is an edit of the child and not a new identity.
        settled = gates.swept(order.status, order.generation, block)
        if settled or not identity.replaced(block, reg, spec, seen, None).names:
            return Block(block, whole=not believed, begins=begins)
        held = await projection.held(reg.plane.namespace, identity.deciding_claims(block, reg, spec, seen))
        return Block(block, True, lambda seen: identity.replaced(block, reg, spec, seen, held), begins=True)

    async def _read_rivals(self, projection: Projection, block: str) -> None:
        """Lists the objects of all owners for an adopting block, because it has no probe to detect a collision."""
        declared = self.spec.catalog if block == "catalog" else self.spec.account
        if declared is not None and declared.adopt:
            await projection.list(self.plane.namespace, _RIVALS[block], any_owner=True)

    def removal(self, kinds: Sequence[str], block: Block, lost: Collection[str] = ()) -> Callable[[Seen], Removing]:
        """The decision on the children of these kinds that the block does not declare.

        lost  names of the PushSecrets whose data can no longer be deleted from the store
        """
        spec = self.spec
        keeps = sweep.keeps(self.inputs.ref, spec)

        def bound(seen: Seen) -> str:
            """The Domain that user and project refer to. It is kept even if the spec now names it differently."""
            return identity.bound_to(self.reg, spec.account, seen) if spec.account else ""

        def decide(seen: Seen) -> Removing:
            gone = block.replaced(seen).names

            def stays(name: str) -> bool:
                if name in gone:
                    return False
                if keeps(name) or (spec.account is not None and name == bound(seen)):
                    return True
                return not gone and sweep.shares_row(name, self.children, spec.catalog, seen)

            return decide_removal(kinds, self.marks, self.inputs.plane, seen, stays, self.inputs.order.deleted, lost)

        return decide

    async def ask(self, projection: Projection, decide: Decide) -> Decision:
        """Drives the projection, and attaches the observed status fields to any failure.

        That way the status still shows user and project when K-ORC rejects one role.
        """
        try:
            return await projection.drive(decide)
        except Failure as error:
            error.known = {**decide(projection.seen).fields, **error.known}
            raise

    async def release_former_claims(self, block: Block, projection: Projection, decision: Decision) -> None:
        """Releases the claims of an earlier spec once their children are gone.

        This happens as soon as the block is created again, because another order may wait for the name, and when the
        block first matches the new spec.
        """
        order = self.inputs.order
        first = decision.verdict.status and not gates.swept(order.status, order.generation, block.name)
        begins = block.begins and not block.replaced(projection.seen).names
        if self.guard is not None and order.generation > 1 and (first or begins):
            kept = identity.deciding_claims(block.name, self.reg, self.spec, projection.seen)
            # If the plane has renamed its domain, the order's claims have other names and must be kept.
            if begins or not kept or await projection.held(self.plane.namespace, kept):
                await self.guard.check()
                for kind in _CLAIMED[block.name]:
                    labels = {**self.marks.labels, CLAIMS: kind.lower()}
                    await claims.drop(self.management, self.plane.namespace, labels, kept)

    def delivery_objects(self) -> tuple[Body, ...]:
        """PushSecret and ExternalSecret, by name: those of the reference operator do not carry our labels."""
        ref = self.inputs.ref
        return (
            {"kind": "PushSecret", "metadata": {"name": delivery.backup_name(ref), "namespace": ref.namespace}},
            {"kind": "ExternalSecret", "metadata": {"name": delivery.consumer_name(ref), "namespace": ref.namespace}},
        )


def _probe_of(child: Body, probes: Mapping[str, Body], seen: Seen) -> Body | None:
    """The child's probe, if the child is missing or K-ORC has not reported its id."""
    live = seen.of(child)
    return probes.get(child["metadata"]["name"]) if live is None or not live.status.id else None
