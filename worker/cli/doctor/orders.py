"""Checks the orders."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from os_service_types import ServiceTypes

from activities.api.children.model import Child
from activities.api.children.removal import ChildLocation
from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KEYSTONE_CATALOG_ENTRY,
    KEYSTONE_SERVICE,
    KORC_GROUP,
    KORC_SERVICE,
    LEASE,
    Kind,
)
from activities.api.orders.conditions import PAUSED, READY
from activities.api.orders.declaration import DeclaredKinds, OrderKind
from activities.api.orders.gates import ACCESS_REVOKED
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import RESYNC_REQUESTED
from activities.api.planes.controlplane import PLANE_TYPES, is_paused, parse_plane
from activities.api.revoke.request import LABELS, RevokePhase, RevokeRequest
from activities.api.specs.keystoneservice import KeystoneServiceSpec
from activities.api.specs.rabbitmqvhost import CONNECTED_USERS
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from activities.keystone import korc
from activities.keystone.catalog import services as catalog
from activities.keystone.messages import catalog_removal_instruction
from worker.cli import consumers
from worker.cli.cluster.clients import CliClients, is_forbidden
from worker.cli.cluster.orders import Order, OrderList, age, conditions_of
from worker.cli.cluster.reads import in_batches
from worker.cli.cluster.rotations import describe_expiry, expiry_of_order, waits_for_rotation
from worker.cli.doctor.check import Check, fail, ok, report_error, skip, warn
from worker.cli.explain.children import child_kinds_in
from worker.cli.explain.remedies import remedy
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli, kubectl, with_cluster_options

# -- waits -------------------------------------------------------------------------------------------------------------
# Warns about orders that are frozen, paused or failing, or that wait for Keystone or for a requested rotation.
#
# Their tenants may not notice, because the delivered credentials work until they expire.

AREA = "orders"
_LONG_WAIT = timedelta(minutes=5)


def check_waits(orders: Sequence[Order], registry: DeclaredKinds) -> list[Check]:
    """Returns one warning for each cause and not for each order, because an outage concerns many orders."""
    served_orders = [order for order in orders if order.kind in registry.resources]
    unanswered = [order for order in served_orders if _waits_for_keystone(order, registry[order.kind])]
    unrotated = [order for order in served_orders if waits_for_rotation(order, registry[order.kind])]
    warnings = []
    if unanswered:
        warnings.append(_warning("Keystone is not responding to K-ORC's requests for", unanswered))
    if unrotated:
        warnings.append(_warning("a requested rotation has not replaced the credential of", unrotated))
    if frozen := [order for order in served_orders if is_frozen(order)]:
        summary = (
            "some orders are frozen, because their ControlPlane does not allow them."
            " Nothing is created, rotated or repaired for:"
        )
        warnings.append(_warning(summary, frozen))
    if paused := [order.ref.workflow_id for order in served_orders if _has_own_pause(order)]:
        text = f"these orders are paused, so nothing is rotated or repaired: {join_truncated(paused)}"
        warnings.append(warn(AREA, text, f"{cli()} unpause {paused[0]}"))
    named = {order.ref for order in (*unanswered, *frozen)}
    if failing := [order for order in served_orders if order.ref not in named and _needs_platform_team(order)]:
        summary = "these orders are failing, or have been waiting for the platform team for over five minutes:"
        warnings.append(_warning(summary, failing, f". The first one reports {failing[0].cause}"))
    return warnings


def _warning(summary: str, orders: Sequence[Order], detail: str = "") -> Check:
    names = [order.ref.workflow_id for order in orders]
    return warn(AREA, f"{summary} {join_truncated(names)}{detail}", f"{cli()} explain {names[0]}")


def _has_own_pause(order: Order) -> bool:
    """A paused plane and a paused deletion each have a check of their own."""
    return is_paused(order.annotations) and order.kind != CONTROL_PLANE.kind and not order.deleting


def is_frozen(order: Order) -> bool:
    """True if the plane does not consent to the order. A namespace that is revoked has a check of its own."""
    if order.deleting:
        # Do not report an order that is being deleted, because being frozen does not block its deletion.
        return False
    entries = (remedy(order.kind, condition.type, condition.reason) for condition in conditions_of(order.raw))
    return any(entry is not None and entry.frozen for entry in entries)


def _needs_platform_team(order: Order) -> bool:
    """True if a step has failed, or if a wait that only the platform team can end has lasted."""
    if order.deleting or order.kind == CONTROL_PLANE.kind or ACCESS_REVOKED in order.reasons:
        # Other checks report deletions, ControlPlanes and revoked access.
        return False
    for condition in conditions_of(order.raw):
        if condition.type == READY or condition.reason != order.reason:
            # Look only at the condition with the order's main reason, because later conditions just wait for that one.
            continue
        if condition.reason.endswith("Error"):
            return True
        entry = remedy(order.kind, condition.type, condition.reason)
        if entry is not None and entry.who == "platform" and condition.last_transition_time is not None:
            return datetime.now(UTC) - condition.last_transition_time > _LONG_WAIT
    return False


def _waits_for_keystone(order: Order, kind: OrderKind) -> bool:
    """True if a condition quotes an error of K-ORC which shows that Keystone does not answer."""
    if not any(declaration.resource.group == KORC_GROUP for declaration in kind.children):
        return False
    conditions = conditions_of(order.raw)
    if any(condition.reason.endswith("Error") for condition in conditions):
        # A failed step quotes an error from the API server or OpenBao, which says nothing about Keystone.
        return False
    # Ignore messages from External Secrets, because its network errors look like K-ORC's.
    messages = [condition.message for condition in conditions if "External Secrets" not in condition.message]
    return any(map(korc.reports_outage, messages))


# -- deletions ---------------------------------------------------------------------------------------------------------
# Checks for deletions that do not finish, and for orders in a namespace that was force-deleted.

_BLOCKED = "ReferencedBy"
"""The prefix of the reasons of a deletion that other orders block."""

Places = dict[tuple[str, str], list[Order]]
"""Orders by namespace and cluster."""


def check_stuck_deletions(orders: Sequence[Order], seconds: float) -> list[Check]:
    """Reports orders whose deletion the product's finalizer has blocked for more than `seconds`."""
    since = datetime.now(UTC) - timedelta(seconds=seconds)
    checks = []
    for order in orders:
        if order.finalized and order.deleting is not None and order.deleting < since:
            subject = f"{order.kind} {order.ref.key} on {order.cluster}"
            text = f"{subject} has been terminating for {age(order.deleting)}: {order.message}"
            # Only warn if the tenant blocks the deletion, by pausing the order or by keeping orders that refer to it.
            is_tenants = order.reason == PAUSED or any(reason.startswith(_BLOCKED) for reason in order.reasons)
            result = warn if is_tenants else fail
            checks.append(result(AREA, text, f"{cli()} explain {order.kind} {order.place}"))
    return checks or [ok(AREA, f"no deletion has been pending for longer than {seconds:g} s")]


