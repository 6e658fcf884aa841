"""Carries out a revoke request: reads its Lease, runs the cutoffs of the namespace's orders, and writes the report."""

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

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE, Kind
from activities.api.kubernetes.meta import Meta, find_condition, parse_conditions
from activities.api.orders import gates
from activities.api.orders.declaration import AccessCutoff, OrderKind, cutoffs_for
from activities.api.orders.identity import OrderRef, plane_of
from activities.api.planes.controlplane import ADMIN_CREDENTIAL_READY, PAUSED, ControlPlane, is_paused
from activities.api.revoke.progress import CutoffProgress
from activities.api.revoke.request import (
    INTACT,
    PROJECTS,
    REPORT,
    UNREADY,
    AccessEntry,
    RevokePhase,
    RevokeReport,
    RevokeRequest,
    truncate_report_message,
)
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.clients.errors import ClusterError, Conflict, NamespaceGone, NotServed, OpenBaoError, StepError
from activities.clients.kube.cluster import Cluster, ClusterReader, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.engine.admission import plane_of_tenant
from activities.engine.cluster_names import ClusterNames
from activities.engine.context import StepContext, record_plane_event
from activities.engine.decision_writer import Fill
from activities.engine.errors import ChangedBack, StepExpired, StepObsolete, as_application_errors
from activities.engine.guard import WriteGuard
from activities.engine.projection import Projection
from activities.engine.runner import StepRunner
from activities.engine.status import used_status
from activities.engine.steps import FUNCTIONS, Registry
from activities.keystone.membership import granted_assignments
from activities.revoke import contract, decide, orphans
from activities.revoke.contract import LeaseRef, NextPass
from activities.revoke.decide import Tenant, TenantOrder
from activities.revoke.orders import find_orders

_log = logging.getLogger(__name__)


# -- one pass ----------------------------------------------------------------------------------------------------------
# Runs one pass of `revoke` over the children of a namespace's orders.
#
# A pass runs the cutoffs that each kind declares, with the code of the orders' own steps. It never reads an order, so
# it works the same for one that is paused, frozen, gone, or on a cluster that does not answer. It is idempotent, and
# the revoke request's workflow repeats it until nothing is pending.

_AT_A_TIME = 8


