"""The step that delivers a KeystoneService's login. `workflows.keystoneservice.publish` makes its decisions."""

from __future__ import annotations

from base64 import b64decode
from functools import partial

from activities.clients.kube.cluster import Object
from activities.delivery.backup import read_value
from activities.kinds.keystoneservice.context import ServiceContext
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import SECRET
from workflows.api.rotation import CredentialStatus
from workflows.delivery.overlap import VALUE
from workflows.keystoneservice import delivery, kind, reasons
from workflows.keystoneservice.publish import Content, decide_publish
from workflows.logins.clouds import CACERT, DOCUMENT
from workflows.logins.passwords import STEM
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import fingerprint
from workflows.reconcile.verdict import not_ready


@implements(kind.PUBLISH)
async def publish_account(shared: StepContext) -> Decision:
    return await publish(ServiceContext.of(shared))


async def publish(ctx: ServiceContext) -> Decision:
    """Pushes the login to OpenBao, and waits until the delivered Secret has it."""
    ref, generation = ctx.inputs.ref, ctx.status.password_generation or 1
    source = await _source(ctx)
    if source is None and not ctx.account.delivers_password:
        return waiting("The secret of the application credential is lost; the next generation is delivered.")

    def fill(body: Object) -> Object:
        return {**body, "data": source["data"]} if source is not None and body["kind"] == SECRET else body

    async with await ctx.projection(fill=fill) as projection:
        content = None
        if source is not None:
            content = _content(ctx, source)
            await projection.get(source, *delivery.transfers(ref), delivery.consumer(ref))
            projection.follow_secret(ref.namespace, delivery.consumer_name(ref))
        return await ctx.drive(projection, partial(decide_publish, ctx.order, generation, content))


def waiting(message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message))


async def _source(ctx: ServiceContext) -> Object | None:
    """The desired source Secret, or None if the password or the credential's secret is missing."""
    if ctx.account.delivers_password:
        secret, id_ = await password_of(ctx), ""
    else:
        live = ctx.status.application_credential or CredentialStatus()
        secret, id_ = await read_value(ctx, ctx.children, f"{VALUE}{live.generation}", "value"), live.id or ""
    return delivery.source(ctx.order, ctx.account, secret, await _authority(ctx), id_) if secret else None


async def password_of(ctx: ServiceContext) -> str:
    return await read_value(ctx, ctx.children, f"{STEM}{ctx.status.password_generation or 1}", "password")


async def _authority(ctx: ServiceContext) -> str:
    """Keystone's private CA, if any, from the plane's credentials. While those are missing, the delivered CA stays."""
    plane, order = ctx.plane, ctx.inputs.ref
    raw = await ctx.management.get(SECRET, plane.namespace, plane.cred_ref["secretName"])
    if raw is None:
        raw = await ctx.management.get(SECRET, order.namespace, delivery.source_name(order))
    return b64decode(((raw or {}).get("data") or {}).get(CACERT) or "").decode(errors="replace")


def _content(ctx: ServiceContext, source: Object) -> Content:
    values = {name: b64decode(value) for name, value in source["data"].items()}
    return Content(
        digest=delivery.digest(values[DOCUMENT], values.get(CACERT, b"")),
        source={name: fingerprint(value) for name, value in values.items()},
        expires=ctx.status.password_expires_at,
        rotates=ctx.status.next_password_rotation,
    )
