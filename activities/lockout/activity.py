"""Runs one pass of a lockout: reads its Lease and the orders, acts on their children, and writes the report."""

from __future__ import annotations

import asyncio
import logging
import traceback
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from temporalio import activity

from activities.clients.errors import ClusterError, NamespaceGone, NotServed, StepError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.lockout.passes import LockoutPassRunner
from activities.orders.cluster_names import ClusterNames
from activities.orders.planes import plane_of_tenant
from activities.orders.status import used_status
from activities.projection.errors import StepObsolete
from activities.step.errors import as_application_errors
from workflows.api.controlplane import PAUSED, ControlPlane, is_paused
from workflows.api.kinds import CONTROL_PLANE, LEASE
from workflows.api.lockout import (
    INTACT,
    PROJECTS,
    REPORT,
    UNREADY,
    Lockout,
    LockoutPhase,
    LockoutReport,
    truncate_report_message,
)
from workflows.api.meta import Meta, parse_conditions
from workflows.declaration.kind import OrderKind, Registry
from workflows.keystone.membership import granted_assignments
from workflows.lockout import contract, decide
from workflows.lockout.contract import LeaseRef, NextPass
from workflows.lockout.decide import Tenant, TenantOrder
from workflows.reconcile import gates
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.order import OrderRef, plane_of

_log = logging.getLogger(__name__)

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
            lockout = Lockout.from_lease(live) if live else None
            if lockout is None:
                return NextPass()
            report = decide.starting_report(lockout, datetime.now(UTC))
            if decide.is_expired(report, datetime.now(UTC)):
                # Delete only this version of the Lease, because the CLI may have just written a new request to it.
                await management.delete(LEASE, lease.namespace, lease.name, lockout.uid, lockout.resource_version)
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
        accesses = await self._passes.run(await self._with_other_names(lockout), planes)
        if lockout.undo:
            return decide.report_after_enabling(lockout, report, accesses, tenant, datetime.now(UTC))
        projects = decide.disabled_projects(lockout, accesses)
        if projects != lockout.projects:
            await self._annotate(lockout, {PROJECTS: " ".join(sorted(projects))})
        return decide.report_after_revoking(report, accesses, tenant, datetime.now(UTC))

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
        kinds = [kind for kind in self._registry if kind.plane and kind.resource != CONTROL_PLANE]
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
    if meta.deletion_timestamp or gates.check_order_name(ref):
        return None
    paused = {PAUSED: "true"} if is_paused(meta.annotations) else {}
    lean = Meta(**meta.model_dump(include={"name", "uid", "generation", "creation_timestamp"}), annotations=paused)
    conditions = parse_conditions(used_status(kind, raw.get("status") or {}))
    return TenantOrder(kind, ref, plane, lean, raw["spec"], conditions, had_role=bool(granted_assignments([raw])))


def _log_progress(lockout: Lockout, report: LockoutReport) -> None:
    subject = f"lockout of namespace {lockout.namespace} from the ControlPlanes in {lockout.plane_namespace}"
    if report.trouble:
        _log.warning("%s: %s", subject, report.trouble, extra={"cluster": lockout.cluster})
    elif lockout.report is None or report.phase is not lockout.phase:
        _log.info("%s: %s", subject, report.phase, extra={"cluster": lockout.cluster})
