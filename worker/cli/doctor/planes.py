"""Checks the ControlPlanes."""

import asyncio
import os
import shlex
from collections.abc import Sequence
from contextlib import closing, suppress
from datetime import datetime, timedelta

from activities.api.kubernetes.kinds import CERTIFICATE, CONTROL_PLANE, KORC_DOMAIN, KORC_ROLE, MARIADB, SECRET
from activities.api.kubernetes.meta import find_condition
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.orders import conditions, gates
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ADMIN_CREDENTIAL_READY, DB_CREDENTIALS_READY, ControlPlane
from activities.api.planes.openbao import CLIENT, ONBOARDING
from activities.api.planes.prefixes import is_prefix
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.keystone import korc
from activities.keystone.logins.clouds import CACERT
from activities.kinds.controlplane import eligibility, manifests, probe
from activities.kinds.controlplane.logins import password_ref, uses_clouds_yaml
from worker.cli.cluster import assignments
from worker.cli.cluster.clients import describe_error, is_forbidden
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import parse_control_planes
from worker.cli.doctor import assignments as doctor_assignments
from worker.cli.doctor import brokers, stores, systems
from worker.cli.doctor.check import Check, as_administrator, catch_check_errors, fail, ok, skip, warn
from worker.cli.doctor.stores import AREA, not_ready
from worker.cli.keystone import ca_bundle, login, stored_credential
from worker.cli.output.errors import CommandError
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli, with_cluster_options
from worker.runtime.installation import Installation

# -- all ControlPlanes -------------------------------------------------------------------------------------------------
# Checks each ControlPlane's credential, assignments, CA bundles, database, broker and secret stores.
#
# These Secrets are read: those with a CA bundle, for its size; a served plane's application credential, because only
# its token shows a restriction; and the broker's, because only its administrator can list its alarms, nodes and users.

_LOGIN_SECONDS = 5
"""Short, because a NetworkPolicy drops packets without an answer."""


async def checks(clusters: Clusters, orders: Sequence[Order]) -> list[Check]:
    listed = (await clusters.management.list(CONTROL_PLANE))["items"]
    if not listed:
        remedy = f"every order needs a ControlPlane. Generate one with `{cli()} plane init`"
        return [warn(AREA, "there is no ControlPlane", remedy)]
    planes, invalid = parse_control_planes(listed)
    failures = [fail(AREA, plane.sentence, plane.remedy) for plane in invalid]
    if not planes:
        return failures
    parts = (
        _check_admin_credential,
        _check_application_credential,
        _check_ca_bundle_sizes,
        _check_database,
        _check_prefixes,
        doctor_assignments.check_usage_urls,
    )
    raws = {"{namespace}/{name}".format_map(raw["metadata"]): raw for raw in listed}
    pending = [(part(clusters, plane), plane.key) for plane in planes for part in parts]
    pending += [(brokers.check_alarms(clusters.management, plane, orders), plane.key) for plane in planes]
    pending.append((doctor_assignments.project_checks(clusters.management, planes), ""))
    pending.append((_check_brokers(clusters.management, planes), ""))
    pending.append((stores.checks(clusters.management, planes, systems.allowed_orders(orders, planes)), ""))
    pending += [(_check_spec(plane, raws[plane.key]), plane.key) for plane in planes]
    results = await asyncio.gather(*(catch_check_errors(AREA, checking, subject) for checking, subject in pending))
    return [*failures, *(check for result in results for check in result)]


async def _check_spec(plane: ControlPlane, raw: Object) -> list[Check]:
    return [
        *_check_duplicate_assignments(plane),
        *doctor_assignments.check_allowed_roles(plane),
        *_unversioned_address(plane),
        *doctor_assignments.check_mistakes(plane),
        *doctor_assignments.check_spelling(raw),
        *doctor_assignments.check_quotas(raw),
        *doctor_assignments.check_end_dates(plane),
    ]


async def _check_brokers(management: Cluster, planes: Sequence[ControlPlane]) -> list[Check]:
    """Checks the nodes and users of each broker, also if it has no order, because a user can outlive its order."""
    vhosts = await brokers.vhost_objects(management)
    refs = brokers.brokers_in_use(planes, vhosts)
    pending = [catch_check_errors(AREA, brokers.check_nodes(management, ref), str(ref)) for ref in refs]
    pending.append(catch_check_errors(AREA, brokers.check_users(management, refs, vhosts)))
    return [check for result in await asyncio.gather(*pending) for check in result]


