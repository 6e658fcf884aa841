"""`c5c3-orders after-restore`."""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import partial

from activities.api.children.model import Child
from activities.api.children.naming import CHECKPOINT_LEASE, WATCHER_LEASE
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_APPLICATION_CREDENTIAL, LEASE
from activities.api.orders import origin
from activities.api.orders.origin import NamespaceIdentity
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone.children import ids
from activities.kinds.registry import ORDER_KINDS
from activities.revoke.cutoffs import disabling
from worker.checks import observe_lease_renewal
from worker.cli.cluster import reads
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.reads import Record, in_batches, plane_namespaces, read_records
from worker.cli.keystone import config
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.suggestions import with_cluster_options
from worker.cli.restore import credentials, report
from worker.cli.restore.inventory import (
    RestoredObjects,
    canceled_deletion_patch,
    conditions,
    field_manager_patch,
    is_unfinished,
    kept_password_patch,
    lacks_id,
    lost_finalizers_patch,
    new_password_patch,
    restored_marker_patch,
    restored_status_patch,
    withdrawing_login,
)

# -- installation ------------------------------------------------------------------------------------------------------
# Checks that the product and K-ORC are stopped, and makes the product check every order at its next start.


async def find_running_operator(cluster: Cluster, namespace: str) -> str:
    """Names the product or a K-ORC that is still running. Empty if neither is seen."""
    for lease in await _leases(cluster, namespace, WATCHER_LEASE):
        its_namespace = lease["metadata"]["namespace"]
        holder, is_renewed = await observe_lease_renewal(cluster, its_namespace, WATCHER_LEASE)
        if is_renewed:
            return f"c5c3-orders is running: {holder} is renewing the Lease {its_namespace}/{WATCHER_LEASE}"
    for workload in await reads.read(cluster):
        if workload.image == reads.KORC_IMAGE and (workload.replicas or workload.pods):
            return f"K-ORC is running: {workload.title} has replicas"
    return ""


async def delete_checkpoints(cluster: Cluster, namespace: str) -> None:
    """A snapshot has a checkpoint that matches its orders, so the watcher would take them all for checked."""
    for lease in await _leases(cluster, namespace, CHECKPOINT_LEASE):
        meta = lease["metadata"]
        await cluster.delete(LEASE, meta["namespace"], meta["name"], meta["uid"])


async def _leases(cluster: Cluster, namespace: str, name: str) -> list[Object]:
    """Returns the Leases of this name in all namespaces, or without that right the one in `namespace`."""
    try:
        return list((await cluster.list(LEASE, name=name))["items"])
    except ClusterError as error:
        if error.status != 403:
            raise
    lease = await cluster.get(LEASE, namespace, name)
    return [lease] if lease else []


# -- namespaces --------------------------------------------------------------------------------------------------------
# Gives the records of restored namespaces their new UIDs (`activities.api.orders.origin`).
#
# A restored namespace looks like any later namespace of its name. So only the records with the UID that the name had
# last are renewed, and only if the operator has rejected no order for them. One of them must also come from the backup,
# or have its order back. Namespaces on target clusters keep their UIDs when the management cluster is restored.

_NEVER = datetime.min.replace(tzinfo=UTC)


async def renew_records(cluster: Cluster, *, dry_run: bool = False) -> list[str]:
    """Returns the names of the namespaces whose records it has renewed."""
    by_namespace: dict[str, list[Record]] = defaultdict(list)
    for plane_namespace in await plane_namespaces(cluster):
        for record in await read_records(cluster, ORDER_KINDS, plane_namespace):
            if not record.order.cluster:
                by_namespace[record.order.namespace].append(record)
    names = sorted(by_namespace)
    renewed = await in_batches(_renew(cluster, name, by_namespace[name], dry_run=dry_run) for name in names)
    return [name for name, is_renewed in zip(names, renewed, strict=True) if is_renewed]


