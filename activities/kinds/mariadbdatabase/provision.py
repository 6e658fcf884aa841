"""Decides on `DatabaseReady`: whether the order may have its schema, and then on its credential."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from activities.api.children.model import Child
from activities.api.children.ownership import describe_foreign_child, includes
from activities.api.children.state import ChildState, Phase, decide_against_manifest, ready_detail
from activities.api.kubernetes.kinds import DATABASE, EXTERNAL_SECRET, LEASE, VAULT_DYNAMIC_SECRET
from activities.api.kubernetes.meta import is_condition_true
from activities.api.orders.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.planes.openbao import CLIENT, ONBOARDING, creds_path
from activities.api.specs.mariadbdatabase import REFRESH, can_be_granted
from activities.api.steps.decision import Decision, Observed, Write, WriteOperation, annotate, mention, patch, write
from activities.api.text.times import earliest_future_time, parse_rfc3339, rfc3339
from activities.kinds.mariadbdatabase import manifests, reasons, sql
from activities.kinds.mariadbdatabase.delivery import LOGIN_KEYS, OPEN_CONNECTIONS
from activities.kinds.mariadbdatabase.manifests import (
    CONNECTIONS_LEFT,
    CONNECTIONS_REMARK,
    REFRESH_PASSED_ON,
    REPLACES,
    REVOKED,
    REVOKED_UP_TO,
    Body,
    DatabaseOrder,
)
from activities.kinds.mariadbdatabase.sql import SchemaKey, SchemaName, is_system_schema
from activities.mariadb import database_engine

# -- the credential ----------------------------------------------------------------------------------------------------
# Decides on the Database and on the credential of a MariaDBDatabase whose role exists in OpenBao.
#
# A generator (VaultDynamicSecret) names the role, and an ExternalSecret fetches a credential through it every day. Any
# change of the ExternalSecret's annotations causes one more fetch, so requests for a new credential are recorded there.

OVERDUE_SECONDS = 26 * 3600.0
"""The age of a credential at which its daily refresh counts as failed.

The order is reconciled at that time, because External Secrets keeps its last condition between refreshes and reports
nothing while it is down.
"""

REFRESH_PAUSE = timedelta(minutes=10)
"""The least time between two fetches for the annotation `REFRESH`. Each makes an SQL user that lasts for two days."""

LOSS_REPORTED = timedelta(days=7)
"""How long the condition reports that the schema was dropped. The daily refresh then removes the remark."""

_REVOCATION_PAUSE = 0.5
"""The seconds between reporting a revocation and starting it."""

_LONGEST_NAME = 62
"""External Secrets puts the ExternalSecret's name into that of its field manager, which has at most 128 bytes."""


@dataclass(frozen=True)
class ServerReport:
    """Holds what the MariaDB has reported during this step.

    dropped_user      the fingerprint of the delivered user, if it has lost its access
    lost_key          the order's key, if the schema no longer has it as its comment
    connections_left  a remark, if a revocation could not close all connections
    lost_at           when the schema was last found dropped, in this step or an earlier one
    """

    dropped_user: str = ""
    lost_key: SchemaKey | None = None
    connections_left: str = ""
    lost_at: datetime | None = None


NOTHING_REPORTED = ServerReport()


def decide_credential(order: DatabaseOrder, observed: Observed, report: ServerReport = NOTHING_REPORTED) -> Decision:
    """Returns `DatabaseReady`, the status and the next writes."""
    requests = _record_requests(order, observed, report)
    fields = {"roleName": order.role_name}
    if revoked_up_to := _recorded_annotation(order, observed, REVOKED_UP_TO):
        fields["credentialsRevokedUpTo"] = revoked_up_to

    obstacle = (
        _check_children(order, observed)
        or _check_login(order, observed)
        or _check_age(order, observed)
        or _check_access(order, observed, report.dropped_user)
    )
    if obstacle is not None:
        return replace(obstacle, fields=fields, writes=obstacle.writes or requests)

    message = f"Schema {order.schema_name!r} exists, and OpenBao role {order.role_name} issues credentials for it."
    postponed_to = _refresh_postponed_to(order, observed)
    if postponed_to is not None:
        message += (
            f" The annotation {REFRESH} was used recently, so the next requested refresh is postponed until"
            f" {rfc3339(postponed_to)}."
        )
    if report.lost_at is not None and observed.now < report.lost_at + LOSS_REPORTED:
        message += f" {_describe_loss(report.lost_at)}"
    if report.lost_key:
        message += f" {_describe_missing_owner_comment(order, report.lost_key)}"
    if revoked_up_to and revoked_up_to == _recorded_annotation(order, observed, CONNECTIONS_LEFT):
        message += f" {_recorded_annotation(order, observed, CONNECTIONS_REMARK) or OPEN_CONNECTIONS}"
    verdict = Verdict(
        type=reasons.DATABASE_READY,
        status=True,
        reason=reasons.PROVISIONED,
        message=message,
        until=earliest_future_time(observed.now, _overdue_at(order, observed), postponed_to),
    )
    return Decision(verdict=verdict, writes=requests, fields={**fields, "databaseName": order.schema_name})


