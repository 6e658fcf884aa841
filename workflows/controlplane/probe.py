"""Probes the admin's login by imports of K-ORC.

K-ORC never reads a resolved import again, so every reconciliation makes a new one, and deletes it afterwards. It asks
for the role `admin` by the recorded id, and has to resolve. "Not found" can come from another Keystone or from a
gateway, so a probe by the role's name follows it. Only a probe that finds the role is a result.

K-ORC would repeat a refused password until Keystone locks the admin out. So a 401 to the login is recorded on a Lease,
and its probe is deleted. The next probe follows a change of the login, or a `resync`. An application credential cannot
be locked out, and is tried again. So is any login after any other failure.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.children.manifests import ChildManifests
from workflows.children.state import foreign_or_deleting
from workflows.controlplane import logins, manifests, reasons
from workflows.controlplane.manifests import LOGIN
from workflows.controlplane.probe_input import (
    PATIENCE,
    AdminProbeInput,
    admin_ready_verdict,
    decide_while_probing,
    is_last_success_valid,
)
from workflows.keystone import korc
from workflows.keystone.resync.probes import discard, discard_all
from workflows.reconcile.decision import Decision, Write, WriteOperation, write
from workflows.reconcile.observed import Body, Observed, mention
from workflows.reconcile.settings import plane_update_command
from workflows.reconcile.verdict import WAIT_SECONDS, Verdict, not_ready

_TYPE = reasons.ADMIN_CREDENTIAL_READY


def keystone_id(probe_input: AdminProbeInput, observed: Observed) -> str:
    """Returns the id of the role `admin` once an import with this login has found it, or else an empty string."""
    for probe in _own_probes(probe_input.children, observed):
        if probe.status.id and not probe.deleting and probe.metadata.annotations.get(LOGIN) == probe_input.digest:
            return probe.status.id
    return ""


def is_credential_rejected(probe_input: AdminProbeInput, observed: Observed) -> bool:
    """True if Keystone's refusal of this login is recorded."""
    refusal = observed.get(manifests.rejected_credential_lease(probe_input.children))
    return refusal is not None and refusal.metadata.annotations.get(LOGIN) == probe_input.digest


def unanswered_since(role: Child) -> datetime | None:
    """Returns when a ControlPlane's probe was created, if K-ORC has reported neither a result nor a failed attempt.

    Such a probe is never replaced and does not change the condition, so its age shows how long K-ORC has been silent.
    """
    if LOGIN not in role.metadata.annotations or role.deleting:
        return None
    if korc.is_retrying(role) or korc.read_probe(role) is not korc.ImportResult.PENDING:
        return None
    return role.metadata.creation_timestamp


def decide_pending(probe_input: AdminProbeInput, observed: Observed) -> Decision:
    """Returns the condition and the next writes while no import has found an id."""
    children = probe_input.children
    if is_credential_rejected(probe_input, observed):
        return Decision(verdict=_rejected_password_verdict(probe_input), writes=remove_probes(children, observed))
    if waiting := _write_probes_secret(probe_input, observed):
        return waiting

    record = probe_input.record(observed)
    by_id = manifests.probe(children, probe_input.digest, record.keystone_id if record else "")
    if waiting := _wait_for_import(probe_input, by_id, observed):
        return waiting

    by_name = manifests.probe_by_name(children, probe_input.digest)
    if waiting := _wait_for_import(probe_input, by_name, observed):
        return waiting

    message = (
        f"{probe_input.plane.auth_url} reports that the admin role does not exist. The response may come from a gateway"
        " that has no route to Keystone."
    )
    return _report_failed_probe(probe_input, by_name, observed, korc.ENDPOINT_UNREACHABLE, message)


def fail_until_next_probe(
    probe_input: AdminProbeInput, probe: Body, observed: Observed, reason: str, message: str
) -> Decision:
    """Returns a False condition. Once `probe` is a minute old, it also deletes all probes, so that new ones follow.

    New probes are quicker than K-ORC's own retries, whose pauses grow to 1,000 seconds.
    """
    end = _probe_deadline(probe, observed)
    until = max(end, observed.now + timedelta(seconds=WAIT_SECONDS))
    verdict = Verdict(type=_TYPE, status=False, reason=reason, message=message, until=until)

    # Delete the probes only after the status reports this failure. Otherwise, the outdated condition would remain in
    # place during the next probe.
    is_reported = probe_input.previous_condition is not None and probe_input.previous_condition.reason == reason
    if is_reported and observed.now >= end:
        return Decision(verdict=verdict, writes=remove_probes(probe_input.children, observed))
    return Decision(verdict=verdict)


def _probe_deadline(body: Body, observed: Observed) -> datetime:
    probe = observed.get(body)
    created_at = probe.metadata.creation_timestamp if probe else None
    return (created_at or observed.now) + PATIENCE


def remove_probes(children: ChildManifests, observed: Observed) -> tuple[Write, ...]:
    return discard_all(_own_probes(children, observed), observed)


def _own_probes(children: ChildManifests, observed: Observed) -> list[Child]:
    probes = (observed.get(body) for body in (manifests.probe(children), manifests.probe_by_name(children)))
    return [probe for probe in probes if probe is not None and children.marks.owns(probe.metadata)]


