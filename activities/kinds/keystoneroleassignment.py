"""The functions of a KeystoneRoleAssignment. `workflows.keystoneroleassignment` makes their decisions."""

from __future__ import annotations

from functools import partial

from temporalio.exceptions import ApplicationError

from activities.keystone import membership
from activities.step import references
from activities.step.context import StepContext
from workflows.keystone.adoption import is_kept
from workflows.keystone.binding import ASSIGNMENT
from workflows.keystone.child import Seen, write
from workflows.keystone.removal import Removing
from workflows.keystoneroleassignment import decide, manifests, reasons
from workflows.reconcile.payloads import TRANSPORT_RETRY_FAILED
from workflows.reconcile.verdict import Act, Decision


async def assign_role(ctx: StepContext) -> Decision:
    """Checks the consent and the references, then imports the role and binds it."""
    if refused := decide.not_allowed(ctx.inputs):
        return Decision(verdict=refused)
    found = await references.targets(ctx)
    if refused := decide.refusal(ctx.inputs, found):
        return Decision(verdict=refused)
    member, children = await membership.read(ctx, found), ctx.children
    await membership.record_cluster(ctx)
    async with ctx.projection() as projection:
        # The lists find the probes of a revocation. They do not find a foreign object that has a child's name.
        await projection.list(ctx.plane.namespace, decide.KINDS)
        named = (manifests.assignment(children, member), *manifests.joined(children, member).values())
        await projection.get(*(body for body in named if projection.seen.of(body) is None))
        try:
            return await projection.drive(partial(decide.decide, ctx.inputs.order.spec["role"], children, member))
        except ApplicationError as error:
            if error.type != TRANSPORT_RETRY_FAILED:
                raise
            # This kind has no reason of its own for that failure.
            raise ApplicationError(error.message, type=reasons.ERROR, non_retryable=True) from None


async def spare_shared_role(ctx: StepContext) -> Removing:
    """The stage that detaches the assignment if another order has bound the same role."""
    if ctx.inputs.plane is None or not decide.bound_by_another(ctx.inputs, await references.targets(ctx)):
        return Removing()
    body = ctx.children.child(ASSIGNMENT, "assignment")

    def detach(seen: Seen) -> Removing:
        live = ctx.children.own(ASSIGNMENT, "assignment", seen)
        done = live is None or live.deleting or is_kept(live)
        return Removing(do=() if done else (write(Act.DETACH, body),))

    async with ctx.projection() as projection:
        await projection.get(body)
        return await projection.drive(detach)
