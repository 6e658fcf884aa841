"""Claims: one Lease per identity, so that two orders never create the same one.

Creating the Lease is the atomic test. It is labelled like a child and deleted with the children.
"""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime

from activities.api.children.naming import EXACT
from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.identity import holder_identity
from activities.api.steps.decision import Write
from activities.api.text.times import micro_time
from activities.clients.errors import Conflict
from activities.clients.kube.cluster import ClusterReader, Object
from activities.engine.writer import Writer


def manifest(
    namespace: str, name: str, holder: str, labels: Mapping[str, str], annotations: Mapping[str, str] | None = None
) -> Object:
    meta: Object = {"name": name, "namespace": namespace, "labels": dict(labels)}
    if annotations:
        meta["annotations"] = dict(annotations)
    return {"metadata": meta, "spec": {"holderIdentity": holder, "acquireTime": micro_time(datetime.now(UTC))}}


async def claim(writer: Writer, namespace: str, name: str, holder: str, labels: Mapping[str, str]) -> str | None:
    """Tries to claim the name and returns its holder. None means that the Lease has just vanished: try again."""
    try:
        await writer.create(LEASE, manifest(namespace, name, holder, labels))
    except Conflict:
        return await holder_of(writer.cluster, namespace, name)
    return holder


async def holder_of(cluster: ClusterReader, namespace: str, name: str) -> str | None:
    """The holder of the claim, or None if the name is unclaimed."""
    live = await cluster.get(LEASE, namespace, name)
    return holder_identity(live) if live else None


async def holder_of_legacy_claim(cluster: ClusterReader, next_write: Write, claimant: str) -> str | None:
    """Returns the other order that holds an old claim on the wanted name, or None.

    A service's claim covers one spelling of its name. The claims of earlier releases cover all spellings, such as
    `nova` and `Nova`, and are still respected.
    """
    folded = next_write.body.get("folded", next_write.name)
    live = await cluster.get(LEASE, next_write.namespace, folded) if folded != next_write.name else None
    if live is None or EXACT in (live["metadata"].get("labels") or {}):
        return None
    holder = holder_identity(live)
    return None if holder == claimant else holder


async def relabel(
    writer: Writer,
    namespace: str,
    name: str,
    labels: Mapping[str, str | None],
    annotations: Mapping[str, str | None] | None = None,
) -> None:
    """Changes the claim's labels and annotations, not its holder. A value of None removes its key."""
    meta = {"labels": dict(labels)}
    if annotations:
        meta["annotations"] = dict(annotations)
    await writer.patch(LEASE, namespace, name, {"metadata": meta})


async def drop(writer: Writer, namespace: str, labels: Mapping[str, str], keep: Collection[str] = ()) -> None:
    """Deletes every claim with these labels, except the names in `keep`."""
    await writer.delete_all(LEASE, namespace, labels, keep)
