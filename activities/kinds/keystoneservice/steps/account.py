"""The account steps of a KeystoneService. `keystoneservice.account` makes their decisions.

A password is generated or read within one step, and leaves that step only by a write to a Secret.
"""

import asyncio
import logging
from dataclasses import replace
from datetime import UTC, datetime

from temporalio.exceptions import ApplicationError

from activities.api.children.manifests import REVOKED
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_ROLE_ASSIGNMENT, KORC_USER, SECRET, STORE_KINDS
from activities.api.orders.rotation import CredentialStatus
from activities.api.orders.verdict import WAIT_SECONDS, Verdict, not_ready
from activities.api.specs.keystoneservice import Account
from activities.api.steps.decision import Body, Decision, ObjectKey, Observed, parse_child
from activities.api.steps.payloads import StepInput
from activities.clients.errors import ClusterError
from activities.delivery.steps import stores
from activities.delivery.steps.secrets import with_password
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import implements, platform_step, step
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins import login, passwords
from activities.keystone.logins.clouds import describe_missing_ca, describe_unreachable_keystone
from activities.keystone.logins.generations import CredentialTerms
from activities.keystone.logins.passwords import GENERATION, generation_of, has_secret_from_other_order, is_revoked
from activities.keystone.steps import credentials
from activities.keystone.steps.deletion import read_shared_user
from activities.keystone.steps.logins import deliver_password_of_unready_user
from activities.keystone.steps.projects import prepare_project_deletion, record_retention
from activities.kinds.keystoneservice import delivery, kind, manifests, password, reasons, sweep
from activities.kinds.keystoneservice.account import decide_account
from activities.kinds.keystoneservice.gates import names_admin, reject_admin_account
from activities.kinds.keystoneservice.steps import context
from activities.kinds.keystoneservice.steps.context import ACCOUNT, BlockReadResult, ServiceContext
from activities.kinds.keystoneservice.steps.publish import (
    account_not_ready,
    build_source_secret_values,
    publish,
    publish_account,
    read_password,
)

_log = logging.getLogger(__name__)


@step(kind.KIND, kind.ACCOUNT_READY, "provision the account of {order}")
async def provision_account(step_context: StepContext) -> Decision:
    """Checks that the account's names are free, then creates its project, user, password and role assignments."""
    ctx = ServiceContext.from_context(step_context)
    order = ctx.order
    account = ctx.spec.account
    if account is not None:
        rejection = await _check_not_admin(ctx, account) or await _check_store(ctx)
        if rejection:
            return await _prune_after_failed_check(ctx, rejection)

    async with await ctx.projection(fill=with_password) as projection:
        dry_run_error = ""
        if account is None:
            read_result = await _read_removed_account(ctx, projection)
            swept_kinds = sweep.OF_UNDECLARED_ACCOUNT
        else:
            read_result = await _read_declared_account(ctx, account, projection)
            dry_run_error = await _prepare_rotation(ctx, account, projection)
            swept_kinds = sweep.OF_DECLARED_ACCOUNT
            await _forward_rotation_request(ctx, ctx.children.find_owned(KORC_USER, "user", projection.observed))

        def decide(observed: Observed) -> Decision:
            former_identity = ctx.former_identity(read_result, observed)
            removal = ctx.decide_sweep(swept_kinds, former_identity, observed)
            return decide_account(
                order, account, ctx.status, observed, removal, former_identity.description, dry_run_error=dry_run_error
            )

        decision = await ctx.drive(projection, decide)
        await ctx.release_former_claims(read_result, projection, ready=decision.verdict.status)

    if account is not None and not ctx.read_only and _rotation_waits_for_fetch(ctx, decision, projection.observed):
        # Repair the delivery's objects here, because the workflow skips `publish_account` while the rotation waits.
        await publish(ctx)
    if account is not None and (account.delivers_password or not decision.verdict.status):
        # No later step creates application credentials in these cases, which would update K-ORC's password.
        await _update_korc_login(step_context, decision, projection.observed)
    if account is None or not account.delivers_password:
        return decision
    generation = (decision.fields.get("account") or {}).get("passwordGeneration")
    return await deliver_password_of_unready_user(
        step_context, decision, generation, projection.observed, publish_account
    )


