"""Decides on a CredentialRotation.

A `reMint` acts once for each generation of the spec. The request and the status are two writes, so the status first
records which credential is to be replaced. The request is repeated only while that credential is still in use, and
while the request has had no other effect. For an application credential it can have two: it replaces the user's
password if Keystone has refused that, and it skips a failed credential. Each repetition would do so again.
"""

from __future__ import annotations

from dataclasses import dataclass

from workflows.api.meta import find_condition
from workflows.api.orders.credentialrotation import CredentialRotationSpec, CredentialRotationStatus
from workflows.credentialrotation import reasons
from workflows.credentialrotation.targets import RotationTarget, false_verdict
from workflows.reconcile.verdict import Verdict


@dataclass(frozen=True)
class RotationDecision:
    """The rotation's condition, and what the step has to do.

    replaces        the value for `status.replaces`: the credential that is being replaced, or empty if none is
    should_request  the step has to request the rotation, which an earlier attempt may have done already
    """

    verdict: Verdict
    replaces: str = ""
    should_request: bool = False


def decide(
    spec: CredentialRotationSpec, generation: int, status: CredentialRotationStatus, target: RotationTarget
) -> RotationDecision:
    """Returns the condition, and whether to request the rotation now. `generation` is `metadata.generation`."""
    if spec.bootstrap:
        if target.missing_verdict:
            return RotationDecision(false_verdict(reasons.WAITING_FOR_BOOTSTRAP, target.missing_verdict.message))
        return _report_done(reasons.BOOTSTRAPPED, f"{target.title} exists.")
    if spec.re_mint and status.last_triggered_generation == generation:
        return _decide_started_rotation(status, target)
    if target.missing_verdict:
        return RotationDecision(target.missing_verdict)
    if not spec.re_mint:
        return _report_done(reasons.NOT_NEEDED, f"{target.title} was not rotated because reMint is not set.")
    if obstacle := target.paused_verdict or target.blocker:
        return RotationDecision(obstacle)
    return _report_in_progress(target, target.current, request=True)


def _decide_started_rotation(status: CredentialRotationStatus, target: RotationTarget) -> RotationDecision:
    """Decides on a `reMint` that has begun: it is finished, is blocked, or still waits for the new credential.

    It has begun if the status records the present `metadata.generation` as the last one that was triggered.
    """
    if not status.replaces:
        # No credential is waiting to be replaced, so the requested rotation has finished.
        ready = find_condition(status.conditions, reasons.READY)
        if ready is not None and ready.reason == reasons.TRIGGERED:
            return _report_replaced(target)
        return _report_done(
            reasons.NOT_NEEDED,
            "The rotation requested by reMint is complete. Any edit of the spec requests another rotation.",
        )
    if target.is_working and target.current not in ("", status.replaces):
        return _report_replaced(target)
    if target.paused_verdict:
        return RotationDecision(target.paused_verdict, status.replaces)

    old_is_in_use = target.current == status.replaces and not target.missing_verdict
    if old_is_in_use and target.blocker:
        return RotationDecision(target.blocker, status.replaces)
    # Repeat the rotation request until it has an effect, because the activity may have crashed after writing the status
    # but before sending the request.
    had_effect = target.state != status.target_state
    return _report_in_progress(target, status.replaces, request=old_is_in_use and not had_effect)


def _report_in_progress(target: RotationTarget, replaces: str, *, request: bool) -> RotationDecision:
    message = f"{target.title} is being replaced. {target.cause}".strip()
    return RotationDecision(false_verdict(reasons.WAITING, message), replaces, request)


def _report_replaced(target: RotationTarget) -> RotationDecision:
    message = (
        f"{target.title} has been replaced. This CredentialRotation has no further effect until its spec is edited."
        " Recreating it triggers another rotation, so if a GitOps tool manages it, remove it from Git before you"
        " delete it."
    )
    return _report_done(reasons.TRIGGERED, message)


def _report_done(reason: str, message: str) -> RotationDecision:
    return RotationDecision(Verdict(type=reasons.READY, status=True, reason=reason, message=message))
