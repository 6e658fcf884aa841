"""The account steps of a KeystoneService. `workflows.keystoneservice` makes their decisions.

A password is generated or read within one step, and leaves that step only by a write to a Secret.
"""

from __future__ import annotations

import logging
from base64 import b64decode
from datetime import UTC, datetime

from temporalio.exceptions import ApplicationError

from activities import stores
from activities.cluster import Object
from activities.context import StepContext
from activities.errors import ClusterError
from activities.keystonecontext import Block, Decide, RegistrationContext, with_password
from activities.projection import Projection
from workflows.api.kinds import EVENT, KEYSTONE_SERVICE, KORC_USER, SECRET, SECRET_STORE, STORE_KINDS
from workflows.api.korc import KorcObject
from workflows.api.meta import find, is_true
from workflows.keystoneservice import delivery, manifests, preflight, reasons, sweep
from workflows.keystoneservice.account import decide_account, generation_of, refusal
from workflows.keystoneservice.publish import Content, decide_publish
from workflows.reconcile.child import Body, fingerprint, key
from workflows.reconcile.removal import held_pushes
from workflows.reconcile.verdict import Decision, false

_log = logging.getLogger(__name__)

RECORDER = "keystoneservice-controller"
"""The source component of the Kubernetes Event. It matches the reference operator's."""
_PER_ROLE = (manifests.role_import, manifests.assignment)
_KORCS = tuple(kind for kind in sweep.KINDS["account"] if kind != sweep.SECRETS)
_UNDECLARED = (*_KORCS, *sweep.BESIDE_THE_ORDER, sweep.SECRETS)
_SWEPT = (sweep.SECRETS, *_KORCS)
"""The kinds to sweep while an account is declared.

The only Secrets swept are a replaced user's passwords. They come first, so they are gone before the new user exists.
"""


async def nudge_account(shared: StepContext, generation: int) -> None:
    """Requests the next password by emptying the User's annotation, as an operator would by hand.

    Does nothing unless the User is at `generation`, so a repeated request rotates only once.
    """
    ctx = RegistrationContext.of(shared)
    namespace = ctx.plane.namespace
    name = manifests.user(ctx.reg, ctx.account, 1, None)["metadata"]["name"]
    raw = await ctx.management.get(KORC_USER, namespace, name)
    live = KorcObject.model_validate(raw) if raw else None
    if live is None or not ctx.marks.own(live.metadata):
        raise ApplicationError("the account has no user yet", type="NoUser", non_retryable=True)
    if generation_of(live) != generation or live.metadata.annotations.get(manifests.GENERATION) == "":
        return
    if ctx.guard is not None:
        await ctx.guard.check()
    mark = {"resourceVersion": live.metadata.resource_version, "annotations": {manifests.GENERATION: ""}}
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
        try:
            decision = await ctx.ask(projection, decide)
        finally:
            await _record_deferred(ctx, projection)
        await ctx.release_former_claims(block, projection, decision)
    unchanged = (decision.fields.get("account") or {}).get("passwordGeneration") == ctx.status.password_generation
    if ctx.guard is not None and unchanged and preflight.failed(ctx.reg, projection.seen) and ctx.spec.account:
        # A waiting rotation blocks the next step, but the fetch may need that step's repairs.
        await publish_account(shared)
    return decision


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
    ref = ctx.plane.store_ref
    kind = STORE_KINDS.get(ref["kind"])
    if kind is None:
        message = f"ControlPlane {ctx.plane.key} names a store of kind {ref['kind']!r}, which is none."
        return Decision(verdict=false(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, message))
    namespace = ctx.inputs.ref.namespace if kind is SECRET_STORE else None
    raw = await ctx.management.get(kind, namespace, ref["name"])
    store = KorcObject.model_validate(raw) if raw else None
    conditions = store.status.conditions if store else ()
    going = store is not None and store.deleting
    if is_true(conditions, "Ready") and not going:
        return None
    ready = find(conditions, "Ready")
    words = f"External Secrets: {ready.reason}: {ready.message}" if ready else "External Secrets has not said so"
    where = f"{ref['kind']} {namespace}/{ref['name']}" if namespace else f"{ref['kind']} {ref['name']}"
    message = f"{where} is not ready ({words})." if raw else f"{where} does not exist."
    if going:  # External Secrets silently skips a terminating store and leaves its status unchanged
        message = f"{where} is being deleted; orders that push through it hold it."
    status = ctx.status.model_copy(update={"secret_name": delivery.consumer_name(ctx.inputs.ref)})
    fields = {"account": status.model_dump(mode="json", by_alias=True, exclude_none=True)}
    return Decision(verdict=false(reasons.ACCOUNT_READY, reasons.STORE_NOT_READY, message), fields=fields)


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
        if live is not None and live.metadata.annotations.get(manifests.GENERATION) == "":
            await projection.get(*preflight.objects(reg, generation_of(live)))
    removal, status = ctx.removal(_UNDECLARED if account is None else _SWEPT, block, lost), ctx.status
    return lambda seen: decide_account(reg, account, status, seen, removal(seen), block.replaced(seen).was), block


