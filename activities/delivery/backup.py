"""Reads the values of Secrets, and delivers them with a backup. Decisions receive only their fingerprints."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Mapping
from types import MappingProxyType

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.delivery import passwords, stores
from activities.step.context import StepContext
from workflows.api.kinds import SECRET
from workflows.api.meta import Meta
from workflows.children.manifests import Manifests
from workflows.delivery import backup, store
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen, fingerprint, mention
from workflows.reconcile.verdict import not_ready

Values = Mapping[str, str]
_NONE: Values = MappingProxyType({})


def fingerprints(values: Values) -> dict[str, str]:
    return {key: fingerprint(value.encode()) for key, value in values.items()}


def with_values(body: Object, values: Values) -> Object:
    return {**body, "data": {key: b64encode(value.encode()).decode() for key, value in values.items()}}


def with_password(body: Object) -> Object:
    """Adds a new password to a Secret's body just before the write."""
    return with_values(body, {"password": passwords.new()}) if body["kind"] == SECRET else body


def text_of(secret: Object | None, key: str) -> str:
    """Empty if the value is missing or not UTF-8. The decoder's error would contain the value."""
    try:
        return b64decode(((secret or {}).get("data") or {}).get(key) or "").decode()
    except UnicodeDecodeError:
        return ""


async def read_value(ctx: StepContext, children: Manifests, suffix: str, key: str) -> str:
    """A value of a child Secret; empty if that is missing or foreign."""
    raw = await ctx.management.get(SECRET, children.plane.namespace, children.name(suffix))
    return text_of(raw, key) if raw and children.marks.own(Meta.model_validate(raw["metadata"])) else ""


async def unwritable(ctx: StepContext, delivery: backup.Delivery, seen: Seen) -> str:
    """The API server's refusal of a dry run that changes the delivery's Secrets, as for an immutable one; or empty."""
    change = with_values({}, {delivery.layout.digest_key: "dry run"})
    for cluster, body in ((ctx.management, delivery.source), (ctx.home, delivery.delivered)):
        live = seen.of(body)
        if live is None or not ctx.marks.own(live.metadata):
            continue
        if live.immutable:
            return f"{mention(body)} is immutable; delete it, and the order makes it again"
        try:
            await cluster.patch(SECRET, live.metadata.namespace, live.metadata.name, change, dry_run=True)
        except ClusterError as error:
            if error.transient:
                raise
            return f"A dry run for {mention(body)} has failed: {error}"
    return ""


def delivery_of(ctx: StepContext, layout: backup.Layout, values: Values, additional: Values) -> backup.Delivery:
    return backup.Delivery(
        layout, ctx.inputs, ctx.children, fingerprints(values), fingerprints(additional), ctx.options.backup
    )


async def deliver(ctx: StepContext, layout: backup.Layout, values: Values, additional: Values = _NONE) -> Decision:
    """Backs the values up in OpenBao, and then writes the Secret beside the order, with the additional values."""
    delivery = delivery_of(ctx, layout, values, additional)

    def fill(body: Object) -> Object:
        if body["kind"] != SECRET:
            return body
        if body == delivery.source:
            return with_values(body, values)
        return with_values(body, {**{key: values[key] for key in layout.keys}, **additional})

    async with await ctx.projection(fill=fill) as projection:
        await projection.get(*delivery.objects)
        is_released = store.is_released(projection.seen.of(delivery.push()))
        if is_released and await stores.is_being_deleted(ctx, ctx.plane.namespace):
            fault = await stores.store_fault(ctx, ctx.plane.namespace)
            return Decision(verdict=not_ready(backup.DELIVERY_READY, backup.BACKUP_NOT_SYNCED, fault))
        return await projection.drive(lambda seen: backup.decide_delivery(delivery, seen))
