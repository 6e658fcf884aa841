"""Runs the compensations of a deleted order, and deletes children for them.

`remove` is the body of every compensation's activity, such as `delete_user`, and of the activity that runs all of a
kind's compensations, such as `remove_user`.

Nothing is removed while another order needs this one. After that, the requested compensations run in order. Each waits
for the previous one, unless that one allows otherwise. The order's claims are released last. If the ControlPlane is
gone, the controllers have no credentials left, so each compensation runs once and none blocks the deletion.

The order keeps its child prefix until nothing is left, so that no other order starts to use the names that the
compensations are still removing.

A teardown runs no gates, and a tenant can add our finalizer to any order. So an order in an unassigned namespace is
treated like one that has lost its prefix, unless it has children or a claim: only objects with its labels are removed.
An order in a later namespace of the same name removes nothing (`activities.engine.origins`).
"""

import logging
from collections.abc import Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from activities.api.children.removal import ChildDeclaration, RemovalDecision, decide_removal
from activities.api.orders import gates
from activities.api.orders.conditions import READY, false_condition_types, is_reported_true
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.verdict import DELETING, Verdict, not_ready
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import ObjectKey
from activities.api.steps.payloads import FINISHED, RemovalOutcome
from activities.clients.errors import ClusterError
from activities.engine import claims
from activities.engine.blockers import check_deletion_blockers
from activities.engine.child_prefixes import PrefixOwner
from activities.engine.context import StepContext
from activities.engine.errors import StepExpired, best_effort_cleanup
from activities.engine.steps import FUNCTIONS, compensations_of

_log = logging.getLogger(__name__)


async def remove(ctx: StepContext, kinds: DeclaredKinds) -> RemovalOutcome:
    """Removes as much as possible now, and returns what remains. A read-only context only reads."""
    if ctx.kind.removal is None or ctx.inputs.order.owns_nothing:
        return FINISHED
    compensations = compensations_of(ctx.kind)
    if is_first_activity(ctx) and (blockers := await check_deletion_blockers(ctx, kinds)):
        return _blocked_outcome(blockers, ctx, compensations[0].name)
    if gates.check_cluster_name(ctx.inputs.ref) or gates.check_order_name(ctx.inputs.ref):
        # An order whose name or cluster name is too long for a label has never had children.
        return FINISHED
    if ctx.plane_is_gone:
        await _run_each_once(ctx)
        return FINISHED
    try:
        owner = await _keep_prefix(ctx)
        outcome = await _run_in_order(replace(ctx, has_collided=not _may_use_prefix(owner, ctx)))
        if outcome.finished and ctx.runs(compensations[-1].name) and not ctx.read_only:
            await _release_claims(ctx, owner)
        return outcome
    except StepExpired:
        if not is_reported_true(ctx.inputs.order.status, READY):
            raise
        # Return instead of raising, so that the workflow updates the status. During Temporal's retries, the order would
        # stay Ready while its credential is being revoked.
        return RemovalOutcome(remaining=("its slow requests to finish",))


def is_first_activity(ctx: StepContext) -> bool:
    """True if this activity begins with the kind's first compensation."""
    return ctx.runs(compensations_of(ctx.kind)[0].name)


async def _run_in_order(ctx: StepContext) -> RemovalOutcome:
    """Runs this activity's compensations, and adds what they leave to the outcome of the earlier ones."""
    outcome = ctx.inputs.earlier
    for compensation in compensations_of(ctx.kind):
        if not ctx.runs(compensation.name):
            continue
        removal = await compensation(_after(outcome, ctx))
        if removal.blockers:
            return _blocked_outcome(removal.blockers, ctx, compensation.name)
        remaining = outcome.remaining + removal.remaining
        if removal.remaining and ctx.read_only and (removal.writes or ctx.retries.due):
            # A reconciliation is due, so the read-only check can skip the later compensations.
            return RemovalOutcome(remaining=remaining, due=True)
        done = (*outcome.done, *removal.done)
        if not remaining:
            outcome = RemovalOutcome(finished=True, done=done)
            continue
        blocks_later = bool(removal.remaining) and removal.blocks_later
        outcome = RemovalOutcome(
            remaining=remaining,
            retried=outcome.retried or ctx.retries.in_progress,
            waits_in=compensation.name if blocks_later else outcome.waits_in or compensation.name,
            blocks_later=blocks_later,
            done=done,
        )
        if blocks_later:
            break
    return outcome


async def _run_each_once(ctx: StepContext) -> None:
    """Runs every compensation once, whatever the ones before it have left."""
    if ctx.read_only:
        return
    # If the owner of the prefix cannot be read, remove only what has the order's labels.
    owner = PrefixOwner(rival="unknown")
    with best_effort_cleanup(ctx.log):
        owner = await _keep_prefix(ctx)
    ctx = replace(ctx, has_collided=not _may_use_prefix(owner, ctx))
    done: tuple[str, ...] = ()
    for compensation in compensations_of(ctx.kind):
        with best_effort_cleanup(ctx.log):
            done += (await compensation(_after(RemovalOutcome(done=done), ctx))).done
    with best_effort_cleanup(ctx.log):
        await _release_claims(ctx, owner)


def _after(earlier: RemovalOutcome, ctx: StepContext) -> StepContext:
    return replace(ctx, inputs=ctx.inputs.model_copy(update={"earlier": earlier}))


