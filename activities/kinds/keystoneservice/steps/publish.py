"""Delivers the credential of a KeystoneService. `activities.kinds.keystoneservice.publish` makes the decisions."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from activities.api.children import ownership
from activities.api.kubernetes.kinds import SECRET
from activities.api.orders.rotation import CredentialStatus
from activities.api.orders.verdict import not_ready
from activities.api.steps.decision import Decision
from activities.clients.kube.cluster import Object
from activities.delivery.overlap import VALUE
from activities.delivery.steps.secrets import Values, fingerprints, with_values
from activities.engine.context import StepContext
from activities.engine.steps import step
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins import unreadable
from activities.keystone.logins.clouds import describe_unreadable
from activities.keystone.logins.condition import leftovers_remark
from activities.keystone.logins.generations import Generations
from activities.keystone.logins.passwords import STEM
from activities.keystone.steps.logins import read_client_endpoint, read_secret
from activities.kinds.keystoneservice import delivery, kind, password, reasons, sweep
from activities.kinds.keystoneservice.publish import LoginContent, decide_publish, reports_failed_fetch
from activities.kinds.keystoneservice.steps import context
from activities.kinds.keystoneservice.steps.context import ServiceContext


@step(kind.KIND, kind.ACCOUNT_READY, "publish the account of {order}")
async def publish_account(step_context: StepContext) -> Decision:
    ctx = ServiceContext.from_context(step_context)
    decision = await publish(ctx)
    if decision.verdict.status:
        decision = _with_delivery_recorded(ctx, decision)
    return ownership.with_remarks(
        decision,
        sweep.describe_system_roles(ctx.account),
        ownership.describe(ctx.status.unknown_children or ()),
        await _describe_leftovers(ctx),
        await _describe_unreadable_credentials(ctx),
    )


def _with_delivery_recorded(ctx: ServiceContext, decision: Decision) -> Decision:
    """Adds the changes of the status that follow once the Secret contains the current credential."""
    status = ctx.status
    credential = status.application_credential
    if credential is not None and credential.delivered_expires_at:
        credential = credential.model_copy(update={"delivered_expires_at": None})
        status = status.model_copy(update={"application_credential": credential})

    if status.previous_password_generation:
        end = status.previous_password_delete_at or password.end_of_grace(ctx.account, datetime.now(UTC))
        status = status.model_copy(update={"previous_password_delete_at": end})
        decision = ownership.with_remarks(decision, password.describe(end))
        if not ctx.order.paused:
            until = min(end, decision.verdict.until or end)
            decision = replace(decision, verdict=decision.verdict.model_copy(update={"until": until}))
    return decision if status == ctx.status else replace(decision, fields={"account": status.serialized()})


async def _describe_leftovers(ctx: ServiceContext) -> str:
    """Returns the warning about application credentials that no child manages, or an empty string."""
    credential = ctx.status.application_credential
    if credential is None or not credential.generation:
        return ""
    if credential.next_rotation or credential.expires_at or credential.previous_delete_at:
        # The condition includes the message of the credential's step whenever that step has a date.
        return ""
    terms = password.credential_terms(ctx.order, ctx.account, ctx.status)
    async with await ctx.projection() as projection:
        await projection.get(terms.secret(credential.generation))
    leftovers = Generations(terms, credential, projection.observed).leftovers_of(credential.generation)
    return leftovers_remark(terms, leftovers)


async def _describe_unreadable_credentials(ctx: ServiceContext) -> str:
    """Returns the warning about credentials that the last `rotate --now` could not delete, or an empty string."""
    credential = ctx.status.application_credential
    if credential is None or not credential.revoked_generation:
        return ""
    async with await ctx.projection() as projection:
        await projection.get(ctx.children.child(SECRET, LOGIN))
    terms = password.credential_terms(ctx.order, ctx.account, ctx.status)
    return unreadable.remark(terms, projection.observed)


async def publish(ctx: ServiceContext) -> Decision:
    """Pushes the credential to OpenBao, and waits until the delivered Secret contains it."""
    ref = ctx.inputs.ref
    generation = ctx.status.password_generation or 1
    values = await build_source_secret_values(ctx)
    if values is None and not ctx.account.delivers_password:
        return account_not_ready(
            "The secret of the application credential is lost, so a new credential will be delivered."
        )

    def fill(body: Object) -> Object:
        if values is None or body["kind"] != SECRET:
            return body
        return with_values(body, values)

    async with await ctx.projection(fill=fill) as projection:
        content = None
        if values is not None:
            content = _build_login_content(ctx, values)
            await projection.get_before_creating(
                delivery.source_secret(ctx.order),
                *delivery.sync_object_references(ref),
                delivery.consumer_secret_reference(ref),
            )
            projection.follow_secret(ref.namespace, delivery.consumer_name(ref))
        decision = await ctx.drive(projection, partial(decide_publish, ctx.order, generation, content))

    if values is None or decision.verdict.status or not reports_failed_fetch(ctx.order, projection.observed):
        return decision
    # External Secrets reports only "could not update secret", so a dry run has to find the cause.
    cause = await context.check_consumer(ctx, values, projection.observed)
    if not cause:
        return decision
    message = f"{decision.verdict.message.removesuffix('.')}. {cause}."
    return replace(decision, verdict=decision.verdict.model_copy(update={"message": message}))


def account_not_ready(message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message))


async def build_source_secret_values(ctx: ServiceContext) -> Values | None:
    """Returns the values of the source Secret, or None if the password or the credential's secret is missing."""
    if ctx.account.delivers_password:
        secret = await read_password(ctx)
        credential_id = ""
    else:
        live = ctx.status.application_credential or CredentialStatus()
        secret = await read_secret(ctx, ctx.children, f"{VALUE}{live.generation}", "value")
        credential_id = live.id or ""
    if not secret:
        return None
    consumer = await read_client_endpoint(ctx, ctx.spec.secret, secret, ctx.inputs.ref.namespace)
    login = delivery.source_secret_values(ctx.order, ctx.account, consumer.cloud, secret, credential_id)
    return {**login, **consumer.additional_values(login)}


async def read_password(ctx: ServiceContext) -> str:
    """Reads the password of the generation in the status. Empty if its Secret is missing."""
    return await read_secret(ctx, ctx.children, f"{STEM}{ctx.status.password_generation or 1}", "password")


def _build_login_content(ctx: ServiceContext, values: Values) -> LoginContent:
    return LoginContent(
        digest=delivery.digest(values),
        source=fingerprints(values),
        expires=ctx.status.password_expires_at,
        rotates=ctx.status.next_password_rotation,
        fault=describe_unreadable(values),
    )