def new_requests(order: DatabaseOrder, observed: Observed) -> dict[str, str]:
    """Returns the annotations for the requests of a new credential that the ExternalSecret has not recorded yet.

    `REVOKED_UP_TO` among them may be written only after the revocation.
    """
    recorded = _annotations(order, observed)
    if recorded is None:
        return {}
    requests = {REFRESH: order.refresh, REPLACES: order.replaces, REVOKED_UP_TO: order.revokes}
    if _refresh_postponed_to(order, observed) is not None:
        del requests[REFRESH]
    return {key: value for key, value in requests.items() if value and value != recorded.get(key)}


def must_revoke(order: DatabaseOrder, observed: Observed) -> bool:
    """True if the order requests a revocation that the ExternalSecret does not record as done.

    The record prevents a second revocation, which would end the new credential too.
    """
    return bool(order.revokes) and order.revokes != _recorded_annotation(order, observed, REVOKED_UP_TO)


def revocation_due() -> Decision:
    """Sets `DatabaseReady` to False before a revocation, and has the order reconciled again at once."""
    message = (
        "All credentials are being revoked, as requested by `rotate --now`. A new credential will be fetched afterward."
    )
    verdict = not_ready(reasons.DATABASE_READY, reasons.WAITING_FOR_CREDENTIALS, message, _REVOCATION_PAUSE)
    return Decision(verdict=verdict)


def has_fetched(order: DatabaseOrder, observed: Observed) -> bool:
    """True if the ExternalSecret reports that its last fetch has succeeded."""
    external_secret = observed.get(manifests.external_secret(order))
    return external_secret is not None and is_condition_true(external_secret.status.conditions, "Ready")


def has_just_fetched(order: DatabaseOrder, observed: Observed) -> bool:
    """True if the last fetch may have been in this second, even by a clock that is a minute behind."""
    fetched_at = parse_rfc3339(refresh_time(order, observed))
    return fetched_at is not None and observed.now - fetched_at < timedelta(minutes=1)


def refresh_time(order: DatabaseOrder, observed: Observed) -> str:
    """Returns the time of the last fetch, or an empty string before the first."""
    external_secret = observed.get(manifests.external_secret(order))
    return external_secret.status.refresh_time if external_secret else ""


def has_login(order: DatabaseOrder, observed: Observed) -> bool:
    """True if the Secret that External Secrets writes has a user name and a password."""
    secret = observed.get(manifests.credentials(order))
    return secret is not None and all(secret.data.get(key) for key in LOGIN_KEYS)


def report_rejected(reason: str, message: str) -> Decision:
    """Sets `DatabaseReady` to False for a cause that only an outside change resolves, so it is polled rarely."""
    return Decision(verdict=not_ready(reasons.DATABASE_READY, reason, message, REFRESH_SECONDS))


def report_waiting(reason: str, message: str) -> Decision:
    """Sets `DatabaseReady` to False for a cause that is expected to pass by itself."""
    return Decision(verdict=not_ready(reasons.DATABASE_READY, reason, message, WAIT_SECONDS))


def _check_children(order: DatabaseOrder, observed: Observed) -> Decision | None:
    """Creates Database, generator and ExternalSecret in this order. Each waits until the one before is Ready."""
    marks = manifests.marks(order.ref, order.uid)
    live_database = observed.get(manifests.database(order))
    for body, reason in (
        (manifests.database(order, live_database), reasons.WAITING_FOR_DATABASE),
        (manifests.generator(order), reasons.WAITING_FOR_CREDENTIALS),
        (manifests.external_secret(order), reasons.WAITING_FOR_CREDENTIALS),
    ):
        # Only the generator has optional fields: OpenBao's namespaces, which come from the secret store.
        state = decide_against_manifest(body, marks, observed, prune=body["kind"] == VAULT_DYNAMIC_SECRET)
        if not state.ready or state.child is None:
            return _report_outdated_child(body, reason, state)
        if body["kind"] == VAULT_DYNAMIC_SECRET:
            # Do not wait for the VaultDynamicSecret, because no controller sets its status.
            continue
        if not is_condition_true(state.child.status.conditions, "Ready"):
            # Report an overdue refresh ahead of the controller's message, because the credential is about to expire.
            return _check_age(order, observed) or _report_unready_child(order, body, reason, state)
    return None


