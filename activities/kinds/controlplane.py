"""The steps of a served ControlPlane. `workflows.controlplane` makes their decisions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import groupby

from activities.clients.errors import ClusterError
from activities.delivery.backup import Values, fingerprints, text_of, with_values
from activities.keystone.logins import authority_of
from activities.projection import claims
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import CONTROL_PLANE, LEASE, SECRET
from workflows.api.meta import Meta
from workflows.api.plane_spec import ControlPlaneSpec
from workflows.children.removal import Removing
from workflows.children.state import decide_declared, writes
from workflows.controlplane import kind, logins, manifests, probe, rivals
from workflows.logins.clouds import CACERT, DOCUMENT
from workflows.reconcile.decision import Decision
from workflows.reconcile.naming import REFERENCE_LEASE
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict


@implements(kind.PROVISION)
async def provision_plane(ctx: StepContext) -> Decision:
    """Writes the stores and the admin Secrets, unless the plane has a rival."""
    if refused := await _rival(ctx):
        return Decision(verdict=refused)
    unwritten = await _write_stores(ctx)
    if isinstance(values := await _login(ctx), Verdict):
        return Decision(verdict=values)
    async with await ctx.projection(fill=partial(with_values, values=values)) as projection:
        await projection.get(manifests.writing_login(ctx.children), manifests.reading_login(ctx.children))
        decision = await projection.drive(partial(logins.decide_logins, ctx.children, fingerprints(values)))
    if not (unwritten and decision.verdict.status):
        return decision
    noted = decision.verdict.model_copy(update={"message": unwritten, "requeue_after": REFRESH_SECONDS})
    return replace(decision, verdict=noted)


@implements(kind.PROBE)
async def probe_plane(ctx: StepContext) -> Decision:
    """Probes the admin login, and imports the admin domain."""
    children = ctx.children
    record, asking = manifests.refusal(children), manifests.probe(children, "")
    async with await ctx.projection() as projection:
        await projection.get(manifests.writing_login(children), manifests.domain(children), record, asking)
        refused = projection.seen.of(record)
        if ctx.guard and refused and (ctx.inputs.resync or probe.is_outdated(refused, children, projection.seen)):
            await ctx.guard.check()
            await claims.drop(ctx.management, ctx.plane.namespace, ctx.marks.labels)
            await projection.get(record)
        decision = await projection.drive(partial(probe.decide_probe, children, ctx.inputs.order.status))
        if decision.verdict.status and probe.is_answered(projection.seen.of(asking)):
            removing = await projection.drive(partial(probe.remove_probe, children))
            return replace(decision, do=decision.do + removing.do)
    return decision


async def _rival(ctx: StepContext) -> Verdict | None:
    lease = await ctx.management.get(LEASE, ctx.options.reference_namespace, REFERENCE_LEASE)
    if running := rivals.reference_running(lease, datetime.now(UTC)):
        return running
    neighbours = await ctx.management.list(CONTROL_PLANE, ctx.plane.namespace)
    return rivals.duplicate(ctx.plane, neighbours["items"])


async def _login(ctx: StepContext) -> Values | Verdict:
    """The values of the admin Secrets, from the user's own clouds.yaml or else from the password."""
    plane = ctx.plane
    authority = await authority_of(ctx) or "" if plane.keystone_bundle[1].name else ""
    own = await ctx.management.get(SECRET, plane.namespace, plane.managed_cred_ref["secretName"])
    if own is not None and not ctx.marks.own(Meta.model_validate(own["metadata"])):
        return logins.copied(plane, text_of(own, DOCUMENT), text_of(own, CACERT), authority)
    name, key = logins.password_ref(plane)
    return logins.rendered(plane, text_of(await ctx.management.get(SECRET, plane.namespace, name), key), authority)


async def _write_stores(ctx: StepContext) -> str:
    """Returns a sentence for each namespace that has not got its store. Orders that need a store report it too."""
    # The step's plane has only the consents of its own namespace.
    plane = ControlPlane(metadata=ctx.plane.metadata, spec=ControlPlaneSpec.model_validate(ctx.inputs.order.spec))
    wanted = manifests.stores(plane, ctx.marks, ctx.options.openbao_url)
    unwritten = []
    for namespace, group in groupby(wanted, key=lambda body: body["metadata"]["namespace"]):
        bodies = list(group)
        try:
            async with await ctx.projection() as projection:
                await projection.get(*bodies)
                await projection.drive(partial(_decide_store, ctx, bodies))
        except ClusterError as error:
            if error.passing:
                raise
            unwritten.append(f"Namespace {namespace} has no secret store: {error}.")
    return " ".join(unwritten)


def _decide_store(ctx: StepContext, bodies: Sequence[Body], seen: Seen) -> Removing:
    """Objects of the bootstrap or of another plane are left as they are."""
    return Removing(do=writes([decide_declared(body, ctx.marks, seen) for body in bodies]))
