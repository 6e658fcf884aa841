"""Gives the records of restored namespaces their new UIDs (`workflows.reconcile.origin`).

A restored namespace looks like any later namespace of its name. So only the records with the UID that the name had
last are renewed, and only if the operator has rejected no order for them. One of them must also come from the backup,
or have its order back. Namespaces on target clusters keep their UIDs when the management cluster is restored.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime

from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster
from worker.cli.cluster.origins import Record, plane_namespaces, read_records
from worker.cli.cluster.reads import in_batches
from workflows.declared import ORDER_KINDS
from workflows.reconcile import origin
from workflows.reconcile.origin import NamespaceIdentity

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