def _write_probes_secret(probe_input: AdminProbeInput, observed: Observed) -> Decision | None:
    """Writes the Secret from which the login is probed. Returns None once it has the login."""
    children = probe_input.children
    body = manifests.probe_secret(children, probe_input.digest)
    live = observed.get(body)
    obstacle = foreign_or_deleting(live, children.marks) if live else None
    if live is not None and obstacle is not None:
        if not children.marks.owns(live.metadata):
            return decide_while_probing(probe_input, observed, obstacle.message)
        # The Secret is being deleted. Delete the probes too, because K-ORC keeps a finalizer on the Secret while they
        # use it.
        return decide_while_probing(
            probe_input, observed, obstacle.message, *remove_probes(children, observed), *discard(live, observed)
        )
    if writes := logins.secret_writes(children, (body,), probe_input.probe_values, observed):
        return decide_while_probing(probe_input, observed, f"Writing {mention(body)}.", *writes)
    return None


def _wait_for_import(probe_input: AdminProbeInput, body: Body, observed: Observed) -> Decision | None:
    """Creates the import and reports its wait or failure. Returns None once Keystone has answered "not found"."""
    children = probe_input.children
    probe = observed.get(body)
    if probe is None:
        return decide_while_probing(
            probe_input, observed, f"Creating {mention(body)}.", write(WriteOperation.CREATE, body)
        )
    if obstacle := foreign_or_deleting(probe, children.marks):
        writes = discard(probe, observed) if children.marks.owns(probe.metadata) else ()
        return decide_while_probing(probe_input, observed, obstacle.message, *writes)
    if probe.metadata.annotations.get(LOGIN) != probe_input.digest:
        return decide_while_probing(
            probe_input, observed, "The admin credential has changed.", *remove_probes(children, observed)
        )

    report = korc.latest_message(probe)
    if korc.is_authentication_rejected(probe) and probe_input.has_password:
        refusal = manifests.rejected_credential_lease(children, probe_input.digest, report)
        recording = write(WriteOperation.APPLY, refusal, log="Keystone rejected the admin credential")
        return Decision(verdict=_rejected_password_verdict(probe_input), writes=(recording,))
    if korc.is_retrying(probe):
        return _report_failed_probe(probe_input, body, observed, *_classify_probe_error(probe_input, probe))
    if korc.read_probe(probe) is korc.ImportResult.PENDING:
        return decide_while_probing(
            probe_input, observed, f"{mention(body)} is verifying the admin credential: {report}"
        )
    return None


def _report_failed_probe(
    probe_input: AdminProbeInput, body: Body, observed: Observed, reason: str, message: str
) -> Decision:
    """Reports a failed probe as False, but only after a minute if the condition is True now.

    The delay bridges a short outage, because a False condition stops all orders of the plane.
    """
    if is_last_success_valid(probe_input, observed) and observed.now < _probe_deadline(body, observed):
        return Decision(verdict=admin_ready_verdict(probe_input, observed, requeue_after=WAIT_SECONDS))
    return fail_until_next_probe(probe_input, body, observed, reason, message)


def _classify_probe_error(probe_input: AdminProbeInput, probe: Child) -> tuple[str, str]:
    """Returns reason and message for a probe that has failed, and that K-ORC tries again."""
    plane = probe_input.plane
    report = korc.latest_message(probe)
    status = korc.http_status(report)
    if korc.is_authentication_rejected(probe):
        message = (
            f"Keystone rejected the application credential of {plane.admin_user!r}. Its secret may be wrong, it may"
            " have expired, or its user or project may be disabled. With disable_user_account_days_inactive, Keystone"
            " disables a user who only uses application credentials, unless it has the option ignore_user_inactivity."
            f" To replace the credential, run {plane_update_command(plane.key, '--credential')}. K-ORC: {report}"
        )
        return korc.AUTHENTICATION_FAILED, message
    if status == 403:
        message = (
            f"Keystone accepted the credential of {plane.admin_user!r}, but it lacks the admin role. K-ORC: {report}"
        )
        return korc.CREDENTIAL_DRIFT, message
    if status == 404 and not probe_input.has_password:
        causes = "The application credential was deleted, or a gateway has no route to Keystone"
        return korc.ENDPOINT_UNREACHABLE, f"{plane.auth_url} returned 404. {causes}. K-ORC: {report}"
    if status is not None:
        # Treat any other HTTP error as an endpoint problem. That includes a 401 for a newly issued token, which a
        # Keystone node with different Fernet keys can return.
        return korc.ENDPOINT_UNREACHABLE, f"{plane.auth_url}: {report}"
    return korc.classify_wait(plane, [probe]) or (reasons.WAITING_FOR_KORC, f"{plane.auth_url}: {report}")


def _rejected_password_verdict(probe_input: AdminProbeInput) -> Verdict:
    plane = probe_input.plane
    message = (
        f"Keystone rejected the password of {plane.admin_user!r}. The operator does not retry, because that could lock"
        f" the admin out. Replace the credential with {plane_update_command(plane.key, '--credential')}, or run"
        f" `c5c3-orders resync ControlPlane:{plane.key}` once Keystone accepts it again."
    )
    return not_ready(_TYPE, korc.AUTHENTICATION_FAILED, message, None)
