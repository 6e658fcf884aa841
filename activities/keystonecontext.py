"""A registration as its steps read it: what the order declares, what it said last, where its children are."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from activities import claims, passwords
from activities.cluster import Object
from activities.context import StepContext
from activities.errors import Failure
from activities.projection import Projection
from workflows.api.keystoneservice import Account, AccountStatus, KeystoneServiceSpec
from workflows.keystoneservice import delivery, gates, identity, sweep
from workflows.keystoneservice.identity import Replaced
from workflows.keystoneservice.manifests import Registration
from workflows.reconcile.child import Body, Seen
from workflows.reconcile.naming import CLAIMS
from workflows.reconcile.removal import Removing, decide_removal
from workflows.reconcile.verdict import Decision

_CLAIMED = {"catalog": ("Service",), "account": ("User", "Project")}
"""The kinds that each block claims identities of."""

_RIVALS = {"catalog": ("Service",), "account": ("User", "Domain")}
"""The kinds of which an adopting block looks at everybody's: what another managed child keeps is not taken over."""

Decide = Callable[[Seen], Decision]


@dataclass(frozen=True)
class Block:
    """One block's children as they were read.

    whole     all there are were read, not only those that are wanted
    replaced  which of them stand for another identity than the block declares
    begins    some were not there that stand for its identity, or stood for another: it is made anew
    """

    name: str
    whole: bool = False
    replaced: Callable[[Seen], Replaced] = lambda _: Replaced()
    begins: bool = False


@dataclass(frozen=True)
class RegistrationContext(StepContext):
    """One step's task, in the words of the kind."""

    @cached_property
    def reg(self) -> Registration:
        order = self.inputs.order
        return Registration(
            order=self.inputs.ref, uid=order.uid, namespace_uid=order.namespace_uid, plane=self.plane,
            inherited=order.inherited,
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
        """Whether no pass has reported on it, and its spec never changed."""
        return self.inputs.order.generation == 1 and not self.inputs.order.status.get("conditions")

    def believes(self, block: str) -> bool:
        """Whether a look takes it from a pass that nothing is left but what the block declares.

        A pass never does: a child may come back, out of a backup, that nobody asked for. Nor does a look that stands
        for one.
        """
        order = self.inputs.order
        return self.guard is None and not order.was_ready and gates.swept(order.status, order.generation, block)

    async def read(
        self, projection: Projection, block: str, wanted: Sequence[Body], probes: Mapping[str, Body]
    ) -> Block:
        """Reads a block's children beside the plane: all there are, or for a look only what is wanted of them.

        One list a kind tells what is there, declared or not; what it does not tell may be a stranger's, without our
        labels. Of a new order nothing is there, most likely.

        probes  by the name of the child that each is for; one matters until K-ORC has an id of the child
        """
        believed = self.believes(block)
        if self.new or believed:
            await projection.get(*wanted)
            if self.new and not projection.seen.children:
                await self._read_rivals(projection, block)
                return Block(block)
        if not believed:
            await projection.list(self.plane.namespace, sweep.KINDS[block], contents=True)
        missing = [body for body in wanted if projection.seen.of(body) is None]
        await projection.get(*([] if believed else missing))
        asked = [probe for child in wanted if (probe := _probe_of(child, probes, projection.seen)) is not None]
        await projection.get(*(probe for probe in asked if projection.seen.of(probe) is None))
        begins = any(body["metadata"]["name"] in probes for body in missing)
        if begins:
            await self._read_rivals(projection, block)
        order, reg, spec, seen = self.inputs.order, self.reg, self.spec, projection.seen
        # What the spec declares is what it was when a pass found it so: a difference is somebody's edit.
        settled = gates.swept(order.status, order.generation, block)
        if settled or not identity.replaced(block, reg, spec, seen, None).names:
            return Block(block, whole=not believed, begins=begins)
        held = await projection.held(reg.plane.namespace, identity.deciding_claims(block, reg, spec, seen))
        return Block(block, True, lambda seen: identity.replaced(block, reg, spec, seen, held), begins=True)

    async def _read_rivals(self, projection: Projection, block: str) -> None:
        """Of a block that adopts: nobody is asked whether what it wants exists, so whoever keeps it has to be seen."""
        declared = self.spec.catalog if block == "catalog" else self.spec.account
        if declared is not None and declared.adopt:
            await projection.list(self.plane.namespace, _RIVALS[block], any_owner=True)

    def removal(self, kinds: Sequence[str], block: Block, lost: Collection[str] = ()) -> Callable[[Seen], Removing]:
        """The decision on the children of these kinds that the block does not declare.

        lost  names of the PushSecrets that nobody can take back any more
        """
        spec = self.spec
        keeps = sweep.keeps(self.inputs.ref, spec)

        def bound(seen: Seen) -> str:
            """The Domain that user and project refer to stays with them, whatever the spec calls it by now."""
            return identity.bound_to(self.reg, spec.account, seen) if spec.account else ""

        def decide(seen: Seen) -> Removing:
            gone = block.replaced(seen).names

            def stays(name: str) -> bool:
                if name in gone:
                    return False
                return keeps(name) or (spec.account is not None and name == bound(seen))

            return decide_removal(kinds, self.marks, self.inputs.plane, seen, stays, self.inputs.order.deleted, lost)

        return decide

    async def ask(self, projection: Projection, decide: Decide) -> Decision:
        """Does what the judge wants, or for a paused order says what it finds.

        A write that fails tells what is there all the same: one role that K-ORC refuses hides neither user nor project.
        """
        try:
            return await projection.drive(decide)
        except Failure as error:
            error.known = {**decide(projection.seen).fields, **error.known}
            raise

    async def release_former_claims(self, block: Block, projection: Projection, decision: Decision) -> None:
        """Gives free what the block claimed before the spec was edited, once nothing of it is left: as soon as the
        block begins anew, for another order may wait for the name, and when it is as declared for the first time.
        """
        order = self.inputs.order
        first = decision.verdict.status and not gates.swept(order.status, order.generation, block.name)
        begins = block.begins and not block.replaced(projection.seen).names
        if self.guard is not None and order.generation > 1 and (first or begins):
            kept = identity.deciding_claims(block.name, self.reg, self.spec, projection.seen)
            # The plane may have renamed its domain since: then what the order holds is called otherwise, and stays.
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
    """The child's probe, if it matters: the child is not there, or K-ORC never got an id of it."""
    live = seen.of(child)
    return probes.get(child["metadata"]["name"]) if live is None or not live.status.id else None


def with_password(body: Object) -> Object:
    """A password Secret's body with a password, made at the moment of writing."""
    return {**body, "data": delivery.password_data(passwords.new())} if body["kind"] == "Secret" else body
