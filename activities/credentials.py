"""Reads and writes the application credentials of an order. `workflows.reconcile.credentials` makes the decisions."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from functools import partial

from temporalio.exceptions import ApplicationError

from activities import declared, passwords
from activities.cluster import Object
from activities.context import StepContext
from activities.delivery import Values, fingerprints, text_of, with_values
from workflows.api.kinds import SECRET, Kind
from workflows.api.korc import KorcObject
from workflows.api.rotation import CredentialStatus
from workflows.reconcile import clouds, credentials, korc
from workflows.reconcile.child import Seen, fingerprint
from workflows.reconcile.generations import CREDENTIAL, KIND, LOGIN, Generations, Series, failed
from workflows.reconcile.manifests import REQUESTED, Manifests, requested
from workflows.reconcile.removal import Removing
from workflows.reconcile.revocation import as_admin
from workflows.reconcile.verdict import Decision

_log = logging.getLogger(__name__)


async def login(ctx: StepContext, document: str) -> Values | str:
    """The values of K-ORC's login Secret, or a message if the CA bundle that the plane names is missing."""
    field, ref = ctx.plane.keystone_bundle
    if not ref.name:
        return {clouds.DOCUMENT: document}
    key = ref.key or "ca.crt"
    if bundle := text_of(await ctx.management.get(SECRET, ctx.plane.namespace, ref.name), key):
        return {clouds.DOCUMENT: document, clouds.CACERT: bundle}
    secret = f"Secret {ctx.plane.namespace}/{ref.name}"
    return f"{secret} is missing or has no {key}; {field} of ControlPlane {ctx.plane.key} names it."


async def provision(
    ctx: StepContext, series: Series, status: CredentialStatus, values: Values, reporting: credentials.Reporting
) -> Decision:
    """Makes, switches and removes generations. `values` are those of K-ORC's login."""
    children = series.children
    async with await declared.projection_of(ctx, fill=lambda body: _fill(values, body)) as projection:
        await projection.list(ctx.plane.namespace, credentials.KINDS, contents=True)
        await projection.get(series.delivered)
        seen = projection.seen
        values = _past_stale_token(values, series.scope, children, seen)
        # The lists do not find a foreign object that has a child's name.
        wanted = Generations(series, status, seen).recovered().wanted
        named = (children.child("Secret", LOGIN), series.secret(wanted), series.credential(wanted, seen))
        await projection.get(*(body for body in named if seen.of(body) is None))
        return await projection.drive(
            partial(credentials.decide_credentials, series, status, fingerprints(values), reporting)
        )


async def retire(
    ctx: StepContext, series: Series, status: CredentialStatus, reporting: credentials.Reporting
) -> Decision:
    """Removes all generations. The decision has no fields once nothing is left."""
    async with ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, credentials.KINDS, contents=True)
        await projection.get(series.delivered)
        return await projection.drive(partial(credentials.decide_retirement, series, status, reporting))


async def renew(ctx: StepContext, values: Values | None, scope: Sequence[str], *, changing: bool) -> None:
    """Brings an existing login up to date, if its values are known.

    changing  the user's password is being replaced, so the plane's admin deletes the credentials
    """
    children = ctx.children

    def decide(seen: Seen) -> Removing:
        known = values is not None and children.own("Secret", LOGIN, seen)
        do = credentials.decide_login(children, fingerprints(values or {}), seen).do if known else ()
        for number, child in children.generations(KIND, CREDENTIAL, seen).items():
            do += as_admin(child, children.child(KIND, f"{CREDENTIAL}{number}"), ctx.plane)
        return Removing(do=do)

    async with ctx.projection(fill=lambda body: _fill(values or {}, body)) as projection:
        await projection.get(children.child("Secret", LOGIN))
        await projection.list(ctx.plane.namespace, (KIND,) if changing else ())
        values = values and _past_stale_token(values, scope, children, projection.seen)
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


def _past_stale_token(values: Values, scope: Sequence[str], children: Manifests, seen: Seen) -> Values:
    """Makes K-ORC log in again after the user or the project was recreated under its name.

    K-ORC caches a token by the login's content, and Keystone answers 404 to a token with a former id. The changed
    document stays until the password changes, because K-ORC would take a 404 for a successful revocation.
    """
    user_id, project_id, *_ = scope
    document = clouds.distinguished(values[clouds.DOCUMENT], f"{user_id}-{project_id}")
    live = children.own("Secret", LOGIN, seen)
    changed = live is not None and live.data.get(clouds.DOCUMENT) == fingerprint(document.encode())
    answers = (korc.http_status(korc.words(each)) for each in children.generations(KIND, CREDENTIAL, seen).values())
    return {**values, clouds.DOCUMENT: document} if changed or 404 in answers else values


def _fill(values: Values, body: Object) -> Object:
    if body["kind"] != "Secret":
        return body
    return with_values(body, values if body["metadata"]["name"].endswith(LOGIN) else {"value": passwords.new()})
