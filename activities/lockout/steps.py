"""Carries out a lockout: reads its Lease, runs the cutoffs of the namespace's orders, and writes the report."""

import asyncio
import logging
import time
import traceback
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import product

from temporalio import activity
from temporalio.exceptions import ApplicationError

from activities.api import gates
from activities.api.concurrency import run_concurrently
from activities.api.controlplane import ADMIN_CREDENTIAL_READY, PAUSED, ControlPlane, is_paused
from activities.api.declaration import AccessCutoff, OrderKind, cutoffs_for
from activities.api.kinds import CONTROL_PLANE, LEASE, Kind
from activities.api.lockout import (
    INTACT,
    PROJECTS,
    REPORT,
    UNREADY,
    AccessEntry,
    Lockout,
    LockoutPhase,
    LockoutReport,
    truncate_report_message,
)
from activities.api.meta import Meta, find_condition, parse_conditions
from activities.api.order import OrderRef, plane_of
from activities.api.payloads import ObservedOrder, StepInput
from activities.api.removal import LockoutProgress
from activities.clients.errors import ClusterError, Conflict, NamespaceGone, NotServed, OpenBaoError, StepError
from activities.clients.kube.cluster import Cluster, ClusterReader, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.engine.admission import plane_of_tenant
from activities.engine.cluster_names import ClusterNames
from activities.engine.context import StepContext, record_plane_event
from activities.engine.errors import ChangedBack, StepExpired, StepObsolete, as_application_errors
from activities.engine.guard import WriteGuard
from activities.engine.projection import Fill, Projection
from activities.engine.runner import StepRunner
from activities.engine.status import used_status
from activities.engine.steps import FUNCTIONS, Registry
from activities.keystone.membership import granted_assignments
from activities.lockout import contract, decide, orphans
from activities.lockout.contract import LeaseRef, NextPass
from activities.lockout.decide import Tenant, TenantOrder
from activities.lockout.owners import find_orders

_log = logging.getLogger(__name__)


# -- one pass ----------------------------------------------------------------------------------------------------------
# Runs one pass of a lockout over the children of a namespace's orders.
#
# A pass runs the cutoffs that each kind declares, with the code of the orders' own steps. It never reads an order, so
# it works the same for one that is paused, frozen, gone, or on a cluster that does not answer. It is idempotent, and
# the lockout's workflow repeats it until nothing is pending.

_AT_A_TIME = 8