def _report_outdated_child(body: Body, reason: str, state: ChildState) -> Decision:
    if state.phase is Phase.REFUSED and body["kind"] == DATABASE:
        return report_rejected(reasons.COLLISION, state.message)
    return replace(report_waiting(reason, state.message), writes=state.writes, linger=state.phase is Phase.WAITING)


def _report_unready_child(order: DatabaseOrder, body: Body, reason: str, state: ChildState) -> Decision:
    message = f"{mention(body)} is not Ready{ready_detail(state.child)}"
    if body["kind"] == EXTERNAL_SECRET:
        meta = body["metadata"]
        message = (
            f"No credential from {creds_path(order.role_name)} yet: {message}. See its events for the cause (kubectl"
            f" -n {meta['namespace']} describe externalsecret {meta['name']}), or the External Secrets log. MariaDB may"
            " be down or read-only. If its root password or CA has changed, or if another tool configured it in"
            f" OpenBao, rerun {ONBOARDING}"
        )
        if len(order.ref.name) > _LONGEST_NAME and state.child and not state.child.status.refresh_time:
            message = (
                f"metadata.name has more than {_LONGEST_NAME} characters, which External Secrets may reject. If the"
                f" problem persists, use a shorter order name. {message}"
            )
    return replace(report_waiting(reason, f"{message}."), linger=True)


def _check_login(order: DatabaseOrder, observed: Observed) -> Decision | None:
    if has_login(order, observed):
        return None
    secret = manifests.credentials(order)
    fault = "is missing the username or password" if observed.get(secret) else "has not been created yet"
    message = f"{mention(secret)} {fault} (from {creds_path(order.role_name)})."
    return replace(report_waiting(reasons.WAITING_FOR_CREDENTIALS, message), linger=True)


def _check_age(order: DatabaseOrder, observed: Observed) -> Decision | None:
    overdue_at = _overdue_at(order, observed)
    if overdue_at is None or observed.now < overdue_at:
        return None
    message = (
        f"{mention(manifests.external_secret(order))} was last refreshed at {refresh_time(order, observed)}, and its"
        " credential expires two days after that. Check that External Secrets is running, and see the ExternalSecret's"
        " events."
    )
    return report_waiting(reasons.REFRESH_OVERDUE, message)


def _check_access(order: DatabaseOrder, observed: Observed, dropped_user: str) -> Decision | None:
    """Waits for another user if the fetched one has lost its access, and requests that fetch once."""
    secret = observed.get(manifests.credentials(order))
    assert secret is not None, "`_check_login` has passed"
    user = secret.data["username"]
    body = manifests.external_secret(order)
    message = f"The delivered user was revoked or dropped in MariaDB. {mention(body)} has not fetched a new one yet."
    if user == _recorded_annotation(order, observed, REVOKED):
        return replace(report_waiting(reasons.WAITING_FOR_CREDENTIALS, message), linger=True)
    if user == dropped_user:
        request = annotate(body, REVOKED, user)
        return replace(report_waiting(reasons.WAITING_FOR_CREDENTIALS, message), writes=(request,), linger=True)
    return None


def _describe_loss(lost_at: datetime) -> str:
    return (
        f"The schema was dropped, and was recreated without its data at {rfc3339(lost_at)}. That happens after a DROP"
        " DATABASE, or when its Database object is deleted manually. Restore the data from a backup."
    )


def _describe_missing_owner_comment(order: DatabaseOrder, key: SchemaKey) -> str:
    return (
        "The schema is missing the comment that identifies its owner, for example after a DROP DATABASE. As a result,"
        " deletionPolicy Delete would keep its data, and a recreated order could not reclaim it. Run this statement"
        f" with the delivered credential, then resync the order: {sql.set_owner_statement(order.sql_name, key)}."
    )