async def without_namespace(clusters: Clusters, registry: DeclaredKinds, orders: Sequence[Order]) -> Places:
    """Returns the orders whose namespace no longer exists."""
    places: Places = {}
    for order in orders:
        places.setdefault((order.namespace, order.ref.cluster), []).append(order)

    async def is_force_deleted(namespace: str, name: str) -> bool:
        order = places[namespace, name][0]
        try:
            cluster = await clusters.get(name)
            return await namespaces.has_outlived_namespace(
                cluster, registry.resources[order.kind], namespace, order.name
            )
        except Exception:
            # Ignore the error, because the checks for that cluster report it.
            return False

    answers = await in_batches(is_force_deleted(*key) for key in places)
    return {key: places[key] for key, is_gone in zip(places, answers, strict=True) if is_gone}


def force_deleted_orders(places: Places) -> list[Check]:
    """Reports each of the namespaces that `without_namespace` has found."""
    checks = []
    for (namespace, cluster), orders in places.items():
        text = (
            f"namespace {qualified_namespace(namespace, cluster)} was force-deleted, and these orders remain in it:"
            f" {join_truncated([f'{order.kind} {order.name}' for order in orders])}. They disappear after the"
            " namespace is recreated and they are resynced"
        )
        if not all(order.deleting for order in orders):
            text += ". Some were never deleted, so their credentials are still valid"
        where = f" on cluster {cluster}" if cluster else ""
        program = "kubectl" if cluster else kubectl()
        remedy = (
            f"to finish deleting the namespace with all its orders, run{where}: {program} create namespace {namespace}"
            f' && {program} -n {namespace} annotate c5c3 --all --overwrite {RESYNC_REQUESTED}="$(date +%s)" &&'
            f" {program} delete namespace {namespace}"
        )
        checks.append(fail(AREA, text, remedy))
    return checks


def with_stranded_marked(order_list: OrderList, places: Places) -> OrderList:
    """Ignores the finalizer of the orders in `places`, so that no check reports them as stuck or without a run."""
    orders = tuple(
        order.model_copy(update={"finalized": False}) if (order.namespace, order.ref.cluster) in places else order
        for order in order_list.orders
    )
    return order_list.model_copy(update={"orders": orders})


