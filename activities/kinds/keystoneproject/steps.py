"""The steps of a KeystoneProject. `decide` makes their decisions."""

import logging
import time
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_DOMAIN, KORC_PROJECT
from activities.api.orders.verdict import WAIT_SECONDS
from activities.api.planes.controlplane import parse_plane_for_namespace
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Decision, parse_child
from activities.api.steps.payloads import StepInput
from activities.clients.errors import OpenStackError
from activities.clients.openstack.sessions import AdminSession
from activities.engine import claims
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import platform_step, step
from activities.keystone import projects
from activities.keystone.steps.projects import OPENSTACK_SECONDS, read_admin_credential, read_quotas, record_retention
from activities.kinds.keystoneproject import kind, manifests, quotas, tags
from activities.kinds.keystoneproject.decide import decide

_log = logging.getLogger(__name__)


@step(kind.KIND, kind.PROJECT_READY, "provision project for {order}")
async def provision_project(ctx: StepContext) -> Decision:
    """Probes for the project, claims its name, and creates it. An existing project is imported instead."""
    spec = KeystoneProjectSpec.model_validate(ctx.inputs.order.spec)
    bodies = [ctx.children.child(KORC_PROJECT, suffix) for suffix in (manifests.PROJECT, manifests.PROBE)]
    if spec.existing:
        bodies.append(ctx.children.child(KORC_DOMAIN, manifests.DOMAIN))
    async with await ctx.projection() as projection:
        await projection.get_before_creating(*bodies)
        if spec.existing:
            await _prepare_import(ctx, projection)
        decision = await projection.drive(partial(decide, ctx.inputs.ref, spec, ctx.plane))
        if not decision.verdict.status:
            return decision
        # `set_quotas` does not run without quotas, so this step removes the record of any earlier ones.
        cleanup = await projection.drive(
            partial(quotas.decide_without_quotas, ctx.inputs.ref, ctx.children, decision.verdict)
        )
        return await _with_tags(replace(decision, writes=decision.writes + cleanup.writes), ctx, projection)


async def _with_tags(decision: Decision, ctx: StepContext, projection: Projection) -> Decision:
    """Updates the project's tags if that is due, and adds what is left of that work to the decision."""
    tagging = tags.Tagging(ctx.inputs, ctx.children)
    verdict, writes = decision.verdict, decision.writes
    if tagging.has_work(projection.observed):
        await projection.get(tagging.probe_reference)
        tagged = await projection.drive(tagging.decide)
        writes += tagged.writes
        if tagged.linger and verdict.requeue_after is None:
            # The watcher does not signal a Ready order for a probe's result.
            verdict = verdict.model_copy(update={"requeue_after": WAIT_SECONDS})
    verdict = verdict.model_copy(update={"needs_resync": tagging.needs_resync(projection.observed)})
    return replace(decision, verdict=verdict, writes=writes)


async def _prepare_import(ctx: StepContext, projection: Projection) -> None:
    """Records the order's cluster, and releases the claim of an order that had no `existing` before an edit."""
    live = manifests.live_project(ctx.children, projection.observed)
    if ctx.read_only or (live is not None and not projects.is_import(live)):
        return
    await ctx.record_cluster()
    if live is None and ctx.inputs.order.status.get("conditions"):
        await claims.drop(ctx.writer, ctx.plane.namespace, {**ctx.marks.labels, CLAIMS: "project"})


@step(kind.KIND, kind.QUOTAS_READY, "set quotas for {order}")
async def set_quotas(ctx: StepContext) -> Decision:
    """Sends the quotas that no service has confirmed yet, and records the confirmed ones on the K-ORC Project."""
    entry = ctx.plane.assignment(ctx.inputs.ref.namespace, ctx.inputs.ref.cluster)
    if entry is not None and entry.lacks_class:
        return Decision(verdict=quotas.missing_class(ctx.plane, entry.quota_class))
    async with await ctx.projection() as projection:
        await projection.get(ctx.children.child(KORC_PROJECT, manifests.PROJECT))
        project = quotas.provisioned_project(ctx.inputs, ctx.children, projection.observed)
        if project is None:
            return Decision(verdict=quotas.WAITING)
        plan = quotas.QuotaPlan(ctx.inputs, ctx.children, project, projection.observed.now)
        if ctx.inputs.resync and not ctx.read_only and plan.all_urls:
            await _read_back(ctx, plan, project)
        deadline = time.monotonic() + OPENSTACK_SECONDS
        responses = await _send_quotas(ctx, projection, plan, deadline) if plan.urls else {}
        return await projection.drive(partial(plan.decide, responses))


async def _read_back(ctx: StepContext, plan: quotas.QuotaPlan, project: Child) -> None:
    """Corrects the plan with the limits that the services have now. A service that cannot be read changes nothing."""
    await ctx.writer.check()
    reported = await read_quotas(ctx, plan.project_id, plan.all_urls, time.monotonic() + OPENSTACK_SECONDS * 0.6)
    for service, error in reported.items():
        if isinstance(error, str):
            _log.warning("quotas were not checked: %s", error, extra={**ctx.log, "service": service})
    sharing = []
    if differences := plan.differences(reported):
        _log.info("quotas differ from the record", extra={**ctx.log, "quotas": differences})
        sharing = await _read_sharers(ctx, project, plan.project_id)
    plan.correct_record(differences, sharing)