async def _renew(cluster: Cluster, name: str, records: Sequence[Record], *, dry_run: bool) -> bool:
    namespace = await namespaces.identify(cluster, name)
    if not namespace.uid:
        return False
    now = datetime.now(UTC)
    changes = [
        (record, {**origin.replacement(namespace.uid, now), origin.RESTORED_UID: record.origin.namespace_uid})
        for record in await _records_at_backup(cluster, records, namespace)
    ]
    for record in records:
        # A backup of an earlier release has no records, so its children are recorded for their restored order.
        is_missing = not (record.origin.namespace_uid or record.origin.rejected_uid)
        if is_missing and not record.origin.is_from(namespace) and (uid := await _restored_order(cluster, record)):
            changes.append((record, origin.replacement(namespace.uid, now, uid)))
    if not dry_run:
        for record, annotations in changes:
            await record.annotate(cluster, annotations)
    return bool(changes)


async def _records_at_backup(cluster: Cluster, records: Sequence[Record], namespace: NamespaceIdentity) -> list[Record]:
    """Returns the records that have the UID which this namespace had before it was restored."""
    latest = max((record.origin for record in records), key=lambda each: each.recorded_at or _NEVER)
    # If the latest record is current, either the namespace has kept its UID, or an earlier run was interrupted.
    is_current = latest.namespace_uid == namespace.uid
    previous_uid = latest.restored_uid if is_current else latest.namespace_uid
    previous = [record for record in records if previous_uid and record.origin.namespace_uid == previous_uid]
    if is_current:
        return previous
    if any(record.origin.rejected_uid for record in previous):
        return []
    if any(record.origin.is_restored for record in previous):
        return previous
    for record in previous:
        if await _restored_order(cluster, record):
            return previous
    return []


async def _restored_order(cluster: Cluster, record: Record) -> str:
    """Returns the uid of the order that has the record's children. A backup has its finalizer, and a manifest not."""
    if not record.is_for_children:
        return ""
    kind = ORDER_KINDS[record.order.kind]
    order = await cluster.get(kind.resource, record.order.namespace, record.order.name)
    if order is None or kind.finalizer not in (order["metadata"].get("finalizers") or ()):
        return ""
    return str(order["metadata"]["uid"])


# -- the command -------------------------------------------------------------------------------------------------------
# `c5c3-orders after-restore`: prepares restored children, so that K-ORC's start changes nothing in Keystone.
#
# It writes only to the management cluster. Each write follows from what a child still lacks, so a
# second run finishes an interrupted one.

Repairs = list[tuple[str, Callable[[Child], Object | None]]]
"""The functions that return a child's patches, in their order. Each has the field of the report that counts it."""

_KEPT_PASSWORDS = (
    "warning: if a password was rotated after the backup, Keystone rejects the restored one although its order still"
    " reports Ready. Run `c5c3-orders rotate` for each affected user and service."
)


async def run(clients: CliClients, *, dry_run: bool, keep_passwords: bool, os_cloud: str | None, output: str) -> int:
    cloud = config.load(os_cloud) if os_cloud else None
    cluster = (await clients.clusters()).management
    await _check_stopped(cluster, clients.settings.operator_namespace, dry_run=dry_run)
    inventory = await RestoredObjects.read(cluster)
    if not inventory.children and not (await cluster.list(CONTROL_PLANE, metadata_only=True))["items"]:
        raise CommandError(
            "this cluster has no ControlPlane, and no children of orders. Restore the ControlPlane namespaces first"
        )
    if keep_passwords:
        print_stderr(with_cluster_options(_KEPT_PASSWORDS))

    list_credentials = credentials.from_keystone(cluster, cloud)
    result = await prepare(cluster, inventory, list_credentials, dry_run=dry_run, keep_passwords=keep_passwords)
    if not dry_run:
        await delete_checkpoints(cluster, clients.settings.operator_namespace)
    failure = "some objects could not be prepared" if result.without_id or result.failed or result.unlisted else ""
    if output in show.DATA:
        show.print_data(result, output, failure)
    else:
        report.print_text(result)
    return 1 if failure else 0


