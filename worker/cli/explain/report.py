"""Gathers the report of `explain`: an order's conditions, children and run.

A part that cannot be read is reported in `unread`, and the other parts are still shown. The run only adds detail, so
Temporal never decides the exit code.
"""

import asyncio
from contextlib import nullcontext
from datetime import UTC, datetime

from pydantic import Field

from activities.api.children.removal import ChildLocation
from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.kubernetes.meta import Condition, Model
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef, plane_of
from activities.api.orders.rotation import CredentialDates, credential_of
from activities.api.planes.controlplane import ControlPlane, parse_plane_without_entries
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from worker.cli import consumers
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.orders import Order, validated_body
from worker.cli.cluster.rotations import expiry_of_order
from worker.cli.explain import runs
from worker.cli.explain.children import (
    ExplainedChild,
    MissingSections,
    SearchScope,
    child_kinds_in,
    management_scope,
    search,
)
from worker.cli.explain.remedies import remedy
from worker.cli.explain.runs import ExplainedRun


class ExplainedCondition(Model):
    """A condition, with a remedy in `help` if it is not True. It is `stale` if the spec has changed since."""

    type: str
    status: str
    reason: str
    message: str
    since: datetime | None = None
    stale: bool = False
    meaning: str = ""
    help: str = ""
    who: str = Field("", exclude=True)
    message_has_remedy: bool = Field(False, exclude=True)


ORDER_PART = "the order"
_PLANE_PART = "the ControlPlane"
_NAMED_SECONDS = 10.0
_UNNAMED_SECONDS = 2.0
"""The time for reading the run, if the user has or has not named Temporal's address."""


class ExplainReport(Model):
    """The result of `explain`. `order` is None if it does not exist; a run or children may remain.

    skipped      the checks that were not possible, which is no fault
    suggestions  the workflow ids of similar orders, if this one does not exist
    failed       the parts that could not be read for another reason than the user's rights
    errors       why those parts could not be read
    problems     the lines of `unread` that are printed
    partial      the user may not read some children
    unserved     the order exists, and Temporal has no open run for it
    """

    workflow_id: str
    order: Order | None = None
    conditions: tuple[ExplainedCondition, ...] = ()
    credential: CredentialDates | None = None
    stale_workloads: tuple[consumers.StaleWorkload, ...] = ()
    skipped: tuple[str, ...] = ()
    children: tuple[ExplainedChild, ...] = ()
    run: ExplainedRun | None = None
    unread: tuple[str, ...] = ()
    suggestions: tuple[str, ...] = ()
    failed: tuple[str, ...] = Field((), exclude=True)
    errors: tuple[str, ...] = Field((), exclude=True)
    problems: tuple[str, ...] = Field((), exclude=True)
    partial: bool = Field(False, exclude=True)
    unserved: bool = Field(False, exclude=True)


async def build_report(clients: CliClients, ref: OrderRef) -> ExplainReport:
    """Returns the report. Raises if an order of the management cluster cannot be read; other errors are in `unread`."""
    clusters = await clients.clusters()
    kind = clients.registry[ref.kind]
    missing_sections = MissingSections()
    order_cluster, raw, order = await _read_order(clients, ref, missing_sections)
    its_children, (run, has_no_open_run), (workloads, skipped) = await asyncio.gather(
        _find_children(kind, clusters, order_cluster, ref, raw, missing_sections),
        _find_latest_run(clients, ref, order, missing_sections),
        _find_stale_workloads(clients, order),
    )
    is_tenant = _PLANE_PART in missing_sections.hidden
    if run is None and is_tenant:
        # Do not claim that the workflow is missing. The kubeconfig may point to a target cluster, whose orders have
        # different workflow IDs.
        has_no_open_run = False
    is_absent = raw is None and ORDER_PART not in missing_sections.failed and not (run and run.has_deleted_order)
    return ExplainReport(
        workflow_id=ref.workflow_id,
        order=order,
        conditions=_conditions(ref, raw, is_tenant=is_tenant) if raw else (),
        credential=delivered_credential(order, kind) if order else None,
        stale_workloads=tuple(workloads),
        skipped=skipped,
        children=tuple(its_children),
        run=run,
        unread=missing_sections.lines,
        suggestions=await orders.similar_orders(clients, ref) if is_absent else (),
        failed=tuple(missing_sections.failed),
        errors=missing_sections.errors,
        problems=missing_sections.problems,
        partial=bool(missing_sections.hidden),
        unserved=has_no_open_run and order is not None and order.needs_run,
    )


async def _read_order(
    clients: CliClients, ref: OrderRef, missing_sections: MissingSections
) -> tuple[Cluster, Object | None, Order | None]:
    """Returns the order's cluster, its object and its summary."""
    resource = clients.kinds[ref.kind]
    # Continue if a target cluster is unreachable, because the report can still show the workflow and the children on
    # the management cluster.
    with missing_sections.reading(ORDER_PART, own_login=False) if ref.cluster else nullcontext():
        order_cluster = await orders.home(clients, ref)
        raw = await order_cluster.get(resource, ref.namespace, ref.name)
        if raw is None:
            return order_cluster, None, None
        raw = validated_body(resource, raw)
        return order_cluster, raw, orders.order_of(resource, ref.cluster or MANAGEMENT, raw)
    return (await clients.clusters()).management, None, None


