"""Gathers the report of `explain`: an order's conditions, children and run."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from pydantic import Field

from activities.api.child import Child
from activities.api.controlplane import ControlPlane, parse_plane_without_entries
from activities.api.decision import parse_child
from activities.api.declaration import OrderKind
from activities.api.kinds import (
    CONTROL_PLANE,
    EXTERNAL_SECRET,
    KORC_GROUP,
    KORC_PROJECT,
    LEASE,
    SECRET,
    VAULT_DYNAMIC_SECRET,
    Kind,
)
from activities.api.meta import Condition, Meta, Model, find_condition
from activities.api.naming import LABEL_LIMIT
from activities.api.order import OrderRef, holder_identity, plane_of
from activities.api.ownership import OwnershipMarks
from activities.api.removal import ChildLocation
from activities.api.times import rfc3339
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from activities.delivery.secret import delivered_name
from activities.keystone import findings, korc, projects
from worker.cli import consumers
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, describe_error, is_forbidden
from worker.cli.cluster.orders import Order, validated_body
from worker.cli.cluster.rotations import CredentialDates, credential_of, expiry_of_order
from worker.cli.explain import runs
from worker.cli.explain.remedies import remedy
from worker.cli.explain.runs import ExplainedRun
from worker.cli.output import errors
from worker.cli.output.show import Advice

# -- missing sections --------------------------------------------------------------------------------------------------
# Collects the parts of a report that could not be read, so that the other parts are still shown.


class MissingSections:
    """The parts that are missing from a report.

    failed  the first error of each part
    hidden  the parts that the user has no access to, or that the user's cluster does not have
    notes   why a part that only adds detail is missing
    """

    def __init__(self) -> None:
        self.failed: dict[str, str] = {}
        self.hidden: set[str] = set()
        self.notes: list[str] = []

    @contextmanager
    def reading(self, part: str, *, own_login: bool = True) -> Iterator[None]:
        """Records an error of the block under the name `part`, instead of raising it.

        own_login  the block uses the user's own login, so a 403 or a missing CRD only hides the part. With the
                   login of a target cluster's registration, they are failures
        """
        try:
            yield
        except Exception as error:
            if own_login and (is_forbidden(error) or isinstance(error, NotServed)):
                self.hidden.add(part)
            else:
                self.failed.setdefault(part, describe_error(error))

    @property
    def problems(self) -> tuple[str, ...]:
        """Returns the lines to print on stderr. Hidden parts are left out, because every tenant has some."""
        return (*(f"error: {line}" for line in self.errors), *self.notes)

    @property
    def errors(self) -> tuple[str, ...]:
        return tuple(f"{part} could not be read: {error}" for part, error in self.failed.items())

    @property
    def lines(self) -> tuple[str, ...]:
        """Returns the lines for the field `unread` of JSON and YAML, which also name the hidden parts."""
        hidden = [f"not shown, because you have no access: {', '.join(sorted(self.hidden))}"] if self.hidden else []
        return (*self.errors, *self.notes, *hidden)


# -- children ----------------------------------------------------------------------------------------------------------
# Finds an order's children by label and ownership, with their controllers' messages.
#
# Only the metadata of Secrets is requested, and only the holder of a claim is shown.


class ExplainedChild(Model):
    """One child. `state` is there, ready, waiting, failed or deleting; `message` is its controller's."""

    kind: str
    cluster: str
    namespace: str
    name: str
    state: str
    message: str = Field("", serialization_alias="words")
    id: str = ""
    created: datetime | None = None


@dataclass(frozen=True)
class SearchScope:
    """Where to look for children: these kinds in a namespace (None for all), by the order's labels if `labelled`."""

    cluster: Cluster
    namespace: str | None
    kinds: tuple[Kind, ...]
    labelled: bool = True


def child_kinds_in(kinds: Iterable[OrderKind], *places: ChildLocation) -> tuple[Kind, ...]:
    """Returns the Kubernetes kinds of the children that orders of these `kinds` have in these `places`."""
    declared = (declaration for kind in kinds for declaration in kind.children)
    return tuple(dict.fromkeys(declaration.resource for declaration in declared if declaration.location in places))


async def search(
    order: OrderKind, scopes: Sequence[SearchScope], ref: OrderRef, uid: str, missing_sections: MissingSections
) -> list[ExplainedChild]:
    """Returns the order's children in these places. Failed reads are added to `missing_sections`."""
    marks = order.marks(ref, uid)
    queries = [(scope, kind) for scope in scopes for kind in scope.kinds]
    answers = await asyncio.gather(*(_list_in_scope(scope, kind, marks, missing_sections) for scope, kind in queries))
    children: dict[tuple[str, str, str, str], ExplainedChild] = {}
    for (scope, kind), items in zip(queries, answers, strict=True):
        for item in items:
            # A target cluster can return a malformed object, which must not hide the other children.
            with missing_sections.reading(f"a {kind.kind} in {scope.namespace or 'another namespace'}"):
                meta = Meta.model_validate(item["metadata"])
                if marks.owns(meta) or _is_fetched_secret(order, kind, meta, ref):
                    child = explained_child(kind, scope.cluster.name or MANAGEMENT, item)
                    children[child.kind, child.cluster, child.namespace, child.name] = child
    return sorted(children.values(), key=lambda child: (child.cluster, child.kind, child.name))


