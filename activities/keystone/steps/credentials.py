"""Reads and writes the application credentials of an order. `logins.credentials` makes the decisions."""

from dataclasses import dataclass
from functools import partial

from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, SECRET
from activities.api.orders.rotation import CredentialStatus
from activities.api.orders.verdict import Verdict
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Decision, Observed
from activities.clients.kube.cluster import Object
from activities.delivery.overlap import CREDENTIAL
from activities.delivery.passwords import generate
from activities.delivery.steps.secrets import Values, fingerprints, request_generation, with_values
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins import clouds, credentials, restriction_imports
from activities.keystone.logins.condition import ConditionReasons
from activities.keystone.logins.generations import (
    CredentialTerms,
    Generations,
    has_failed_permanently,
    is_newer_than_backup,
)
from activities.keystone.logins.login import Login, decide_login, withdraw_user_password
from activities.keystone.lookups.existence import proof_kind
from activities.keystone.steps.deletion import read_assignment_references
from activities.keystone.steps.logins import read_keystone_ca

_KINDS = [children.resource for children in credentials.CHILDREN]


@dataclass(frozen=True)
class KorcLogin:
    """The user's password login, with which K-ORC creates and deletes the user's application credentials.

    values  the content of its Secret, with the password
    login   the same without secrets, for the decisions
    """

    values: Values
    login: Login


async def build_korc_login(ctx: StepContext, terms: CredentialTerms, password: str) -> KorcLogin | None:
    """Returns the user's login with this password, or None if the CA bundle that the plane names is missing."""
    user_id, project_id, *roles = terms.scope
    values = {
        clouds.DOCUMENT: clouds.clouds_yaml_with_ids(clouds.Cloud.from_plane(ctx.plane), user_id, password, project_id)
    }
    _, bundle = ctx.plane.keystone_bundle
    if ca_pem := await read_keystone_ca(ctx):
        values[clouds.CACERT] = ca_pem
    elif bundle.name:
        return None
    login = Login(
        children=terms.children,
        order_id=terms.order_id,
        user_order_id=terms.user_order_id,
        content=fingerprints(values),
        user_id=user_id,
        project_id=project_id,
        grace_period=terms.schedule.grace_period,
        grants_version=",".join(roles),
    )
    return KorcLogin(values, login)


async def provision(
    ctx: StepContext,
    terms: CredentialTerms,
    status: CredentialStatus,
    korc_login: KorcLogin,
    condition_reasons: ConditionReasons,
) -> Decision:
    """Creates the next application credential when it is due, switches to it, and deletes those that it replaces."""
    async with await ctx.projection(fill=partial(_fill_secret, korc_login.values)) as projection:
        await run_concurrently(
            read(ctx, projection, imports=terms.restriction is not None), projection.get(terms.delivered_secret)
        )
        generations = Generations(terms, status, projection.observed).with_recovered_status()
        desired_generation = generations.desired
        named = [korc_login.login.secret, terms.secret(desired_generation), generations.manifest(desired_generation)]
        if desired_generation != generations.live:
            named += generations.imports(desired_generation).all
        await projection.get_before_creating(*named)
        return await projection.drive(
            partial(credentials.decide_credentials, terms, status, korc_login.login, condition_reasons)
        )


async def update_login(ctx: StepContext, korc_login: KorcLogin) -> None:
    """Gives K-ORC the user's current password, for an order that does not run `provision`."""

    def decide(observed: Observed) -> RemovalDecision:
        return RemovalDecision(writes=decide_login(korc_login.login, observed).writes)

    async with await ctx.projection(fill=partial(_fill_secret, korc_login.values)) as projection:
        await read(ctx, projection)
        if (await projection.drive(decide)).writes:
            ctx.note_skipped_write()


async def suspend(ctx: StepContext, refusal: Verdict) -> Decision:
    """Reports this False condition, and removes the user's `clouds.yaml` from K-ORC's Secret if K-ORC is using it.

    K-ORC would otherwise repeat a login that may be refused, and Keystone could lock the user out.
    """
    async with await ctx.projection() as projection:
        await projection.get(ctx.children.child(SECRET, LOGIN))
        if projection.observed.children:
            await projection.list(ctx.plane.namespace, (KORC_APPLICATION_CREDENTIAL, KORC_PROJECT))
        return await projection.drive(
            lambda observed: Decision(verdict=refusal, writes=withdraw_user_password(ctx.children, observed))
        )


async def retire(
    ctx: StepContext, terms: CredentialTerms, status: CredentialStatus, condition_reasons: ConditionReasons
) -> Decision:
    """Deletes the application credentials of an order that no longer declares any.

    The delivered credential first gets its grace period. The status fields are cleared once all credentials are gone.
    """
    async with await ctx.projection() as projection:
        await read(ctx, projection)
        await projection.get(terms.delivered_secret)
        return await projection.drive(partial(credentials.decide_retirement, terms, status, condition_reasons))


async def revoke(ctx: StepContext, korc_login: KorcLogin | None) -> RemovalDecision:
    """Revokes all credentials of a deleted order. Without a login, the plane's admin deletes them."""
    login = korc_login.login if korc_login else None
    values = korc_login.values if korc_login else {}
    async with await ctx.projection(fill=partial(_fill_secret, values)) as projection:
        await read(ctx, projection)
        deleted_at = ctx.inputs.order.deleted
        return await projection.drive(partial(credentials.decide_revocations, ctx.children, login, deleted_at))


async def read(ctx: StepContext, projection: Projection, *, imports: bool = False) -> None:
    """Reads the order's application credentials, their Secrets with the contents, and what their revocations need.

    imports  also read the imports of roles and services
    """
    kinds = [*_KINDS, proof_kind(ctx.plane)]
    if imports:
        kinds += [
            declaration.resource for declaration in restriction_imports.CHILDREN if declaration.resource not in kinds
        ]
    await projection.list(ctx.plane.namespace, kinds, contents=True)
    await read_assignment_references(ctx, projection)


async def request_credential(ctx: StepContext, generation: int) -> None:
    """Requests a new application credential for `rotate`, numbered above `generation` and above any failed one."""
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_APPLICATION_CREDENTIAL,))
    existing = ctx.children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, projection.observed)
    failed_generations = [number for number, credential in existing.items() if has_failed_permanently(credential)]
    # Until the order has replaced a restored credential, those that followed the backup have higher numbers.
    generation = max([generation, *(number for number, child in existing.items() if is_newer_than_backup(child))])
    requested = max([generation, *failed_generations]) + 1
    revoked = generation if ctx.inputs.order.revokes else 0
    await request_generation(ctx, SECRET, LOGIN, requested, revoked)


async def revoke_retired_credentials(ctx: StepContext, status: CredentialStatus) -> None:
    """Ends the grace period of the credentials that an order no longer declares."""
    if newest := status.generation or status.previous_generation:
        await request_generation(ctx, SECRET, LOGIN, newest, revoked_generation=newest)


def _fill_secret(values: Values, body: Object) -> Object:
    """Gives a Secret that is about to be written its content."""
    if body["kind"] != SECRET:
        return body
    if body["metadata"]["name"].endswith(LOGIN):
        return with_values(body, values)
    # Any other Secret belongs to a new application credential, so generate its secret value.
    return with_values(body, {"value": generate()})
