"""Decides on the conditions of a served ControlPlane."""

from dataclasses import replace
from datetime import timedelta

from activities.api.children.naming import keystone_name_key
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import decide_against_manifest
from activities.api.kubernetes.kinds import SECRET
from activities.api.kubernetes.meta import Condition
from activities.api.orders import gates
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ACCEPT, ControlPlane
from activities.api.planes.openbao import CLIENT, LOGIN_OPTIONS, STORE_OPTIONS, ReadOnlyScript
from activities.api.planes.plane_spec import SecretKeyRef
from activities.api.steps.decision import Decision, Observed, Write, WriteOperation, mention, write
from activities.keystone import korc
from activities.keystone.children.lifecycle import retry_terminal_error
from activities.keystone.logins.clouds import CACERT
from activities.keystone.lookups.drift import discard
from activities.kinds.controlplane import logins, manifests, probe, reasons
from activities.kinds.controlplane.probe import PATIENCE, AdminProbeInput, admin_ready_verdict, decide_while_probing
from activities.mariadb import database_engine

# -- AdminCredentialReady ----------------------------------------------------------------------------------------------
# Decides on `AdminCredentialReady`. A login is probed, recorded and given to K-ORC, and then the domain is imported.
#
# The record is the moment at which a login takes effect (`activities.api.planes.probed_login`). Until then K-ORC and
# the orders keep the former login. Neither an edit of the spec nor a failed probe changes that.
#
# The record has the id of the role `admin`, which identifies the Keystone. While the plane has children, a login for
# another Keystone or another domain is not recorded. K-ORC would miss their resources there, and their deletion would
# leave the real ones in place.

INTERVAL = timedelta(minutes=5)
"""The time between two probes of a login that works."""

_TYPE = reasons.ADMIN_CREDENTIAL_READY


def decide_plane(probe_input: AdminProbeInput, observed: Observed) -> Decision:
    """Returns the condition `AdminCredentialReady` and the next writes."""
    children = probe_input.children
    fault = logins.check_korc_secrets(children, probe_input.korc_values, observed) or _check_domain(
        probe_input, observed
    )
    if fault:
        return Decision(verdict=fault, writes=probe.remove_probes(children, observed))

    # Write an already verified credential to K-ORC's Secrets without waiting for a probe. Deletions need those Secrets,
    # so a Keystone outage must not block their repair.
    writes = probe_input.korc_secret_writes(observed) if probe_input.is_recorded(observed) else ()
    if writes:
        return decide_while_probing(
            probe_input, observed, "Writing the Secrets that K-ORC uses to log in to Keystone.", *writes
        )

    keystone_id = probe.keystone_id(probe_input, observed)
    if not keystone_id:
        return probe.decide_pending(probe_input, observed)

    is_another = _is_another_keystone(probe_input, keystone_id, observed)
    is_accepted = probe_input.plane.metadata.annotations.get(ACCEPT) == keystone_id
    # Switching to a different Keystone requires manual approval, because the orders' resources are in the previous one.
    if is_another and probe_input.has_children and not is_accepted:
        message = _describe_another_keystone(probe_input, keystone_id, observed)
        return probe.fail_until_next_probe(
            probe_input, manifests.probe_by_name(children), observed, reasons.KEYSTONE_MISMATCH, message
        )

    if is_another or not probe_input.is_recorded(observed):
        writes = _delete_domain_import(probe_input, observed) if is_another else ()
        recording = _record_verified_credential(probe_input, keystone_id, observed)
        return decide_while_probing(
            probe_input, observed, "Recording the verified admin credential.", *writes, recording
        )

    return _decide_domain(probe_input, observed)