def _record_requests(order: DatabaseOrder, observed: Observed, report: ServerReport) -> tuple[Write, ...]:
    """Returns the patch of the ExternalSecret that passes the order's requests on to External Secrets."""
    annotations = new_requests(order, observed)
    if not annotations:
        return ()
    if REFRESH in annotations:
        annotations[REFRESH_PASSED_ON] = rfc3339(observed.now)
    secret = observed.get(manifests.credentials(order))
    if REVOKED_UP_TO in annotations and secret is not None and secret.data.get("username"):
        # Record the revoked database user, so that the order is not Ready until External Secrets has fetched a new one.
        annotations[REVOKED] = secret.data["username"]
    if REVOKED_UP_TO in annotations and report.connections_left:
        annotations[CONNECTIONS_LEFT] = annotations[REVOKED_UP_TO]
        annotations[CONNECTIONS_REMARK] = report.connections_left
    return (patch(manifests.external_secret(order), {"metadata": {"annotations": annotations}}),)


def _refresh_postponed_to(order: DatabaseOrder, observed: Observed) -> datetime | None:
    """Returns when a new value of the annotation `REFRESH` is served, if it has come too soon after the last one."""
    if not order.refresh or order.refresh == _recorded_annotation(order, observed, REFRESH):
        return None
    last = parse_rfc3339(_recorded_annotation(order, observed, REFRESH_PASSED_ON) or "")
    if last is None or observed.now >= last + REFRESH_PAUSE:
        return None
    return last + REFRESH_PAUSE


def _annotations(order: DatabaseOrder, observed: Observed) -> dict[str, str] | None:
    """Returns the annotations of the order's ExternalSecret. None if that is missing or foreign."""
    external_secret = observed.get(manifests.external_secret(order))
    if external_secret is None or not manifests.marks(order.ref, order.uid).owns(external_secret.metadata):
        return None
    return external_secret.metadata.annotations


def _recorded_annotation(order: DatabaseOrder, observed: Observed, annotation: str) -> str | None:
    return (_annotations(order, observed) or {}).get(annotation)


def _overdue_at(order: DatabaseOrder, observed: Observed) -> datetime | None:
    refreshed_at = parse_rfc3339(refresh_time(order, observed))
    return refreshed_at + timedelta(seconds=OVERDUE_SECONDS) if refreshed_at else None


# -- the schema --------------------------------------------------------------------------------------------------------
# Decides whether a MariaDBDatabase may have its schema, and prepares the login to OpenBao.
#
# These decisions come before the role in OpenBao is written. The section above has those that follow it.


def decide_prerequisites(order: DatabaseOrder, key_labels: Mapping[str, str], observed: Observed) -> Decision:
    """Checks the server, the schema's name and the access to OpenBao. A True verdict allows writing the role.

    key_labels  give a new claim its key
    """
    obstacle = check_server_and_name(order, observed) or _claim_name(order, key_labels, observed)
    return obstacle or decide_openbao_access(order, observed)


def decide_openbao_access(order: DatabaseOrder, observed: Observed) -> Decision:
    """Returns a True verdict once the worker and External Secrets can log in to OpenBao."""
    if obstacle := _prepare_openbao_access(order, observed):
        return obstacle
    message = f"Schema {order.schema_name!r} is available to this order."
    return Decision(
        verdict=Verdict(type=reasons.DATABASE_READY, status=True, reason=reasons.PROVISIONED, message=message)
    )


def check_server_and_name(order: DatabaseOrder, observed: Observed) -> Decision | None:
    """Refuses the order before any write if the server is not ready or the schema's name is unavailable."""
    server = manifests.mariadb(order)
    live = observed.get(server)
    if live is None:
        return report_waiting(reasons.CLUSTER_NOT_READY, f"{mention(server)} does not exist.")
    # Require a Ready MariaDB only for a new schema. One missing replica makes it unready, but existing schemas stay
    # usable.
    if not has_database(order, observed) and not is_condition_true(live.status.conditions, "Ready"):
        return report_waiting(reasons.CLUSTER_NOT_READY, f"{mention(server)} is not Ready{ready_detail(live)}.")

    if edited := _check_schema_of_database(order, observed):
        return edited
    name = order.schema_name
    if not SchemaName.pattern.fullmatch(name):
        message = (
            f"{name!r} is not a valid schema name: it must be 1 to 64 characters from A-Z, a-z, 0-9 and _. Use a"
            " different databaseName."
        )
        return report_rejected(reasons.NAME_INVALID, message)
    if not can_be_granted(name):
        message = (
            f"{name!r} is too long for a grant: MariaDB allows 64 characters, and each _ counts twice. Delete this"
            " order, and create it again with a shorter databaseName."
        )
        return report_rejected(reasons.NAME_INVALID, message)
    if is_system_schema(name):
        return report_rejected(
            reasons.NAME_RESERVED, f"{name!r} is a MariaDB system schema. Use a different databaseName."
        )
    if other_schema_owner(order, observed) is not None:
        return reject_taken_name(order)
    return _check_foreign_database(order, observed) or _check_deleted_database(order, observed)


