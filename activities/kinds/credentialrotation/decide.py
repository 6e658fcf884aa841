"""Decides on a CredentialRotation."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.meta import find_condition, is_condition_true, parse_conditions
from activities.api.orders import gates
from activities.api.orders.verdict import Verdict, not_ready
from activities.api.planes.controlplane import PAUSED, ControlPlane, is_paused
from activities.api.specs.credentialrotation import CredentialRotationSpec, CredentialRotationStatus
from activities.api.specs.keystoneservice import AccountStatus, KeystoneServiceSpec
from activities.api.steps.decision import Body
from activities.keystone import korc
from activities.keystone.logins.generations import has_failed_permanently
from activities.kinds.credentialrotation import reasons

# -- targets -----------------------------------------------------------------------------------------------------------
# Describes in one form the two things that can be rotated: a plane's admin credential, and a service's account.

ADMIN_MARKS = ("cobaltcore.c5c3.io/admin-password-hash", "forge.c5c3.io/admin-password-hash")
"""The plane's operator replaces the admin credential when this annotation is emptied. Older planes have the second."""


@dataclass(frozen=True, kw_only=True)
class RotationTarget:
    """The credential that a CredentialRotation names.

    title            names it at the start of a sentence
    current          its generation or uid, which changes with a rotation; empty while there is none
    state            a text that changes if a request has replaced the user's password or skipped a failed credential
                     instead of rotating. Such a request must not be repeated
    is_working       the current credential is delivered, or Available
    missing_verdict  the rotation's condition while the credential does not exist
    blocker          the rotation's condition while no rotation may be requested
    paused_verdict   the rotation's condition while the KeystoneService or the plane is paused
    cause            a sentence on what a running rotation waits for
    """

    title: str
    current: str
    state: str = ""
    is_working: bool
    missing_verdict: Verdict | None = None
    blocker: Verdict | None = None
    paused_verdict: Verdict | None = None
    cause: str = ""


def false_verdict(reason: str, message: str, *, final: bool = False) -> Verdict:
    """Returns a False `Ready` condition. A `final` one is not checked again until the rotation is edited."""
    if final:
        return not_ready(reasons.READY, reason, message, requeue_after=None)
    return not_ready(reasons.READY, reason, message)


def only_plane(namespace: str, planes: Sequence[ControlPlane]) -> ControlPlane | Verdict:
    """Returns the namespace's ControlPlane, or the False condition if it has none or several."""
    if not planes:
        message = (
            f"Namespace {namespace} has no ControlPlane. Create the CredentialRotation in the ControlPlane's namespace."
        )
        return false_verdict(reasons.NO_PLANE, message)
    if len(planes) > 1:
        names = ", ".join(sorted(plane.metadata.name for plane in planes))
        message = (
            f"Namespace {namespace} has several ControlPlanes ({names}), so the target of the rotation is ambiguous."
        )
        return false_verdict(reasons.AMBIGUOUS_PLANE, message, final=True)
    return planes[0]


def admin_credential_name(plane: ControlPlane) -> str:
    return f"{plane.metadata.name}-admin-app-credential"


def admin_credential_target(plane: ControlPlane, live: Child | None, *, served: bool) -> RotationTarget:
    """Describes the application credential with which CobaltCore's K-ORC logs in as the plane's admin.

    live    its K-ORC ApplicationCredential
    served  True if c5c3-orders runs the plane. Such a plane has no admin credential, and the message explains that
    """
    title = f"ApplicationCredential {plane.namespace}/{admin_credential_name(plane)}"
    if live is None:
        message = f"{title} does not exist."
        if served:
            message = (
                f"ControlPlane {plane.key} is managed by c5c3-orders, which does not create an admin application"
                " credential. To replace its admin credential, update that credential's Secret and delete this"
                " CredentialRotation."
            )
        missing = false_verdict(reasons.WAITING_FOR_CREDENTIAL, message)
        return RotationTarget(title=title, current="", is_working=False, missing_verdict=missing, cause=message)
    blocker = None
    if live.deleting:
        blocker = false_verdict(reasons.WAITING_FOR_CREDENTIAL, f"{title} is being deleted.")
    elif not is_condition_true(plane.status.conditions, "KORCReady"):
        blocker = false_verdict(
            reasons.WAITING_FOR_CREDENTIAL, f"ControlPlane {plane.key} does not report KORCReady=True."
        )
    return RotationTarget(
        title=title,
        current=live.metadata.uid,
        is_working=korc.is_available(live) and not live.deleting,
        blocker=blocker,
        paused_verdict=_paused_verdict(f"ControlPlane {plane.key}") if plane.paused else None,
        cause="CobaltCore's operator performs the rotation, so it must be running.",
    )


def account_target(
    service: Body, plane: ControlPlane, marks: OwnershipMarks, user: Child | None, credentials: Mapping[int, Child]
) -> RotationTarget | Verdict:
    """Describes the password or application credential that a KeystoneService delivers.

    user         its K-ORC User, or a foreign object of that name
    credentials  its K-ORC ApplicationCredentials, by generation
    """
    key = f"{service['metadata']['namespace']}/{service['metadata']['name']}"
    if user is not None and not marks.owns(user.metadata):
        message = f"User {plane.namespace}/{user.metadata.name} does not belong to KeystoneService {key}."
        return false_verdict(reasons.FOREIGN_ACCOUNT, message)

    status = service.get("status") or {}
    reported = AccountStatus.model_validate(status.get("account") or {})
    if delivers_password(service):
        noun = "password"
        generation = reported.password_generation
        state = ""
    else:
        noun = "application credential"
        generation = reported.application_credential.generation if reported.application_credential else None
        last_failed = max((number for number, child in credentials.items() if has_failed_permanently(child)), default=0)
        state = f"{reported.password_generation or 0}/{last_failed}"

    ready = find_condition(parse_conditions(status), "AccountReady")
    not_made_yet = false_verdict(
        reasons.WAITING_FOR_ACCOUNT, f"The account of KeystoneService {key} has no {noun} yet."
    )
    blocker = None
    if gate := gates.check_admin_credential(plane):
        blocker = false_verdict(gate.reason, gate.message)
    elif not generation:
        blocker = not_made_yet
    return RotationTarget(
        title=f"The {noun} of KeystoneService {key}",
        current=str(generation or ""),
        state=state,
        is_working=ready is not None and ready.status == "True",
        missing_verdict=not_made_yet if user is None else None,
        blocker=blocker,
        paused_verdict=_account_paused(service, key, plane),
        cause=f"The service's AccountReady condition reports: {ready.message}" if ready else "",
    )


def delivers_password(service: Body) -> bool:
    declared = KeystoneServiceSpec.model_validate(service["spec"]).account
    return declared is None or declared.delivers_password


def _account_paused(service: Body, key: str, plane: ControlPlane) -> Verdict | None:
    if is_paused(service["metadata"].get("annotations")):
        return _paused_verdict(f"KeystoneService {key}")
    if plane.paused:
        return _paused_verdict(f"ControlPlane {plane.key}")
    return None


def _paused_verdict(owner: str) -> Verdict:
    return false_verdict(
        reasons.PAUSED, f"The rotation is paused until the annotation {PAUSED} is removed from {owner}."
    )


# -- decisions ---------------------------------------------------------------------------------------------------------
# A `reMint` acts once for each generation of the spec. The request and the status are two writes, so the status first
# records which credential is to be replaced. The request is repeated only while that credential is still in use, and
# while the request has had no other effect. For an application credential it can have two: it replaces the user's
# password if Keystone has refused that, and it skips a failed credential. Each repetition would do so again.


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
