"""Decides on schema and credential: `decide_ground` before OpenBao's role is written, `decide_credential` after.

Both are pure functions of the observed objects. Each is called again after every write, until it returns no more
writes.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.api.kinds import DATABASE, EXTERNAL_SECRET, LEASE, VAULT_DYNAMIC_SECRET, Kind
from workflows.api.meta import find, is_true
from workflows.api.openbao import CLIENT, CLIENT_KEYS, ONBOARDING, creds_path
from workflows.api.orders.mariadbdatabase import REFRESH
from workflows.children.state import ChildState, Phase, decide_declared
from workflows.delivery import database_engine
from workflows.mariadbdatabase import manifests, reasons, schema
from workflows.mariadbdatabase.manifests import REPLACES, REVOKED_UP_TO, SCHEMA_KEY, Body, DatabaseOrder
from workflows.reconcile.decision import Act, Decision, Write, annotate, patch, write
from workflows.reconcile.observed import Seen, mention
from workflows.reconcile.ownership import includes
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready

_ROLE = Kind("openbao", "v1", "roles", "Role")
"""Stands for a role in OpenBao in the writes of a read-only check, which are never made."""
OVERDUE_SECONDS = 26 * 3600.0
"""The age of a credential at which its daily refresh counts as failed.

The order is reconciled at that time, because External Secrets keeps its last condition between refreshes and reports
nothing while it is down.
"""


def decide_ground(order: DatabaseOrder, seen: Seen) -> Decision:
    """Checks the server, the schema's name and the access to OpenBao. A True verdict allows writing the role."""
    refusal = decide_name(order, seen)
    if refusal is not None:
        return refusal
    if seen.of(manifests.database(order)) is None and (claiming := _claimed(order, seen)) is not None:
        return claiming
    return _client(order, seen)


def decide_name(order: DatabaseOrder, seen: Seen) -> Decision | None:
    """Refuses the order before any write if the server is not ready or the schema's name is unavailable.

    An existing Database does not need a Ready server. One missing replica makes a server unready, but the schema stays
    usable.
    """
    server, name = manifests.mariadb(order), order.schema_name
    live = seen.of(server)
    created = seen.of(manifests.database(order)) is not None
    if live is None or not (created or is_true(live.status.conditions, "Ready")):
        state = f"is not Ready{_ready_detail(live)}" if live else "does not exist"
        return _wait(reasons.CLUSTER_NOT_READY, f"{mention(server)} {state}.")
    if not schema.is_identifier(name):
        message = f"{name!r} cannot be a schema: 1 to 64 of A-Z, a-z, 0-9 and _. Order under another databaseName."
        return _refuse(reasons.NAME_INVALID, message)
    if schema.is_reserved(name):
        return _refuse(reasons.NAME_RESERVED, f"{name!r} is the server's own schema. Order under another databaseName.")
    if taken_by(order, seen) is not None:
        return taken(order)
    return _left_by_another(order, seen)


def _left_by_another(order: DatabaseOrder, seen: Seen) -> Decision | None:
    """Refuses the Database of an earlier order that lost its finalizer, because the new name was never claimed."""
    body = manifests.database(order)
    live = seen.of(body)
    if live is None or not order.new or not manifests.marks(order.ref, order.uid).own(live.metadata):
        return None
    former = live.spec.get("name") or live.metadata.name
    if former == order.schema_name:
        return None
    message = (
        f"{mention(body)} was made for the schema {former!r} by an earlier order of this name, and is not changed into"
        f" {order.schema_name!r}. Delete this order, which keeps that schema, and then create it again."
    )
    return _refuse(reasons.COLLISION, message)


def taken(order: DatabaseOrder) -> Decision:
    """The collision with another Database or claim."""
    message = (
        f"Schema {order.schema_name!r} is taken on the shared MariaDB, by something that this order did not create. It"
        " is never taken over: order under another databaseName. If a deleted order retained the schema, recreate that"
        " order under its former name, or have the platform team release the claim by deleting Lease"
        f" {order.plane.namespace}/{manifests.claim(order)}."
    )
    return _refuse(reasons.COLLISION, message)


