"""Decides on schema and credential: `decide_ground` before OpenBao's role is written, `decide_credential` after.

Both are pure functions of the observed objects. Each is called again after every write, until it returns no more
writes.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.child import KorcObject
from workflows.api.mariadbdatabase import REFRESH
from workflows.api.meta import find, is_true
from workflows.keystone.child import ChildState, Phase, Seen, annotate, decide_declared, the, write
from workflows.mariadbdatabase import manifests, reasons, schema
from workflows.mariadbdatabase.gates import ONBOARDING
from workflows.mariadbdatabase.manifests import SCHEMA_KEY, Body, Ordered
from workflows.reconcile.ownership import includes
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS, Act, Decision, Verdict, Write, false

OVERDUE_SECONDS = 26 * 3600.0
"""The age of a credential at which its daily refresh counts as failed.

The order is reconciled at that time, because External Secrets keeps its last condition between refreshes and reports
nothing while it is down.
"""


def decide_ground(want: Ordered, seen: Seen) -> Decision:
    """Checks the server, the schema's name and the access to OpenBao. A True verdict allows writing the role."""
    refusal = decide_name(want, seen)
    if refusal is not None:
        return refusal
    if seen.of(manifests.database(want)) is None and (claiming := _claimed(want, seen)) is not None:
        return claiming
    return _client(want, seen)


def decide_name(want: Ordered, seen: Seen) -> Decision | None:
    """Refuses the order before any write if the server is not ready or the schema's name is unavailable.

    An existing Database does not need a Ready server. One missing replica makes a server unready, but the schema stays
    usable.
    """
    server, name = manifests.mariadb(want), want.schema_name
    live = seen.of(server)
    created = seen.of(manifests.database(want)) is not None
    if live is None or not (created or is_true(live.status.conditions, "Ready")):
        state = f"is not Ready{_ready_detail(live)}" if live else "does not exist"
        return _wait(reasons.CLUSTER_NOT_READY, f"{the(server)} {state}.")
    if not schema.is_identifier(name):
        message = f"{name!r} cannot be a schema: 1 to 64 of A-Z, a-z, 0-9 and _. Order under another databaseName."
        return _refuse(reasons.NAME_INVALID, message)
    if schema.is_reserved(name):
        return _refuse(reasons.NAME_RESERVED, f"{name!r} is the server's own schema. Order under another databaseName.")
    if taken_by(want, seen) is not None:
        return taken(want)
    return None


def taken(want: Ordered) -> Decision:
    """The collision with another Database or claim."""
    message = (
        f"Schema {want.schema_name!r} is taken on the shared MariaDB, by something that this order did not create. It"
        " is never taken over: order under another databaseName. If a deleted order retained the schema, recreate that"
        " order under its former name, or have the plane's operator release the claim by deleting Lease"
        f" {want.plane.namespace}/{manifests.claim(want)}."
    )
    return _refuse(reasons.COLLISION, message)


def there_already(want: Ordered, key: str) -> Decision:
    """The collision with a schema on the server that this order did not create."""
    name = want.schema_name
    return _refuse(
        reasons.COLLISION,
        f"Schema {name!r} exists on the shared MariaDB and was not made for this order, so it is left alone: order"
        f" under another databaseName. If the schema is this order's own, from before a restore for example, a database"
        f" administrator hands it over with ALTER DATABASE `{name}` COMMENT '{key}'.",
    )


def taken_by(want: Ordered, seen: Seen) -> str | None:
    """The schema's other owner, if any. Only for the log, because it may name another tenant."""
    if want.plane.database is not None and want.schema_name == (want.plane.database.database or "keystone"):
        return f"ControlPlane {want.plane.key}"
    marks, place = manifests.marks(want.order, want.uid), want.plane.keystone_namespace
    for found, other in seen.children.items():
        if not found.startswith("Database/") or marks.own(other.metadata):
            continue
        ref = other.spec.get("mariaDbRef") or {}
        if ref.get("name") != want.mariadb or (ref.get("namespace") or other.metadata.namespace) != place:
            continue
        if (other.spec.get("name") or other.metadata.name) == want.schema_name:
            return f"Database {other.metadata.namespace}/{other.metadata.name}"
    holder = seen.claims.get(manifests.claim(want))
    return holder if holder not in (None, want.order.workflow_id) else None