def _retains_projects(inputs: StepInput) -> bool:
    entry = inputs.admitted_plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    return entry is not None and entry.retain_projects


@platform_step(kind.KIND, kind.ACCOUNT_READY, "apply the assignment to {order}", applies=_retains_projects)
async def apply_service_rules(ctx: StepContext) -> Decision:
    """Records `retainProjects`, for an order whose own steps do not get that far."""
    return await record_retention(ctx, Verdict(type=reasons.ACCOUNT_READY, status=True, reason="", message=""))


async def _update_korc_login(step_context: StepContext, decision: Decision, observed: Observed) -> None:
    """Gives K-ORC a new password of the account, so that it can still delete the account's application credentials."""
    ctx = ServiceContext.from_context(replace(step_context, inputs=step_context.inputs.with_status(decision.fields)))
    user = ctx.children.find_owned(KORC_USER, "user", observed)
    if user is None or ctx.children.find_owned(SECRET, LOGIN, observed) is None:
        return
    is_applied = generation_of(user) == ctx.status.password_generation and passwords.is_current_applied(
        ctx.children, user
    )
    if not (is_applied and ctx.status.user_id and ctx.status.project_id):
        return
    access = await _read_korc_login(ctx, password.credential_terms(ctx.order, ctx.account, ctx.status))
    if isinstance(access, credentials.KorcLogin) and login.is_outdated(access.login, observed):
        await credentials.update_login(ctx, access)


def _rotation_waits_for_fetch(ctx: ServiceContext, decision: Decision, observed: Observed) -> bool:
    """True if the password stays as it is while External Secrets fails to fetch it from OpenBao."""
    reported = decision.fields.get("account") or {}
    is_unchanged = reported.get("passwordGeneration") == ctx.status.password_generation
    return is_unchanged and password.fetch_has_failed(ctx.order, observed)


async def _check_not_admin(ctx: ServiceContext, account: Account) -> Decision | None:
    if not names_admin(ctx.order, account):
        return None
    try:
        may_own = await ctx.management.get(*ObjectKey.of(manifests.user_reference(ctx.order))) is not None
    except ClusterError:
        # Assume that the User exists. That gives the more cautious advice, which is harmless if it does not exist.
        may_own = True
    return reject_admin_account(ctx.order, account, may_own=may_own)


async def _check_store(ctx: ServiceContext) -> Decision | None:
    """Returns a False condition while the secret store is not ready, and otherwise None.

    Without this check, the order would report an outage of the store only an hour later.
    """
    if not (fault := await stores.store_fault(ctx, ctx.inputs.ref.namespace)):
        return None
    await stores.help_store_recover(ctx, ctx.inputs.ref.namespace)
    if ctx.plane.store_ref["kind"] not in STORE_KINDS:
        return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, fault))
    status = ctx.status.model_copy(update={"secret_name": delivery.consumer_name(ctx.inputs.ref)})
    verdict = not_ready(reasons.ACCOUNT_READY, reasons.STORE_NOT_READY, fault)
    return Decision(verdict=verdict, fields={"account": status.serialized()})


async def _prune_after_failed_check(ctx: ServiceContext, rejection: Decision) -> Decision:
    """Removes undeclared children even though a check has failed, and returns the failed check's condition.

    For example, a Keystone role that was removed from the spec is revoked even while the secret store is down.
    """
    if ctx.read_only:
        return rejection
    async with await ctx.projection() as projection:
        try:
            read_result = await ctx.read(projection, ACCOUNT)

            def decide(observed: Observed) -> Decision:
                removal = ctx.decide_sweep(
                    sweep.OF_DECLARED_ACCOUNT, ctx.former_identity(read_result, observed), observed
                )
                return replace(rejection, writes=removal.writes)

            return await projection.drive(decide)
        except ClusterError as error:
            # Report the failed check instead of this error. A later reconciliation removes the children.
            _log.info("failed to remove objects that the order's spec no longer requires: %s", error, extra=ctx.log)
            return rejection


