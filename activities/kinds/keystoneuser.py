"""The steps of a KeystoneUser. `workflows.keystoneuser` makes their decisions."""

from __future__ import annotations

from functools import partial

from activities.delivery import backup as delivery
from activities.delivery.backup import with_password
from activities.keystone import credentials, shared_users
from activities.projection.projection import Projection
from activities.step import declared, references
from activities.step.context import StepContext
from workflows.api.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KORC_USER
from workflows.delivery import backup
from workflows.keystoneuser import manifests, reasons, schedule
from workflows.keystoneuser.decide import Delays, OrderedUser, decide, reserved
from workflows.logins import clouds, passwords
from workflows.reconcile.verdict import Decision, Verdict, false


async def provision_user(ctx: StepContext) -> Decision:
    """Probes for the user, then creates it, and rotates its password when that is due."""
    order = OrderedUser(ctx.inputs)
    if refused := reserved(order):
        return Decision(verdict=refused)
    if fault := await delivery.store_fault(ctx, ctx.plane.namespace):
        return Decision(verdict=false(reasons.USER_READY, reasons.STORE_NOT_READY, fault))
    async with await declared.projection_of(ctx, fill=with_password) as projection:
        await projection.get(order.children.child("User", "user"), order.children.child("User", "user-probe"))
        if projection.seen.children or ctx.inputs.order.status.get("conditions"):
            await projection.list(ctx.plane.namespace, ("Secret",), contents=True)
            # The list does not find a foreign Secret that has the wanted name.
            seen = projection.seen
            wanted = passwords.secret(order.children, order.lowest(seen) + order.due(seen))
            await projection.get(*([] if seen.of(wanted) else [wanted]))
        await shared_users.read(ctx, projection)
        return await projection.drive(partial(decide, order, await _delays(ctx, order, projection)))


async def deliver_password(ctx: StepContext) -> Decision:
    return await delivery.deliver(ctx, manifests.LAYOUT, await _login(ctx, OrderedUser(ctx.inputs)))


async def request_password(ctx: StepContext, generation: int) -> None:
    await credentials.request(ctx, KORC_USER, "user", generation + 1)


async def _delays(ctx: StepContext, order: OrderedUser, projection: Projection) -> Delays:
    """Reads what a due rotation may have to wait for."""
    if not order.due(projection.seen):
        return lambda _user, _seen: schedule.Delay("the next reconciliation")
    ref = ctx.inputs.ref
    dependents = await references.referring(ctx, KEYSTONE_APPLICATION_CREDENTIAL, {"userRef": ref.name})
    deleting = [each["metadata"]["name"] for each in dependents if each["metadata"].get("deletionTimestamp")]
    values = await _login(ctx, order)
    if isinstance(values, Verdict):
        return partial(schedule.delay, ref.namespace, deleting, values, "")
    current = backup.Delivery(manifests.LAYOUT, ctx.inputs, order.children, delivery.fingerprints(values))
    await projection.get(*current.objects)
    unwritable = await delivery.unwritable(ctx, current, projection.seen)
    return partial(schedule.delay, ref.namespace, deleting, current, unwritable)


async def _login(ctx: StepContext, order: OrderedUser) -> delivery.Values | Verdict:
    """The values to deliver for the password that Keystone holds."""
    if isinstance(url := delivery.auth_url(ctx), Verdict):
        return url
    suffix = f"{passwords.STEM}{order.status.password_generation}"
    if password := await delivery.read_value(ctx, order.children, suffix, "password"):
        return clouds.password_login(ctx.plane, url, order.name, ctx.plane.admin_domain, password)
    message = f"Secret {ctx.plane.namespace}/{order.children.name(suffix)} has no password to deliver."
    return false(backup.DELIVERY_READY, reasons.WAITING, message)
