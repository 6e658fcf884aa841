"""Reads the values of Secrets, and delivers them with a backup. Decisions receive only their fingerprints."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Mapping
from types import MappingProxyType

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from activities.delivery import passwords
from activities.step.context import StepContext
from workflows.api.kinds import SECRET, SECRET_STORE, STORE_KINDS
from workflows.api.meta import Meta, find, is_true
from workflows.children.manifests import Manifests
from workflows.delivery import backup
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen, child_of, fingerprint, mention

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


async def store_fault(ctx: StepContext, namespace: str) -> str:
    """Why the plane's store cannot be used in this namespace; empty if it is ready."""
    ref = ctx.plane.store_ref
    kind = STORE_KINDS.get(ref["kind"])
    if kind is None:
        return f"ControlPlane {ctx.plane.key} names a store of kind {ref['kind']!r}, which does not exist."
    named = f"{kind.kind} {namespace}/{ref['name']}" if kind is SECRET_STORE else f"{kind.kind} {ref['name']}"
    try:
        raw = await ctx.management.reads.since_scheduled(kind, namespace if kind is SECRET_STORE else None, ref["name"])
    except NotServed:
        return f"{named} does not exist, because External Secrets is not installed."
    if raw is None:
        return f"{named} does not exist."
    store = child_of(kind, raw)
    if store.deleting:  # External Secrets silently skips a terminating store and leaves its status unchanged
        return f"{named} is being deleted; orders that push through it hold it."
    ready = find(store.status.conditions, "Ready")
    words = (
        f"External Secrets: {ready.reason}: {ready.message}" if ready else "External Secrets has not reported on it yet"
    )
    return "" if is_true(store.status.conditions, "Ready") else f"{named} is not ready ({words})."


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
            if error.passing:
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
        return await projection.drive(lambda seen: backup.decide_delivery(delivery, seen))
