"""Tries the writes to a KeystoneService's two Secrets in a dry run. Each function returns why one would fail, or ""."""

from __future__ import annotations

from activities.delivery import dry_run
from activities.delivery.backup import Values, with_values
from activities.kinds.keystoneservice.context import ServiceContext
from workflows.delivery.secret import IF_DENIED
from workflows.keystoneservice.delivering import delivery
from workflows.keystoneservice.delivering.publish import IF_SOURCE_DENIED, is_consumer_foreign
from workflows.reconcile.observed import Observed


async def check_next_password(ctx: ServiceContext, values: Values, observed: Observed) -> str:
    """Tries both Secrets with a new password. `values` are those of the current one."""
    values = dry_run.with_next_password(values)
    source = with_values(ctx.order.source_metadata.onto(delivery.source_secret(ctx.order)), values)
    obstacle = await dry_run.apply(ctx.management, source, ctx.marks, observed, IF_SOURCE_DENIED)
    return obstacle or await check_consumer(ctx, values, observed)


async def check_consumer(ctx: ServiceContext, values: Values, observed: Observed) -> str:
    """Tries the write that External Secrets makes to the consumer Secret. `values` are those of the source Secret."""
    delivered = {key: values[key] for key in delivery.delivered_keys(values)}
    secret = with_values(delivery.predict_consumer_secret(ctx.order, observed), delivered)
    if is_consumer_foreign(ctx.order, observed):
        return dry_run.describe_foreign(secret)
    if observed.get(secret) is None:
        return await dry_run.apply(ctx.management, secret, ctx.marks, observed, IF_DENIED)
    return await dry_run.patch(ctx.management, secret, observed, IF_DENIED)
