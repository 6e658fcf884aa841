"""The step context of a KeystoneService."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property

from activities.api.children.naming import CLAIMS
from activities.api.children.removal import ChildDeclaration, RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_SERVICE, KORC_USER, Kind
from activities.api.kubernetes.secret import SecretMetadata
from activities.api.specs.keystoneservice import Account, AccountStatus, Catalog, KeystoneServiceSpec
from activities.api.steps.decision import Body, Decision, Observed
from activities.clients.errors import StepError
from activities.delivery.secret import IF_DENIED
from activities.delivery.steps import secrets
from activities.delivery.steps.secrets import Values, with_values
from activities.engine import claims
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.keystone.declared import ENDPOINTS, SECRETS
from activities.keystone.lookups.existence import proof_kind
from activities.keystone.steps.projects import prepare_project_deletion
from activities.kinds.keystoneservice import delivery, identity, sweep
from activities.kinds.keystoneservice.blocks import was_block_cleaned_up
from activities.kinds.keystoneservice.identity import FormerIdentity
from activities.kinds.keystoneservice.manifests import ServiceOrder
from activities.kinds.keystoneservice.publish import IF_SOURCE_DENIED, is_consumer_foreign

# -- context -----------------------------------------------------------------------------------------------------------
# The step context of a KeystoneService, with the logic that its `catalog` and `account` blocks share.


@dataclass(frozen=True)
class SpecBlock:
    """One block of the spec: `catalog` or `account`.

    children       the kinds of its children in the ControlPlane's namespace
    claimed_kinds  the kinds of the children whose names in Keystone it claims
    rival_kinds    the kinds of other orders' children that are read before an adoption, so that it spares their
                   resources
    """

    name: str
    children: tuple[ChildDeclaration, ...]
    claimed_kinds: tuple[Kind, ...]
    rival_kinds: tuple[Kind, ...]


CATALOG = SpecBlock("catalog", sweep.CATALOG, claimed_kinds=(KORC_SERVICE,), rival_kinds=(KORC_SERVICE,))
ACCOUNT = SpecBlock(
    "account", (*sweep.ACCOUNT, SECRETS), claimed_kinds=(KORC_USER, KORC_PROJECT), rival_kinds=(KORC_USER, KORC_DOMAIN)
)


@dataclass(frozen=True)
class BlockReadResult:
    """The result of `ServiceContext.read`: whether the resources of a block have to be created again.

    starts_over  the block's service, project or user is missing, or may have been created under another name
    claims       the order's claims on its old and new names. None if no child has an old name, so none were read
    """

    block: SpecBlock
    starts_over: bool
    claims: frozenset[str] | None = None


@dataclass(frozen=True)
class ServiceContext(StepContext):
    """A step context with the parsed spec and status of a KeystoneService."""

    @cached_property
    def order(self) -> ServiceOrder:
        order = self.inputs.order
        return ServiceOrder(
            ref=self.inputs.ref,
            uid=order.uid,
            generation=order.generation,
            namespace_uid=order.namespace_uid,
            plane=self.plane,
            inherited=order.inherited,
            explicit_metadata=self.spec.secret or SecretMetadata(),
            spec=self.spec,
            paused=bool(order.paused),
        )

    @cached_property
    def spec(self) -> KeystoneServiceSpec:
        return KeystoneServiceSpec.model_validate(self.inputs.order.spec)

    @property
    def account(self) -> Account:
        account = self.spec.account
        if account is None:
            raise ValueError("cannot publish or rotate an account without spec.account")
        return account

    @cached_property
    def status(self) -> AccountStatus:
        return AccountStatus.model_validate(self.inputs.order.status.get("account") or {})

    async def read(
        self,
        projection: Projection,
        block: SpecBlock,
        probed_children: Sequence[tuple[Body, Body]] = (),
        other_children: Sequence[Body] = (),
    ) -> BlockReadResult:
        """Reads all of a block's children in the ControlPlane's namespace, and any foreign object with a declared name.

        probed_children  the declared children that have a probe, each with its probe
        other_children   the other declared children
        """
        kinds = {proof_kind(self.plane), *(declaration.resource for declaration in block.children)}
        await projection.list(self.plane.namespace, kinds, contents=True)

        listed = projection.observed
        by_name = list(other_children)
        for child, probe in probed_children:
            live = listed.get(child)
            # Read the probe only until K-ORC reports the child's Keystone ID, because it is not needed after that.
            if live is None or not live.status.id:
                by_name += [child, probe]
        await projection.expect_missing(*by_name)

        lacks_child = any(listed.get(child) is None for child, _ in probed_children)
        declared = self._block_spec(block)
        # Read the children of other orders before an adoption, to rule out that one of them owns the resource.
        if lacks_child and declared is not None and declared.adopt:
            await projection.list(self.plane.namespace, block.rival_kinds, any_owner=True)

        # Do not look for a rename if the block has already been Ready with this spec. A different name then means that
        # someone edited the child, which is corrected in place.
        if self._was_swept(block) or not identity.may_have_former_identity(self.order, declared, projection.observed):
            return BlockReadResult(block, starts_over=lacks_child)
        # Read the project imports of other orders, because a previous project is kept if another order uses it.
        await prepare_project_deletion(self, projection)
        held = await projection.read_held_claims(self.plane.namespace, self._deciding_claims(block, projection))
        return BlockReadResult(block, starts_over=True, claims=held)

    def former_identity(self, read_result: BlockReadResult, observed: Observed) -> FormerIdentity:
        """Returns the block's children that were created for an earlier spec, such as the User before a rename."""
        if read_result.claims is None:
            return FormerIdentity()
        # Include the names that this step has claimed since `read`, so that their children do not count as outdated.
        new_claims = {name for name, holder in observed.claims.items() if holder == self.inputs.ref.workflow_id}
        return identity.former_identity(
            self.order, self._block_spec(read_result.block), observed, read_result.claims | new_claims
        )

    @cached_property
    def _is_declared(self) -> Callable[[str], bool]:
        return sweep.expected_children_filter(self.order.ref, self.spec)

    def decide_sweep(
        self, children: Sequence[ChildDeclaration], former_identity: FormerIdentity, observed: Observed
    ) -> RemovalDecision:
        """Returns the next writes that remove `children` which the spec no longer declares, or has renamed."""
        is_declared = self._is_declared
        if ENDPOINTS in children and self.spec.catalog is not None:
            is_declared = sweep.without_replaced_endpoints(is_declared, self.order, self.spec.catalog, observed)
        unknown = sweep.unknown_children_to_keep(self.marks, observed, is_declared, former_identity.names)
        # Keep the Domain that the user and the project refer to, even if the spec now names it differently.
        domain = identity.domain_in_use(self.order, observed) if self.spec.account else ""

        def keeps(name: str) -> bool:
            if name in unknown:
                return True
            if name in former_identity.names:
                return False
            return is_declared(name) or name == domain

        return decide_removal(children, self.marks, self.inputs.plane, observed, keeps, self.inputs.order.deleted)

    async def drive(self, projection: Projection, decide: Callable[[Observed], Decision]) -> Decision:
        """Runs `Projection.drive`, and attaches the status fields known so far to any `StepError` that it raises.

        That way the status still shows the user and the project when K-ORC rejects one role assignment.
        """
        try:
            return await projection.drive(decide)
        except StepError as error:
            error.known = {**decide(projection.observed).fields, **error.known}
            raise

    async def release_former_claims(self, read_result: BlockReadResult, projection: Projection, *, ready: bool) -> None:
        """Releases the claims on names that an earlier spec had, once the children with those names are gone.

        It does so at two moments. The first is when the block is created again under its new names, because another
        order may be waiting for an old name. The second is when the block is first `ready` with the new spec.
        """
        # A read-only check must not release claims, and an order that was never edited has no old ones.
        if self.read_only or self.inputs.order.generation == 1:
            return
        block = read_result.block
        is_created_again = read_result.starts_over and not self.former_identity(read_result, projection.observed).names
        is_first_ready = ready and not self._was_swept(block)
        if not (is_created_again or is_first_ready):
            return

        kept = self._deciding_claims(block, projection)
        if not is_created_again and kept and not await projection.read_held_claims(self.plane.namespace, kept):
            # The order has none of the expected claims, because the ControlPlane has renamed its domain. Release
            # nothing, since the order still needs the claims under the old domain name.
            return
        for kind in block.claimed_kinds:
            labels = {**self.marks.labels, CLAIMS: kind.kind.lower()}
            await claims.drop(self.writer, self.plane.namespace, labels, kept)

    def _block_spec(self, block: SpecBlock) -> Catalog | Account | None:
        return self.spec.catalog if block is CATALOG else self.spec.account

    def _was_swept(self, block: SpecBlock) -> bool:
        return was_block_cleaned_up(self.inputs.order.status, self.inputs.order.generation, block.name)

    def _deciding_claims(self, block: SpecBlock, projection: Projection) -> tuple[str, ...]:
        return identity.claims_to_read(self.order, self._block_spec(block), projection.observed)


