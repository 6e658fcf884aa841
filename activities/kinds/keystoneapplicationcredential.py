"""The functions of a KeystoneApplicationCredential. `workflows.logins.credentials` makes their decisions."""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.delivery import backup as delivery
from activities.keystone import credentials, membership
from activities.step import references
from activities.step.context import StepContext
from workflows.api.child import KorcObject
from workflows.api.kinds import KORC_USER
from workflows.api.rotation import CredentialStatus
from workflows.delivery import backup
from workflows.keystone.membership import WAITING_FOR_PROJECT, WAITING_FOR_USER, Membership
from workflows.keystone.removal import Removing
from workflows.keystoneapplicationcredential import decide, reasons
from workflows.logins import clouds, passwords
from workflows.logins.generations import VALUE, Series
from workflows.reconcile.verdict import REFRESH_SECONDS, Decision, Verdict, false

_log = logging.getLogger(__name__)


async def provision_credential(ctx: StepContext) -> Decision:
    """Checks the references, then makes, switches and removes generations."""
    found = await references.targets(ctx)
    if refused := decide.refusal(ctx.inputs, found):
        return await credentials.suspend(ctx, refused)
    member = await membership.read(ctx, found)
    series = decide.series(ctx.inputs, ctx.children, member, found["role"])
    if isinstance(access := await _access(ctx, series, member, found), Verdict):
        return await credentials.suspend(ctx, access)
    await membership.record_cluster(ctx)
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    return await credentials.provision(ctx, series, status, access, decide.REPORTING)


async def deliver_credential(ctx: StepContext) -> Decision:
    """Delivers the live generation."""
    if isinstance(url := delivery.auth_url(ctx), Verdict):
        return Decision(verdict=url)
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    secret = await delivery.read_value(ctx, ctx.children, f"{VALUE}{status.generation}", "value")
    if not (status.id and secret):
        message = f"The secret of generation {status.generation} is lost; the next generation is delivered."
        return Decision(verdict=false(backup.DELIVERY_READY, reasons.WAITING, message, REFRESH_SECONDS))
    return await delivery.deliver(ctx, decide.LAYOUT, clouds.credential_login(ctx.plane, url, status.id, secret))


async def renew_login(ctx: StepContext) -> Removing:
    """The stage that gives K-ORC the user's current password, which it needs to delete credentials. It never waits."""
    if ctx.guard is None or ctx.inputs.plane is None:
        return Removing()
    try:
        found = await references.targets(ctx)
        if found["user"] and found["project"]:
            member = await membership.read(ctx, found)
            access = await _access(ctx, decide.series(ctx.inputs, ctx.children, member, found["role"]), member, found)
            await credentials.renew(ctx, None if isinstance(access, Verdict) else access)
    except ClusterError as error:
        _log.info("the login was not renewed: %s", error, extra=ctx.log)
    return Removing()


async def _access(
    ctx: StepContext, series: Series, member: Membership, found: Mapping[str, Sequence[Object]]
) -> credentials.Access | Verdict:
    """The user's password login on the project, with the URL that K-ORC reaches."""
    plane = ctx.plane
    if not member.project.project_name:
        message = "The KeystoneProject has no status.projectName yet."
        return false(reasons.CREDENTIAL_READY, WAITING_FOR_PROJECT, message)
    suffix = f"{passwords.STEM}{member.user.password_generation or 1}"
    if not (password := await delivery.read_value(ctx, member.user_children, suffix, "password")):
        message = f"Secret {plane.namespace}/{member.user_children.name(suffix)} does not hold the user's password."
        return false(reasons.CREDENTIAL_READY, WAITING_FOR_USER, message)
    if not plane.service_auth_url:
        message = backup.not_published(plane.key, "the management cluster")
        return false(reasons.CREDENTIAL_READY, backup.NOT_PUBLISHED, message, REFRESH_SECONDS)
    if isinstance(access := await credentials.access(ctx, series, password), str):
        return false(reasons.CREDENTIAL_READY, reasons.WAITING_FOR_CA, access)
    raw = await ctx.management.get(KORC_USER, plane.namespace, member.user_children.name("user"))
    state = decide.password_state(found["user"][0], KorcObject.model_validate(raw) if raw else None, datetime.now(UTC))
    return replace(access, login=replace(access.login, password=state, grants=decide.grants(found["role"])))