def _check_duplicate_assignments(plane: ControlPlane) -> list[Check]:
    places = [qualified_namespace(namespace, cluster) for namespace, cluster in plane.duplicate_assignments()]
    if not places:
        return []
    text = (
        f"{plane.key}: namespaceAssignments has several entries for {join_truncated(places, 20)}; only"
        f" the first applies"
    )
    return [warn(AREA, text, f"keep only the first: {cli()} plane assign {plane.key} {shlex.join(places[:20])}")]


async def _check_prefixes(clusters: Clusters, plane: ControlPlane) -> list[Check]:
    places = [entry.place for entry in plane.spec.namespace_assignments if is_prefix(entry.namespace)]
    problems = [await assignments.registration_problem(clusters, prefix, cluster) for prefix, cluster in places]
    return [warn(AREA, f"{plane.key}: {problem}", assignments.EVERY_NAMESPACE) for problem in problems if problem]


def _unversioned_address(plane: ControlPlane) -> list[Check]:
    if not plane.auth_url or plane.auth_url.rstrip("/").endswith("/v3"):
        return []
    text = f"{plane.key}: its authURL does not end with /v3, so rclone and restic cannot use the delivered Secrets"
    return [warn(AREA, text, "append /v3 to spec.services.keystone.external.authURL")]


async def _check_ca_bundle_sizes(clusters: Clusters, plane: ControlPlane) -> list[Check]:
    """Reports a CA bundle that is too large for a tenant's environment. Other checks report a missing Secret."""
    checks = []
    for cluster, namespace, name, key in _bundle_places(plane):
        try:
            secret = await (await clusters.get(cluster)).get(SECRET, namespace, name) or {}
        except (ClusterError, BadKubeconfig, UnregisteredCluster) as error:
            checks.append(skip(AREA, f"{plane.key}: the size of a CA bundle was not checked: {error}"))
            continue
        size = len(decode_secret_data(secret).get(key, b""))
        if size > ca_bundle.MOST_BYTES:
            text = (
                f"{plane.key}: the CA bundle {key} of Secret {namespace}/{name} is {size / 1024:.0f} KiB. It is copied"
                " to tenant Secrets, and a process cannot start with an environment variable larger than 128 KiB"
            )
            remedy = "keep only the certificates that the server's chain needs"
            # A ControlPlane with an external Keystone has no database, so the bundle must be Keystone's.
            if plane.external:
                update = with_cluster_options(gates.plane_update_command(plane.key, "--cacert FILE"))
                remedy += f", and run {update}"
            checks.append(fail(AREA, text, remedy))
    return checks


def _bundle_places(plane: ControlPlane) -> list[tuple[str, str, str, str]]:
    """Returns the cluster, the namespace, the Secret and the key of each CA bundle that tenants receive."""
    places = []
    _, bundle = plane.keystone_bundle
    if bundle.name:
        places.append(("", plane.namespace, bundle.name, bundle.key or "ca.crt"))
    elif plane.external and uses_clouds_yaml(plane):
        places.append(("", plane.namespace, password_ref(plane)[0], CACERT))
    elif plane.admin_credential_ready:
        places.append(("", plane.namespace, plane.cred_ref["secretName"], CACERT))
    if plane.issues_credentials and plane.database and plane.database.tls.enabled:
        name = plane.database.tls.ca_bundle_secret_ref.name
        places.append((plane.keystone_cluster, plane.keystone_namespace, name, "ca.crt"))
    return places


def _has_only_infrastructure(plane: ControlPlane) -> bool:
    return eligibility.has_only_infrastructure(plane.spec.model_dump(by_alias=True, exclude_unset=True))


