"""The functions of a KeystoneApplicationCredential. `workflows.logins.credentials` makes their decisions."""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.delivery import stores
from activities.delivery.backup import deliver, read_value
from activities.keystone import credentials, membership
from activities.keystone.logins import consumer_of
from activities.step import references
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import KORC_USER
from workflows.api.orders.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from workflows.api.rotation import CredentialStatus
from workflows.children.removal import Removing
from workflows.delivery import backup
from workflows.delivery.overlap import VALUE
from workflows.keystone.membership import WAITING_FOR_PROJECT, WAITING_FOR_USER, Membership
from workflows.keystoneapplicationcredential import decide, kind, reasons
from workflows.logins import clouds, passwords
from workflows.logins.delivery import NOT_PUBLISHED, no_authority, not_published, unpublished
from workflows.logins.generations import Series
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import child_of
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

_log = logging.getLogger(__name__)


@implements(kind.PROVISION)
async def provision_credential(ctx: StepContext) -> Decision:
    """Checks the references, then makes, switches and removes generations."""
    if ctx.options.backup and ctx.inputs.order.status.get("credentialGeneration"):
        await stores.attend(ctx, ctx.plane.namespace)
    found = await references.targets(ctx)
    if refused := decide.refusal(ctx.inputs, found):
        return await credentials.suspend(ctx, refused)
    member = await membership.read(ctx, found)
    series = decide.series(ctx.inputs, ctx.children, member, found["role"])
    if isinstance(access := await _access(ctx, series, member, found), Verdict):
        return await credentials.suspend(ctx, access)
    await ctx.record_cluster()
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    return await credentials.provision(ctx, series, status, access, decide.REPORTING)


@implements(kind.DELIVER)
async def deliver_credential(ctx: StepContext) -> Decision:
    """Delivers the live generation."""
    if refused := unpublished(ctx.plane, ctx.inputs.ref):
        return Decision(verdict=refused)
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    secret = await read_value(ctx, ctx.children, f"{VALUE}{status.generation}", "value")
    if not (status.id and secret):
        message = f"The secret of generation {status.generation} is lost; the next generation is delivered."
        return Decision(verdict=not_ready(backup.DELIVERY_READY, reasons.WAITING, message, REFRESH_SECONDS))
    block = KeystoneApplicationCredentialSpec.model_validate(ctx.inputs.order.spec).secret
    consumer = await consumer_of(ctx, block, secret, ctx.plane.namespace)
    values = clouds.credential_login(consumer.cloud, status.id, secret)
    return await deliver(ctx, decide.LAYOUT, values, consumer.additional(values))


@implements(kind.REVOKE)
async def revoke_credentials(ctx: StepContext) -> Removing:
    """Without the plane, the next stage deletes the credentials with the login that they have."""
    if ctx.inputs.plane is None:
        return Removing()
    return await credentials.revoke(ctx, await _access_for_teardown(ctx))


async def _access_for_teardown(ctx: StepContext) -> credentials.Access | None:
    """None if the user's login is unknown. That holds nothing, because the plane's admin can delete too."""
    try:
        found = await references.targets(ctx)
        if not (found["user"] and found["project"]):
            return None
        member = await membership.read(ctx, found)
        access = await _access(ctx, decide.series(ctx.inputs, ctx.children, member, found["role"]), member, found)
    except ClusterError as error:
        _log.info("the login was not renewed: %s", error, extra=ctx.log)
        return None
    return None if isinstance(access, Verdict) else access


@implements(kind.ROTATION)
async def request_credential(ctx: StepContext, generation: int) -> None:
    await credentials.request_credential(ctx, generation)


async def _access(
    ctx: StepContext, series: Series, member: Membership, found: Mapping[str, Sequence[Object]]
) -> credentials.Access | Verdict:
    """The user's password login on the project, with the URL that K-ORC reaches."""
    plane = ctx.plane
    if not member.project.project_name:
        message = "The KeystoneProject has no status.projectName yet."
        return not_ready(reasons.CREDENTIAL_READY, WAITING_FOR_PROJECT, message)
    suffix = f"{passwords.STEM}{member.user.password_generation or 1}"
    if not (password := await read_value(ctx, member.user_children, suffix, "password")):
        message = f"Secret {plane.namespace}/{member.user_children.name(suffix)} does not hold the user's password."
        return not_ready(reasons.CREDENTIAL_READY, WAITING_FOR_USER, message)
    if not plane.service_auth_url:
        message = not_published(plane.key, "the management cluster")
        return not_ready(reasons.CREDENTIAL_READY, NOT_PUBLISHED, message, REFRESH_SECONDS)
    if (access := await credentials.access(ctx, series, password)) is None:
        return not_ready(reasons.CREDENTIAL_READY, reasons.WAITING_FOR_CA, no_authority(plane))
    raw = await ctx.management.get(KORC_USER, plane.namespace, member.user_children.name("user"))
    state = decide.password_state(found["user"][0], child_of(KORC_USER, raw) if raw else None, datetime.now(UTC))
    return replace(access, login=replace(access.login, password=state, grants=decide.grants(found["role"])))