def decide_cleanup(probe_input: AdminProbeInput, observed: Observed) -> RemovalDecision:
    """Deletes the probes after they have succeeded, and the Secrets from which earlier logins were probed."""
    children = probe_input.children
    writes = probe.remove_probes(children, observed)

    record = probe_input.record(observed)
    if record is None or observed.now - record.recorded_at < PATIENCE:
        # Keep the old Secrets for now, because a running activity may still read the previous CA certificate from one.
        return RemovalDecision(writes=writes)

    prefix = manifests.probe_secret(children, "")["metadata"]["name"]
    in_use = {prefix + probe_input.digest, prefix + record.digest, *logins.secret_names(probe_input.plane)}
    for secret in observed.of_kind(SECRET):
        meta = secret.metadata
        if meta.name.startswith(prefix) and meta.name not in in_use and children.marks.owns(meta):
            writes += discard(secret, observed)
    return RemovalDecision(writes=writes)


# -- AdminCredentialReady: the Keystone --------------------------------------------------------------------------------


def _is_another_keystone(probe_input: AdminProbeInput, keystone_id: str, observed: Observed) -> bool:
    record = probe_input.record(observed)
    if record is None:
        # No Keystone ID is recorded after an upgrade or a restore, so fall back to comparing the URL.
        return probe_input.has_moved
    return record.keystone_id != keystone_id


def _describe_another_keystone(probe_input: AdminProbeInput, keystone_id: str, observed: Observed) -> str:
    plane = probe_input.plane
    record = probe_input.record(observed)
    if record is None:
        fact = (
            f"K-ORC previously used a URL other than {plane.auth_url}, and the ID of that Keystone has not been"
            " recorded"
        )
    else:
        fact = (
            f"{plane.auth_url} is a different Keystone from the one that was verified at {record.external.auth_url}:"
            f" its admin role has the ID {keystone_id}, not {record.keystone_id}"
        )
    annotate = f"kubectl -n {plane.namespace} annotate --overwrite controlplanes.c5c3.io {plane.metadata.name}"
    return (
        f"{fact}. The orders' resources are in the previous Keystone, so the orders are waiting and keep their Secrets."
        " Revert the change to the ControlPlane. If the new Keystone has their data, or their access has been revoked,"
        f" accept it instead: {annotate} {ACCEPT}={keystone_id}"
    )


def _record_verified_credential(probe_input: AdminProbeInput, keystone_id: str, observed: Observed) -> Write:
    """Returns the write that records the probed login, which makes it take effect."""
    plane = probe_input.plane
    authority = SecretKeyRef()
    if CACERT in probe_input.probe_values:
        secret = manifests.probe_secret(probe_input.children, probe_input.digest)
        authority = SecretKeyRef(name=secret["metadata"]["name"], key=CACERT)
    record = probed_login.ProbedLogin(
        digest=probe_input.digest,
        keystone_id=keystone_id,
        recorded_at=observed.now,
        has_password=probe_input.has_password,
        region=plane.region,
        external=plane.spec.services.keystone.external.model_copy(update={"ca_bundle_secret_ref": authority}),
        admin_credential=plane.spec.korc.admin_credential,
    )
    return write(
        WriteOperation.APPLY,
        manifests.verified_credential_lease(probe_input.children, record),
        log="switched to the verified admin credential",
    )


# -- AdminCredentialReady: the domain ----------------------------------------------------------------------------------


def _check_domain(probe_input: AdminProbeInput, observed: Observed) -> Verdict | None:
    """Refuses a change of `domainName`. The probe would miss it, because an application credential names no domain."""
    plane = probe_input.plane
    former = _domain_in_use(probe_input, observed)
    if not former or keystone_name_key(former) == keystone_name_key(plane.admin_domain):
        return None
    message = (
        f"The ControlPlane was set up with domain {former!r}, but spec.korc.adminCredential.domainName is now"
        f" {plane.admin_domain!r}. Revert that field. To switch domains instead, delete the ControlPlane's orders,"
        f" and then delete {mention(manifests.domain(probe_input.children))}."
    )
    return not_ready(_TYPE, reasons.DOMAIN_MISMATCH, message, REFRESH_SECONDS)