def _is_fetched_secret(order: OrderKind, kind: Kind, meta: Meta, ref: OrderRef) -> bool:
    """True for the Secret that External Secrets delivers. Older releases left it without labels."""
    beside = meta.namespace == ref.namespace and meta.name == delivered_name(ref)
    return kind is SECRET and EXTERNAL_SECRET in child_kinds_in([order], ChildLocation.ORDER) and beside


async def _list_in_scope(
    scope: SearchScope, kind: Kind, marks: OwnershipMarks, missing_sections: MissingSections
) -> list[Object]:
    if scope.labelled and any(len(value) > LABEL_LIMIT for value in marks.labels.values()):
        # No object can have a label this long, and the API server would reject it in a selector.
        return []
    labels = marks.labels if scope.labelled else None
    where = f"namespace {scope.namespace}" if scope.namespace else "other namespaces"
    with missing_sections.reading(f"children in {where}", own_login=not scope.cluster.name), suppress(NotServed):
        listed = await scope.cluster.list(kind, scope.namespace, labels=labels, metadata_only=kind is SECRET)
        return list(listed["items"])
    return []


def management_scope(order: OrderKind, management: Cluster, namespace: str | None) -> SearchScope:
    """Returns the place of any labelled child or claim in this namespace. None searches all namespaces."""
    return SearchScope(management, namespace, (*child_kinds_in([order], *ChildLocation), LEASE))


def explained_child(kind: Kind, cluster: str, raw: Object) -> ExplainedChild:
    """Derives a child's state from its object."""
    child = parse_child(kind, raw)
    meta = child.metadata
    state, message = _state_and_message(kind, child, raw)
    if child.deleting:
        state = "deleting"
        holders = f"finalizers: {', '.join(meta.finalizers) or 'none'}"
        message = f"{holders}; {message}" if message else holders
    return ExplainedChild(
        kind=kind.kind,
        cluster=cluster,
        namespace=meta.namespace,
        name=meta.name,
        state=state,
        message=message,
        id=child.status.id,
        created=meta.creation_timestamp,
    )


def _state_and_message(kind: Kind, child: Child, raw: Object) -> tuple[str, str]:
    if kind is LEASE:
        return "there", f"held by {holder_identity(raw) or 'nobody'}"
    if kind.group == KORC_GROUP:
        if (error := korc.terminal_error(child)) is not None:
            return "failed", error
        if (finding := findings.finding_of(child)) is not None:
            return "failed", f"{finding.reason} since {rfc3339(finding.since)}"
        return (
            ("ready", _retention_remark(child))
            if korc.is_up_to_date(child)
            else ("waiting", korc.latest_message(child))
        )
    ready = find_condition(child.status.conditions, "Ready")
    if ready is None:
        if not kind.group or kind == VAULT_DYNAMIC_SECRET:
            # Core kinds and VaultDynamicSecrets have no status, so only report that the object exists.
            return "there", ""
        return "waiting", "its controller has not reported a status yet"
    if ready.status == "True":
        return "ready", ""
    return "waiting", ready.message or ready.reason


def _retention_remark(child: Child) -> str:
    """Returns a remark on a project that outlives its order, and an empty string for any other child."""
    if projects.IMPORTS in child.metadata.labels:
        return "existing project: never changed or deleted by the operator"
    if child.kind == KORC_PROJECT and projects.is_retained(child):
        return "retained: the project is kept when the order is deleted"
    return ""


# -- report ------------------------------------------------------------------------------------------------------------
# Gathers the report of `explain`: an order's conditions, children and run.
#
# A part that cannot be read is reported in `unread`, and the other parts are still shown. The run only adds
# detail, so Temporal never decides the exit code.


class ExplainedCondition(Model):
    """A condition, with a remedy in `help` if it is not True. It is `stale` if the spec has changed since."""

    type: str
    status: str
    reason: str
    message: str
    since: datetime | None = None
    stale: bool = False
    meaning: str = ""
    help: Advice = ""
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
    if _PLANE_PART in missing_sections.hidden:
        errors.limit_to_tenant_commands(ref.namespace)
    if run is None and _PLANE_PART in missing_sections.hidden:
        # Do not claim that the workflow is missing. The kubeconfig may point to a target cluster, whose orders have
        # different workflow IDs.
        has_no_open_run = False
    is_absent = raw is None and ORDER_PART not in missing_sections.failed
    return ExplainReport(
        workflow_id=ref.workflow_id,
        order=order,
        conditions=_conditions(ref, raw) if raw else (),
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


def _conditions(ref: OrderRef, raw: Object) -> tuple[ExplainedCondition, ...]:
    return tuple(_explained_condition(condition, ref, raw) for condition in orders.conditions_of(raw))


def _explained_condition(condition: Condition, ref: OrderRef, raw: Object) -> ExplainedCondition:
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
            "help": row.for_order(ref, orders.plane_key(raw)),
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
