"""The functions of a KeystoneUser. `workflows.keystoneuser` makes their decisions."""

from __future__ import annotations

from functools import partial

from activities.delivery.backup import Values, deliver, fingerprints, read_value, store_fault, unwritable, with_password
from activities.delivery.rotation import request_generation
from activities.keystone.removal import read_shared_user
from activities.projection.projection import Projection
from activities.step import references
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KORC_USER, SECRET
from workflows.delivery import backup
from workflows.keystoneuser import kind, manifests, reasons, schedule
from workflows.keystoneuser.decide import Delays, UserOrder, decide, reserved
from workflows.logins import clouds, passwords
from workflows.logins.delivery import unpublished
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.decision import Decision
from workflows.reconcile.verdict import Verdict, not_ready


@implements(kind.PROVISION)
async def provision_user(ctx: StepContext) -> Decision:
    """Probes for the user, then creates it, and rotates its password when that is due."""
    order = UserOrder(ctx.inputs)
    if refused := reserved(order):
        return Decision(verdict=refused)
    if fault := await store_fault(ctx, ctx.plane.namespace):
        return Decision(verdict=not_ready(reasons.USER_READY, reasons.STORE_NOT_READY, fault))
    async with await ctx.projection(fill=with_password) as projection:
        await side_by_side(
            projection.get(order.children.child(KORC_USER, "user"), order.children.child(KORC_USER, "user-probe")),
            projection.list(ctx.plane.namespace, (SECRET,), contents=True),
        )
        wanted = order.lowest(projection.seen)
        if order.due(projection.seen):
            wanted += 1
        await projection.get_missing(passwords.secret(order.children, wanted))
        await read_shared_user(ctx, projection)
        return await projection.drive(partial(decide, order, await _delays(ctx, order, projection)))


@implements(kind.DELIVER)
async def deliver_password(ctx: StepContext) -> Decision:
    values = await _login(ctx, UserOrder(ctx.inputs))
    if isinstance(values, Verdict):
        return Decision(verdict=values)
    return await deliver(ctx, manifests.LAYOUT, values)


@implements(kind.ROTATION)
async def request_password(ctx: StepContext, generation: int) -> None:
    await request_generation(ctx, KORC_USER, "user", generation + 1)


async def _delays(ctx: StepContext, order: UserOrder, projection: Projection) -> Delays:
    """Reads what a due rotation may have to wait for."""
    if not order.due(projection.seen):
        return lambda _user, _seen: schedule.Delay("the next reconciliation")
    ref = ctx.inputs.ref
    dependents = await references.referring(ctx, KEYSTONE_APPLICATION_CREDENTIAL, {"userRef": ref.name})
    deleting = [each["metadata"]["name"] for each in dependents if each["metadata"].get("deletionTimestamp")]
    values = await _login(ctx, order)
    if isinstance(values, Verdict):
        return partial(schedule.delay, ref.namespace, deleting, values, "")
    current = backup.Delivery(manifests.LAYOUT, ctx.inputs, order.children, fingerprints(values))
    await projection.get(*current.objects)
    return partial(schedule.delay, ref.namespace, deleting, current, await unwritable(ctx, current, projection.seen))


async def _login(ctx: StepContext, order: UserOrder) -> Values | Verdict:
    """The values to deliver for the password that Keystone holds, or the reason why there are none."""
    plane, ref = ctx.plane, ctx.inputs.ref
    if refused := unpublished(plane, ref):
        return refused
    suffix = f"{passwords.STEM}{order.status.password_generation}"
    if password := await read_value(ctx, order.children, suffix, "password"):
        return clouds.password_login(plane, plane.auth_url_from(ref.cluster), order.name, plane.admin_domain, password)
    message = f"Secret {plane.namespace}/{order.children.name(suffix)} has no password to deliver."
    return not_ready(backup.DELIVERY_READY, reasons.WAITING, message)