async def _check_stopped(cluster: Cluster, namespace: str, *, dry_run: bool) -> None:
    running = await find_running_operator(cluster, namespace)
    if not running:
        return
    message = f"{running}. Scale the Deployments of c5c3-orders and of K-ORC to zero first"
    if not dry_run:
        raise CommandError(message)
    print_stderr(f"warning: {message}")


async def prepare(
    cluster: Cluster,
    inventory: RestoredObjects,
    list_credentials: credentials.ListCredentials,
    *,
    dry_run: bool = False,
    keep_passwords: bool = False,
) -> report.RestoreReport:
    """Repairs every child. A refused write is reported, and does not stop the others."""
    found = await credentials.search(inventory, list_credentials)
    unlisted = {inventory.id_of(user) for user, _ in found.unlisted}
    repairs: Repairs = [
        ("logins", withdrawing_login),
        ("credentials", partial(restored_marker_patch, inventory=inventory, unlisted=unlisted)),
        ("statuses", canceled_deletion_patch),
        ("statuses", disabling.patch_to_force_reread),
        ("statuses", partial(restored_status_patch, inventory=inventory)),
        ("finalizers", lost_finalizers_patch),
        ("finalizers", field_manager_patch),
    ]
    if keep_passwords:
        repairs.append(("credentials", kept_password_patch))
    else:
        repairs.append(("passwords", new_password_patch))
    children = list(inventory.children)
    counts = Counter(newer_credentials=len(found.newer))
    if not dry_run:
        children += await in_batches(_add_child(cluster, credential) for credential in found.newer)
    failed = []

    async def repair(child: Child) -> None:
        try:
            counts.update(await _repair(cluster, child, repairs, dry_run=dry_run))
        except ClusterError as error:
            # Continue only after errors that concern this one object, because any other error would recur for every
            # child.
            if error.status not in (400, 404, 409, 422):
                raise CommandError(f"{describe_error(error)}. Run the command again before you start K-ORC") from None
            failed.append(report.entry(child, str(error)))
        advance()

    with report.progress(len(children)) as advance:
        await in_batches(map(repair, children))
    return report.RestoreReport(
        dry_run=dry_run,
        objects=len(children),
        changes=report.RepairCounts(**counts),
        replaced=[report.replaced_project_entry(child) for child in children if ids.is_replaced_project(child)],
        unfinished=[report.entry(child) for child in children if is_unfinished(child, inventory)],
        without_id=[report.without_id(child) for child in children if lacks_id(child, inventory)],
        failed=failed,
        unlisted=[report.entry(user, error) for user, error in found.unlisted],
        namespaces=tuple(await renew_records(cluster, dry_run=dry_run)),
    )


async def _add_child(cluster: Cluster, credential: credentials.NewerCredential) -> Child:
    kind = KORC_APPLICATION_CREDENTIAL
    child = parse_child(kind, await cluster.apply(kind, credential.manifest, force=True))
    status = {"status": {**credential.status, "conditions": conditions(child)}}
    patched = await cluster.patch(kind, child.metadata.namespace, child.metadata.name, status, sub="status")
    return parse_child(kind, patched)


async def _repair(cluster: Cluster, child: Child, repairs: Repairs, *, dry_run: bool) -> set[str]:
    """Writes the child's patches, and returns the names of the repairs that it needed."""
    needed = set()
    for name, decide in repairs:
        change = decide(child)
        if change is None:
            continue
        needed.add(name)
        meta = child.metadata
        body = {**change, "metadata": {**change.get("metadata", {}), "resourceVersion": meta.resource_version}}
        sub = "status" if "status" in change else None
        patched = await cluster.patch(child.kind, meta.namespace, meta.name, body, sub=sub, dry_run=dry_run)
        child = parse_child(child.kind, patched)
    return needed