def has_database(order: DatabaseOrder, observed: Observed) -> bool:
    """True if the order has a Database. It gets one only after its schema was checked."""
    return _owns(order, observed.get(manifests.database(order)))


def has_generator(order: DatabaseOrder, observed: Observed) -> bool:
    return _owns(order, observed.get(manifests.generator(order)))


def _owns(order: DatabaseOrder, child: Child | None) -> bool:
    return child is not None and manifests.marks(order.ref, order.uid).owns(child.metadata)


def other_schema_owner(order: DatabaseOrder, observed: Observed) -> str | None:
    """Returns the schema's other owner, if there is one. Only the log may show it, because it can be another tenant."""
    if _is_control_plane_schema(order):
        return f"ControlPlane {order.plane.key}"
    marks = manifests.marks(order.ref, order.uid)
    for database in observed.of_kind(DATABASE):
        if not marks.owns(database.metadata) and _declares_schema(database, order):
            return f"Database {database.metadata.namespace}/{database.metadata.name}"
    holder = observed.claims.get(manifests.claim(order))
    return None if holder == order.ref.workflow_id else holder


def _is_control_plane_schema(order: DatabaseOrder) -> bool:
    database = order.plane.database
    return database is not None and order.schema_name == (database.database or "keystone")


def reject_taken_name(order: DatabaseOrder) -> Decision:
    """Refuses an order whose schema belongs to the plane or to another Database, or is claimed by another order."""
    if _is_control_plane_schema(order):
        message = f"Schema {order.schema_name!r} is reserved on the shared MariaDB. Use a different databaseName."
        return report_rejected(reasons.COLLISION, message)
    message = (
        f"Schema {order.schema_name!r} is taken on the shared MariaDB and is not owned by this order, so it will not"
        " be adopted. Use a different databaseName. If you retained the schema, recreate its original order under the"
        " same name. If the owner agrees, the platform team can release the name by deleting Lease"
        f" {order.plane.namespace}/{manifests.claim(order)}, which identifies the owner. The owner then cannot reclaim"
        " the schema just by recreating its order. If the schema was already dropped, its name may still be reserved"
        " because a MariaDB server did not confirm that old connections to it are closed. In that case, release the"
        " name only after OpenBao can reach every server again."
    )
    return report_rejected(reasons.COLLISION, message)


def reject_foreign_schema(order: DatabaseOrder, key: SchemaKey) -> Decision:
    """Refuses an order whose schema exists on the server without the order's key as its comment."""
    name = order.sql_name
    return report_rejected(
        reasons.COLLISION,
        f"Schema {name!r} exists on the shared MariaDB and was not created for this order, so it is left unchanged."
        " Use a different databaseName. If the schema does belong to this order, for example after a restore, a"
        f" database administrator can assign it to the order with {sql.set_owner_statement(name, key)}.",
    )


def reject_leftover_users(order: DatabaseOrder) -> Decision:
    """Refuses to create a schema that the users of an earlier schema with its name could open."""
    return report_rejected(
        reasons.COLLISION,
        f"Schema {order.schema_name!r} was not created, because database users of a previous schema with that name"
        f" would have access to it. Use a different databaseName. {sql.describe_lock(order.sql_name)}. If the"
        " query lists no users, MariaDB denied the request to close the previous users' connections, and the"
        " administrator must close them (SHOW PROCESSLIST, KILL).",
    )


def reject_other_schema(order: DatabaseOrder, existing: str) -> Decision:
    """Refuses an order that was edited, or was recreated over the children that an earlier order has left."""
    return report_rejected(
        reasons.COLLISION,
        f"Schema {existing!r} was created by this order or by an earlier order with the same name, and cannot be"
        f" changed to {order.schema_name!r}. Restore spec.databaseName to {existing!r}. To get another schema, delete"
        f" this order, which keeps {existing!r}, and then create it again.",
    )


