"""Decides on `AdminCredentialReady`. A login is probed, recorded and given to K-ORC, and then the domain is imported.

The record is the moment at which a login takes effect (`workflows.api.probed_login`). Until then K-ORC and the orders
keep the former login. Neither an edit of the spec nor a failed probe changes that.

The record has the id of the role `admin`, which identifies the Keystone. While the plane has children, a login for
another Keystone or another domain is not recorded. K-ORC would miss their resources there, and their deletion would
leave the real ones in place.
"""

from __future__ import annotations

from datetime import timedelta

from workflows.api import probed_login
from workflows.api.controlplane import ACCEPT
from workflows.api.kinds import SECRET
from workflows.api.plane_spec import SecretKeyRef
from workflows.children.removal import RemovalDecision
from workflows.children.state import decide_against_manifest
from workflows.controlplane import logins, manifests, probe, reasons
from workflows.controlplane.probe_input import PATIENCE, AdminProbeInput, admin_ready_verdict, decide_while_probing
from workflows.keystone import korc
from workflows.keystone.child import retry_terminal_error
from workflows.keystone.resync.probes import discard
from workflows.logins.clouds import CACERT
from workflows.reconcile.decision import Decision, Write, WriteOperation, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Observed, mention
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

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


# -- the Keystone -----------------------------------------------------------------------------------------------------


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


# -- the domain -------------------------------------------------------------------------------------------------------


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