def _domain_in_use(probe_input: AdminProbeInput, observed: Observed) -> str:
    """Returns the name of the admin domain that the plane has been using. Empty if the spec may still change it."""
    domain = observed.get(manifests.domain(probe_input.children))
    if domain is not None:
        if imported_name := domain.status.resource.get("name"):
            return str(imported_name)
        if korc.import_found_nothing(domain):
            # Keystone has no such domain. Allow the spec to change, because the recorded name may be a typo.
            return ""
    record = probe_input.record(observed)
    if record is None or not probe_input.has_children:
        return ""
    return probed_login.with_verified_credential(probe_input.plane, record).admin_domain


def _delete_domain_import(probe_input: AdminProbeInput, observed: Observed) -> tuple[Write, ...]:
    """Deletes the import of the domain, which has the domain's id in the former Keystone."""
    if probe_input.has_children:
        # Keep the Domain import, because K-ORC would block its deletion while other objects refer to it.
        return ()
    return (write(WriteOperation.DELETE, manifests.domain(probe_input.children)),)


def _decide_domain(probe_input: AdminProbeInput, observed: Observed) -> Decision:
    """Imports the admin's domain, and returns the True condition once that import is Available."""
    children = probe_input.children
    body = manifests.domain(children)
    domain = observed.get(body)
    # Create or update only our own Domain import. One that lacks the ControlPlane's labels is used unchanged.
    if domain is None or children.marks.owns(domain.metadata):
        state = decide_against_manifest(body, children.marks, observed)
        if domain is None or not state.ready:
            return _wait_for_korc(state.message, *state.writes)
    if korc.import_found_nothing(domain):
        message = (
            f"Keystone has no domain {probe_input.plane.admin_domain!r}; see spec.korc.adminCredential.domainName."
        )
        return _wait_for_korc(message, linger=False)
    if korc.is_deleted_in_keystone(domain) and children.marks.owns(domain.metadata):
        # Make K-ORC retry, because the 404 may have come from a gateway instead of Keystone.
        retry = retry_terminal_error(domain, observed)
        return _wait_for_korc(retry.message, *retry.writes)
    if not korc.is_up_to_date(domain):
        return _wait_for_korc(f"{mention(body)} is not Available yet. {korc.quote_latest_message(domain)}")
    return Decision(verdict=admin_ready_verdict(probe_input, observed, until=observed.now + INTERVAL))


def _wait_for_korc(message: str, *writes: Write, linger: bool = True) -> Decision:
    return Decision(verdict=not_ready(_TYPE, reasons.WAITING_FOR_KORC, message), writes=writes, linger=linger)


# -- DBCredentialsReady ------------------------------------------------------------------------------------------------
# Decides on `DBCredentialsReady` of a plane without a Keystone.
#
# The condition turns True once OpenBao has run a statement on the plane's MariaDB, and then stays True. A later fault
# is reported by the orders that meet it. On the plane it would stop all orders, and with them the delivery of refreshed
# credentials.
#
# A condition with a reason that is not ours was set by a person, and is kept as it is.

_DATABASE_TYPE = reasons.DB_CREDENTIALS_READY
_OUR_REASONS = frozenset(
    {
        reasons.ONBOARDED,
        reasons.NO_DATABASE,
        reasons.DATABASE_NOT_FOUND,
        reasons.WAITING_FOR_STORE,
        reasons.WAITING_FOR_CERTIFICATE,
        reasons.WAITING_FOR_ONBOARDING,
        reasons.DATABASE_ERROR,
        reasons.DUPLICATE,
        reasons.REFERENCE_RUNNING,
    }
)


def manually_set_verdict(before: Condition | None) -> Verdict | None:
    """Returns the present condition as a verdict if a person has set it, and otherwise None."""
    if before is None or before.reason in _OUR_REASONS or before.status not in ("True", "False"):
        return None
    return Verdict(type=_DATABASE_TYPE, status=before.status == "True", reason=before.reason, message=before.message)