def decide_credential(want: Ordered, seen: Seen, revoked: str = "") -> Decision:
    """Decides on schema and credential once the role exists. A True verdict means provisioned.

    revoked  fingerprint of a user that has no access on the server
    """
    fields, requested = {"roleName": want.role_name}, _requested(want, seen)
    for body, reason in (
        (manifests.database(want, seen.of(manifests.database(want))), reasons.WAITING_FOR_DATABASE),
        (manifests.generator(want), reasons.WAITING_FOR_CREDENTIALS),
        (manifests.external_secret(want), reasons.WAITING_FOR_CREDENTIALS),
    ):
        found = decide_declared(body, manifests.marks(want.order, want.uid), seen)
        if not found.ready or not _reported(body["kind"], found.child):
            overdue = _overdue(want, seen) if found.ready else None
            unready = overdue or _unready(want, body, reason, found)
            return unready.model_copy(update={"fields": fields, "do": unready.do or requested})
    if (missing := _not_issued(want, seen) or _overdue(want, seen) or _revoked(want, seen, revoked)) is not None:
        return missing.model_copy(update={"fields": fields, "do": missing.do or requested})
    message = f"Schema {want.schema_name!r} exists, and role {want.role_name} issues credentials for it."
    verdict = Verdict(
        type=reasons.DATABASE_READY,
        status=True,
        reason=reasons.PROVISIONED,
        message=message,
        until=_overdue_at(want, seen),
    )
    return Decision(verdict=verdict, do=requested, fields={**fields, "databaseName": want.schema_name})


def fetched(want: Ordered, seen: Seen) -> bool:
    """True if External Secrets has fetched a credential, which proves that its ServiceAccount exists."""
    external = seen.of(manifests.external_secret(want))
    return external is not None and is_true(external.status.conditions, "Ready")


def refresh_time(want: Ordered, seen: Seen) -> str:
    """When External Secrets last fetched a credential; empty if it never did."""
    external = seen.of(manifests.external_secret(want))
    return external.status.refresh_time if external else ""


def issued(want: Ordered, seen: Seen) -> bool:
    """True if External Secrets has written a credential. Any user name counts, because OpenBao chooses it."""
    secret = seen.of(manifests.credentials(want))
    return secret is not None and all(secret.data.get(key) for key in ("username", "password"))


def closed(message: str) -> Decision:
    """OpenBao's connection to the MariaDB does not allow the roles of orders yet."""
    return _wait(reasons.WAITING_FOR_CREDENTIALS, message)


def role_due(want: Ordered) -> Decision:
    """The result of a read-only check that cannot confirm that the role exists."""
    role = Write(act=Act.APPLY, kind="OpenBao role", name=want.role_name)
    decision = _wait(reasons.WAITING_FOR_CREDENTIALS, f"OpenBao role {want.role_name} is yet to be written.")
    return decision.model_copy(update={"do": (role,)})


# -- inner parts -------------------------------------------------------------------------------------------------------


def _claimed(want: Ordered, seen: Seen) -> Decision | None:
    """Claims the schema. The claim decides between two orders that both found the name free."""
    name = manifests.claim(want)
    if name in seen.claims:
        return None  # ours, because `decide_name` has refused a foreign claim
    place = {"metadata": {"namespace": want.plane.namespace, "labels": {SCHEMA_KEY: want.uid} if want.new else {}}}
    claim = Write(act=Act.CLAIM, kind="Lease", name=name, body=place)
    decision = _wait(reasons.WAITING_FOR_DATABASE, f"Schema {want.schema_name!r} is about to be claimed.")
    return decision.model_copy(update={"do": (claim,)})


def _client(want: Ordered, seen: Seen) -> Decision:
    """Ensures the client certificate that a plane's orders share, and their ServiceAccount until the first fetch."""
    namespace = want.plane.namespace
    account, certificate = manifests.service_account(namespace), manifests.certificate(namespace)
    do = []
    if not fetched(want, seen) and seen.of(account) is None:
        do.append(write(Act.APPLY, account))
    issued = seen.of(certificate)
    if issued is None or not includes(issued.spec, certificate["spec"]):
        do.append(write(Act.APPLY, certificate))
    secret = seen.of(manifests.client_secret(namespace))
    lacking = [each for each in manifests.CLIENT_KEYS if not (secret and secret.data.get(each))]
    if lacking or do:
        detail = _ready_detail(issued) if issued else ""
        message = f"Secret {namespace}/{manifests.CLIENT} has no {', '.join(lacking)} yet: {the(certificate)}{detail}."
        if not lacking:
            message = f"{the(certificate)} and its ServiceAccount are being brought up to date."
        decision = _wait(reasons.WAITING_FOR_CERTIFICATE, message)
        return decision.model_copy(update={"do": tuple(do), "stays": True})
    message = f"Schema {want.schema_name!r} can be this order's."
    return Decision(
        verdict=Verdict(type=reasons.DATABASE_READY, status=True, reason=reasons.PROVISIONED, message=message)
    )


