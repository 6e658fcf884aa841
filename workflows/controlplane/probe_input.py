"""Holds the input of a plane's decisions, and decides what the plane reports while a probe has no result.

A False condition stops all orders of the plane. A True one therefore outlasts a short outage, and any silence of K-ORC.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from workflows.api import probed_login
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import Condition
from workflows.children.manifests import ChildManifests
from workflows.controlplane import logins, manifests, reasons
from workflows.keystone import korc
from workflows.reconcile.decision import Decision, Write
from workflows.reconcile.observed import Observed
from workflows.reconcile.verdict import WAIT_SECONDS, Verdict, not_ready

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