async def _release_claims(ctx: StepContext, owner: PrefixOwner) -> None:
    if ctx.kind.identity.retains_claim:
        # The compensations have decided on the other claims.
        await ctx.prefix.release(ctx.writer, owner)
    else:
        await claims.drop(ctx.writer, ctx.inputs.order.plane_namespace, ctx.marks.labels)


async def _keep_prefix(ctx: StepContext) -> PrefixOwner:
    """Returns the owner of the child prefix. Unless that is another order, it claims the prefix for the teardown."""
    if ctx.guard is None or not ctx.kind.identity.fixed_children:
        return await ctx.prefix.read_owner()
    by_name = ctx.kind.removal is not None and ctx.kind.removal.by_name
    if not (by_name or is_first_activity(ctx)):
        # A later compensation finds everything by the order's labels, including the Lease.
        return PrefixOwner()
    # The compensations are about to write, so the write guard's reads share the round trip.
    reads: list[Any] = await run_concurrently(ctx.prefix.read_owner(), ctx.guard.check_order())
    owner: PrefixOwner = reads[0]
    # An order without children needs no claim, unless its compensations remove something by name.
    needs_claim = owner.is_own or by_name
    if owner.claim_uid or not needs_claim or not _may_use_prefix(owner, ctx):
        return owner
    try:
        claimed = await ctx.prefix.claim(ctx.writer)
    except ClusterError as error:
        if error.transient:
            raise
        # No other order can create a Lease either, for example because the namespace is terminating.
        _log.info("the teardown continues without a claim on the child prefix: %s", error, extra=ctx.log)
        return owner
    # The order's own children take precedence over another order's Lease.
    return owner if owner.is_own and claimed.rival else claimed


def _may_use_prefix(owner: PrefixOwner, ctx: StepContext) -> bool:
    """True if the teardown may remove what is named after the child prefix, such as a role in OpenBao."""
    if not owner.is_free:
        return owner.is_own
    return ctx.kind.check_assignment(ctx.inputs.ref, ctx.inputs.order.plane_key, ctx.inputs.plane) is None


def _blocked_outcome(blockers: tuple[Verdict, ...], ctx: StepContext, compensation: str) -> RemovalOutcome:
    """Reports what blocks the deletion. Other False conditions get that message too, because their own is stale."""
    blocked_types = {blocker.type for blocker in blockers}
    replacements = [
        not_ready(type_, DELETING, blockers[0].message, blockers[0].requeue_after)
        for type_ in false_condition_types(ctx.inputs.order.status, ctx.kind.condition_types)
        if type_ not in blocked_types
    ]
    return RemovalOutcome(blockers=(*blockers, *replacements), waits_in=compensation)


# -- for compensations -------------------------------------------------------------------------------------------------


async def delete_children(ctx: StepContext, *children: ChildDeclaration) -> RemovalDecision:
    """Deletes these children, dependents first, and waits briefly until they are gone.

    Pass K-ORC's objects and their Secrets in one call, because K-ORC's policy decides on them together. If the
    ControlPlane is gone, nothing counts as remaining, so that the compensation continues.
    """
    if ctx.plane_is_gone:
        with best_effort_cleanup(ctx.log):
            await _delete_unless_denied(ctx, children)
        return RemovalDecision()
    return await _delete_unless_denied(ctx, children)


async def _delete_unless_denied(ctx: StepContext, children: tuple[ChildDeclaration, ...]) -> RemovalDecision:
    try:
        return await _delete(ctx, children)
    except ClusterError as error:
        others = tuple(child for child in children if not child.is_secret_beside_order)
        if not (error.status == HTTPStatus.FORBIDDEN or error.denied) or others == children:
            raise
        # A tenant can deny access to its Secret, and that must not block the revocation or the rest of the teardown.
        removal = await _delete(ctx, others)
        _log.warning("the teardown leaves the delivered Secret in place: %s", error, extra=ctx.log)
        return removal


async def _delete(ctx: StepContext, children: Sequence[ChildDeclaration]) -> RemovalDecision:
    inputs = ctx.inputs
    # If the ControlPlane is gone, tolerate missing CRDs, because the controllers may have been uninstalled with it.
    optional_kinds = [declaration.resource for declaration in children] if ctx.plane_is_gone else []
    async with await ctx.projection(optional_kinds=optional_kinds) as projection:

        async def sweep() -> RemovalDecision:
            # For some controllers, read additional objects first, which show whether their children
            # can be deleted safely.
            for controller in dict.fromkeys(declaration.controller for declaration in children):
                if controller.needs_reads:
                    await FUNCTIONS[controller](ctx, projection)
            return await projection.drive(
                lambda observed: decide_removal(children, ctx.marks, inputs.plane, observed, since=inputs.order.deleted)
            )

        keys = dict.fromkeys(
            ObjectKey(
                declaration.resource,
                ctx.namespace_of(declaration),
                declaration.name(inputs.ref) if declaration.name else "",
            )
            for declaration in children
        )
        await run_concurrently(*(projection.follow(*key) for key in keys))
        removal = await sweep()
        if ctx.plane_is_gone:
            # No later reconciliation follows, so run once more to release any child whose deletion cannot finish.
            await sweep()
            text = (
                "the ControlPlane no longer exists: requested deletion of %d of the order's objects without waiting"
                " for their removal"
            )
            _log.error(text, len(removal.remaining), extra=ctx.log)
    return removal