# -- edited orders -----------------------------------------------------------------------------------------------------
# Checks what the children of orders show, where an edited spec or status on a target cluster would hide it.


async def check_edits(management: Cluster, registry: DeclaredKinds, orders: Sequence[Order]) -> list[Check]:
    detached = await detached_orders(management, registry, {order.ref: order for order in orders})
    return [*detached, *await _reserved_types(management, registry)]


async def detached_orders(
    management: Cluster, registry: DeclaredKinds, orders: Mapping[OrderRef, Order]
) -> list[Check]:
    """Reports each order on a target cluster that names none of the ControlPlanes beside its children.

    orders  by the reference in their children's labels
    """
    on_targets = {order.kind for order in orders.values() if order.ref.cluster}
    if not on_targets:
        return []
    planes = (await management.list(CONTROL_PLANE, metadata_only=True))["items"]
    homes = {"{namespace}/{name}".format_map(plane["metadata"]): plane["metadata"]["namespace"] for plane in planes}
    lists = await in_batches(
        _labelled_children(management, registry[kind], resource, metadata_only=True)
        for kind in sorted(on_targets)
        for resource in child_kinds_in([registry[kind]], ChildLocation.PLANE)
    )
    findings = {}
    for ref, child in (labelled for listed in lists for labelled in listed):
        order = orders.get(ref)
        home = child["metadata"]["namespace"]
        # Trust labels only in a ControlPlane's namespace, because tenants can forge them elsewhere.
        if order and ref.cluster and home in homes.values() and homes.get(order.control_plane) != home:
            findings[order.ref] = _report_detached(order, home)
    return list(findings.values())


def _report_detached(order: Order, home: str) -> Check:
    text = (
        f"{order.ref.workflow_id} has left child objects in namespace {home}, because its spec.controlPlaneRef names no"
        " ControlPlane there. Its credentials may still be valid"
    )
    revoke = f"{cli()} revoke {qualified_namespace(order.namespace, order.cluster)}"
    remedy = f"restore the field or the ControlPlane. To revoke all credentials of the namespace instead: {revoke}"
    return fail(AREA, text, remedy)


async def _reserved_types(management: Cluster, registry: DeclaredKinds) -> list[Check]:
    """Warns about each catalog entry whose Service has a reserved type, whichever type the order declares now."""
    if KEYSTONE_CATALOG_ENTRY.kind not in registry.resources:
        return []
    types = ServiceTypes()
    warnings = []
    for ref, service in await _labelled_children(management, registry[KEYSTONE_CATALOG_ENTRY.kind], KORC_SERVICE):
        type_ = (service["spec"].get("resource") or {}).get("type")
        if type_ and types.get_all_types(type_)[0] in PLANE_TYPES:
            text = (
                f"{ref.workflow_id} has a service of the reserved type {type_!r}, and might receive other users' tokens"
            )
            warnings.append(warn(AREA, text, "if the order should not have this service type, delete the order"))
    return warnings


async def _labelled_children(
    management: Cluster, kind: OrderKind, resource: Kind, *, metadata_only: bool = False
) -> list[tuple[OrderRef, Object]]:
    """Returns the objects that have the labels of an order of this kind, each with that order."""
    selector = {f"c5c3.io/{kind.name.lower()}-name": None}
    children = []
    try:
        async for page in management.pages(resource, None, labels=selector, metadata_only=metadata_only):
            for item in page["items"]:
                if ref := kind.labelled_order(item["metadata"].get("labels") or {}):
                    # Drop managedFields to save memory, because it makes up most of the metadata.
                    children.append((ref, {**item, "metadata": {**item["metadata"], "managedFields": ()}}))
    except ClusterError as error:
        # The search for leftovers lists the same objects, and reports a kind that fails.
        if is_forbidden(error):
            raise
    return children


# -- expiring credentials ----------------------------------------------------------------------------------------------
# Warns about delivered credentials that are about to expire. `activities.delivery.expiry` has the rule.


