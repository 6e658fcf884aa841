"""Records on a Lease that the SQL users of a deleted MariaDBDatabase could not be revoked yet.

The Lease has the order's labels and outlasts the order, so that `revoke` and the doctor find it. The next removal of
an order with that name deletes it, once the users are gone.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from activities.kinds.mariadbdatabase.context import DatabaseContext
from workflows.api.kinds import LEASE
from workflows.mariadbdatabase import manifests
from workflows.reconcile.times import parse_rfc3339, rfc3339

_SCHEMA = "c5c3.io/unrevoked-schema"
_MISSING_SINCE = "c5c3.io/certificate-missing-since"


@dataclass(frozen=True)
class UnrevokedUsersRecord:
    """The content of the Lease. `missing_since` is None if the client certificate has been seen again."""

    uid: str
    schema_name: str
    missing_since: datetime | None


async def read(ctx: DatabaseContext) -> UnrevokedUsersRecord | None:
    lease = await ctx.management.get(LEASE, *_lease_location(ctx))
    if lease is None:
        return None
    annotations = lease["metadata"].get("annotations") or {}
    since = parse_rfc3339(annotations.get(_MISSING_SINCE, ""))
    return UnrevokedUsersRecord(lease["metadata"]["uid"], annotations.get(_SCHEMA, ""), since)


async def start_wait(ctx: DatabaseContext, record: UnrevokedUsersRecord | None) -> datetime:
    """Records that the client certificate is missing, and returns since when."""
    if record is not None and record.missing_since is not None:
        return record.missing_since
    now = datetime.now(UTC)
    namespace, name = _lease_location(ctx)
    annotations = {_SCHEMA: ctx.schema_name, _MISSING_SINCE: rfc3339(now)}
    if record is None:
        meta = {"name": name, "namespace": namespace, "labels": dict(ctx.marks.labels), "annotations": annotations}
        await ctx.writer.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": ctx.inputs.ref.workflow_id}})
    else:
        await _annotate(ctx, record, annotations)
    return now


async def end_wait(ctx: DatabaseContext, record: UnrevokedUsersRecord) -> None:
    """Records that the client certificate is back, so that its next absence gets the whole wait again."""
    if record.missing_since is not None:
        await _annotate(ctx, record, {_MISSING_SINCE: ""})


async def delete(ctx: DatabaseContext, record: UnrevokedUsersRecord) -> None:
    await ctx.writer.delete(LEASE, *_lease_location(ctx), record.uid)


async def _annotate(ctx: DatabaseContext, record: UnrevokedUsersRecord, annotations: dict[str, str]) -> None:
    await ctx.writer.patch(LEASE, *_lease_location(ctx), {"metadata": {"uid": record.uid, "annotations": annotations}})


def _lease_location(ctx: DatabaseContext) -> tuple[str, str]:
    return ctx.inputs.order.plane_namespace, manifests.unrevoked_name(ctx.inputs.ref)