def delivered_credential(order: Order, kind: OrderKind) -> CredentialDates | None:
    """Returns the dates in the order's status that still apply, and the expiry of the delivered credential."""
    dates = credential_of(order.status)
    if dates is None:
        return None
    if not order.ready:
        # Hide the next rotation, because the status keeps that date even while the order does not rotate, such as when
        # it is frozen.
        dates = dates.model_copy(update={"next_rotation": None})
    if expiry := expiry_of_order(order, kind):
        dates = dates.model_copy(update={"expires": expiry.at, "expiring": expiry.needs_warning(datetime.now(UTC))})
    return dates


async def _find_stale_workloads(
    clients: CliClients, order: Order | None
) -> tuple[list[consumers.StaleWorkload], tuple[str, ...]]:
    """Returns the workloads that use a replaced credential of the order, or why they could not be checked."""
    if order is None or not consumers.has_credential(order):
        return [], ()
    if order.ref.cluster:
        return [], (consumers.skipped_on([order.cluster]),)
    try:
        return await consumers.find(clients, [order]), ()
    except ClusterError as error:
        return [], (consumers.skipped_namespaces_message([order.namespace], error),)


def _conditions(ref: OrderRef, raw: Object, *, is_tenant: bool) -> tuple[ExplainedCondition, ...]:
    return tuple(_explained_condition(each, ref, raw, is_tenant=is_tenant) for each in orders.conditions_of(raw))


def _explained_condition(condition: Condition, ref: OrderRef, raw: Object, *, is_tenant: bool) -> ExplainedCondition:
    generation = raw["metadata"].get("generation") or 0
    without_remedy = ExplainedCondition(
        type=condition.type,
        status=condition.status,
        reason=condition.reason,
        message=condition.message,
        since=condition.last_transition_time,
        stale=condition.observed_generation not in (None, generation),
    )
    row = remedy(ref.kind, condition.type, condition.reason, condition.message)
    if condition.status == "True" or row is None:
        return without_remedy
    return without_remedy.model_copy(
        update={
            "meaning": row.meaning,
            "help": row.for_order(ref, orders.plane_key(raw), condition.message, is_tenant=is_tenant),
            "who": row.who,
            "message_has_remedy": row.in_message,
        }
    )


async def _find_children(
    kind: OrderKind,
    clusters: Clusters,
    order_cluster: Cluster,
    ref: OrderRef,
    raw: Object | None,
    missing_sections: MissingSections,
) -> list[ExplainedChild]:
    if raw is None:
        # The order does not exist, so its ControlPlane is unknown. Search all namespaces for its children.
        scopes = [management_scope(kind, clusters.management, None)]
    else:
        scopes = await _plane_search_scopes(kind, clusters, raw, missing_sections)
    scopes.append(
        SearchScope(order_cluster, ref.namespace, child_kinds_in([kind], ChildLocation.ORDER), labelled=False)
    )
    return await search(kind, scopes, ref, raw["metadata"]["uid"] if raw else "", missing_sections)


async def _plane_search_scopes(
    kind: OrderKind, clusters: Clusters, raw: Object, missing_sections: MissingSections
) -> list[SearchScope]:
    """Returns where the order's children may be beside its plane, and beside that plane's Keystone."""
    management = clusters.management
    namespace, name = plane_of(raw)
    scopes = [management_scope(kind, management, namespace)]
    plane = await _read_plane(management, namespace, name, missing_sections)
    if plane is None:
        return scopes
    if plane.keystone_namespace != namespace:
        scopes.append(management_scope(kind, management, plane.keystone_namespace))
    beside_keystone = child_kinds_in([kind], ChildLocation.KEYSTONE)
    if beside_keystone and plane.keystone_cluster:
        with missing_sections.reading("Keystone's cluster"):
            cluster = await clusters.get(plane.keystone_cluster)
            scopes.append(SearchScope(cluster, plane.keystone_namespace, beside_keystone))
    return scopes


async def _read_plane(
    management: Cluster, namespace: str, name: str, missing_sections: MissingSections
) -> ControlPlane | None:
    with missing_sections.reading(_PLANE_PART):
        if raw := await management.get(CONTROL_PLANE, namespace, name):
            return parse_plane_without_entries(raw)
    return None


async def _find_latest_run(
    clients: CliClients, ref: OrderRef, order: Order | None, missing_sections: MissingSections
) -> tuple[ExplainedRun | None, bool]:
    """Returns the order's newest run or None, and whether it is certain that the order has no open run.

    It is not certain if Temporal does not answer, or may belong to another installation.
    """
    is_named = clients.names_temporal
    address = clients.settings.temporal_address
    try:
        async with asyncio.timeout(_NAMED_SECONDS if is_named else _UNNAMED_SECONDS):
            run = await runs.run_of(await clients.temporal(), ref.workflow_id)
    except Exception as error:
        if is_named:
            why = (
                f"Temporal at {address} did not respond in time"
                if isinstance(error, TimeoutError)
                else describe_error(error)
            )
            missing_sections.notes.append(f"workflow steps are not shown: {why}")
        return None, False
    if run is None:
        return None, is_named
    # Compare UIDs, because another installation may have an order with the same name and workflow ID.
    is_proven = order is not None and order.uid in run.order_uids
    if not is_proven and not is_named:
        # Ignore the workflow, because a Temporal at the default address may belong to another installation.
        return None, False
    serves_another = not is_proven and order is not None and bool(run.order_uids)
    if serves_another and run.status == "Running":
        missing_sections.notes.append(
            f"workflow steps are not shown: the workflow in Temporal at {address} belongs to a different order"
            " with the same name"
        )
        return None, False
    return run.model_copy(update={"link": clients.link(ref.workflow_id, run.run_id)}), run.status != "Running"
