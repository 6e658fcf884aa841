"""The functions of a KeystoneApplicationCredential. `workflows.reconcile.credentials` makes their decisions."""

from __future__ import annotations

import logging

from activities import credentials, delivery, membership, references
from activities.cluster import Object
from activities.context import StepContext
from activities.errors import ClusterError
from workflows.api.keystoneuser import KeystoneUserSpec
from workflows.api.kinds import KORC_USER
from workflows.api.korc import KorcObject
from workflows.api.rotation import CredentialStatus
from workflows.keystoneapplicationcredential import decide, reasons
from workflows.reconcile import backup, clouds, passwords
from workflows.reconcile.generations import VALUE
from workflows.reconcile.manifests import requested
from workflows.reconcile.membership import WAITING_FOR_PROJECT, WAITING_FOR_USER, Membership
from workflows.reconcile.removal import Removing
from workflows.reconcile.verdict import REFRESH_SECONDS, Decision, Verdict, false

_log = logging.getLogger(__name__)


async def provision_credential(ctx: StepContext) -> Decision:
    """Checks the references, then makes, switches and removes generations."""
    found = await references.targets(ctx)
    if refused := decide.refusal(ctx.inputs, found):
        return Decision(verdict=refused)
    member = await membership.read(ctx, found)
    if isinstance(login := await _login(ctx, member), Verdict):
        return Decision(verdict=login)
    await membership.record_cluster(ctx)
    series = decide.series(ctx.inputs, ctx.children, member)
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    return await credentials.provision(ctx, series, status, login, decide.REPORTING)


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
            login, changing = await _login(ctx, member), await _password_changes(ctx, member, found["user"][0])
            scope = decide.series(ctx.inputs, ctx.children, member).scope
            await credentials.renew(ctx, None if isinstance(login, Verdict) else login, scope, changing=changing)
    except ClusterError as error:
        _log.info("the login was not renewed: %s", error, extra=ctx.log)
    return Removing()


async def _password_changes(ctx: StepContext, member: Membership, order: Object) -> bool:
    """True if a later generation than the one in the user's status is wanted."""
    raw = await ctx.management.get(KORC_USER, ctx.plane.namespace, member.user_children.name("user"))
    user = KorcObject.model_validate(raw) if raw else None
    declared = KeystoneUserSpec.model_validate(order["spec"]).password_generation
    wanted = max(declared, requested(user), passwords.generation_of(user) if user else 0)
    return wanted > (member.user.password_generation or 1)


async def _login(ctx: StepContext, member: Membership) -> delivery.Values | Verdict:
    """The user's password login on the project, with the URL that K-ORC reaches."""
    plane, project = ctx.plane, member.project.project_name
    if not project:
        return false(
            reasons.CREDENTIAL_READY, WAITING_FOR_PROJECT, "The KeystoneProject has no status.projectName yet."
        )
    suffix = f"{passwords.STEM}{member.user.password_generation or 1}"
    if not (password := await delivery.read_value(ctx, member.user_children, suffix, "password")):
        message = f"Secret {plane.namespace}/{member.user_children.name(suffix)} does not hold the user's password."
        return false(reasons.CREDENTIAL_READY, WAITING_FOR_USER, message)
    if not (url := plane.service_auth_url):
        message = backup.not_published(plane.key, "the management cluster")
        return false(reasons.CREDENTIAL_READY, backup.NOT_PUBLISHED, message, REFRESH_SECONDS)
    document = clouds.password_login(plane, url, member.user_name, plane.admin_domain, password, project)
    login = await credentials.login(ctx, document[clouds.DOCUMENT])
    return false(reasons.CREDENTIAL_READY, reasons.WAITING_FOR_CA, login) if isinstance(login, str) else login