def there_already(order: DatabaseOrder, key: str) -> Decision:
    """The collision with a schema on the server that this order did not create."""
    name = order.schema_name
    return _refuse(
        reasons.COLLISION,
        f"Schema {name!r} exists on the shared MariaDB and was not made for this order, so it is left alone: order"
        f" under another databaseName. If the schema is this order's own, from before a restore for example, a database"
        f" administrator hands it over with ALTER DATABASE `{name}` COMMENT '{key}'.",
    )


def taken_by(order: DatabaseOrder, seen: Seen) -> str | None:
    """The schema's other owner, if any. Only for the log, because it may name another tenant."""
    if order.plane.database is not None and order.schema_name == (order.plane.database.database or "keystone"):
        return f"ControlPlane {order.plane.key}"
    marks, place = manifests.marks(order.ref, order.uid), order.plane.keystone_namespace
    for other in seen.of_kind(DATABASE):
        if marks.own(other.metadata):
            continue
        ref = other.spec.get("mariaDbRef") or {}
        if ref.get("name") != order.mariadb or (ref.get("namespace") or other.metadata.namespace) != place:
            continue
        if (other.spec.get("name") or other.metadata.name) == order.schema_name:
            return f"Database {other.metadata.namespace}/{other.metadata.name}"
    holder = seen.claims.get(manifests.claim(order))
    return holder if holder not in (None, order.ref.workflow_id) else None


def decide_credential(order: DatabaseOrder, seen: Seen, revoked: str = "") -> Decision:
    """Decides on schema and credential once the role exists. A True verdict means provisioned.

    revoked  fingerprint of a user that has no access on the server
    """
    requested = _requested(order, seen)
    fields = {"roleName": order.role_name}
    if revoked_up_to := (_annotations(order, seen) or {}).get(REVOKED_UP_TO):
        fields["credentialsRevokedUpTo"] = revoked_up_to
    for body, reason in (
        (manifests.database(order, seen.of(manifests.database(order))), reasons.WAITING_FOR_DATABASE),
        (manifests.generator(order), reasons.WAITING_FOR_CREDENTIALS),
        (manifests.external_secret(order), reasons.WAITING_FOR_CREDENTIALS),
    ):
        found = decide_declared(body, manifests.marks(order.ref, order.uid), seen)
        if not found.ready or not _reported(body["kind"], found.child):
            overdue = _overdue(order, seen) if found.ready else None
            unready = overdue or _unready(order, body, reason, found)
            return replace(unready, fields=fields, writes=unready.writes or requested)
    if (missing := _not_issued(order, seen) or _overdue(order, seen) or _revoked(order, seen, revoked)) is not None:
        return replace(missing, fields=fields, writes=missing.writes or requested)
    message = f"Schema {order.schema_name!r} exists, and role {order.role_name} issues credentials for it."
    verdict = Verdict(
        type=reasons.DATABASE_READY,
        status=True,
        reason=reasons.PROVISIONED,
        message=message,
        until=_overdue_at(order, seen),
    )
    return Decision(verdict=verdict, writes=requested, fields={**fields, "databaseName": order.schema_name})


def unrecorded(order: DatabaseOrder, seen: Seen) -> dict[str, str]:
    """The order's requests that its ExternalSecret lacks, as annotations for it.

    `REVOKED_UP_TO` among them may be written only after the revocation.
    """
    recorded = _annotations(order, seen)
    if recorded is None:
        return {}
    requests = {REFRESH: order.refresh, REPLACES: order.replaces, REVOKED_UP_TO: order.revokes}
    return {key: value for key, value in requests.items() if value and value != recorded.get(key)}


def must_revoke(order: DatabaseOrder, seen: Seen) -> bool:
    """True until the ExternalSecret records the requested revocation. A second one would end the new credential."""
    return bool(order.revokes) and order.revokes != (_annotations(order, seen) or {}).get(REVOKED_UP_TO)