async def check_expiry(management: Cluster, orders: Sequence[Order], registry: DeclaredKinds) -> list[Check]:
    """Returns one warning for credentials that expire soon and one for expired ones, each with the earliest first."""
    now = datetime.now(UTC)
    endangered: list[tuple[datetime, Order]] = []
    for order in orders:
        expiry = expiry_of_order(order, registry[order.kind])
        if expiry is not None and expiry.needs_warning(now):
            endangered.append((expiry.at, order))
    if not endangered:
        return []

    revoke_requests = await _read_revoke_requests(management)
    expiries = sorted(
        (at, order.ref.workflow_id) for at, order in endangered if not _is_revoked(order, revoke_requests)
    )
    warnings = []
    if expiring := [(at, name) for at, name in expiries if at > now]:
        warnings.append(_expiry_warning("credentials expire soon and have not been replaced", expiring))
    if expired := [(at, name) for at, name in expiries if at <= now]:
        warnings.append(_expiry_warning("credentials have expired", expired))
    return warnings


def _expiry_warning(summary: str, expiries: Sequence[tuple[datetime, str]]) -> Check:
    earliest, first = expiries[0]
    text = (
        f"delivered {summary}: {join_truncated([name for _, name in expiries])}. The first one"
        f" {describe_expiry(earliest)}"
    )
    return warn(AREA, text, f"{cli()} explain {first}")


async def _read_revoke_requests(management: Cluster) -> list[RevokeRequest]:
    # Ignore errors here, because the revoke request check reports them.
    with suppress(ClusterError):
        leases = (await management.list(LEASE, labels=LABELS))["items"]
        return list(filter(None, map(RevokeRequest.from_lease, leases)))
    return []


def _is_revoked(order: Order, revoke_requests: Sequence[RevokeRequest]) -> bool:
    plane_namespace = order.control_plane.partition("/")[0]
    return any(
        revoke_request.revokes(plane_namespace, order.namespace, order.ref.cluster)
        for revoke_request in revoke_requests
    )


# -- revoke requests ---------------------------------------------------------------------------------------------------
# Names the namespaces and orphaned orders whose access is revoked.


async def check_revoke_requests(management: Cluster) -> list[Check]:
    leases = (await management.list(LEASE, labels=LABELS))["items"]
    revoke_requests = [
        revoke_request
        for revoke_request in map(RevokeRequest.parse, leases)
        if revoke_request and revoke_request.phase is not RevokePhase.RESTORED
    ]
    if not revoke_requests:
        return []
    # Report only revoke requests in a ControlPlane's namespace, because a tenant could forge a Lease anywhere else.
    planes = (await management.list(CONTROL_PLANE))["items"]
    # One ControlPlane name per namespace is enough, because a revoke request covers all ControlPlanes in its namespace.
    names = {plane["metadata"]["namespace"]: plane["metadata"]["name"] for plane in planes}
    valid = []
    for raw in planes:
        with suppress(ValueError):
            valid.append(parse_plane(raw))

    def has_left(revoke_request: RevokeRequest) -> bool:
        """True after an offboarding, in which the revocation is meant to stay."""
        beside = (plane for plane in valid if plane.namespace == revoke_request.plane_namespace)
        namespace, cluster = revoke_request.namespace, revoke_request.cluster
        return not any(
            plane.assignment(namespace, cluster) or (not cluster and plane.registers(namespace)) for plane in beside
        )

    served = (each.of_plane(names[each.plane_namespace]) for each in revoke_requests if each.plane_namespace in names)
    return [_check(revoke_request, has_left=has_left(revoke_request)) for revoke_request in served]


def _check(revoke_request: RevokeRequest, *, has_left: bool) -> Check:
    tenant = qualified_namespace(revoke_request.namespace, revoke_request.cluster)
    command = f"{cli()} revoke {tenant}" + (" --undo" if revoke_request.undo else "")
    if revoke_request.covers_projects and not revoke_request.undo:
        command += " --disable-projects"
    subject = (
        f"`{command}` was run {age(revoke_request.since)} ago for the ControlPlanes in {revoke_request.plane_namespace}"
    )
    details = f"run the command again for details: {command}{revoke_request.plane_option}"
    to_restore = f"to restore access: {with_cluster_options(revoke_request.undo_command)}"
    if revoke_request.order_ref:
        action = "restoration" if revoke_request.undo else "revocation"
        order = revoke_request.order_ref.workflow_id
        subject = f"the automatic {action} for {order} began {age(revoke_request.requested)} ago"
        details = "check the worker's log, and that the ControlPlane is not paused"
        to_restore = 'follow "Clean up after a removed finalizer" in docs/how-to/deletions.md, or unpause the order'
    if revoke_request.report is None:
        return warn(AREA, f"{subject}, but no worker has responded", "check the watcher and worker logs")
    left = [f"{access.order} ({access.what})" for access in revoke_request.report.accesses if not access.done]
    problem = revoke_request.report.trouble or join_truncated(left)
    if not problem and revoke_request.phase is RevokePhase.TAKING:
        # The report has no entries until the worker's first pass has finished.
        problem = "the worker has started, and has not reported a result yet"
    if problem:
        return warn(AREA, f"{subject}, but is not complete: {problem}", details)
    if revoke_request.undo:
        return ok(AREA, f"{subject}, and access is being restored")
    if has_left and not revoke_request.order:
        return ok(AREA, f"{subject}, the provisioned access is revoked, and the namespace is no longer assigned")
    return warn(AREA, f"{subject}, and the provisioned access is revoked", to_restore)


