"""Reads and writes the application credentials of an order. `workflows.logins.credentials` makes the decisions."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from functools import partial

from temporalio.exceptions import ApplicationError

from activities.clients.kube.cluster import Object
from activities.delivery import passwords
from activities.delivery.backup import Values, fingerprints, text_of, with_values
from activities.step import declared
from activities.step.context import StepContext
from workflows.api.child import KorcObject
from workflows.api.kinds import SECRET, Kind
from workflows.api.rotation import CredentialStatus
from workflows.children.manifests import REQUESTED, requested
from workflows.keystone.child import Phase, Seen
from workflows.keystone.removal import Removing
from workflows.keystone.revocation import as_admin
from workflows.logins import clouds, credentials
from workflows.logins.generations import CREDENTIAL, KIND, LOGIN, Generations, Series, failed
from workflows.logins.login import Login, decide_login, withdraw
from workflows.reconcile.verdict import Decision, Verdict

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Access:
    """The user's login for K-ORC: the values of its Secret, and their description for decisions."""

    values: Values
    login: Login


async def access(ctx: StepContext, series: Series, password: str) -> Access | str:
    """The login with this password, or a message if the CA bundle that the plane names is missing."""
    user_id, project_id, *roles = series.scope
    values = {clouds.DOCUMENT: clouds.login_by_id(ctx.plane, ctx.plane.service_auth_url, user_id, password, project_id)}
    field, ref = ctx.plane.keystone_bundle
    if ref.name:
        key = ref.key or "ca.crt"
        values[clouds.CACERT] = text_of(await ctx.management.get(SECRET, ctx.plane.namespace, ref.name), key)
        if not values[clouds.CACERT]:
            secret = f"Secret {ctx.plane.namespace}/{ref.name}"
            return f"{secret} is missing or has no {key}; {field} of ControlPlane {ctx.plane.key} names it."
    content = fingerprints(values)
    return Access(
        values,
        Login(
            children=series.children, content=content, user_id=user_id, project_id=project_id, grants=",".join(roles)
        ),
    )


async def provision(
    ctx: StepContext, series: Series, status: CredentialStatus, access: Access, reporting: credentials.Reporting
) -> Decision:
    """Makes, switches and removes generations."""
    async with await declared.projection_of(ctx, fill=partial(_fill, access.values)) as projection:
        await projection.list(ctx.plane.namespace, credentials.KINDS, contents=True)
        await projection.get(series.delivered)
        seen = projection.seen
        # The lists do not find a foreign object that has a child's name.
        wanted = Generations(series, status, seen).recovered().wanted
        named = (access.login.secret, series.secret(wanted), series.credential(wanted, seen))
        await projection.get(*(body for body in named if seen.of(body) is None))
        return await projection.drive(partial(credentials.decide_credentials, series, status, access.login, reporting))


async def suspend(ctx: StepContext, refusal: Verdict) -> Decision:
    """Reports the refusal, and stops K-ORC if it is at work with the user's login."""
    async with ctx.projection() as projection:
        await projection.get(ctx.children.child("Secret", LOGIN))
        if projection.seen.children:
            await projection.list(ctx.plane.namespace, (KIND, "Project"))
        return await projection.drive(lambda seen: Decision(verdict=refusal, do=withdraw(ctx.children, seen)))


async def retire(
    ctx: StepContext, series: Series, status: CredentialStatus, reporting: credentials.Reporting
) -> Decision:
    """Removes all generations. The decision has no fields once nothing is left."""
    async with ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, credentials.KINDS, contents=True)
        await projection.get(series.delivered)
        return await projection.drive(partial(credentials.decide_retirement, series, status, reporting))


async def renew(ctx: StepContext, access: Access | None) -> None:
    """Brings an existing login up to date before a teardown. If it is unknown or unsafe, the plane's admin deletes."""
    children = ctx.children

    def decide(seen: Seen) -> Removing:
        if access is not None and children.own("Secret", LOGIN, seen):
            state = decide_login(access.login, seen, revoking=True)
            if state.ready or (state.phase is Phase.WAITING and state.do):
                return Removing(do=state.do)
        do = withdraw(children, seen)
        for number, child in children.generations(KIND, CREDENTIAL, seen).items():
            do += as_admin(child, children.child(KIND, f"{CREDENTIAL}{number}"), ctx.plane)
        return Removing(do=do)

    async with ctx.projection(fill=partial(_fill, access.values if access else {})) as projection:
        await projection.get(children.child("Secret", LOGIN))
        await projection.list(ctx.plane.namespace, (KIND,))
        await projection.drive(decide)


async def request_credential(ctx: StepContext, generation: int) -> None:
    """Requests the generation after this one, and after any that has failed."""
    async with ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KIND,))
    spent = (n for n, each in ctx.children.generations(KIND, CREDENTIAL, projection.seen).items() if failed(each))
    await request(ctx, SECRET, LOGIN, max((generation, *spent)) + 1)


async def request(ctx: StepContext, kind: Kind, suffix: str, generation: int) -> None:
    """Records on a child that this generation is wanted. A repeated request changes nothing."""
    namespace, name = ctx.plane.namespace, ctx.children.name(suffix)
    raw = await ctx.management.get(kind, namespace, name)
    live = KorcObject.model_validate({"metadata": raw["metadata"]}) if raw else None
    if live is None or not ctx.marks.own(live.metadata):
        raise ApplicationError(f"the order has no {kind.kind} {namespace}/{name}", type="NoChild", non_retryable=True)
    if ctx.guard is not None and requested(live) < generation:
        await ctx.guard.check()
        mark = {"uid": live.metadata.uid, "annotations": {REQUESTED: str(generation)}}
        await ctx.management.patch(kind, namespace, name, {"metadata": mark})
        _log.info("generation %d requested", generation, extra=ctx.log)


def _fill(values: Values, body: Object) -> Object:
    if body["kind"] != "Secret":
        return body
    return with_values(body, values if body["metadata"]["name"].endswith(LOGIN) else {"value": passwords.new()})