class RevokePassRunner:
    """Runs the passes of revoke requests for all kinds that the runner serves."""

    def __init__(self, runner: StepRunner) -> None:
        self._runner = runner
        self._management = runner.clusters.management

    async def run(
        self, revoke_request: RevokeRequest, planes: Sequence[ControlPlane], others: Sequence[RevokeRequest] = ()
    ) -> list[AccessEntry]:
        """Runs all cutoffs of the namespace's orders once, and returns the state of each user, role or other access.

        A failure that concerns one order leaves its access pending. A kind of children that cannot be listed is
        pending too, because it may hide orders. Raises `StepObsolete` if the request has changed.

        planes  all planes in the Lease's namespace, because a child does not name its plane
        others  the revoke requests of single orders, whose access is left to them
        """
        kinds = _kinds_of(revoke_request, self._runner.registry)
        searches = (find_orders(self._management, kind, revoke_request, with_traces=True) for kind in kinds)
        found_by_kind = await run_concurrently(*searches)
        work: list[tuple[AccessCutoff, OrderRef]] = []
        unlisted = []
        for kind, found in zip(kinds, found_by_kind, strict=True):
            work += [
                (cutoff, order)
                for cutoff, order in product(cutoffs_for(revoke_request, kind.cutoffs), found.orders)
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
                accesses = await self._cut_off(cutoff, order, revoke_request, planes)
            activity.heartbeat()
            return accesses

        results = await run_concurrently(*(in_turn(cutoff, order) for cutoff, order in work))
        return [*(access for accesses in results for access in accesses), *unlisted]

    async def _cut_off(
        self, cutoff: AccessCutoff, order: OrderRef, revoke_request: RevokeRequest, planes: Sequence[ControlPlane]
    ) -> list[AccessEntry]:
        """Runs one cutoff for one order. An error is returned as an access that is still pending."""
        named = f"{order.kind} {order.name}"
        try:
            ctx = self._context(order, revoke_request, planes)
            if cutoff.by_name and (await ctx.prefix.read_owner()).rival:
                return []
            progress: CutoffProgress = await FUNCTIONS[cutoff](ctx, revoke_request)
        except Conflict, StepExpired:
            return [AccessEntry(order=named, what=cutoff.purpose, message="This step will be retried.")]
        except (ClusterError, OpenBaoError, ChangedBack, ApplicationError) as error:
            _log.warning(
                "a step of a `c5c3-orders revoke` request failed: %s", error, extra={"order": order.workflow_id}
            )
            return [AccessEntry(order=named, what=cutoff.purpose, message=str(error))]
        return [access.model_copy(update={"order": named}) for access in progress.accesses]

    async def announce(self, order: OrderRef, revoke_request: RevokeRequest, planes: Sequence[ControlPlane]) -> None:
        """Creates an Event on the ControlPlane when the access of an order's orphaned children is revoked."""
        message = (
            f"Revoked the access of {order.workflow_id}, because its teardown cannot run. No data was deleted. Run"
            " `c5c3-orders doctor` for the next step."
        )
        await record_plane_event(self._context(order, revoke_request, planes), "RevokedOrphan", message)

    def _context(self, order: OrderRef, revoke_request: RevokeRequest, planes: Sequence[ControlPlane]) -> StepContext:
        runner = self._runner
        kind = runner.registry[order.kind]
        plane = _plane_for(kind, planes)
        inputs = StepInput(ref=order, order=ObservedOrder(plane_key=plane.key), plane=plane)
        guard = _CutoffGuard(self._management, revoke_request)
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


def _kinds_of(revoke_request: RevokeRequest, registry: Registry) -> list[OrderKind]:
    order = revoke_request.order_ref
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
    # A revoke request must run even if no ControlPlane is usable. Prefer one with a Keystone, which is recognized by
    # its AdminCredentialReady condition.
    return max(planes, key=lambda plane: find_condition(plane.status.conditions, ADMIN_CREDENTIAL_READY) is not None)


@dataclass(frozen=True)
class _ManagementOnlyContext(StepContext):
    """A step's context that uses only the management cluster, because the order's cluster may be unreachable."""

    async def projection(self, *, fill: Fill = lambda body: body, optional_kinds: Collection[Kind] = ()) -> Projection:
        return self.projection_over({}, fill=fill, optional_kinds=optional_kinds)


class _CutoffGuard(WriteGuard):
    """Permits writes while the revoke request's Lease has the same request. The usual guard checks an order instead.

    A pass has minutes, unlike a step. So the guard reads the Lease again and extends its deadline while a slow cutoff
    is working. A deadline that has passed is never extended, because the worker may have been suspended.
    """

    is_cutoff = True

    def __init__(self, management: ClusterReader, revoke_request: RevokeRequest) -> None:
        ref = OrderRef(kind=LEASE.kind, cluster="", namespace=revoke_request.plane_namespace, name=revoke_request.name)
        super().__init__(management, LEASE, ref, revoke_request.uid, deleting=False, started_at=time.monotonic())
        self._revoke_request = revoke_request

    async def _may_extend(self) -> bool:
        if self.seconds_left <= 0:
            return False
        activity.heartbeat()
        return True

    async def _verify(self) -> None:
        lease = await self._order_cluster.reads.after(self._started_at, LEASE, self._ref.namespace, self._ref.name)
        current = RevokeRequest.parse(lease) if lease else None
        if current is None or current.uid != self._revoke_request.uid or current.undo != self._revoke_request.undo:
            raise StepObsolete(f"the revocation request in Lease {self._ref.key} has changed")
        # Stop once the undo has begun to restore access, because the orders may already have new credentials.
        if current.phase in (RevokePhase.RESTORING, RevokePhase.RESTORED):
            raise StepObsolete(f"another attempt has already undone the revocation recorded in Lease {self._ref.key}")


# -- the activity ------------------------------------------------------------------------------------------------------
# Runs one pass of `revoke`: reads its Lease and the orders, acts on their children, and writes the report.

_TARGET_SECONDS = 3.0
_MANAGEMENT_SECONDS = 15.0
"""The time for reading the orders. Neither a slow cluster nor a tenant's many orders may delay the revoke request."""


class RevokeEnforcer:
    """Provides the activity that the revoke request's workflow repeats."""

    def __init__(self, clusters: Clusters, registry: Registry, pass_runner: RevokePassRunner) -> None:
        self._clusters = clusters
        self._registry = registry
        self._registered = ClusterNames(clusters, registry)
        self._passes = pass_runner

    @activity.defn(name=contract.ACTIVITY)
    async def enforce(self, lease: LeaseRef) -> NextPass:
        """Runs one pass, writes its report on the revoke request's Lease, and returns when the next pass is due."""
        with as_application_errors():
            management = self._clusters.management
            live = await management.get(LEASE, lease.namespace, lease.name)
            revoke_request = RevokeRequest.parse(live) if live else None
            if revoke_request is None:
                return NextPass()
            report = decide.starting_report(revoke_request, datetime.now(UTC))
            if decide.is_expired(report, datetime.now(UTC)) or await self._is_needless(revoke_request):
                # Delete only this version of the Lease, because the CLI may have just written a new request to it.
                await management.delete(
                    LEASE, lease.namespace, lease.name, revoke_request.uid, revoke_request.resource_version
                )
                return NextPass()
            if revoke_request.order and await self._has_to_wait(revoke_request):
                # The watcher starts another run within minutes.
                return NextPass()
            try:
                report = await self._run_current_phase(revoke_request, report)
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
            if report != revoke_request.report:
                await self._annotate(revoke_request, {REPORT: report.text})
                _log_progress(revoke_request, report)
            return NextPass(seconds=decide.seconds_until_next_pass(report, datetime.now(UTC)))

    async def _is_needless(self, revoke_request: RevokeRequest) -> bool:
        """True for the revoke request of a single order that must not begin, or whose children are gone."""
        if not revoke_request.order or revoke_request.undo:
            return False
        kinds = _kinds_of(revoke_request, self._registry)
        if not kinds or (revoke_request.report is None and await self._has_to_wait(revoke_request)):
            return True
        return not await orphans.is_needed(self._clusters, kinds[0], await self._with_other_names(revoke_request))

    async def _has_to_wait(self, revoke_request: RevokeRequest) -> bool:
        """True while a pause stops the request of a single order, or that of its whole namespace takes its place."""
        management = self._clusters.management
        planes = (await management.list(CONTROL_PLANE, revoke_request.plane_namespace, metadata_only=True))["items"]
        if not planes or any(is_paused(plane["metadata"].get("annotations")) for plane in planes):
            return True
        related = await orphans.related_revoke_requests(management, await self._with_other_names(revoke_request))
        return any(not other.order for other in related)

    async def _run_current_phase(self, revoke_request: RevokeRequest, report: RevokeReport) -> RevokeReport:
        """Does the work of the present phase, and returns the next report."""
        if report.phase is RevokePhase.RESTORED:
            return report
        planes = await self._read_planes(revoke_request)
        if not planes:
            return decide.report_without_plane(revoke_request, report, datetime.now(UTC))
        tenant = replace(await self._read_tenant(revoke_request, planes), read_at=datetime.now(UTC))
        if report.phase is RevokePhase.RESTORING:
            # Clear the list of disabled projects, because the next revoke request may reuse this Lease without
            # disabling them.
            if revoke_request.projects:
                await self._annotate(revoke_request, {PROJECTS: ""})
            return decide.report_after_restoring(revoke_request, report, tenant, datetime.now(UTC))
        intact = decide.complete_paused_orders(revoke_request, tenant)
        if revoke_request.report is None or intact != revoke_request.intact:
            # Write a report before the pass, which can take a long time. It shows that a worker has started, and makes
            # the watcher signal the orders.
            recorded = {
                INTACT: " ".join(sorted(intact)),
                UNREADY: " ".join(sorted(decide.preexisting_faults(revoke_request, tenant))),
            }
            await self._annotate(revoke_request, {**recorded, REPORT: report.text})
        named = await self._with_other_names(revoke_request)
        # The undo for a namespace must not restore the access of an order that is gone.
        is_undo_for_all = revoke_request.undo and not revoke_request.order
        related = await orphans.related_revoke_requests(self._clusters.management, named) if is_undo_for_all else []
        accesses = await self._passes.run(named, planes, [each for each in related if each.order and each.report])
        if revoke_request.undo:
            return decide.report_after_enabling(revoke_request, report, accesses, tenant, datetime.now(UTC))
        projects = decide.disabled_projects(revoke_request, accesses)
        if projects != revoke_request.projects:
            await self._annotate(revoke_request, {PROJECTS: " ".join(sorted(projects))})
        following = decide.report_after_revoking(report, accesses, tenant, datetime.now(UTC))
        if revoke_request.order_ref and following.phase is RevokePhase.TAKEN and report.phase is not RevokePhase.TAKEN:
            await self._passes.announce(revoke_request.order_ref, revoke_request, planes)
        return following

    async def _with_other_names(self, revoke_request: RevokeRequest) -> RevokeRequest:
        """Adds the target cluster's other names, because children keep the name that it had at their creation."""
        if not revoke_request.cluster:
            return revoke_request
        names = await self._registered.of_namespace(
            revoke_request.plane_namespace, revoke_request.namespace, revoke_request.cluster
        )
        return revoke_request.model_copy(update={"other_names": frozenset(names - {revoke_request.cluster})})

    async def _read_planes(self, revoke_request: RevokeRequest) -> list[ControlPlane]:
        management = self._clusters.management
        listed = await management.list(CONTROL_PLANE, revoke_request.plane_namespace)
        return [
            await plane_of_tenant(management, self._registry, raw, revoke_request.namespace, revoke_request.cluster)
            for raw in listed["items"]
        ]

    async def _read_tenant(self, revoke_request: RevokeRequest, planes: list[ControlPlane]) -> Tenant:
        """Reads the namespace's orders. A failure is part of the result, because a pass does not need them."""
        if revoke_request.order and not revoke_request.undo:
            # Any order of this name has arrived after the Lease, and so has never run a step.
            return Tenant()
        try:
            async with asyncio.timeout(_TARGET_SECONDS if revoke_request.cluster else _MANAGEMENT_SECONDS):
                return await self._read_orders(revoke_request, planes)
        except UnregisteredCluster:
            # No cluster is registered under this name, so there are no orders to report.
            return Tenant()
        except TimeoutError:
            cluster = f"cluster {revoke_request.cluster}" if revoke_request.cluster else "the management cluster"
            return Tenant(read_error=f"{cluster} did not respond in time")
        except (ClusterError, BadKubeconfig) as error:
            return Tenant(read_error=str(error))

    async def _read_orders(self, revoke_request: RevokeRequest, planes: list[ControlPlane]) -> Tenant:
        order_cluster = await self._clusters.get(revoke_request.cluster)
        by_key = {plane.key: plane for plane in planes}
        kinds = [
            kind for kind in _kinds_of(revoke_request, self._registry) if kind.plane and kind.resource != CONTROL_PLANE
        ]
        if revoke_request.cluster:
            kinds = [kind for kind in kinds if kind.on_targets]
        orders_by_kind = await run_concurrently(
            *(_orders_of(order_cluster, kind, revoke_request, by_key) for kind in kinds)
        )
        return Tenant(tuple(order for orders in orders_by_kind for order in orders))

    async def _annotate(self, revoke_request: RevokeRequest, annotations: dict[str, str]) -> None:
        body = {"metadata": {"uid": revoke_request.uid, "annotations": annotations}}
        await self._clusters.management.patch(LEASE, revoke_request.plane_namespace, revoke_request.name, body)


async def _orders_of(
    order_cluster: Cluster, kind: OrderKind, revoke_request: RevokeRequest, planes: dict[str, ControlPlane]
) -> list[TenantOrder]:
    """Returns the orders of one kind in the locked-out namespace that name one of these planes."""
    orders = []
    with suppress(NotServed, NamespaceGone):
        async for page in order_cluster.pages(kind.resource, revoke_request.namespace):
            for raw in page["items"]:
                plane = planes.get("/".join(plane_of(raw)))
                if plane is not None and (order := _tenant_order(kind, revoke_request, plane, raw)):
                    orders.append(order)
    return orders


def _tenant_order(
    kind: OrderKind, revoke_request: RevokeRequest, plane: ControlPlane, raw: Object
) -> TenantOrder | None:
    """Returns the parts of an order that a revoke request uses. None if it is deleted, or is never provisioned."""
    meta = Meta.model_validate(raw["metadata"])
    ref = OrderRef(kind=kind.name, cluster=revoke_request.cluster, namespace=revoke_request.namespace, name=meta.name)
    if meta.deletion_timestamp or gates.check_order_name(ref) or not revoke_request.includes(ref):
        return None
    paused = {PAUSED: "true"} if is_paused(meta.annotations) else {}
    lean = Meta(**meta.model_dump(include={"name", "uid", "generation", "creation_timestamp"}), annotations=paused)
    conditions = parse_conditions(used_status(kind, raw.get("status") or {}))
    return TenantOrder(kind, ref, plane, lean, raw["spec"], conditions, had_role=bool(granted_assignments([raw])))


def _log_progress(revoke_request: RevokeRequest, report: RevokeReport) -> None:
    subject = f"revocation of {revoke_request.subject} from the ControlPlanes in {revoke_request.plane_namespace}"
    if report.trouble:
        _log.warning("%s: %s", subject, report.trouble, extra={"cluster": revoke_request.cluster})
    elif revoke_request.report is None or report.phase is not revoke_request.phase:
        _log.info("%s: %s", subject, report.phase, extra={"cluster": revoke_request.cluster})