async def _read_sharers(ctx: StepContext, project: Child, project_id: str) -> list[Child]:
    """Returns the Projects of other orders for this project, if a ControlPlane of this region is beside them.

    Elsewhere, they have another region's quotas, or a tenant has created them in its own namespace.
    """
    labels = dict.fromkeys(key for key in ctx.marks.labels if key.endswith("-name"))
    sharers = []
    async for page in ctx.management.pages(KORC_PROJECT, labels=labels):
        same = (
            parse_child(KORC_PROJECT, raw) for raw in page["items"] if raw.get("status", {}).get("id") == project_id
        )
        sharers += [other for other in same if other.metadata.uid != project.metadata.uid]
    for namespace in {other.metadata.namespace for other in sharers} - {ctx.plane.namespace}:
        planes = (await ctx.management.list(CONTROL_PLANE, namespace))["items"]
        if all(parse_plane_for_namespace(raw, "", "").region != ctx.plane.region for raw in planes):
            sharers = [other for other in sharers if other.metadata.namespace != namespace]
    return sharers


def _has_platform_rules(inputs: StepInput) -> bool:
    entry = inputs.admitted_plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    if entry is None:
        return False
    # Only the child tells whether the entry has had tags, which a tenant must not keep by stopping its own steps.
    may_have_old_tags = inputs.order.paused or inputs.order.invalid
    return bool(
        entry.retain_projects or entry.quota_services or entry.quota_class or entry.project_tags or may_have_old_tags
    )


@platform_step(kind.KIND, kind.QUOTAS_READY, "apply the assignment to {order}", applies=_has_platform_rules)
async def apply_project_rules(ctx: StepContext) -> Decision:
    """Records `retainProjects`, and sets the quotas and tags, for an order whose own steps do not get that far."""
    decision = await record_retention(ctx, quotas.WAITING)
    # Do not log in with an admin credential that is not ready, because Keystone could lock the admin out.
    if kind.KIND.check_gates(ctx.plane):
        return decision
    decision = await set_quotas(ctx)
    async with await ctx.projection() as projection:
        await projection.get(ctx.children.child(KORC_PROJECT, manifests.PROJECT))
        return await _with_tags(decision, ctx, projection)


async def _send_quotas(
    ctx: StepContext, projection: Projection, plan: quotas.QuotaPlan, deadline: float
) -> quotas.Responses:
    """Sends the unconfirmed values to the services, and returns the results. A read-only check sends nothing."""
    if ctx.read_only:
        return {}
    # Check the write guard now, so that an obsolete step does not log in.
    await ctx.writer.check()
    try:
        session = await ctx.openstack.log_in(await read_admin_credential(ctx), deadline)
    except OpenStackError as error:
        return plan.same_response(quotas.Response(error=str(error), sent=False))
    await projection.drive(plan.decide_before_sending)
    responses = await run_concurrently(*(_send_to(service, ctx, session, plan, deadline) for service in plan.urls))
    return dict(zip(plan.urls, responses, strict=True))


async def _send_to(
    service: str, ctx: StepContext, session: AdminSession, plan: quotas.QuotaPlan, deadline: float
) -> dict[str, quotas.Response]:
    """Returns the response for each key. After HTTP 400, it sends the request's keys one at a time."""
    url = plan.urls[service]
    responses: dict[str, quotas.Response] = {}
    pending = deque(plan.requests(service))
    while pending:
        limits = pending.popleft()
        try:
            reported = await ctx.writer.set_quotas(
                ctx.openstack, session, service, url, plan.project_id, limits, deadline
            )
        except OpenStackError as error:
            response = quotas.Response(error=str(error), status=error.status)
        else:
            _log.info("quotas sent", extra={**ctx.log, "service": service, "quotas": limits})
            response = quotas.Response(limits=reported)
        if response.may_blame_a_key and len(limits) > 1:
            pending.extendleft({key: limits[key]} for key in sorted(limits, reverse=True))
            continue
        if response.may_blame_a_key and service == "volume":
            response = await _lower_to_usage(ctx, session, plan, limits, response, deadline)
        responses |= dict.fromkeys(limits, response)
        if response.error and not response.may_blame_a_key:
            # The service is failing, or the time is up, so the remaining keys wait for the next attempt.
            return responses | {key: replace(response, sent=False) for skipped in pending for key in skipped}
    return responses


async def _lower_to_usage(
    ctx: StepContext,
    session: AdminSession,
    plan: quotas.QuotaPlan,
    limits: Mapping[str, int],
    refusal: quotas.Response,
    deadline: float,
) -> quotas.Response:
    """Cinder rejects a limit below the usage, so the usage becomes the limit instead, unless that would raise it."""
    ((key, wanted),) = limits.items()
    target = ("volume", plan.urls["volume"], plan.project_id)
    with suppress(OpenStackError):
        quota = (await ctx.openstack.read_quotas(session, *target, deadline)).get(key)
        if quota is None or not 0 <= wanted < quota.used:
            return refusal
        limit = quota.limit
        if not 0 <= limit <= quota.used:
            reported = await ctx.writer.set_quotas(ctx.openstack, session, *target, {key: quota.used}, deadline)
            limit = quota.used if reported.get(key) == quota.used else limit
        error = f"{refusal.error}. The limit is {limit} for now, and follows the usage down"
        return replace(refusal, error=error, limits={key: limit})
    return refusal