async def _read_declared_account(ctx: ServiceContext, account: Account, projection: Projection) -> BlockReadResult:
    """Reads everything that `decide_account` needs for an account that the spec declares."""
    order = ctx.order
    user = manifests.user_reference(order)
    project = manifests.project(order, account)
    probed: list[tuple[Body, Body]] = [(user, manifests.user_probe(order, account))]
    others: list[Body] = []
    if account.project.create:
        probed.append((project, manifests.project_probe(order, account)))
    else:
        others.append(project)
    # Read the Domain import too. Whether it exists depends on the ControlPlane's current and earlier specs.
    if account.domain_name:
        others.append(order.children.child(KORC_DOMAIN, "domain"))
    for role in manifests.roles(account):
        others += [manifests.role_import(order, role), manifests.assignment(order, role)]
    read_result = await ctx.read(projection, ACCOUNT, probed, others)
    await read_shared_user(ctx, projection)

    live_user = projection.observed.get(user)
    generation = generation_of(live_user) if live_user else 1
    await projection.expect_missing(delivery.password_secret(order, generation))
    observed = projection.observed
    if has_secret_from_other_order(order.children, observed) or password.needs_consumer_secret(
        order, account, observed
    ):
        await projection.get(delivery.consumer_secret_reference(order.ref))
    return read_result


async def _prepare_rotation(ctx: ServiceContext, account: Account, projection: Projection) -> str:
    """Reads the delivery's objects if the password is to be replaced, and tries to write its successor in a dry run.

    It returns why that write would fail, or an empty string.
    """
    user = projection.observed.get(manifests.user_reference(ctx.order))
    if user is None:
        return ""
    if not (
        password.is_rotation_requested(user)
        or password.is_due(ctx.order, account, ctx.status, user, projection.observed.now)
    ):
        return ""
    await projection.get(*password.preflight_objects(ctx.order, generation_of(user)))
    if not account.delivers_password:
        return ""
    try:
        values = await build_source_secret_values(ctx)
        return await context.check_next_password(ctx, values, projection.observed) if values else ""
    except ClusterError as error:
        if not is_revoked(user):
            raise
        # Return the error instead of raising it, because `rotate --now` must work while an admission webhook is down.
        return str(error)


async def _read_removed_account(ctx: ServiceContext, projection: Projection) -> BlockReadResult:
    """Reads the children of an account that the spec no longer declares, including those of its delivery."""
    ref = ctx.inputs.ref
    read_result = await ctx.read(projection, ACCOUNT)
    await read_shared_user(ctx, projection)
    await prepare_project_deletion(ctx, projection)
    await projection.get(*delivery.sync_object_references(ref))
    if ref.namespace != ctx.plane.namespace:
        await projection.list(ref.namespace, (SECRET,))
    await stores.mark_stranded_push_secrets(ctx, projection)
    return read_result


async def _forward_rotation_request(ctx: ServiceContext, user: Child | None) -> None:
    """Requests the next application credential too, if a person has requested a new password on the User.

    That person wants the delivered credential replaced, and the new password alone would not do that.
    """
    if ctx.account.delivers_password or user is None or not password.is_rotation_requested(user):
        return
    live = ctx.status.application_credential
    if live is not None and live.generation:
        await credentials.request_credential(ctx, live.generation)


@step(kind.KIND, kind.ACCOUNT_READY, "provision the application credential of {order}")
async def provision_account_credential(step_context: StepContext) -> Decision:
    """Creates and rotates the account's application credentials, or removes them after a switch to a password."""
    ctx = ServiceContext.from_context(step_context)
    terms = password.credential_terms(ctx.order, ctx.account, ctx.status)
    status = ctx.status.application_credential or CredentialStatus()
    if ctx.account.delivers_password:
        decision = await credentials.retire(ctx, terms, status, password.REPORTING)
    else:
        access, terms = await asyncio.gather(_read_korc_login(ctx, terms), _with_granted_roles(ctx, terms))
        if isinstance(access, Decision):
            return access
        decision = await credentials.provision(ctx, terms, status, access, password.REPORTING)
    reported = CredentialStatus.model_validate(decision.fields) if decision.fields else None
    if (
        reported
        and reported.revoked_generation != status.revoked_generation
        and ctx.status.previous_password_generation
    ):
        # Do not confirm `rotate --now` before `provision_account` has replaced the previous password too.
        reported = reported.model_copy(update={"revoked_generation": status.revoked_generation})
        decision = replace(decision, verdict=decision.verdict.model_copy(update={"requeue_after": WAIT_SECONDS}))
    account = ctx.status.model_copy(update={"application_credential": reported})
    return replace(decision, fields={"account": account.serialized()})