class LockoutPassRunner:
    """Runs the passes of lockouts for all kinds that the runner serves."""

    def __init__(self, runner: StepRunner) -> None:
        self._runner = runner
        self._management = runner.clusters.management

    async def run(
        self, lockout: Lockout, planes: Sequence[ControlPlane], others: Sequence[Lockout] = ()
    ) -> list[AccessEntry]:
        """Runs all cutoffs of the namespace's orders once, and returns the state of each user, role or other access.

        A failure that concerns one order leaves its access pending. A kind of children that cannot be listed is
        pending too, because it may hide orders. Raises `StepObsolete` if the request has changed.

        planes  all planes in the Lease's namespace, because a child does not name its plane
        others  the lockouts of single orders, whose access is left to them
        """
        kinds = _kinds_of(lockout, self._runner.registry)
        searches = (find_orders(self._management, kind, lockout, with_traces=True) for kind in kinds)
        found_by_kind = await run_concurrently(*searches)
        work: list[tuple[AccessCutoff, OrderRef]] = []
        unlisted = []
        for kind, found in zip(kinds, found_by_kind, strict=True):
            work += [
                (cutoff, order)
                for cutoff, order in product(cutoffs_for(lockout, kind.cutoffs), found.orders)
                if not (cutoff.for_orphans and any(other.includes(order) for other in others))
            ]
            unlisted += [
                AccessEntry(order=f"any {kind.name}", what=f"its {child.kind} objects", message=f"Not checked: {error}")
                for child, error in found.unlisted.items()
            ]
        # Run the cutoffs that are marked `first` before all others.
        work.sort(key=lambda cutoff_and_order: not cutoff_and_order[0].runs_first)
        turns = asyncio.Semaphore(_AT_A_TIME)

        async def in_turn(cutoff: AccessCutoff, order: OrderRef) -> list[AccessEntry]:
            async with turns:
                accesses = await self._cut_off(cutoff, order, lockout, planes)
            activity.heartbeat()
            return accesses

        results = await run_concurrently(*(in_turn(cutoff, order) for cutoff, order in work))
        return [*(access for accesses in results for access in accesses), *unlisted]

    async def _cut_off(
        self, cutoff: AccessCutoff, order: OrderRef, lockout: Lockout, planes: Sequence[ControlPlane]
    ) -> list[AccessEntry]:
        """Runs one cutoff for one order. An error is returned as an access that is still pending."""
        named = f"{order.kind} {order.name}"
        try:
            ctx = self._context(order, lockout, planes)
            if cutoff.by_name and (await ctx.prefix.read_owner()).rival:
                return []
            progress: LockoutProgress = await FUNCTIONS[cutoff](ctx, lockout)
        except Conflict, StepExpired:
            return [AccessEntry(order=named, what=cutoff.purpose, message="This step will be retried.")]
        except (ClusterError, OpenBaoError, ChangedBack, ApplicationError) as error:
            _log.warning(
                "a step of a `c5c3-orders revoke` request failed: %s", error, extra={"order": order.workflow_id}
            )
            return [AccessEntry(order=named, what=cutoff.purpose, message=str(error))]
        return [access.model_copy(update={"order": named}) for access in progress.accesses]

    async def announce(self, order: OrderRef, lockout: Lockout, planes: Sequence[ControlPlane]) -> None:
        """Creates an Event on the ControlPlane when the access of an order's orphaned children is revoked."""
        message = (
            f"Revoked the access of {order.workflow_id}, because its teardown cannot run. No data was deleted. Run"
            " `c5c3-orders doctor` for the next step."
        )
        await record_plane_event(self._context(order, lockout, planes), "RevokedOrphan", message)

    def _context(self, order: OrderRef, lockout: Lockout, planes: Sequence[ControlPlane]) -> StepContext:
        runner = self._runner
        kind = runner.registry[order.kind]
        plane = _plane_for(kind, planes)
        inputs = StepInput(ref=order, order=ObservedOrder(plane_key=plane.key), plane=plane)
        guard = _LockoutGuard(self._management, lockout)
        return _ManagementOnlyContext(
            kind,
            inputs,
            runner.clusters,
            self._management,
            runner.openbao,
            runner.openstack,
            runner,
            guard,
            options=runner.options,
        )


def _kinds_of(lockout: Lockout, registry: Registry) -> list[OrderKind]:
    order = lockout.order_ref
    return [kind for kind in registry if order is None or order.kind == kind.name]


def _plane_for(kind: OrderKind, planes: Sequence[ControlPlane]) -> ControlPlane:
    """Returns the plane that serves this kind of order.

    A namespace can have several planes, such as one with a Keystone and another with only a database.
    """
    # An invalid ControlPlane lacks some of its values, so it is the last choice.
    planes = sorted(planes, key=lambda plane: bool(plane.invalid))
    for plane in planes:
        if kind.check_gates(plane) is None:
            return plane
    # A lockout must run even if no ControlPlane is usable. Prefer one with a Keystone, which is recognized by its
    # AdminCredentialReady condition.
    return max(planes, key=lambda plane: find_condition(plane.status.conditions, ADMIN_CREDENTIAL_READY) is not None)


@dataclass(frozen=True)
class _ManagementOnlyContext(StepContext):
    """A step's context that uses only the management cluster, because the order's cluster may be unreachable."""

    async def projection(self, *, fill: Fill = lambda body: body, optional_kinds: Collection[Kind] = ()) -> Projection:
        return self.projection_over({}, fill=fill, optional_kinds=optional_kinds)