# -- dry runs ----------------------------------------------------------------------------------------------------------
# Tries the writes to a KeystoneService's two Secrets in a dry run. Each function returns why one would fail, or "".


async def check_next_password(ctx: ServiceContext, values: Values, observed: Observed) -> str:
    """Tries both Secrets with a new password. `values` are those of the current one."""
    values = secrets.with_next_password(values)
    source = with_values(ctx.order.source_metadata.onto(delivery.source_secret(ctx.order)), values)
    obstacle = await secrets.apply(ctx.management, source, ctx.marks, observed, IF_SOURCE_DENIED)
    return obstacle or await check_consumer(ctx, values, observed)


async def check_consumer(ctx: ServiceContext, values: Values, observed: Observed) -> str:
    """Tries the write that External Secrets makes to the consumer Secret. `values` are those of the source Secret."""
    delivered = {key: values[key] for key in delivery.delivered_keys(values)}
    secret = with_values(delivery.predict_consumer_secret(ctx.order, observed), delivered)
    if is_consumer_foreign(ctx.order, observed):
        return secrets.describe_foreign(secret)
    if observed.get(secret) is None:
        return await secrets.apply(ctx.management, secret, ctx.marks, observed, IF_DENIED)
    return await secrets.patch(ctx.management, secret, observed, IF_DENIED)