async def _check_admin_credential(clusters: Clusters, plane: ControlPlane) -> list[Check]:
    """Checks the admin credential that K-ORC uses for the plane."""
    checks = []
    if plane.paused:
        checks.append(
            warn(
                AREA,
                f"{plane.key} is paused, so its orders are not provisioned, rotated or deleted",
                "to resume, remove the ControlPlane's c5c3.io/paused annotation",
            )
        )
    condition = find_condition(plane.status.conditions, ADMIN_CREDENTIAL_READY)
    # A database-only ControlPlane may declare a Keystone that is never deployed. Recognize it by DBCredentialsReady,
    # which is then set manually.
    only_infrastructure = _has_only_infrastructure(plane) or (not plane.external and plane.db_credentials_ready)
    if condition is None and only_infrastructure:
        return [*checks, ok(AREA, f"{plane.key}: has no admin credential, and provides only databases or vhosts")]
    if condition is None:
        remedy = (
            gates.manage_namespace_hint(plane.namespace)
            if plane.external
            else "start the operator that manages this ControlPlane"
        )
        return [
            *checks,
            fail(
                AREA,
                f"{plane.key}: AdminCredentialReady is not True, because no operator manages this ControlPlane",
                remedy,
            ),
        ]
    if not plane.admin_credential_ready:
        text = f"{plane.key}: AdminCredentialReady is not True: {condition.message or condition.reason}"
        return [*checks, fail(AREA, text, f"{cli()} explain ControlPlane {plane.key}")]
    secrets = {plane.cred_ref["secretName"], plane.managed_cred_ref["secretName"]}
    for name in sorted(secrets):
        listed = await clusters.management.list(SECRET, plane.namespace, name=name, metadata_only=True)
        if not listed["items"]:
            text = f"{plane.key}: the Secret {plane.namespace}/{name} with K-ORC's credentials is missing"
            checks.append(
                fail(AREA, text, "check the operator that manages the ControlPlane, which creates this Secret")
            )
    raw = await clusters.management.get(KORC_DOMAIN, plane.namespace, plane.domain_handle)
    domain = parse_child(KORC_DOMAIN, raw) if raw else None
    if domain is None or not korc.is_up_to_date(domain):
        message = korc.latest_message(domain) if domain else "it does not exist"
        text = f"{plane.key}: the import of its admin domain, Domain {plane.domain_handle}, is not Available: {message}"
        checks.append(fail(AREA, text, "check that K-ORC is running and can reach Keystone"))
    return checks or [ok(AREA, f"{plane.key}: the admin credential is ready, and K-ORC has imported its domain")]


async def _check_application_credential(clusters: Clusters, plane: ControlPlane) -> list[Check]:
    """Logs in with the plane's application credential. Warns if it is restricted, or its user can become inactive.

    A plane with a password is skipped, because a failed login could lock the admin out.
    """
    record = await stored_credential.record_of(clusters.management, plane) if plane.admin_credential_ready else None
    if record is None or record.has_password:
        return []
    try:
        async with stored_credential.korc_admin_cloud(
            clusters.management, probed_login.with_verified_credential(plane, record)
        ) as cloud:
            # Skip the check if the Secret was changed to contain a password after the operator last probed it.
            if cloud.has_password:
                return []
            session, token = await asyncio.to_thread(login.connect, cloud, _LOGIN_SECONDS)
            user_id = str(token.user_id)
            with closing(session.session):
                can_lapse = await asyncio.to_thread(login.can_become_inactive, session, cloud, user_id)
    except CommandError as error:
        text = f"{plane.key}: could not check whether the admin application credential is restricted: {error}"
        in_pod = "KUBERNETES_SERVICE_HOST" in os.environ
        if in_pod and isinstance(error, login.KeystoneUnreachable):
            text += ". The chart's NetworkPolicy may block that port for this pod. Also run doctor on your machine"
        return [skip(AREA, text)]
    checks = []
    if login.is_restricted(token):
        update = with_cluster_options(gates.plane_update_command(plane.key, "--credential"))
        remedy = f"{login.UNRESTRICT}. Then run {update}"
        checks.append(warn(AREA, f"{plane.key}: {login.RESTRICTED}", remedy))
    if can_lapse:
        checks.append(warn(AREA, f"{plane.key}: {login.INACTIVITY}", login.inactivity_exemption_advice(cloud, user_id)))
    return checks or [ok(AREA, f"{plane.key}: the admin application credential is unrestricted")]


async def _check_database(clusters: Clusters, plane: ControlPlane) -> list[Check]:
    """Checks the prerequisites of MariaDBDatabases if the plane issues credentials."""
    if not plane.issues_credentials or plane.database is None:
        return [ok(AREA, f"{plane.key}: issues no database credentials, so no database setup is needed")]
    checks = []
    if not plane.db_credentials_ready:
        checks.append(_report_not_onboarded(plane))
    name = plane.database.cluster_ref.name
    try:
        keystone_cluster = await clusters.get(plane.keystone_cluster)
        server = await keystone_cluster.get(MARIADB, plane.keystone_namespace, name)
        message = "it does not exist" if server is None else not_ready(server)
        if message:
            text = f"{plane.key}: MariaDB {plane.keystone_namespace}/{name} is not Ready: {message}"
            checks.append(fail(AREA, text, "check mariadb-operator and the MariaDB server"))
    except Exception as error:
        if isinstance(error, NotServed) and not plane.keystone_cluster:
            # Another check already reports that mariadb-operator is not installed.
            return checks
        where = f"Keystone's cluster {plane.keystone_cluster}" if plane.keystone_cluster else "the management cluster"
        text = f"{plane.key}: the shared MariaDB could not be read on {where}: {describe_error(error)}"
        remedy = "check that the cluster is registered and reachable, and has the MariaDB CRD"
        checks.append(warn(AREA, text, as_administrator()) if is_forbidden(error) else fail(AREA, text, remedy))
    certificate = None
    with suppress(NotServed):
        certificate = await clusters.management.get(CERTIFICATE, plane.namespace, CLIENT)
    message = "" if certificate is None else not_ready(certificate)
    if message:
        text = f"{plane.key}: Certificate {CLIENT}, used to authenticate to OpenBao, is not Ready: {message}"
        checks.append(fail(AREA, text, "check cert-manager and the ClusterIssuer openbao-ca-issuer"))
    state = "is Ready" if certificate is not None else "will be created with the first order"
    return checks or [ok(AREA, f"{plane.key}: database {name} is set up and Ready; the client certificate {state}")]


