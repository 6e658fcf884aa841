"""Reads and writes the application credentials of an order. `workflows.logins.credentials` makes the decisions."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from activities.clients.kube.cluster import Object
from activities.delivery import passwords
from activities.delivery.backup import Values, fingerprints, with_values
from activities.delivery.rotation import request_generation
from activities.keystone.logins import authority_of
from activities.keystone.removal import read_joined
from activities.projection.projection import Projection
from activities.step.context import StepContext
from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, SECRET
from workflows.api.rotation import CredentialStatus
from workflows.children.removal import Removing
from workflows.delivery.overlap import CREDENTIAL
from workflows.keystone.answers import proof_kind
from workflows.keystone.revocation import LOGIN
from workflows.logins import clouds, credentials
from workflows.logins.condition import Reporting
from workflows.logins.generations import Generations, Series, failed
from workflows.logins.login import Login, withdraw
from workflows.reconcile.decision import Decision
from workflows.reconcile.verdict import Verdict

_KINDS = [children.resource for children in credentials.CHILDREN]


@dataclass(frozen=True)
class Access:
    """The user's login for K-ORC: the values of its Secret, and their description for decisions."""

    values: Values
    login: Login


async def access(ctx: StepContext, series: Series, password: str) -> Access | None:
    """The login with this password, or None if the CA bundle that the plane names is missing."""
    user_id, project_id, *roles = series.scope
    values = {clouds.DOCUMENT: clouds.login_by_id(clouds.Cloud.of(ctx.plane), user_id, password, project_id)}
    _, bundle = ctx.plane.keystone_bundle
    if authority := await authority_of(ctx):
        values[clouds.CACERT] = authority
    elif bundle.name:
        return None
    content = fingerprints(values)
    return Access(
        values,
        Login(
            children=series.children, content=content, user_id=user_id, project_id=project_id, grants=",".join(roles)
        ),
    )


async def provision(
    ctx: StepContext, series: Series, status: CredentialStatus, access: Access, reporting: Reporting
) -> Decision:
    """Makes, switches and removes generations."""
    async with await ctx.projection(fill=partial(_fill, access.values)) as projection:
        await read(ctx, projection)
        await projection.get(series.delivered)
        seen = projection.seen
        wanted = Generations(series, status, seen).recovered().wanted
        named = (access.login.secret, series.secret(wanted), series.credential(wanted, seen))
        await projection.get_missing(*named)
        return await projection.drive(partial(credentials.decide_credentials, series, status, access.login, reporting))


async def suspend(ctx: StepContext, refusal: Verdict) -> Decision:
    """Reports the refusal, and stops K-ORC if it is at work with the user's login."""
    async with await ctx.projection() as projection:
        await projection.get(ctx.children.child(SECRET, LOGIN))
        if projection.seen.children:
            await projection.list(ctx.plane.namespace, (KORC_APPLICATION_CREDENTIAL, KORC_PROJECT))
        return await projection.drive(lambda seen: Decision(verdict=refusal, writes=withdraw(ctx.children, seen)))


async def retire(ctx: StepContext, series: Series, status: CredentialStatus, reporting: Reporting) -> Decision:
    """Removes all generations. The decision has no fields once nothing is left."""
    async with await ctx.projection() as projection:
        await read(ctx, projection)
        await projection.get(series.delivered)
        return await projection.drive(partial(credentials.decide_retirement, series, status, reporting))


async def revoke(ctx: StepContext, access: Access | None) -> Removing:
    """Revokes all credentials of a deleted order. Without `access`, the plane's admin deletes them."""
    login = access.login if access else None
    async with await ctx.projection(fill=partial(_fill, access.values if access else {})) as projection:
        await read(ctx, projection)
        deleted = ctx.inputs.order.deleted
        return await projection.drive(partial(credentials.decide_revocations, ctx.children, login, deleted))


async def read(ctx: StepContext, projection: Projection) -> None:
    """Reads the children of a series, with the contents of their Secrets."""
    await projection.list(ctx.plane.namespace, (*_KINDS, proof_kind(ctx.plane)), contents=True)
    await read_joined(ctx, projection)


async def request_credential(ctx: StepContext, generation: int) -> None:
    """Requests the generation after this one, and after any that has failed."""
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_APPLICATION_CREDENTIAL,))
    spent = (
        n
        for n, each in ctx.children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, projection.seen).items()
        if failed(each)
    )
    revoked = generation if ctx.inputs.order.revokes else 0
    await request_generation(ctx, SECRET, LOGIN, max((generation, *spent)) + 1, revoked)


async def end_retired(ctx: StepContext, status: CredentialStatus) -> None:
    """Ends the grace period of the credentials that an order no longer declares."""
    if newest := status.generation or status.previous_generation:
        await request_generation(ctx, SECRET, LOGIN, newest, revoked=newest)


def _fill(values: Values, body: Object) -> Object:
    if body["kind"] != SECRET:
        return body
    return with_values(body, values if body["metadata"]["name"].endswith(LOGIN) else {"value": passwords.new()})