def verdict_without_check(plane: ControlPlane, before: Condition | None) -> Verdict | None:
    """Returns the verdict of a plane that has no database or has passed the check. None if the check is due."""
    if not plane.issues_credentials:
        message = "The ControlPlane does not issue database credentials, so OpenBao needs no connection to MariaDB."
        return Verdict(type=_DATABASE_TYPE, status=True, reason=reasons.NO_DATABASE, message=message)
    if before is not None and before.reason == reasons.ONBOARDED:
        return onboarded_verdict(plane)
    return None


def server_missing(plane: ControlPlane, name: str) -> Verdict:
    message = f"MariaDB {plane.namespace}/{name} does not exist; see spec.infrastructure.database.clusterRef."
    return not_ready(_DATABASE_TYPE, reasons.DATABASE_NOT_FOUND, message)


def store_missing(plane: ControlPlane, write_errors: str) -> Verdict:
    """Reports that the secret store is missing. `write_errors` has the errors from writing the plane's own stores."""
    ref = plane.store_ref
    remedy = "Create it, or correct spec.secretStoreRef."
    if plane.has_default_store:
        command = f"c5c3-orders openbao setup-eso-tenant {plane.namespace} --minimal {STORE_OPTIONS}"
        remedy = f"Set {gates.OPENBAO_URL}, or run `{command}`."
    message = f"{ref['kind']} {ref['name']}, which provides OpenBao's address, does not exist. {remedy} {write_errors}"
    return not_ready(_DATABASE_TYPE, reasons.WAITING_FOR_STORE, message.strip())


def decide_certificate(plane: ControlPlane, observed: Observed) -> Decision:
    """Requests the client certificate for OpenBao. The verdict is True once it has been issued."""
    if not database_engine.missing_client_keys(plane.namespace, observed):
        return Decision(verdict=onboarded_verdict(plane))

    body = database_engine.certificate(plane.namespace)
    message = f"Secret {plane.namespace}/{CLIENT} has not been issued yet; see {mention(body)} and its ClusterIssuer."
    waiting = Decision(verdict=not_ready(_DATABASE_TYPE, reasons.WAITING_FOR_CERTIFICATE, message), linger=True)
    if observed.get(body) is None:
        return replace(waiting, writes=(write(WriteOperation.APPLY, body),))
    return waiting


def connection_test_role(plane: ControlPlane) -> tuple[str, ReadOnlyScript]:
    """Returns the arguments of `query` for the check. Its statements change nothing in MariaDB."""
    role = database_engine.statement_role(plane.keystone_namespace, "DO 0")
    return f"order.{plane.namespace}.plane", ReadOnlyScript(role)


def paused_verdict() -> Verdict:
    message = (
        "The connection from OpenBao to MariaDB is not tested while the ControlPlane is paused. Unpause the"
        " ControlPlane to run the test."
    )
    return not_ready(_DATABASE_TYPE, reasons.WAITING_FOR_ONBOARDING, message)


def not_onboarded_verdict(plane: ControlPlane, cause: str) -> Verdict:
    command = f"c5c3-orders openbao setup-database-tenant {plane.namespace} {plane.metadata.name}"
    command += f" --minimal --kubeconfig FILE {LOGIN_OPTIONS}"
    message = (
        f"OpenBao has not yet run a test statement on the ControlPlane's MariaDB: {cause}. Set up the connection with"
        f" `{command}`."
    )
    return not_ready(_DATABASE_TYPE, reasons.WAITING_FOR_ONBOARDING, message)


def onboarded_verdict(plane: ControlPlane) -> Verdict:
    connection = database_engine.primary_connection_name(plane.keystone_namespace)
    message = f"OpenBao has reached the MariaDB through its connection {connection}."
    return Verdict(type=_DATABASE_TYPE, status=True, reason=reasons.ONBOARDED, message=message)
