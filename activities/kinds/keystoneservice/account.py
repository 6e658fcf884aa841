"""The account steps of a KeystoneService. `workflows.keystoneservice` makes their decisions.

A password is generated or read within one step, and leaves that step only by a write to a Secret.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from datetime import UTC, datetime

from temporalio.exceptions import ApplicationError

from activities.clients.errors import ClusterError
from activities.delivery import stores
from activities.delivery.backup import with_password
from activities.keystone import credentials
from activities.keystone.removal import read_shared_user
from activities.kinds.keystoneservice.context import ACCOUNT, Found, ServiceContext
from activities.kinds.keystoneservice.publish import password_of, publish, waiting
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.child import Child
from workflows.api.kinds import (
    KORC_DOMAIN,
    KORC_USER,
    SECRET,
    STORE_KINDS,
)
from workflows.api.orders.keystoneservice import Account
from workflows.api.rotation import CredentialStatus
from workflows.keystone.revocation import LOGIN
from workflows.keystoneservice import delivery, kind, manifests, preflight, reasons, rotation, sweep
from workflows.keystoneservice.account import admin_refusal, decide_account, names_admin
from workflows.logins.delivery import no_authority, not_published
from workflows.logins.generations import Series
from workflows.logins.login import CAUSE, is_refused
from workflows.logins.passwords import GENERATION, generation_of, of_another_order
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Body, Key, Seen, child_of
from workflows.reconcile.verdict import not_ready

_log = logging.getLogger(__name__)


@implements(kind.PROVISION_ACCOUNT)
async def provision_account(shared: StepContext) -> Decision:
    """Probes for project and user, then creates them, the password and the role assignments."""
    ctx = ServiceContext.of(shared)
    order, account = ctx.order, ctx.spec.account
    if account is not None and (refused := await _admin_refusal(ctx, account) or await _store_refusal(ctx)):
        return await _sweep_despite(ctx, refused)
    async with await ctx.projection(fill=with_password) as projection:
        if account is None:
            found, children = await _read_undeclared(ctx, projection), sweep.OF_UNDECLARED_ACCOUNT
        else:
            found, children = await _read_declared(ctx, account, projection), sweep.OF_DECLARED_ACCOUNT
            await _pass_request_on(ctx, ctx.children.own(KORC_USER, "user", projection.seen))

        def decide(seen: Seen) -> Decision:
            swept = ctx.decide_sweep(children, found, seen)
            return decide_account(order, account, ctx.status, seen, swept, found.replaced(seen).was)

        decision = await ctx.drive(projection, decide)
        await ctx.release_former_claims(ACCOUNT, found, projection, decision.verdict.status)
    generation = (decision.fields.get("account") or {}).get("passwordGeneration")
    rotation_waits = generation == ctx.status.password_generation and preflight.failed(order, projection.seen)
    if account is not None and ctx.guard is not None and rotation_waits:
        await publish(ctx)  # the waiting rotation skips the delivery's step, whose repairs its fetch may need
    return decision


async def _admin_refusal(ctx: ServiceContext, account: Account) -> Decision | None:
    if not names_admin(ctx.order, account):
        return None
    try:
        may_own = await ctx.management.get(*Key.of(manifests.user_reference(ctx.order))) is not None
    except ClusterError:
        may_own = True
    return admin_refusal(ctx.order, account, may_own=may_own)


async def _store_refusal(ctx: ServiceContext) -> Decision | None:
    """Requires a ready store in the order's namespace, so that an outage shows at once and not an hour later."""
    if not (fault := await stores.store_fault(ctx, ctx.inputs.ref.namespace)):
        return None
    await stores.attend(ctx, ctx.inputs.ref.namespace)
    if ctx.plane.store_ref["kind"] not in STORE_KINDS:
        return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, fault))
    status = ctx.status.model_copy(update={"secret_name": delivery.consumer_name(ctx.inputs.ref)})
    verdict = not_ready(reasons.ACCOUNT_READY, reasons.STORE_NOT_READY, fault)
    return Decision(verdict=verdict, fields={"account": status.serialized()})


async def _sweep_despite(ctx: ServiceContext, refused: Decision) -> Decision:
    """Removes undeclared children despite a refusal, because revoking a role must not wait for a store."""
    if ctx.guard is None:
        return refused
    async with await ctx.projection() as projection:
        try:
            found = await ctx.read(projection, ACCOUNT)
            return await projection.drive(
                lambda seen: replace(refused, writes=ctx.decide_sweep(sweep.OF_DECLARED_ACCOUNT, found, seen).writes)
            )
        except ClusterError as error:  # report the refusal; a later reconciliation sweeps
            _log.info("not swept yet: %s", error, extra=ctx.log)
            return refused


