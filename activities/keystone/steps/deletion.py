"""Reads what a removal of K-ORC's children needs besides the children themselves."""

import logging
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from activities.api.children.naming import CLAIMS, claim_name, keystone_name_key
from activities.api.children.removal import ChildDeclaration, RemovalDecision
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_USER, LEASE
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import ObjectKey
from activities.clients.errors import ClusterError, StepError
from activities.delivery.secret import delivered_reference
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import compensations_of, implements
from activities.engine.teardown import delete_children
from activities.keystone.children import adoption, legacy
from activities.keystone.deletion.confirmation import record_name
from activities.keystone.deletion.consumers import decide_consumers
from activities.keystone.deletion.policy import KORC
from activities.keystone.deletion.revocation import children_of_other_orders, revocations, substitute_imports
from activities.keystone.steps.projects import prepare_project_deletion

_log = logging.getLogger(__name__)

_CHILD_NAME = re.compile("[a-z0-9.-]+-[0-9a-f]{8}-(registration|user)-user")
_DELIVERY = "delivery"


async def await_consumers(ctx: StepContext) -> RemovalDecision:
    """Deletes the delivered Secret, and delays the teardown for up to ten minutes while K-ORC objects log in with it.

    It does nothing if the plane is gone, or no longer consents to the order. It also does nothing without permission
    for the Secret, because a tenant can withdraw that permission, and must not be able to prevent the revocation.
    """
    ref = ctx.inputs.ref
    order = ctx.inputs.order
    plane = ctx.inputs.plane
    if plane is None or order.deleted is None or ctx.kind.check_assignment(ref, order.plane_key, plane) is not None:
        return RemovalDecision()
    secret = delivered_reference(ref)
    try:
        async with await ctx.projection() as projection:
            await projection.get(secret)
            return await projection.drive(
                partial(decide_consumers, ctx.kind.condition_types[-1], secret, ctx.marks, order.deleted)
            )
    except ClusterError as error:
        if error.status != 403 and not error.denied:
            raise
        _log.info("the teardown does not wait for the users of the delivered Secret: %s", error, extra=ctx.log)
        return RemovalDecision()


async def delete_in_keystone(
    ctx: StepContext, children: Sequence[ChildDeclaration], delivery: Sequence[ChildDeclaration]
) -> RemovalDecision:
    """Deletes K-ORC's children once no other K-ORC object needs the delivered Secret.

    The children of the `delivery` are deleted meanwhile, so that both controllers work at the same time. Follow this
    with a compensation that calls `delete_delivery`, which starts even while K-ORC is still deleting.
    """
    if (consumers := await await_consumers(ctx)).is_pending:
        return consumers
    if ctx.runs(compensations_of(ctx.kind)[-1].name):
        # The next compensation follows in this activity.
        return replace(await delete_children(ctx, *children), blocks_later=False)

    async def try_delivery() -> tuple[str, ...]:
        # Leave an error to the next compensation, so that the Temporal UI shows it there.
        with suppress(StepError):
            if not (await delete_children(ctx, *delivery)).remaining:
                return (_DELIVERY,)
        return ()

    results: list[Any] = await run_concurrently(delete_children(ctx, *children), try_delivery())
    removal: RemovalDecision = results[0]
    return replace(removal, blocks_later=False, done=results[1])


async def delete_delivery(ctx: StepContext, delivery: Sequence[ChildDeclaration]) -> RemovalDecision:
    """Deletes the backup and the Secret, unless `delete_in_keystone` has just seen them gone."""
    if _DELIVERY in ctx.inputs.earlier.done:
        return RemovalDecision()
    return await delete_children(ctx, *delivery)


@implements(KORC)
async def read_for_removal(ctx: StepContext, projection: Projection) -> None:
    # Follow the user of a role, because its deletion covers that role.
    users = map(ObjectKey.of, children_of_other_orders(KORC_USER, ctx.marks, projection.observed))
    await run_concurrently(
        *(projection.follow(*key[:2], name) for key in users for name in (key.name, record_name(key.name))),
        read_shared_user(ctx, projection),
        prepare_project_deletion(ctx, projection),
        read_assignment_references(ctx, projection),
    )


async def read_assignment_references(ctx: StepContext, projection: Projection) -> None:
    """Reads the role, user, group and project of each role assignment that is being revoked.

    A probe for the assignment refers to these objects, and works only while they exist. So the substitute for a
    missing role or group is read too. The project is read before the revocation begins, because one step can finish the
    revocation, and K-ORC may have replaced the project on which the role was granted.
    """
    await projection.get_missing(*children_of_other_orders(KORC_PROJECT, ctx.marks, projection.observed))
    for revoking in revocations(ctx.marks, projection.observed):
        await projection.get_missing(*revoking.referenced_children)
        await projection.get_missing(*substitute_imports(revoking, {}, projection.observed).values())


async def read_shared_user(ctx: StepContext, projection: Projection) -> None:
    """Reads another order's User if it may stand for the same Keystone user as this order's User.

    Call it after this order's User has been read. Earlier releases created a Keystone user under the name of its child.
    If another order had asked for that very name, K-ORC adopted that order's user. So either User leads to the other by
    a name, and no list of all Users is needed.
    """
    user = None if ctx.inputs.plane is None else ctx.children.find_owned(KORC_USER, "user", projection.observed)
    if user is None or not user.status.id:
        return
    namespace = ctx.plane.namespace
    name = keystone_name_key(adoption.name_of(user)).strip()
    # If this order's user name looks like the name of a K-ORC User object, read that object, because it may have
    # adopted this order's Keystone user.
    if name != user.metadata.name and _CHILD_NAME.fullmatch(name):
        await projection.get({"kind": KORC_USER, "metadata": {"name": name, "namespace": namespace}})
    # Conversely, this order's User may have adopted the Keystone user of another order, if that order chose the User
    # object's name as its user name.
    may_have_adopted = legacy.is_nameless(user) or adoption.KEYSTONE_ID in user.metadata.annotations
    if may_have_adopted and (labels := await _claimant_labels(ctx, user.metadata.name)):
        for other in (await ctx.management.list(KORC_USER, namespace, labels=labels))["items"]:
            projection.record(KORC_USER, other)


async def _claimant_labels(ctx: StepContext, name: str) -> dict[str, str]:
    """The labels of the order that has claimed this user name, if there is one."""
    domain = (ctx.inputs.order.spec.get("account") or {}).get("domainName") or ctx.plane.admin_domain
    lease = await ctx.management.get(LEASE, ctx.plane.namespace, claim_name(ctx.plane.key, "User", domain, name))
    labels = (lease["metadata"].get("labels") or {}) if lease else {}
    return {key: value for key, value in labels.items() if key != CLAIMS}