class _LockoutGuard(WriteGuard):
    """Permits writes while the lockout's Lease has the same request. The usual guard checks an order instead.

    A pass has minutes, unlike a step. So the guard reads the Lease again and extends its deadline while a slow cutoff
    is working. A deadline that has passed is never extended, because the worker may have been suspended.
    """

    is_lockout = True

    def __init__(self, management: ClusterReader, lockout: Lockout) -> None:
        ref = OrderRef(kind=LEASE.kind, cluster="", namespace=lockout.plane_namespace, name=lockout.name)
        super().__init__(management, LEASE, ref, lockout.uid, deleting=False, started_at=time.monotonic())
        self._lockout = lockout

    async def _may_extend(self) -> bool:
        if self.seconds_left <= 0:
            return False
        activity.heartbeat()
        return True

    async def _verify(self) -> None:
        lease = await self._order_cluster.reads.after(self._started_at, LEASE, self._ref.namespace, self._ref.name)
        current = Lockout.parse(lease) if lease else None
        if current is None or current.uid != self._lockout.uid or current.undo != self._lockout.undo:
            raise StepObsolete(f"the revocation request in Lease {self._ref.key} has changed")
        # Stop once the undo has begun to restore access, because the orders may already have new credentials.
        if current.phase in (LockoutPhase.RESTORING, LockoutPhase.RESTORED):
            raise StepObsolete(f"another attempt has already undone the revocation recorded in Lease {self._ref.key}")


# -- the activity ------------------------------------------------------------------------------------------------------
# Runs one pass of a lockout: reads its Lease and the orders, acts on their children, and writes the report.

_TARGET_SECONDS = 3.0
_MANAGEMENT_SECONDS = 15.0
"""The time for reading the orders. Neither a slow cluster nor a tenant's many orders may delay the lockout."""