def wait_for_claim(order: DatabaseOrder) -> Decision:
    message = f"Schema name {order.schema_name!r} is about to be reserved for this order."
    return report_waiting(reasons.WAITING_FOR_DATABASE, message)


def wait_for_onboarding(message: str) -> Decision:
    """Waits until OpenBao's connection to the MariaDB allows the roles of orders."""
    return report_waiting(reasons.WAITING_FOR_CREDENTIALS, message)


def wait_for_openbao_role(order: DatabaseOrder) -> Decision:
    """Returns the result of a read-only check that cannot confirm that the role exists."""
    return report_waiting(reasons.WAITING_FOR_CREDENTIALS, f"OpenBao role {order.role_name} has not been written yet.")


def _declares_schema(database: Child, order: DatabaseOrder) -> bool:
    """True if this Database names the order's schema on the order's MariaDB."""
    server = database.spec.get("mariaDbRef") or {}
    server_namespace = server.get("namespace") or database.metadata.namespace
    if server.get("name") != order.mariadb or server_namespace != order.plane.keystone_namespace:
        return False
    return manifests.schema_of(database.spec, database.metadata.name) == order.schema_name


def _check_foreign_database(order: DatabaseOrder, observed: Observed) -> Decision | None:
    """Rejects the order if a foreign Database has its child's name. The later checks take that child as proof."""
    live = observed.get(manifests.database(order))
    if live is None or manifests.marks(order.ref, order.uid).owns(live.metadata):
        return None
    meta = live.metadata
    return report_rejected(reasons.COLLISION, describe_foreign_child(DATABASE, meta.namespace, meta.name))


def _check_schema_of_database(order: DatabaseOrder, observed: Observed) -> Decision | None:
    """Rejects an order whose Database has another schema, because updating it would skip the checks of the new name."""
    live = observed.get(manifests.database(order))
    if live is None or not _owns(order, live):
        return None
    existing = manifests.schema_of(live.spec, live.metadata.name)
    if existing == order.schema_name:
        return None
    return _check_deleted_database(order, observed) or reject_other_schema(order, existing)


def _check_deleted_database(order: DatabaseOrder, observed: Observed) -> Decision | None:
    """Waits for the deletion of an earlier order's Database. Its schema may be dropped and its name released."""
    body = manifests.database(order)
    live = observed.get(body)
    if live is None or not live.deleting or not order.new:
        return None
    return report_waiting(reasons.WAITING_FOR_DATABASE, f"{mention(body)} is still being deleted.")


def _claim_name(order: DatabaseOrder, key_labels: Mapping[str, str], observed: Observed) -> Decision | None:
    """Claims the schema's name with a Lease, which decides between two orders that have both found the name free."""
    if has_database(order, observed):
        return None
    name = manifests.claim(order)
    if name in observed.claims:
        # The existing claim must be ours, because `check_server_and_name` has already rejected another order's claim.
        return None
    # Set the schema key only for a new order, because an older order's existing schema is not marked with it.
    labels = dict(key_labels) if order.new else {}
    body = {"metadata": {"labels": labels}}
    claim = Write(operation=WriteOperation.CLAIM, kind=LEASE, namespace=order.plane.namespace, name=name, body=body)
    return replace(wait_for_claim(order), writes=(claim,))


def _prepare_openbao_access(order: DatabaseOrder, observed: Observed) -> Decision | None:
    """Creates the ServiceAccount and the client certificate with which all orders of a plane log in to OpenBao."""
    namespace = order.plane.namespace
    writes = []
    account = manifests.service_account(namespace)
    # Skip this check after a successful fetch, which proves that the ServiceAccount exists.
    if not has_fetched(order, observed) and observed.get(account) is None:
        writes.append(write(WriteOperation.APPLY, account))
    certificate = database_engine.certificate(namespace)
    live = observed.get(certificate)
    if live is None or not includes(live.spec, certificate["spec"]):
        writes.append(write(WriteOperation.APPLY, certificate))

    if missing := database_engine.missing_client_keys(namespace, observed):
        detail = ready_detail(live) if live else ""
        message = (
            f"Secret {namespace}/{CLIENT} has no {', '.join(missing)} yet."
            f" cert-manager writes it from {mention(certificate)}{detail}."
        )
    elif writes:
        message = f"{mention(certificate)} and its ServiceAccount are being updated."
    else:
        return None
    return replace(report_waiting(reasons.WAITING_FOR_CERTIFICATE, message), writes=tuple(writes), linger=True)
