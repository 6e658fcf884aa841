"""Another order can have the same vhost name, and on a target cluster the tenant writes the status. So `status.vhost`
never suffices to change a vhost. It counts only together with a child, or with the owner tag and a claim.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from activities.api.children.naming import CLAIMS, PREFIX
from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.verdict import not_ready
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Fate, Observed
from activities.clients.errors import StepError
from activities.delivery.external_secrets import BACKUPS
from activities.delivery.secret import DELIVERED_SECRET
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import compensation
from activities.engine.teardown import delete_children
from activities.kinds.rabbitmqvhost import kind, reasons, removal
from activities.kinds.rabbitmqvhost.bus import BrokerReport
from activities.kinds.rabbitmqvhost.steps import broker, children, retention
from activities.kinds.rabbitmqvhost.steps.broker import BrokerLookupError
from activities.kinds.rabbitmqvhost.topology import KINDS, PERMISSIONS, SECRETS, TAG, USERS, Topology

_log = logging.getLogger(__name__)


_Decide = Callable[[Topology, BrokerReport | None, Observed], RemovalDecision]
"""The answers are None if the plane or the RabbitmqCluster is gone."""

_TRACELESS_WAIT = timedelta(minutes=5)
"""How long an order without a child, a Secret or a vhost in its status waits for a broker that does not answer."""


@compensation(kind.KIND, "delete the users in the broker")
async def delete_vhost_users(ctx: StepContext) -> RemovalDecision:
    if ctx.has_collided:
        # The vhost and the broker's users belong to the other order, so only children are deleted.
        return await delete_children(ctx, PERMISSIONS, USERS)

    async def begin_backup_deletion() -> None:
        # The next compensation waits for the backup, and reports an error.
        with suppress(StepError):
            await delete_children(ctx, BACKUPS)

    results: list[Any] = await run_concurrently(delete_broker_users(ctx, is_teardown=True), begin_backup_deletion())
    users: RemovalDecision = results[0]
    return users


@compensation(kind.KIND, "delete Secret and backup")
async def delete_vhost_secret(ctx: StepContext) -> RemovalDecision:
    if (removal := await delete_children(ctx, BACKUPS)).is_pending:
        return removal
    return await delete_children(ctx, SECRETS, DELIVERED_SECRET)


@compensation(kind.KIND, "apply the deletion policy")
async def drop_or_retain_vhost(ctx: StepContext) -> RemovalDecision:
    """Gives the Vhost the order's policy, and deletes it."""
    if ctx.has_collided:
        return RemovalDecision()
    drop = _drops_vhost(ctx)
    has_record = _reports_vhost(ctx) and not await _lacks_claim(ctx)
    stays = ""
    vanished: Topology | None = None
    if ctx.plane_is_gone and not drop:
        await _tag_unchecked(ctx)

    def decide(topology: Topology, report: BrokerReport | None, observed: Observed) -> RemovalDecision:
        nonlocal stays, vanished
        was_provisioned = has_record and report is not None and topology.owner_tag in (report.tags or ())
        decision = removal.decide_vhost(topology, report, observed, drop=drop, was_provisioned=was_provisioned)
        may_be_own = report is not None and report.tags is not None and not report.is_foreign
        stays = topology.vhost_name if may_be_own and not decision.remaining else ""
        vanished = topology if report is not None and not may_be_own and not decision.remaining else None
        return decision

    decision = await _remove(ctx, decide)
    if vanished is not None and not decision.blockers:
        await retention.forget(ctx, vanished)
    policy = f"its order has deletionPolicy: {'Delete' if drop else 'Retain'}"
    if stays and not decision.blockers:
        cause = "nothing shows that this order used it" if drop else policy
        ctx.note_fate(Fate(f"vhost {stays!r}", is_kept=True, cause=cause))
    elif drop and has_record and vanished is not None and not decision.blockers:
        ctx.note_fate(Fate(f"vhost {vanished.vhost_name!r}", is_kept=False, cause=policy))
    if drop and stays and not decision.blockers and not ctx.read_only:
        text = (
            "vhost %r and its messages were kept in the broker, because there is no evidence that this order used it."
            " If it is not needed, run: rabbitmqctl delete_vhost %s"
        )
        _log.warning(text, stays, stays, extra=ctx.log)
    return decision


async def delete_broker_users(ctx: StepContext, *, is_teardown: bool) -> RemovalDecision:
    """Removes all users of the order, and waits until all replicas of the broker are ready."""

    def decide(topology: Topology, report: BrokerReport | None, observed: Observed) -> RemovalDecision:
        if report is None:
            return decide_removal((PERMISSIONS, USERS), ctx.marks, ctx.inputs.plane, observed)
        # The teardown needs the Vhost object to delete the vhost, or to tag it.
        needs_child = is_teardown and (_drops_vhost(ctx) or bool(topology.missing_tags(report.tags or ())))
        was_provisioned = _reports_vhost(ctx) and _has_children(ctx, observed)
        recreating = removal.decide_lost_vhost(topology, report, observed, was_provisioned=was_provisioned)
        if needs_child and recreating:
            return recreating
        return removal.decide_users(topology, (), report, observed)

    return await _remove(ctx, decide, needs_all_replicas=True, retains=is_teardown and not _drops_vhost(ctx))


async def _tag_unchecked(ctx: StepContext) -> None:
    """Tags a vhost that is retained without its ControlPlane. It waits only briefly for the topology operator."""
    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        await projection.drive(partial(removal.decide_tags, topology))