def fetched(order: DatabaseOrder, seen: Seen) -> bool:
    """True if External Secrets has fetched a credential, which proves that its ServiceAccount exists."""
    external = seen.of(manifests.external_secret(order))
    return external is not None and is_true(external.status.conditions, "Ready")


def refresh_time(order: DatabaseOrder, seen: Seen) -> str:
    """When External Secrets last fetched a credential; empty if it never did."""
    external = seen.of(manifests.external_secret(order))
    return external.status.refresh_time if external else ""


def issued(order: DatabaseOrder, seen: Seen) -> bool:
    """True if External Secrets has written a credential. Any user name counts, because OpenBao chooses it."""
    secret = seen.of(manifests.credentials(order))
    return secret is not None and all(secret.data.get(key) for key in ("username", "password"))


def closed(message: str) -> Decision:
    """OpenBao's connection to the MariaDB does not allow the roles of orders yet."""
    return _wait(reasons.WAITING_FOR_CREDENTIALS, message)


def role_due(order: DatabaseOrder) -> Decision:
    """The result of a read-only check that cannot confirm that the role exists."""
    role = Write(act=Act.APPLY, kind=_ROLE, name=order.role_name)
    decision = _wait(reasons.WAITING_FOR_CREDENTIALS, f"OpenBao role {order.role_name} is yet to be written.")
    return replace(decision, writes=(role,))


# -- inner parts -------------------------------------------------------------------------------------------------------


def _claimed(order: DatabaseOrder, seen: Seen) -> Decision | None:
    """Claims the schema. The claim decides between two orders that both found the name free."""
    name = manifests.claim(order)
    if name in seen.claims:
        return None  # ours, because `decide_name` has refused a foreign claim
    body = {"metadata": {"labels": {SCHEMA_KEY: order.uid} if order.new else {}}}
    claim = Write(act=Act.CLAIM, kind=LEASE, namespace=order.plane.namespace, name=name, body=body)
    decision = _wait(reasons.WAITING_FOR_DATABASE, f"Schema {order.schema_name!r} is about to be claimed.")
    return replace(decision, writes=(claim,))


def _client(order: DatabaseOrder, seen: Seen) -> Decision:
    """Ensures the client certificate that a plane's orders share, and their ServiceAccount until the first fetch."""
    namespace = order.plane.namespace
    account, certificate = manifests.service_account(namespace), database_engine.certificate(namespace)
    writes = []
    if not fetched(order, seen) and seen.of(account) is None:
        writes.append(write(Act.APPLY, account))
    issued = seen.of(certificate)
    if issued is None or not includes(issued.spec, certificate["spec"]):
        writes.append(write(Act.APPLY, certificate))
    secret = seen.of(database_engine.client_secret(namespace))
    lacking = [each for each in CLIENT_KEYS if not (secret and secret.data.get(each))]
    if lacking or writes:
        detail = _ready_detail(issued) if issued else ""
        message = f"Secret {namespace}/{CLIENT} has no {', '.join(lacking)} yet: {mention(certificate)}{detail}."
        if not lacking:
            message = f"{mention(certificate)} and its ServiceAccount are being brought up to date."
        decision = _wait(reasons.WAITING_FOR_CERTIFICATE, message)
        return replace(decision, writes=tuple(writes), linger=True)
    message = f"Schema {order.schema_name!r} can be this order's."
    return Decision(
        verdict=Verdict(type=reasons.DATABASE_READY, status=True, reason=reasons.PROVISIONED, message=message)
    )


def _reported(kind: Kind, child: Child | None) -> bool:
    """True if the child's controller reports Ready. A generator has no controller."""
    return kind == VAULT_DYNAMIC_SECRET or (child is not None and is_true(child.status.conditions, "Ready"))