# -- Ready orders ------------------------------------------------------------------------------------------------------
# Warns about services, catalog entries and vhosts that are Ready, but that an administrator should look at.


def catalog_entries(orders: Sequence[Order], *, regions: bool) -> list[Check]:
    """Warns about endpoints without a region.

    regions  False if K-ORC lacks the kind Region
    """
    checks = []
    for order in orders:
        if order.kind == KEYSTONE_CATALOG_ENTRY.kind and order.ready and order.status.get("endpoints") and not regions:
            name = order.ref.workflow_id
            remedy = f"if you have not done so yet, run the commands that `{cli()} explain {name}` shows"
            checks.append(warn(AREA, f"K-ORC cannot set a region on the endpoints of {name}", remedy))
    return checks


async def shared_types(management: Cluster, orders: Sequence[Order]) -> list[Check]:
    """Warns about each KeystoneService whose type another service in the catalog has too."""
    checks: list[Check] = []
    types = ServiceTypes()
    services: dict[str, list[Child]] = {}
    for order in orders:
        own_id = (order.status.get("catalog") or {}).get("serviceID")
        if order.kind != KEYSTONE_SERVICE.kind or order.deleting or not own_id or not order.spec.get("catalog"):
            continue
        namespace = order.control_plane.partition("/")[0]
        if namespace not in services:
            try:
                listed = await management.list(KORC_SERVICE, namespace)
                services[namespace] = [parse_child(KORC_SERVICE, raw) for raw in listed["items"]]
            except Exception as error:
                services[namespace] = []
                checks.append(report_error(AREA, error, f"the service types of {order.control_plane}"))
        type_ = order.spec["catalog"]["serviceType"]
        if others := catalog.other_services(services[namespace], types.get_all_types(type_), own_id):
            text = f"{order.ref.workflow_id} shares the service type {type_!r} with {catalog.describe(others)}"
            step = catalog_removal_instruction(KeystoneServiceSpec.model_validate(order.spec), order.ref.workflow_id)
            remedy = f"clients might use either service. Unless that is intended, {step}, or remove the other service"
            checks.append(warn(AREA, text, remedy))
    return checks


def connected_users(orders: Sequence[Order]) -> list[Check]:
    """Warns about vhosts whose clients are still connected as a user that a rotation has replaced."""
    return [
        warn(
            AREA,
            f"clients of {order.ref.workflow_id} still use the previous RabbitMQ user {', '.join(users)}",
            "restart the clients, so that they read the new credential from the Secret",
        )
        for order in orders
        if (users := order.status.get(CONNECTED_USERS))
    ]


# -- restarts ----------------------------------------------------------------------------------------------------------
# Warns about workloads that need a restart, because they still use a replaced credential.

WORKLOADS = "workloads"


async def check_restarts(clients: CliClients, orders: Sequence[Order]) -> list[Check]:
    """Returns a warning for each workload and Secret. No result is a failure, so the exit code never changes."""
    by_namespace: dict[str, list[Order]] = {}
    targets: set[str] = set()
    for order in filter(consumers.has_credential, orders):
        if order.ref.cluster:
            targets.add(order.ref.cluster)
        else:
            by_namespace.setdefault(order.namespace, []).append(order)

    unlisted: dict[str, ClusterError] = {}

    async def search(namespace: str) -> list[consumers.StaleWorkload]:
        try:
            return await consumers.find(clients, by_namespace[namespace])
        except ClusterError as error:
            unlisted[namespace] = error
            return []

    searched = await in_batches(map(search, by_namespace))
    results = [warn(WORKLOADS, workload.message, workload.remedy) for found in searched for workload in found]
    if unlisted:
        results.append(skip(WORKLOADS, consumers.skipped_namespaces_message(sorted(unlisted), unlisted[min(unlisted)])))
    if by_namespace and not results:
        results.append(
            ok(WORKLOADS, "no running container has an outdated credential in its environment or a subPath mount")
        )
    if targets:
        results.append(skip(WORKLOADS, consumers.skipped_on(sorted(targets))))
    return results