def _reported(kind: str, child: KorcObject | None) -> bool:
    """True if the child's controller reports Ready. A generator has no controller."""
    return kind == "VaultDynamicSecret" or (child is not None and is_true(child.status.conditions, "Ready"))


def _unready(want: Ordered, body: Body, reason: str, found: ChildState) -> Decision:
    if found.phase is Phase.REFUSED and body["kind"] == "Database":
        return _refuse(reasons.COLLISION, found.message)
    if not found.ready:
        stays = found.phase is Phase.WAITING
        return _wait(reason, found.message).model_copy(update={"do": found.do, "stays": stays})
    message = f"{the(body)} is not Ready{_ready_detail(found.child)}"
    if body["kind"] == "ExternalSecret":
        meta = body["metadata"]
        message = (
            f"No credential from {manifests.creds_path(want.role_name)} yet: {message}. Its events say more (kubectl -n"
            f" {meta['namespace']} describe externalsecret {meta['name']}); a database that was onboarded before there"
            f" were orders needs {ONBOARDING} once more"
        )
    return _wait(reason, f"{message}.").model_copy(update={"stays": True})


def _not_issued(want: Ordered, seen: Seen) -> Decision | None:
    if issued(want, seen):
        return None
    secret, where = seen.of(manifests.credentials(want)), the(manifests.credentials(want))
    path = manifests.creds_path(want.role_name)
    state = "has no user name and password" if secret else "is yet to be written"
    return _wait(reasons.WAITING_FOR_CREDENTIALS, f"{where} {state} (from {path}).").model_copy(update={"stays": True})


def _requested(want: Ordered, seen: Seen) -> tuple[Write, ...]:
    """Passes a request for a new credential on to External Secrets, which fetches after any change of an annotation."""
    body = manifests.external_secret(want)
    external = seen.of(body)
    if external is None or not manifests.marks(want.order, want.uid).own(external.metadata):
        return ()
    done = want.refresh in ("", external.metadata.annotations.get(REFRESH))
    return () if done else (annotate(body, REFRESH, want.refresh),)


def _revoked(want: Ordered, seen: Seen, revoked: str) -> Decision | None:
    body = manifests.external_secret(want)
    external, secret = seen.of(body), seen.of(manifests.credentials(want))
    assert external is not None
    assert secret is not None
    user, marked = secret.data["username"], external.metadata.annotations.get(manifests.REVOKED)
    if user not in (revoked, marked):
        return None
    message = f"The delivered user was revoked or dropped on the MariaDB. {the(body)} has yet to fetch a new one."
    do = () if user == marked else (annotate(body, manifests.REVOKED, user),)
    return _wait(reasons.WAITING_FOR_CREDENTIALS, message).model_copy(update={"do": do, "stays": True})


def _overdue_at(want: Ordered, seen: Seen) -> datetime | None:
    refreshed = refresh_time(want, seen)
    return datetime.fromisoformat(refreshed) + timedelta(seconds=OVERDUE_SECONDS) if refreshed else None


def _overdue(want: Ordered, seen: Seen) -> Decision | None:
    due = _overdue_at(want, seen)
    if due is None or seen.now < due:
        return None
    body, refreshed = manifests.external_secret(want), refresh_time(want, seen)
    message = (
        f"{the(body)} was last refreshed at {refreshed}, and the credential that it fetched then ends after two days:"
        " see whether External Secrets runs, and read the events of the ExternalSecret."
    )
    return _wait(reasons.REFRESH_OVERDUE, message)


def _ready_detail(child: KorcObject | None) -> str:
    """The child's `Ready` condition, as a suffix for a message."""
    ready = find(child.status.conditions, "Ready") if child else None
    if ready is None:
        return " (its controller has not reported on it yet)"
    return f" ({ready.reason}: {ready.message})" if ready.message else f" ({ready.reason})"


def _refuse(reason: str, message: str) -> Decision:
    """A refusal that only an outside change resolves, so it is polled rarely."""
    return Decision(verdict=false(reasons.DATABASE_READY, reason, message, REFRESH_SECONDS))


def _wait(reason: str, message: str) -> Decision:
    return Decision(verdict=false(reasons.DATABASE_READY, reason, message, WAIT_SECONDS))