class LockoutEnforcer:
    """Provides the activity that the lockout's workflow repeats."""

    def __init__(self, clusters: Clusters, registry: Registry, pass_runner: LockoutPassRunner) -> None:
        self._clusters = clusters
        self._registry = registry
        self._registered = ClusterNames(clusters, registry)
        self._passes = pass_runner

    @activity.defn(name=contract.ACTIVITY)
    async def enforce(self, lease: LeaseRef) -> NextPass:
        """Runs one pass, writes its report on the lockout's Lease, and returns when the next pass is due."""
        with as_application_errors():
            management = self._clusters.management
            live = await management.get(LEASE, lease.namespace, lease.name)
            lockout = Lockout.parse(live) if live else None
            if lockout is None:
                return NextPass()
            report = decide.starting_report(lockout, datetime.now(UTC))
            if decide.is_expired(report, datetime.now(UTC)) or await self._is_needless(lockout):
                # Delete only this version of the Lease, because the CLI may have just written a new request to it.
                await management.delete(LEASE, lease.namespace, lease.name, lockout.uid, lockout.resource_version)
                return NextPass()
            if lockout.order and await self._has_to_wait(lockout):
                # The watcher starts another run within minutes.
                return NextPass()
            try:
                report = await self._run_current_phase(lockout, report)
            except StepObsolete:
                # The request on the Lease has changed during this pass, so start another pass soon.
                return NextPass(seconds=decide.FIRST_PAUSE)
            except (StepError, BadKubeconfig, UnregisteredCluster) as error:
                report = report.model_copy(update={"trouble": truncate_report_message(str(error))})
            except Exception as error:
                # Report an unexpected error, so that the waiting CLI can show a reason. Omit its
                # message, which may quote a Secret.
                _log.error(
                    "processing a `c5c3-orders revoke` request failed at\n%s",
                    "".join(traceback.format_tb(error.__traceback__)),
                )
                trouble = f"unexpected {type(error).__name__}; see the worker's log"
                report = report.model_copy(update={"trouble": trouble})
            if report != lockout.report:
                await self._annotate(lockout, {REPORT: report.text})
                _log_progress(lockout, report)
            return NextPass(seconds=decide.seconds_until_next_pass(report, datetime.now(UTC)))

    async def _is_needless(self, lockout: Lockout) -> bool:
        """True for the lockout of a single order that must not begin, or whose children are gone."""
        if not lockout.order or lockout.undo:
            return False
        kinds = _kinds_of(lockout, self._registry)
        if not kinds or (lockout.report is None and await self._has_to_wait(lockout)):
            return True
        return not await orphans.is_needed(self._clusters, kinds[0], await self._with_other_names(lockout))

    async def _has_to_wait(self, lockout: Lockout) -> bool:
        """True while a pause stops the lockout of a single order, or that of its whole namespace takes its place."""
        management = self._clusters.management
        planes = (await management.list(CONTROL_PLANE, lockout.plane_namespace, metadata_only=True))["items"]
        if not planes or any(is_paused(plane["metadata"].get("annotations")) for plane in planes):
            return True
        related = await orphans.related_lockouts(management, await self._with_other_names(lockout))
        return any(not other.order for other in related)

    async def _run_current_phase(self, lockout: Lockout, report: LockoutReport) -> LockoutReport:
        """Does the work of the present phase, and returns the next report."""
        if report.phase is LockoutPhase.RESTORED:
            return report
        planes = await self._read_planes(lockout)
        if not planes:
            return decide.report_without_plane(lockout, report, datetime.now(UTC))
        tenant = replace(await self._read_tenant(lockout, planes), read_at=datetime.now(UTC))
        if report.phase is LockoutPhase.RESTORING:
            # Clear the list of disabled projects, because the next lockout may reuse this Lease without disabling them.
            if lockout.projects:
                await self._annotate(lockout, {PROJECTS: ""})
            return decide.report_after_restoring(lockout, report, tenant, datetime.now(UTC))
        intact = decide.complete_paused_orders(lockout, tenant)
        if lockout.report is None or intact != lockout.intact:
            # Write a report before the pass, which can take a long time. It shows that a worker has started, and makes
            # the watcher signal the orders.
            recorded = {
                INTACT: " ".join(sorted(intact)),
                UNREADY: " ".join(sorted(decide.preexisting_faults(lockout, tenant))),
            }
            await self._annotate(lockout, {**recorded, REPORT: report.text})
        named = await self._with_other_names(lockout)
        # The undo for a namespace must not restore the access of an order that is gone.
        is_undo_for_all = lockout.undo and not lockout.order
        related = await orphans.related_lockouts(self._clusters.management, named) if is_undo_for_all else []
        accesses = await self._passes.run(named, planes, [each for each in related if each.order and each.report])
        if lockout.undo:
            return decide.report_after_enabling(lockout, report, accesses, tenant, datetime.now(UTC))
        projects = decide.disabled_projects(lockout, accesses)
        if projects != lockout.projects:
            await self._annotate(lockout, {PROJECTS: " ".join(sorted(projects))})
        following = decide.report_after_revoking(report, accesses, tenant, datetime.now(UTC))
        if lockout.order_ref and following.phase is LockoutPhase.TAKEN and report.phase is not LockoutPhase.TAKEN:
            await self._passes.announce(lockout.order_ref, lockout, planes)
        return following

    async def _with_other_names(self, lockout: Lockout) -> Lockout:
        """Adds the target cluster's other names, because children keep the name that it had at their creation."""
        if not lockout.cluster:
            return lockout
        names = await self._registered.of_namespace(lockout.plane_namespace, lockout.namespace, lockout.cluster)
        return lockout.model_copy(update={"other_names": frozenset(names - {lockout.cluster})})

    async def _read_planes(self, lockout: Lockout) -> list[ControlPlane]:
        management = self._clusters.management
        listed = await management.list(CONTROL_PLANE, lockout.plane_namespace)
        return [
            await plane_of_tenant(management, self._registry, raw, lockout.namespace, lockout.cluster)
            for raw in listed["items"]
        ]

    async def _read_tenant(self, lockout: Lockout, planes: list[ControlPlane]) -> Tenant:
        """Reads the namespace's orders. A failure is part of the result, because a pass does not need them."""
        if lockout.order and not lockout.undo:
            # Any order of this name has arrived after the Lease, and so has never run a step.
            return Tenant()
        try:
            async with asyncio.timeout(_TARGET_SECONDS if lockout.cluster else _MANAGEMENT_SECONDS):
                return await self._read_orders(lockout, planes)
        except UnregisteredCluster:
            # No cluster is registered under this name, so there are no orders to report.
            return Tenant()
        except TimeoutError:
            cluster = f"cluster {lockout.cluster}" if lockout.cluster else "the management cluster"
            return Tenant(read_error=f"{cluster} did not respond in time")
        except (ClusterError, BadKubeconfig) as error:
            return Tenant(read_error=str(error))

    async def _read_orders(self, lockout: Lockout, planes: list[ControlPlane]) -> Tenant:
        order_cluster = await self._clusters.get(lockout.cluster)
        by_key = {plane.key: plane for plane in planes}
        kinds = [kind for kind in _kinds_of(lockout, self._registry) if kind.plane and kind.resource != CONTROL_PLANE]
        if lockout.cluster:
            kinds = [kind for kind in kinds if kind.on_targets]
        orders_by_kind = await run_concurrently(*(_orders_of(order_cluster, kind, lockout, by_key) for kind in kinds))
        return Tenant(tuple(order for orders in orders_by_kind for order in orders))

    async def _annotate(self, lockout: Lockout, annotations: dict[str, str]) -> None:
        body = {"metadata": {"uid": lockout.uid, "annotations": annotations}}
        await self._clusters.management.patch(LEASE, lockout.plane_namespace, lockout.name, body)