def _drops_vhost(ctx: StepContext) -> bool:
    return ctx.inputs.order.spec.get("deletionPolicy") == "Delete"


def _reports_vhost(ctx: StepContext) -> bool:
    return bool(ctx.inputs.order.status.get("vhost"))


def _has_children(ctx: StepContext, observed: Observed) -> bool:
    return any(ctx.marks.may_sweep(child.kind, child.metadata) for child in observed.children.values())


async def _lacks_claim(ctx: StepContext) -> bool:
    """True for an order on a target cluster that has no claim. Orders on the management cluster need none."""
    if not ctx.inputs.ref.cluster:
        return False
    namespace = ctx.inputs.order.plane_namespace
    leases = await ctx.management.list(LEASE, namespace, labels=ctx.marks.labels, metadata_only=True)
    # The claim on the child prefix proves nothing, because the teardown creates it.
    return all(lease["metadata"]["labels"].get(CLAIMS) == PREFIX for lease in leases["items"])


async def _remove(
    ctx: StepContext, decide: _Decide, *, needs_all_replicas: bool = False, retains: bool = False
) -> RemovalDecision:
    """Runs one part of the removal with the broker's answers, and waits while the broker does not answer.

    The broker is asked even if the order has no child and no status, because both can be lost. If the plane or the
    RabbitmqCluster is gone, waiting would never end, so the children are deleted without answers.

    retains  record the vhost's namespace first, while the children still show that it is the order's
    """
    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        if projection.observed.missing_crds.issuperset(KINDS):
            if _reports_vhost(ctx):
                _log_unchecked(ctx, topology, "The topology operator is not installed.")
            return RemovalDecision()
        must_record = retains and retention.has_children(ctx, projection.observed)
        has_trace = bool(projection.observed.children) or _reports_vhost(ctx)
        needs_owner_tag = False
        if not projection.observed.children:
            needs_owner_tag = await _lacks_claim(ctx)
            await projection.get_missing(topology.vhost())
            if removal.belongs_to_another_order(topology, projection.observed.get(topology.vhost())):
                return RemovalDecision()

        def unanswered(cause: str, *, is_transient: bool = True) -> RemovalDecision:
            if has_trace or (is_transient and not _has_wait_expired(ctx)):
                return _blocked_by_broker(cause)
            _log_unchecked(ctx, topology, cause)
            return RemovalDecision()

        try:
            broker_client = await broker.find(ctx.management, ctx.inputs.order.plane_namespace, topology.cluster)
        except BrokerLookupError as error:
            if must_record and not error.gone:
                await retention.record(ctx, topology)
            if error.gone or ctx.plane_is_gone:
                return await _remove_unchecked(ctx, projection, topology, decide)
            return unanswered(str(error), is_transient=error.reason != reasons.NOT_SUPPORTED)
        if must_record:
            await retention.record(ctx, topology, broker_client.cluster.management_url)
        if ctx.plane_is_gone:
            return await _remove_unchecked(ctx, projection, topology, decide)
        if broker_client.cluster.unavailable:
            return unanswered(broker_client.cluster.unavailable)

        def decide_if_answered(report: BrokerReport, observed: Observed) -> RemovalDecision:
            if report.error:
                return unanswered(report.error)
            if needs_owner_tag and topology.owner_tag not in (report.tags or ()):
                if report.permitted_users:
                    _log_unchecked(ctx, topology, "No child, claim or tag shows that they belong to this order.")
                return RemovalDecision()
            decision = decide(topology, report, observed)
            # The order can have open connections only if the vhost exists, and its tag, the children or the status show
            # that an order has used it.
            is_tagged = TAG in (report.tags or ()) and not report.is_foreign
            had_users = is_tagged or (has_trace and report.tags is not None)
            if needs_all_replicas and had_users and not decision.remaining:
                return replace(decision, remaining=removal.describe_open_connections(broker_client.cluster))
            return decision

        async def ask() -> BrokerReport:
            report = await broker_client.fetch_report(ctx, topology, projection.observed)
            return await retention.check(
                ctx, topology, projection.observed, report, broker_client.cluster.management_url
            )

        return await children.converge(ctx, projection, ask, decide_if_answered)


async def _remove_unchecked(
    ctx: StepContext, projection: Projection, topology: Topology, decide: _Decide
) -> RemovalDecision:
    names = _child_names(projection.observed)
    if names and not ctx.read_only:
        text = "the ControlPlane or its broker no longer exists, so removal from the broker is not verified for: %s"
        _log.warning(text, ", ".join(names), extra=ctx.log)
    return await projection.drive(partial(decide, topology, None))


def _has_wait_expired(ctx: StepContext) -> bool:
    deleted_at = ctx.inputs.order.deleted
    return deleted_at is not None and datetime.now(UTC) >= deleted_at + _TRACELESS_WAIT


def _log_unchecked(ctx: StepContext, topology: Topology, cause: str) -> None:
    if not ctx.read_only:
        _log.warning("vhost %r and its users may be left in the broker. %s", topology.vhost_name, cause, extra=ctx.log)


def _child_names(observed: Observed) -> list[str]:
    return sorted(key.name for key in observed.children if key.kind in KINDS)


def _blocked_by_broker(cause: str) -> RemovalDecision:
    message = f"{cause} Deletion is blocked, because the users and the vhost would otherwise remain in the broker."
    return RemovalDecision(blockers=(not_ready(reasons.VHOST_READY, reasons.WAITING_FOR_BROKER, message),))
