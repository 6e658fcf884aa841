"""The step context of a KeystoneService, and the work that its two blocks share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property

from activities.clients.errors import Failure
from activities.projection import claims
from activities.projection.projection import Projection
from activities.step.context import StepContext
from workflows.api.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_SERVICE, KORC_USER, Kind
from workflows.api.orders.keystoneservice import Account, AccountStatus, KeystoneServiceSpec
from workflows.children.declared import Children
from workflows.children.removal import Removing, decide_removal
from workflows.keystone.answers import proof_kind
from workflows.keystone.declared import SECRETS
from workflows.keystoneservice import gates, identity, sweep
from workflows.keystoneservice.identity import Replaced
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.reconcile.decision import Decision
from workflows.reconcile.naming import CLAIMS
from workflows.reconcile.observed import Body, Seen

Decide = Callable[[Seen], Decision]


@dataclass(frozen=True)
class Block:
    """One block of the spec: `catalog` or `account`.

    children  in the plane's namespace
    claimed   the kinds that it claims identities of
    rivals    the kinds that it lists for all owners if it adopts, so that it never adopts another child's resource
    """

    name: str
    children: tuple[Children, ...]
    claimed: tuple[Kind, ...]
    rivals: tuple[Kind, ...]


CATALOG = Block("catalog", sweep.CATALOG, claimed=(KORC_SERVICE,), rivals=(KORC_SERVICE,))
ACCOUNT = Block(
    "account", (*sweep.ACCOUNT, SECRETS), claimed=(KORC_USER, KORC_PROJECT), rivals=(KORC_USER, KORC_DOMAIN)
)


@dataclass(frozen=True)
class Found:
    """What the children of a block show about its identity.

    replaced  returns the children whose identity differs from the declared one
    begins    the block is being created again, because a child that carries its identity was missing or replaced
    """

    replaced: Callable[[Seen], Replaced] = lambda _: Replaced()
    begins: bool = False


@dataclass(frozen=True)
class ServiceContext(StepContext):
    """A step context with accessors for a KeystoneService."""

    @cached_property
    def order(self) -> ServiceOrder:
        read = self.inputs.order
        return ServiceOrder(
            ref=self.inputs.ref,
            uid=read.uid,
            namespace_uid=read.namespace_uid,
            plane=self.plane,
            inherited=read.inherited,
            paused=bool(read.paused),
        )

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

    async def read(
        self,
        projection: Projection,
        block: Block,
        probed: Sequence[tuple[Body, Body]] = (),
        others: Sequence[Body] = (),
    ) -> Found:
        """Reads all of a block's children in the plane's namespace, and any foreign object with a declared name.

        probed  the declared children that have a probe, each with its probe
        others  the other declared children
        """
        kinds = {proof_kind(self.plane), *(children.resource for children in block.children)}
        await projection.list(self.plane.namespace, kinds, contents=True)
        seen, wanted = projection.seen, list(others)
        for child, probe in probed:
            live = seen.of(child)
            if live is None or not live.status.id:  # a probe matters until K-ORC reports the child's id
                wanted += [child, probe]
        await projection.expect_missing(*wanted)
        begins = any(seen.of(child) is None for child, _ in probed)
        declared = self.spec.catalog if block is CATALOG else self.spec.account
        if begins and declared is not None and declared.adopt:
            await projection.list(self.plane.namespace, block.rivals, any_owner=True)
        # If this generation was already swept, a difference is an edit of the child and not a new identity.
        if (
            self._was_swept(block)
            or not identity.replaced(block.name, self.order, self.spec, projection.seen, None).names
        ):
            return Found(begins=begins)
        held = await projection.held(self.plane.namespace, self._deciding_claims(block, projection))

        def replaced(seen: Seen) -> Replaced:
            """The step may get as far as claiming the new identity, whose children must not count as former ones."""
            claimed = {name for name, holder in seen.claims.items() if holder == self.inputs.ref.workflow_id}
            return identity.replaced(block.name, self.order, self.spec, seen, held | claimed)

        return Found(replaced, begins=True)

    def decide_sweep(self, children: Sequence[Children], found: Found, seen: Seen) -> Removing:
        """The removal of those children that the spec does not declare."""
        spec, replaced = self.spec, found.replaced(seen).names
        declares = sweep.keeps_now(self.order, spec, seen)
        # The Domain that user and project refer to stays, even if the spec now names it differently.
        domain = identity.bound_to(self.order, spec.account, seen) if spec.account else ""

        spared = sweep.spared(self.marks, seen, declares, replaced)

        def keeps(name: str) -> bool:
            if name in spared:
                return True
            if name in replaced:
                return False
            return declares(name) or name == domain

        return decide_removal(children, self.marks, self.inputs.plane, seen, keeps, self.inputs.order.deleted)

    async def drive(self, projection: Projection, decide: Decide) -> Decision:
        """Drives the projection, and attaches the observed status fields to any failure.

        That way the status still shows user and project when K-ORC rejects one role.
        """
        try:
            return await projection.drive(decide)
        except Failure as error:
            error.known = {**decide(projection.seen).fields, **error.known}
            raise

    async def release_former_claims(self, block: Block, found: Found, projection: Projection, ready: bool) -> None:
        """Releases the claims of an earlier spec once their children are gone.

        This happens as soon as the block is created again, because another order may wait for the name, and when the
        block is first `ready` with the new spec.
        """
        begins = found.begins and not found.replaced(projection.seen).names
        first_ready = ready and not self._was_swept(block)
        if self.guard is None or self.inputs.order.generation == 1 or not (begins or first_ready):
            return
        kept = self._deciding_claims(block, projection)
        if not begins and kept and not await projection.held(self.plane.namespace, kept):
            return  # the plane has renamed its domain, so the order's claims have other names
        await self.guard.check()
        for kind in block.claimed:
            labels = {**self.marks.labels, CLAIMS: kind.kind.lower()}
            await claims.drop(self.management, self.plane.namespace, labels, kept)

    def _was_swept(self, block: Block) -> bool:
        return gates.swept(self.inputs.order.status, self.inputs.order.generation, block.name)

    def _deciding_claims(self, block: Block, projection: Projection) -> tuple[str, ...]:
        return identity.deciding_claims(block.name, self.order, self.spec, projection.seen)
