"""The account steps of a KeystoneService. `workflows.keystoneservice` makes their decisions.

A password is generated or read within one step, and leaves that step only by a write to a Secret.
"""

from __future__ import annotations

import logging
from base64 import b64decode
from datetime import UTC, datetime

from temporalio.exceptions import ApplicationError

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.delivery import stores
from activities.delivery.backup import read_value, store_fault, with_password
from activities.keystone import credentials, shared_users
from activities.kinds.keystoneservice.context import Block, Decide, RegistrationContext
from activities.projection.projection import Projection, child_of
from activities.step.context import StepContext
from workflows.api.child import KorcObject
from workflows.api.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_USER,
    SECRET,
    STORE_KINDS,
)
from workflows.api.rotation import CredentialStatus
from workflows.delivery.backup import not_published
from workflows.keystone.child import Body, fingerprint
from workflows.keystone.removal import held_pushes
from workflows.keystoneservice import delivery, manifests, preflight, reasons, rotation, sweep
from workflows.keystoneservice.account import decide_account, refusal
from workflows.keystoneservice.publish import Content, decide_publish
from workflows.logins.clouds import CACERT
from workflows.logins.generations import LOGIN, VALUE, Series
from workflows.logins.login import is_refused
from workflows.logins.passwords import GENERATION, STEM, generation_of
from workflows.reconcile.verdict import Decision, false

_log = logging.getLogger(__name__)

_PER_ROLE = (manifests.role_import, manifests.assignment)
_KORCS = (KORC_APPLICATION_CREDENTIAL.kind, *(kind for kind in sweep.KINDS["account"] if kind != sweep.SECRETS))
_UNDECLARED = (*_KORCS, *sweep.BESIDE_THE_ORDER, sweep.SECRETS)
_SWEPT = (sweep.SECRETS, *_KORCS)
"""The kinds to sweep while an account is declared.

The only Secrets swept are a replaced user's passwords. They come first, so they are gone before the new user exists.
"""


async def nudge_account(shared: StepContext, generation: int) -> None:
    """Requests the next credential. For a password it empties the User's annotation, as an operator would by hand.

    Does nothing unless the User is at `generation`, so a repeated request rotates only once. A hidden password is
    replaced too if Keystone has refused it, because no credential can be made otherwise.
    """
    ctx = RegistrationContext.of(shared)
    if not ctx.account.delivers_password:
        await credentials.request_credential(ctx, generation)
        login = await ctx.management.get(SECRET, ctx.plane.namespace, ctx.children.name(LOGIN))
        expiry = ctx.status.password_expires_at
        expired = expiry is not None and datetime.fromisoformat(expiry) <= datetime.now(UTC)
        if not (expired or (login and is_refused(child_of(login)))):
            return
        generation = ctx.status.password_generation or 1
    namespace = ctx.plane.namespace
    name = manifests.user(ctx.reg, ctx.account, 1, None)["metadata"]["name"]
    raw = await ctx.management.get(KORC_USER, namespace, name)
    live = KorcObject.model_validate(raw) if raw else None
    if live is None or not ctx.marks.own(live.metadata):
        raise ApplicationError("the account has no user yet", type="NoUser", non_retryable=True)
    if generation_of(live) != generation or live.metadata.annotations.get(GENERATION) == "":
        return
    if ctx.guard is not None:
        await ctx.guard.check()
    mark = {"resourceVersion": live.metadata.resource_version, "annotations": {GENERATION: ""}}
    await ctx.management.patch(KORC_USER, namespace, name, {"metadata": mark})
    _log.info("asked for the next password", extra=ctx.log)


# -- provisioning -------------------------------------------------------------------------------------------


async def provision_account(shared: StepContext) -> Decision:
    """Probes for project and user, then creates them, the password and the role assignments."""
    ctx = RegistrationContext.of(shared)
    if (refused := await _refused(ctx)) is not None:
        return await _sweep(ctx, refused)
    async with ctx.projection(fill=with_password) as projection:
        decide, block = await _read(ctx, projection)
        await _pass_request_on(ctx, ctx.children.own("User", "user", projection.seen))
        decision = await ctx.ask(projection, decide)
        await ctx.release_former_claims(block, projection, decision)
    unchanged = (decision.fields.get("account") or {}).get("passwordGeneration") == ctx.status.password_generation
    if ctx.guard is not None and unchanged and preflight.failed(ctx.reg, projection.seen) and ctx.spec.account:
        # A waiting rotation blocks the next step, but the fetch may need that step's repairs.
        await publish_account(shared)
    return decision