async def _read_declared(ctx: ServiceContext, account: Account, projection: Projection) -> Found:
    order = ctx.order
    user, project = manifests.user_reference(order), manifests.project(order, account)
    probed: list[tuple[Body, Body]] = [(user, manifests.user_probe(order, account))]
    others: list[Body] = []
    if account.project.create:
        probed.append((project, manifests.project_probe(order, account)))
    else:
        others.append(project)
    if account.domain_name:  # whether it has an import of its own depends on the plane's past and present spec
        others.append(order.children.child(KORC_DOMAIN, "domain"))
    for role in manifests.roles(account):
        others += [manifests.role_import(order, role), manifests.assignment(order, role)]
    found = await ctx.read(projection, ACCOUNT, probed, others)
    await read_shared_user(ctx, projection)
    live = projection.seen.of(user)
    await projection.expect_missing(delivery.password_secret(order, generation_of(live) if live else 1))
    if of_another_order(order.children, projection.seen):
        await projection.get(delivery.consumer(order.ref))
    if live is not None:
        requested = live.metadata.annotations.get(GENERATION) == ""
        if requested or rotation.due(order, account, ctx.status, live, projection.seen.now):
            await projection.get(*preflight.objects(order, generation_of(live)), delivery.source_secret(order))
    return found


async def _read_undeclared(ctx: ServiceContext, projection: Projection) -> Found:
    """Reads the objects of the delivery too, which are removed with the account."""
    ref = ctx.inputs.ref
    found = await ctx.read(projection, ACCOUNT)
    await read_shared_user(ctx, projection)
    await projection.get(*delivery.transfers(ref))
    if ref.namespace != ctx.plane.namespace:
        await projection.list(ref.namespace, (SECRET,))
    await stores.find_stranded(ctx, projection)
    return found


async def _pass_request_on(ctx: ServiceContext, user: Child | None) -> None:
    """An emptied annotation also requests the next application credential, which the order delivers."""
    live = ctx.status.application_credential
    requested = user is not None and user.metadata.annotations.get(GENERATION) == ""
    if requested and live and live.generation and not ctx.account.delivers_password:
        await credentials.request_credential(ctx, live.generation)


@implements(kind.PROVISION_CREDENTIAL)
async def provision_account_credential(shared: StepContext) -> Decision:
    """Keeps the account's application credentials, or retires them once the order delivers the password again."""
    ctx = ServiceContext.of(shared)
    series = rotation.series(ctx.order, ctx.account, ctx.status)
    status = ctx.status.application_credential or CredentialStatus()
    if ctx.account.delivers_password:
        decision = await credentials.retire(ctx, series, status, rotation.REPORTING)
    elif isinstance(access := await _access(ctx, series), Decision):
        return access
    else:
        decision = await credentials.provision(ctx, series, status, access, rotation.REPORTING)
    reported = CredentialStatus.model_validate(decision.fields) if decision.fields else None
    account = ctx.status.model_copy(update={"application_credential": reported})
    return replace(decision, fields={"account": account.serialized()})


async def _access(ctx: ServiceContext, series: Series) -> credentials.Access | Decision:
    """The login with which K-ORC makes application credentials, or the obstacle."""
    if not (ctx.account.roles or ctx.account.adopt):
        return waiting("An application credential needs a role on its project: add one to spec.account.roles.")
    if not ctx.plane.service_auth_url:
        return waiting(not_published(ctx.plane.key, ctx.inputs.ref.location))
    if not (password := await password_of(ctx)):
        return waiting("The account's password cannot be read, and K-ORC needs it to make application credentials.")
    return await credentials.access(ctx, series, password) or waiting(no_authority(ctx.plane))


@implements(kind.ROTATION)
async def nudge_account(shared: StepContext, generation: int) -> None:
    """Requests the next credential. For a password it empties the User's annotation, as an operator would by hand.

    Does nothing unless the User is at `generation`, so a repeated request rotates only once. A hidden password is
    replaced too if Keystone has refused it, because no credential can be made otherwise. Its generation is the one in
    the request's status, so a caller must not repeat a request with a newer status.
    """
    ctx = ServiceContext.of(shared)
    if not ctx.account.delivers_password:
        await credentials.request_credential(ctx, generation)
        if not await _needs_password(ctx):
            return
        generation = ctx.status.password_generation or 1
    elif ctx.inputs.order.revokes and ctx.status.application_credential:
        await credentials.end_retired(ctx, ctx.status.application_credential)
    namespace = ctx.plane.namespace
    name = manifests.user_reference(ctx.order)["metadata"]["name"]
    raw = await ctx.management.get(KORC_USER, namespace, name)
    live = child_of(KORC_USER, raw) if raw else None
    if live is None or not ctx.marks.own(live.metadata):
        raise ApplicationError("the account has no user yet", type="NoUser", non_retryable=True)
    if generation_of(live) != generation or live.metadata.annotations.get(GENERATION) == "":
        return
    if ctx.guard is not None:
        await ctx.guard.check()
    mark = {"resourceVersion": live.metadata.resource_version, "annotations": {GENERATION: ""}}
    await ctx.management.patch(KORC_USER, namespace, name, {"metadata": mark})
    _log.info("asked for the next password", extra=ctx.log)


async def _needs_password(ctx: ServiceContext) -> bool:
    """True if K-ORC cannot log in with the hidden password, and a new one may help."""
    expiry = ctx.status.password_expires_at
    if expiry is not None and datetime.fromisoformat(expiry) <= datetime.now(UTC):
        return True
    raw = await ctx.management.get(SECRET, ctx.plane.namespace, ctx.children.name(LOGIN))
    if raw is None:
        return False
    login = child_of(SECRET, raw)
    is_disabled = login.metadata.annotations.get(CAUSE) in ("user", "project")  # no password logs in then
    return is_refused(login) and not is_disabled