def _unready(order: DatabaseOrder, body: Body, reason: str, found: ChildState) -> Decision:
    if found.phase is Phase.REFUSED and body["kind"] == DATABASE:
        return _refuse(reasons.COLLISION, found.message)
    if not found.ready:
        linger = found.phase is Phase.WAITING
        return replace(_wait(reason, found.message), writes=found.writes, linger=linger)
    message = f"{mention(body)} is not Ready{_ready_detail(found.child)}"
    if body["kind"] == EXTERNAL_SECRET:
        meta = body["metadata"]
        message = (
            f"No credential from {creds_path(order.role_name)} yet: {message}. Its events have the cause (kubectl -n"
            f" {meta['namespace']} describe externalsecret {meta['name']}); a database that was onboarded before there"
            f" were orders needs {ONBOARDING} once more"
        )
    return replace(_wait(reason, f"{message}."), linger=True)


def _not_issued(order: DatabaseOrder, seen: Seen) -> Decision | None:
    if issued(order, seen):
        return None
    secret, where = seen.of(manifests.credentials(order)), mention(manifests.credentials(order))
    path = creds_path(order.role_name)
    state = "has no user name and password" if secret else "is yet to be written"
    return replace(_wait(reasons.WAITING_FOR_CREDENTIALS, f"{where} {state} (from {path})."), linger=True)


def _requested(order: DatabaseOrder, seen: Seen) -> tuple[Write, ...]:
    """Passes a request for a new credential on to External Secrets, which fetches after any change of an annotation."""
    changes = unrecorded(order, seen)
    secret = seen.of(manifests.credentials(order))
    if REVOKED_UP_TO in changes and secret is not None and secret.data.get("username"):
        changes[manifests.REVOKED] = secret.data["username"]  # the order is not Ready until another user is fetched
    if not changes:
        return ()
    return (patch(manifests.external_secret(order), {"metadata": {"annotations": changes}}),)


def _annotations(order: DatabaseOrder, seen: Seen) -> dict[str, str] | None:
    """The annotations of the order's ExternalSecret. None if that is missing or foreign."""
    external = seen.of(manifests.external_secret(order))
    if external is None or not manifests.marks(order.ref, order.uid).own(external.metadata):
        return None
    return external.metadata.annotations


def _revoked(order: DatabaseOrder, seen: Seen, revoked: str) -> Decision | None:
    body = manifests.external_secret(order)
    external, secret = seen.of(body), seen.of(manifests.credentials(order))
    assert external is not None
    assert secret is not None
    user, marked = secret.data["username"], external.metadata.annotations.get(manifests.REVOKED)
    if user not in (revoked, marked):
        return None
    message = f"The delivered user was revoked or dropped on the MariaDB. {mention(body)} has yet to fetch a new one."
    writes = () if user == marked else (annotate(body, manifests.REVOKED, user),)
    return replace(_wait(reasons.WAITING_FOR_CREDENTIALS, message), writes=writes, linger=True)


def _overdue_at(order: DatabaseOrder, seen: Seen) -> datetime | None:
    refreshed = refresh_time(order, seen)
    return datetime.fromisoformat(refreshed) + timedelta(seconds=OVERDUE_SECONDS) if refreshed else None


def _overdue(order: DatabaseOrder, seen: Seen) -> Decision | None:
    due = _overdue_at(order, seen)
    if due is None or seen.now < due:
        return None
    body, refreshed = manifests.external_secret(order), refresh_time(order, seen)
    message = (
        f"{mention(body)} was last refreshed at {refreshed}, and the credential that it fetched then ends after two"
        " days: see whether External Secrets runs, and read the events of the ExternalSecret."
    )
    return _wait(reasons.REFRESH_OVERDUE, message)


def _ready_detail(child: Child | None) -> str:
    """The child's `Ready` condition, as a suffix for a message."""
    ready = find(child.status.conditions, "Ready") if child else None
    if ready is None:
        return " (its controller has not reported on it yet)"
    return f" ({ready.reason}: {ready.message})" if ready.message else f" ({ready.reason})"


def _refuse(reason: str, message: str) -> Decision:
    """A refusal that only an outside change resolves, so it is polled rarely."""
    return Decision(verdict=not_ready(reasons.DATABASE_READY, reason, message, REFRESH_SECONDS))


def _wait(reason: str, message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.DATABASE_READY, reason, message, WAIT_SECONDS))