async def _pass_request_on(ctx: RegistrationContext, user: KorcObject | None) -> None:
    """An emptied annotation also requests the next application credential, which the order delivers."""
    live = ctx.status.application_credential
    requested = user is not None and user.metadata.annotations.get(GENERATION) == ""
    if requested and live and live.generation and ctx.spec.account and not ctx.account.delivers_password:
        await credentials.request_credential(ctx, live.generation)


async def _sweep(ctx: RegistrationContext, refused: Decision) -> Decision:
    """Removes undeclared children despite a refusal, because revoking a role must not wait for a store."""
    if ctx.guard is None or ctx.new:
        return refused
    async with ctx.projection() as projection:
        try:
            block = await ctx.read(projection, "account", (), {})
            removal = ctx.removal(_SWEPT, block)
            return await projection.drive(lambda seen: refused.model_copy(update={"do": removal(seen).do}))
        except ClusterError as error:  # report the refusal; a later reconciliation sweeps
            _log.info("not swept yet: %s", error, extra=ctx.log)
            return refused


async def _refused(ctx: RegistrationContext) -> Decision | None:
    """A refusal if the account has the admin's name or the store is not ready. It precedes all other checks."""
    account, reg = ctx.spec.account, ctx.reg
    if account is None:
        return None
    if refusal(reg, account, None, unknown=False) is None:
        return await _store(ctx)
    name = manifests.user(reg, account, 1, None)["metadata"]["name"]
    try:
        raw = await ctx.management.get(KORC_USER, ctx.plane.namespace, name)
    except ClusterError:
        return refusal(reg, account, None, unknown=True)
    return refusal(reg, account, KorcObject.model_validate(raw) if raw else None, unknown=False)


async def _store(ctx: RegistrationContext) -> Decision | None:
    """Requires a ready store in the order's namespace, so that an outage shows at once and not an hour later."""
    if not (fault := await store_fault(ctx, ctx.inputs.ref.namespace)):
        return None
    if ctx.plane.store_ref["kind"] not in STORE_KINDS:
        return Decision(verdict=false(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, fault))
    status = ctx.status.model_copy(update={"secret_name": delivery.consumer_name(ctx.inputs.ref)})
    verdict = false(reasons.ACCOUNT_READY, reasons.STORE_NOT_READY, fault)
    return Decision(verdict=verdict, fields={"account": status.serialized()})


async def _read(ctx: RegistrationContext, projection: Projection) -> tuple[Decide, Block]:
    """Reads the account's children. Returns the decision function and the block."""
    reg, account, namespace = ctx.reg, ctx.spec.account, ctx.plane.namespace
    wanted, probes = list[Body](), dict[str, Body]()
    if account is not None:
        user, project = manifests.user(reg, account, 1, None), manifests.project(reg, account)
        # Whether a named domain has its own import depends on the plane's past and present spec.
        own_domain = {"name": manifests.domain_name(reg.order), "namespace": namespace}
        domain = [{"kind": "Domain", "metadata": own_domain}] if account.domain_name else []
        roles = [body(reg, role) for role in manifests.roles(account) for body in _PER_ROLE]
        wanted = [user, project, *domain, *roles]
        probes = {user["metadata"]["name"]: manifests.user_probe(reg, account)}
        if account.project.create:
            probes[project["metadata"]["name"]] = manifests.project_probe(reg, account)
    block = await ctx.read(projection, "account", wanted, probes)
    await shared_users.read(ctx, projection)
    lost = frozenset[str]()
    if account is None and block.whole:
        await projection.get(*ctx.delivery_objects())
        if ctx.inputs.ref.namespace != namespace:
            await projection.list(ctx.inputs.ref.namespace, (sweep.SECRETS,))
        lost = await stores.lost(ctx.management, held_pushes(ctx.marks, projection.seen))
    if account is not None and (block.whole or not ctx.new):
        if not block.whole:
            await projection.list(namespace, (sweep.SECRETS,), contents=True)
        live = projection.seen.of(user)
        current = delivery.password_secret(reg, generation_of(live) if live else 1)
        await projection.get(*([] if projection.seen.of(current) else [current]))
        if live is not None and (
            live.metadata.annotations.get(GENERATION) == ""
            or rotation.due(reg, account, ctx.status, live, projection.seen.now)
        ):
            await projection.get(*preflight.objects(reg, generation_of(live)), delivery.source_secret(reg))
    removal, status = ctx.removal(_UNDECLARED if account is None else _SWEPT, block, lost), ctx.status
    return lambda seen: decide_account(reg, account, status, seen, removal(seen), block.replaced(seen).was), block