def _report_not_onboarded(plane: ControlPlane) -> Check:
    text = f"{plane.key}: DBCredentialsReady is not True"
    condition = find_condition(plane.status.conditions, DB_CREDENTIALS_READY)
    # For this type of ControlPlane, another operator sets the condition, so suggest the onboarding command.
    if not _has_only_infrastructure(plane):
        remedy = f"run {ONBOARDING}, as described in docs/how-to/databases-and-vhosts.md"
        return fail(AREA, text, remedy)
    if condition is None:
        return fail(
            AREA,
            f"{text}, because no operator manages this ControlPlane",
            gates.manage_namespace_hint(plane.namespace),
        )
    return fail(AREA, f"{text}: {condition.message or condition.reason}")


# -- served ControlPlanes ----------------------------------------------------------------------------------------------
# Checks that the ControlPlanes of c5c3-orders are still served, are Ready, and get answers from K-ORC.
#
# Their admin or database condition can be True in each of these cases, so the checks in `planes` pass. The served
# namespaces come from the watcher's Lease, because a workstation does not have the operator's settings.

PROBE_DEADLINE = timedelta(minutes=5)
"""How long a busy K-ORC may take to answer a probe. The alert C5C3KORCNotResponding has the same threshold."""


async def check_served_planes(management: Cluster, installation: Installation | None, now: datetime) -> list[Check]:
    """Returns only failures. If the Lease does not record the served namespaces, every namespace counts as served."""
    served_namespaces = installation.plane_namespaces if installation else None
    results = []
    listed = (await management.list(CONTROL_PLANE))["items"]
    # Ignore invalid ControlPlanes, because `planes` reports them.
    planes, _ = parse_control_planes(filter(eligibility.has_our_status, listed))
    for plane in planes:
        if plane.metadata.deletion_timestamp:
            continue
        if served_namespaces is not None and plane.namespace not in served_namespaces:
            results.append(_report_unserved(plane, served_namespaces))
        elif not plane.paused:
            results += _check_ready(plane)
            results += await catch_check_errors(AREA, _check_probes(management, plane, now), plane.key)
    return results


def _report_unserved(plane: ControlPlane, served_namespaces: frozenset[str]) -> Check:
    complete = ", ".join(sorted({*served_namespaces, plane.namespace}))
    remedy = (
        f"{gates.manage_namespace_hint(plane.namespace)}. Helm replaces the whole list, so include the namespaces"
        f" that are served now: {complete}"
    )
    return fail(AREA, f"{plane.key} {eligibility.UNSERVED}", remedy)


def _check_ready(plane: ControlPlane) -> list[Check]:
    """Reports a ControlPlane that is not Ready for a cause that `planes` misses, such as a failing step."""
    ready = find_condition(plane.status.conditions, conditions.READY)
    if ready is None or ready.status == "True":
        return []
    lacks_admin = plane.external and not plane.admin_credential_ready
    lacks_database = plane.issues_credentials and not plane.db_credentials_ready
    if lacks_admin or lacks_database:
        # `planes` already reports these two conditions.
        return []
    return [fail(AREA, f"{plane.key} is not Ready: {ready.message}", f"{cli()} explain ControlPlane {plane.key}")]


async def _check_probes(management: Cluster, plane: ControlPlane, now: datetime) -> list[Check]:
    if not plane.external:
        return []
    listed = await management.list(KORC_ROLE, plane.namespace, labels={manifests.NAME_LABEL: plane.metadata.name})
    for role in (parse_child(KORC_ROLE, raw) for raw in listed["items"]):
        since = probe.unanswered_since(role)
        if since is None or now - since <= PROBE_DEADLINE:
            continue
        text = (
            f"{plane.key}: K-ORC has not answered the probe {role.metadata.name} for"
            f" {(now - since) // timedelta(minutes=1)} minutes, so K-ORC is down or its Role controller is stuck"
            f" ({korc.quote_latest_message(role)})"
        )
        return [fail(AREA, text, "check that K-ORC is running, and that Keystone responds to its requests")]
    return []
