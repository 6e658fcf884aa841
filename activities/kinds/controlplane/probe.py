"""Probes the admin credential by imports of K-ORC."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.state import foreign_or_deleting
from activities.api.kubernetes.meta import Condition
from activities.api.orders.gates import plane_update_command
from activities.api.orders.verdict import WAIT_SECONDS, Verdict, not_ready
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, Decision, Observed, Write, WriteOperation, mention, write
from activities.keystone import korc
from activities.keystone.lookups.drift import discard, discard_all
from activities.kinds.controlplane import logins, manifests, reasons
from activities.kinds.controlplane.manifests import LOGIN

# -- input -------------------------------------------------------------------------------------------------------------
# Holds the input of a plane's decisions, and decides what the plane reports while a probe has no result.
#
# A False condition stops all orders of the plane. A True one therefore outlasts a short outage, and any silence of
# K-ORC.

PATIENCE = timedelta(minutes=1)
"""How long a probe may fail before a True condition turns False, and before it is replaced."""

_TYPE = reasons.ADMIN_CREDENTIAL_READY
_UNTIL_NEXT_RESULT = {*korc.CLASSES, reasons.KEYSTONE_MISMATCH}
"""The reasons that a failed probe gives. The condition keeps them until the next probe has a result."""


@dataclass(frozen=True, kw_only=True)
class AdminProbeInput:
    """Holds the input of the decisions on `AdminCredentialReady`.

    "The login" is the admin login that the plane's spec and its Secret describe now. It may differ from the recorded
    login, which is the last to have passed a probe.

    digest              identifies the login
    korc_values         the fingerprints of the values that K-ORC's Secrets get once the login has passed its probe
    probe_values        the fingerprints of the values that the probe's Secret is to have
    is_korc_secret      the login comes from the Secret that K-ORC itself reads, so an edit reaches K-ORC before any
                        probe
    previous_condition  `AdminCredentialReady` as the plane's status has it
    has_children        K-ORC has users, projects or services in the plane's namespace
    has_moved           no login is recorded, and the `clouds.yaml` that K-ORC uses has a different URL than the plane's
                        spec
    """

    children: ChildManifests
    digest: str
    has_password: bool
    korc_values: Mapping[str, str]
    probe_values: Mapping[str, str]
    is_korc_secret: bool
    previous_condition: Condition | None
    has_children: bool
    has_moved: bool

    @property
    def plane(self) -> ControlPlane:
        return self.children.plane

    def record(self, observed: Observed) -> probed_login.ProbedLogin | None:
        """Returns the login that last passed its probe, or None if none is recorded."""
        lease = observed.get(manifests.verified_credential_lease(self.children))
        return probed_login.record_from_annotations(lease.metadata.annotations) if lease else None

    def is_recorded(self, observed: Observed) -> bool:
        record = self.record(observed)
        return record is not None and record.digest == self.digest

    def korc_secret_writes(self, observed: Observed) -> tuple[Write, ...]:
        """Returns the writes that put this login into K-ORC's Secrets."""
        return logins.secret_writes(
            self.children, manifests.korc_credential_secrets(self.children), self.korc_values, observed
        )


def is_last_success_valid(probe_input: AdminProbeInput, observed: Observed) -> bool:
    """True if the last probe has succeeded, and K-ORC and the orders still have the login that it probed."""
    if probe_input.previous_condition is None or probe_input.previous_condition.status != "True":
        return False
    if probe_input.record(observed) is None:
        # Earlier releases did not record the verified credential. Trust their result only if the spec and K-ORC's
        # Secrets are unchanged.
        return probed_login.is_ready_for_current_spec(probe_input.plane) and not probe_input.korc_secret_writes(
            observed
        )
    if probe_input.is_korc_secret:
        # K-ORC reads this Secret directly, so any edit to it invalidates the last successful probe.
        return probe_input.is_recorded(observed)
    return True


def decide_while_probing(probe_input: AdminProbeInput, observed: Observed, message: str, *writes: Write) -> Decision:
    """Returns a decision with these writes, for the time in which the current probe has no result yet.

    The condition keeps the result of the previous probe. If there is none, or it is outdated, the condition is False
    with `message`.
    """
    before = probe_input.previous_condition
    if is_last_success_valid(probe_input, observed):
        verdict = admin_ready_verdict(probe_input, observed, requeue_after=WAIT_SECONDS)
    elif before is not None and before.reason in _UNTIL_NEXT_RESULT and not _is_outdated_rejection(probe_input, before):
        verdict = not_ready(_TYPE, before.reason, before.message)
    else:
        verdict = not_ready(_TYPE, reasons.WAITING_FOR_KORC, message)
    return Decision(verdict=verdict, writes=writes, linger=True)


def _is_outdated_rejection(probe_input: AdminProbeInput, before: Condition) -> bool:
    """True if the condition `before` reports a refused password, which the current probe makes outdated.

    A refused password is probed again only after the login has changed, or after a `resync`.
    """
    return probe_input.has_password and before.reason == korc.AUTHENTICATION_FAILED


def admin_ready_verdict(
    probe_input: AdminProbeInput,
    observed: Observed,
    *,
    requeue_after: float | None = None,
    until: datetime | None = None,
) -> Verdict:
    """Returns the True condition. Its message names the recorded login, so that a new login wakes the orders."""
    record = probe_input.record(observed)
    plane = probed_login.with_verified_credential(probe_input.plane, record)
    message = f"K-ORC logs in to {plane.auth_url} as {plane.admin_user!r}, in region {plane.region!r}."
    if record is not None:
        message += f" Orders use the verified admin credential (digest {record.digest})."
    if record is not None and record.digest != probe_input.digest:
        message += " The updated admin credential has not been verified yet."
    return Verdict(type=_TYPE, status=True, reason=_TYPE, message=message, requeue_after=requeue_after, until=until)


# -- probes ------------------------------------------------------------------------------------------------------------
# Probes the admin's login by imports of K-ORC.
#
# K-ORC never reads a resolved import again, so every reconciliation makes a new one, and deletes it afterwards. It asks
# for the role `admin` by the recorded id, and has to resolve. "Not found" can come from another Keystone or from a
# gateway, so a probe by the role's name follows it. Only a probe that finds the role is a result.
#
# K-ORC would repeat a refused password until Keystone locks the admin out. So a 401 to the login is recorded on a
# Lease, and its probe is deleted. The next probe follows a change of the login, or a `resync`. An application
# credential cannot be locked out, and is tried again. So is any login after any other failure.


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