async def provision_account_credential(shared: StepContext) -> Decision:
    """Keeps the account's application credentials, or retires them once the order delivers the password again."""
    ctx = RegistrationContext.of(shared)
    series = rotation.series(ctx.reg, ctx.account, ctx.status)
    status = ctx.status.application_credential or CredentialStatus()
    if ctx.account.delivers_password:
        decision = await credentials.retire(ctx, series, status, rotation.REPORTING)
    elif isinstance(access := await _access(ctx, series), str):
        return _wait(access)
    else:
        decision = await credentials.provision(ctx, series, status, access, rotation.REPORTING)
    reported = CredentialStatus.model_validate(decision.fields) if decision.fields else None
    account = ctx.status.model_copy(update={"application_credential": reported})
    return decision.model_copy(update={"fields": {"account": account.serialized()}})


async def _access(ctx: RegistrationContext, series: Series) -> credentials.Access | str:
    """The login with which K-ORC makes application credentials, or the obstacle."""
    if not (ctx.account.roles or ctx.account.adopt):
        return "An application credential needs a role on its project: add one to spec.account.roles."
    if not ctx.plane.service_auth_url:
        return not_published(ctx.plane.key, ctx.inputs.ref.location)
    if not (password := await _password(ctx)):
        return "The account's password cannot be read, and K-ORC needs it to make application credentials."
    return await credentials.access(ctx, series, password)


def _wait(message: str) -> Decision:
    return Decision(verdict=false(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message))


# -- delivery -----------------------------------------------------------------------------------------------


async def publish_account(shared: StepContext) -> Decision:
    """Pushes the password to OpenBao, and waits until the delivered Secret has it."""
    ctx = RegistrationContext.of(shared)
    source = await _source(ctx)
    if source is None and not ctx.account.delivers_password:
        return _wait("The secret of the application credential is lost; the next generation is delivered.")

    def fill(body: Object) -> Object:
        return {**body, "data": source["data"]} if source is not None and body["kind"] == "Secret" else body

    async with ctx.projection(fill=fill) as projection:
        decide = await _delivered(ctx, projection, source)
        projection.follow_secret(ctx.inputs.ref.namespace, delivery.consumer_name(ctx.inputs.ref))
        return await ctx.ask(projection, decide)


async def _source(ctx: RegistrationContext) -> Object | None:
    """The desired source Secret, or None if the password or the credential's secret is missing."""
    if ctx.account.delivers_password:
        secret, id_ = await _password(ctx), ""
    else:
        live = ctx.status.application_credential or CredentialStatus()
        secret, id_ = await read_value(ctx, ctx.children, f"{VALUE}{live.generation}", "value"), live.id or ""
    return delivery.source(ctx.reg, ctx.account, secret, await _authority(ctx), id_) if secret else None


async def _password(ctx: RegistrationContext) -> str:
    return await read_value(ctx, ctx.children, f"{STEM}{ctx.status.password_generation or 1}", "password")


async def _authority(ctx: RegistrationContext) -> str:
    """Keystone's private CA, if any, from the plane's credentials. While those are missing, the delivered CA stays."""
    plane, order = ctx.plane, ctx.inputs.ref
    raw = await ctx.management.get(SECRET, plane.namespace, plane.cred_ref["secretName"])
    if raw is None:
        raw = await ctx.management.get(SECRET, order.namespace, delivery.source_name(order))
    return b64decode(((raw or {}).get("data") or {}).get(CACERT) or "").decode(errors="replace")


async def _delivered(ctx: RegistrationContext, projection: Projection, source: Object | None) -> Decide:
    """Reads the delivery's objects and returns the decision function, which receives no secret values."""
    reg, generation = ctx.reg, ctx.status.password_generation or 1
    if source is None:
        return lambda seen: decide_publish(reg, generation, None, seen)
    values = {name: b64decode(value) for name, value in source["data"].items()}
    fingerprints = {name: fingerprint(value) for name, value in values.items()}
    digest = delivery.digest(values["clouds.yaml"], values.get(CACERT, b""))
    content = Content(
        digest=digest,
        source=fingerprints,
        expires=ctx.status.password_expires_at,
        rotates=ctx.status.next_password_rotation,
    )
    await projection.get(delivery.consumer(reg.order))
    first = ctx.new and not projection.seen.children
    await (projection.presume_absent if first else projection.get)(*ctx.delivery_objects(), source)
    return lambda seen: decide_publish(reg, generation, content, seen)