async def _record_deferred(ctx: RegistrationContext, projection: Projection) -> None:
    """Emits the Event about scheduled rotation. It is tied to the User's creation, so it occurs at most once."""
    account, order = ctx.spec.account, ctx.inputs.ref
    if account is None or not account.scheduled:
        return
    user = manifests.user(ctx.reg, account, 1, None)["metadata"]
    if key("User", user["namespace"], user["name"]) not in projection.created:
        return
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    about = {"apiVersion": KEYSTONE_SERVICE.api_version, "kind": KEYSTONE_SERVICE.kind, "name": order.name,
             "namespace": order.namespace, "uid": ctx.inputs.order.uid}  # fmt: skip
    event = {
        "metadata": {"generateName": f"{order.name}.", "namespace": order.namespace},
        "involvedObject": about,
        "type": "Normal",
        "reason": reasons.SCHEDULED_ROTATION_DEFERRED,
        "message": "rotation.mode Scheduled is accepted, but passwords are not rotated on a schedule yet.",
        "source": {"component": RECORDER},
        "reportingComponent": RECORDER,
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }
    try:
        await ctx.management.create(EVENT, event)
    except ClusterError as error:
        _log.warning("the event could not be written: %s", error, extra={"order": order.workflow_id})


# -- delivery -----------------------------------------------------------------------------------------------


async def publish_account(shared: StepContext) -> Decision:
    """Pushes the password to OpenBao, and waits until the delivered Secret has it."""
    ctx = RegistrationContext.of(shared)
    source = await _source(ctx)

    def fill(body: Object) -> Object:
        return {**body, "data": source["data"]} if source is not None and body["kind"] == "Secret" else body

    async with ctx.projection(fill=fill) as projection:
        decide = await _delivered(ctx, projection, source)
        projection.follow_secret(ctx.inputs.ref.namespace, delivery.consumer_name(ctx.inputs.ref))
        return await ctx.ask(projection, decide)


async def _source(ctx: RegistrationContext) -> Object | None:
    """The desired source Secret, or None if the password or its Secret is missing."""
    name = delivery.password_name(ctx.inputs.ref, ctx.status.password_generation or 1)
    raw = await ctx.management.get(SECRET, ctx.plane.namespace, name)
    if raw is None or not ctx.marks.own(KorcObject.model_validate({"metadata": raw["metadata"]}).metadata):
        return None
    value = b64decode((raw.get("data") or {}).get("password") or "")
    try:
        password = value.decode()
    except UnicodeDecodeError:
        return None  # not our password, and unusable in clouds.yaml; the error would leak its bytes
    return delivery.source(ctx.reg, ctx.account, password, await _authority(ctx)) if password else None


async def _authority(ctx: RegistrationContext) -> str:
    """Keystone's private CA, if any, from the plane's credentials. While those are missing, the delivered CA stays."""
    plane, order = ctx.plane, ctx.inputs.ref
    raw = await ctx.management.get(SECRET, plane.namespace, plane.cred_ref["secretName"])
    if raw is None:
        raw = await ctx.management.get(SECRET, order.namespace, delivery.source_name(order))
    return b64decode(((raw or {}).get("data") or {}).get(delivery.CACERT) or "").decode(errors="replace")


async def _delivered(ctx: RegistrationContext, projection: Projection, source: Object | None) -> Decide:
    """Reads the delivery's objects and returns the decision function, which receives no secret values."""
    reg, generation = ctx.reg, ctx.status.password_generation or 1
    if source is None:
        return lambda seen: decide_publish(reg, generation, None, seen)
    values = {name: b64decode(value) for name, value in source["data"].items()}
    fingerprints = {name: fingerprint(value) for name, value in values.items()}
    digest = delivery.digest(values["clouds.yaml"], values.get(delivery.CACERT, b""))
    content = Content(digest=digest, source=fingerprints, expires=ctx.status.password_expires_at)
    await projection.get(*ctx.delivery_objects(), source, delivery.consumer(reg.order))
    return lambda seen: decide_publish(reg, generation, content, seen)
