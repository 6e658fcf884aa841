"""The memory of a MariaDBDatabase's teardown: a Lease beside the ControlPlane, with the suffix `-unrevoked`.

The teardown deletes the OpenBao role and the children that show what the order has. It first copies those facts into
this record, because it still needs them afterward, and because a tenant can write the order's spec and status. An
order that has neither a role nor children gets no record, so its teardown revokes nothing in MariaDB.

The record is deleted with the last child. If the users could not be revoked, it outlasts the order instead, so that
`revoke` and the doctor find them. The next teardown of an order with that name then deletes it.
"""

from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

from activities.api.kubernetes.kinds import LEASE, Kind
from activities.api.text.times import parse_rfc3339, rfc3339
from activities.clients.kube.cluster import Object
from activities.engine import claims
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.sql import SchemaName
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext

_SCHEMA = "c5c3.io/unrevoked-schema"
_MARIADB = "c5c3.io/mariadb"
_FETCHED_USER = "c5c3.io/fetched-user"
_CHILDREN_OF = "c5c3.io/children-of"
_WAITS_UNTIL = "c5c3.io/waits-until"
_MISSING_SINCE = "c5c3.io/certificate-missing-since"


@dataclass(frozen=True, kw_only=True)
class TeardownRecord:
    """What an order had when it was deleted.

    schema         the schema to which its users have access, if known
    mariadb        the name of the MariaDB with that schema
    fetched_user   the database user that External Secrets has fetched last
    children_of    the order's uid if it had a Database or a generator. A later order of this name has another uid
    missing_since  since when the users cannot be revoked, because the client certificate for OpenBao is missing
    waits_until    the end of the wait for a server that has not confirmed the revocation
    """

    schema: SchemaName | None = None
    mariadb: str = ""
    fetched_user: bytes = b""
    children_of: str = ""
    missing_since: datetime | None = None
    waits_until: datetime | None = None


async def read_record(ctx: DatabaseContext) -> TeardownRecord | None:
    lease = await ctx.read_once(ctx.management, *_location(ctx))
    if lease is None:
        return None
    annotations = lease["metadata"].get("annotations") or {}
    record = TeardownRecord(
        schema=SchemaName.parse(annotations.get(_SCHEMA)),
        mariadb=annotations.get(_MARIADB, ""),
        children_of=annotations.get(_CHILDREN_OF, ""),
        missing_since=parse_rfc3339(annotations.get(_MISSING_SINCE, "")),
        waits_until=parse_rfc3339(annotations.get(_WAITS_UNTIL, "")),
    )
    with suppress(ValueError):
        record = replace(record, fetched_user=bytes.fromhex(annotations.get(_FETCHED_USER, "")))
    return record


async def save_record(ctx: DatabaseContext, record: TeardownRecord) -> None:
    """Writes the record if it has changed. If that fails, `read_record` still returns it in this activity."""
    if record == await read_record(ctx):
        return
    _, namespace, name = _location(ctx)
    annotations = {
        _SCHEMA: record.schema or "",
        _MARIADB: record.mariadb,
        _FETCHED_USER: record.fetched_user.hex(),
        _CHILDREN_OF: record.children_of,
        _MISSING_SINCE: rfc3339(record.missing_since) if record.missing_since else "",
        _WAITS_UNTIL: rfc3339(record.waits_until) if record.waits_until else "",
    }
    uid = await _stored_uid(ctx)
    change: Object = {"metadata": {"uid": uid, "annotations": annotations}}
    ctx.replace_read(ctx.management, *_location(ctx), change)
    if uid:
        await ctx.writer.patch(LEASE, namespace, name, change)
        return
    manifest = claims.manifest(namespace, name, ctx.inputs.ref.workflow_id, ctx.marks.labels, annotations)
    lease = await ctx.writer.create(LEASE, manifest)
    ctx.replace_read(ctx.management, *_location(ctx), lease)


async def delete_record(ctx: DatabaseContext) -> None:
    if uid := await _stored_uid(ctx):
        await ctx.writer.delete(*_location(ctx), uid)
    ctx.replace_read(ctx.management, *_location(ctx), None)


async def _stored_uid(ctx: DatabaseContext) -> str:
    lease = await ctx.read_once(ctx.management, *_location(ctx))
    return str(lease["metadata"]["uid"]) if lease else ""


def _location(ctx: DatabaseContext) -> tuple[Kind, str, str]:
    return LEASE, ctx.inputs.order.plane_namespace, manifests.unrevoked_name(ctx.inputs.ref)