async def _orders_of(
    order_cluster: Cluster, kind: OrderKind, lockout: Lockout, planes: dict[str, ControlPlane]
) -> list[TenantOrder]:
    """Returns the orders of one kind in the locked-out namespace that name one of these planes."""
    orders = []
    with suppress(NotServed, NamespaceGone):
        async for page in order_cluster.pages(kind.resource, lockout.namespace):
            for raw in page["items"]:
                plane = planes.get("/".join(plane_of(raw)))
                if plane is not None and (order := _tenant_order(kind, lockout, plane, raw)):
                    orders.append(order)
    return orders


def _tenant_order(kind: OrderKind, lockout: Lockout, plane: ControlPlane, raw: Object) -> TenantOrder | None:
    """Returns the parts of an order that a lockout uses. None if it is deleted, or is never provisioned."""
    meta = Meta.model_validate(raw["metadata"])
    ref = OrderRef(kind=kind.name, cluster=lockout.cluster, namespace=lockout.namespace, name=meta.name)
    if meta.deletion_timestamp or gates.check_order_name(ref) or not lockout.includes(ref):
        return None
    paused = {PAUSED: "true"} if is_paused(meta.annotations) else {}
    lean = Meta(**meta.model_dump(include={"name", "uid", "generation", "creation_timestamp"}), annotations=paused)
    conditions = parse_conditions(used_status(kind, raw.get("status") or {}))
    return TenantOrder(kind, ref, plane, lean, raw["spec"], conditions, had_role=bool(granted_assignments([raw])))


def _log_progress(lockout: Lockout, report: LockoutReport) -> None:
    subject = f"lockout of {lockout.subject} from the ControlPlanes in {lockout.plane_namespace}"
    if report.trouble:
        _log.warning("%s: %s", subject, report.trouble, extra={"cluster": lockout.cluster})
    elif lockout.report is None or report.phase is not lockout.phase:
        _log.info("%s: %s", subject, report.phase, extra={"cluster": lockout.cluster})