async def _with_granted_roles(ctx: ServiceContext, terms: CredentialTerms) -> CredentialTerms:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_ROLE_ASSIGNMENT,))
    return password.with_granted_roles(terms, ctx.order, ctx.account, projection.observed)


async def _read_korc_login(ctx: ServiceContext, terms: CredentialTerms) -> credentials.KorcLogin | Decision:
    """Returns the password credential that K-ORC uses to create the account's application credentials.

    If that credential is incomplete, or the account has no Keystone role, it returns a False condition instead.
    """
    if not (ctx.account.roles or ctx.account.adopt):
        return account_not_ready(
            "An application credential needs a role on its project: add one to spec.account.roles."
        )
    if not ctx.plane.service_auth_url:
        return account_not_ready(describe_unreachable_keystone(ctx.plane.key, ctx.inputs.ref.location))
    if not (hidden_password := await read_password(ctx)):
        return account_not_ready(
            "The account's password cannot be read, and K-ORC needs it to create application credentials."
        )
    return await credentials.build_korc_login(ctx, terms, hidden_password) or account_not_ready(
        describe_missing_ca(ctx.plane)
    )


@implements(kind.ROTATION)
async def nudge_account(step_context: StepContext, generation: int) -> None:
    """Requests the successor of the delivered password or application credential, which has this `generation`.

    Repeating the request changes nothing, as long as the caller passes the same status.
    """
    ctx = ServiceContext.from_context(step_context)
    if ctx.account.delivers_password:
        if ctx.inputs.order.revokes and ctx.status.application_credential:
            # `rotate --now` also revokes the application credentials left over from an earlier `credentialType`.
            await credentials.revoke_retired_credentials(ctx, ctx.status.application_credential)
        await _request_password(ctx, generation)
        return

    await credentials.request_credential(ctx, generation)
    # Replace an expired or wrong password too, because K-ORC needs it to create the application credential.
    if await _needs_password(ctx):
        await _request_password(ctx, ctx.status.password_generation or 1)


async def _request_password(ctx: ServiceContext, generation: int) -> None:
    """Requests a new password by emptying the annotation `GENERATION` of the User.

    It does nothing if the User's generation is not `generation`, so a repeated request does not rotate twice.
    """
    namespace = ctx.plane.namespace
    name = ctx.order.children.name("user")
    raw = await ctx.management.get(KORC_USER, namespace, name)
    user = parse_child(KORC_USER, raw) if raw else None
    if user is None or not ctx.marks.owns(user.metadata):
        raise ApplicationError("the account has no user yet", type="NoUser", non_retryable=True)
    request = {GENERATION: ""}
    if ctx.inputs.order.revokes:
        request[REVOKED] = str(generation)
    if generation_of(user) != generation or request.items() <= user.metadata.annotations.items():
        return
    if ctx.read_only:
        return
    metadata = {"resourceVersion": user.metadata.resource_version, "annotations": request}
    await ctx.writer.patch(KORC_USER, namespace, name, {"metadata": metadata})
    _log.info("requested a new password", extra=ctx.log)


async def _needs_password(ctx: ServiceContext) -> bool:
    """True if the account's password has expired or may be wrong, so K-ORC cannot create application credentials."""
    expiry = ctx.status.password_expires_at
    if expiry is not None and datetime.fromisoformat(expiry) <= datetime.now(UTC):
        return True
    raw = await ctx.management.get(SECRET, ctx.plane.namespace, ctx.children.name(LOGIN))
    if raw is None:
        return False
    return login.password_may_be_wrong(parse_child(SECRET, raw))
