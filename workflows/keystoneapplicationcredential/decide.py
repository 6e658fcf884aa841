"""The refusals of a KeystoneApplicationCredential, and its input for `workflows.reconcile.credentials`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from workflows.api.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from workflows.api.rotation import CredentialStatus
from workflows.keystoneapplicationcredential import reasons
from workflows.reconcile import clouds, membership
from workflows.reconcile.backup import Layout
from workflows.reconcile.child import Body, Phase, Seen
from workflows.reconcile.credentials import Reporting, generation_in
from workflows.reconcile.delivery import delivered_name, delivering_marks
from workflows.reconcile.generations import Series
from workflows.reconcile.kind import Keeps
from workflows.reconcile.manifests import Manifests
from workflows.reconcile.steps import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, false

LAYOUT = Layout(keys=clouds.CREDENTIAL_KEYS, leaf="application-credential", waiting=reasons.WAITING)
REPORTING = Reporting(
    reasons.CREDENTIAL_READY,
    {
        Phase.REFUSED: reasons.ERROR,
        Phase.FAILED: reasons.FAILED,
        Phase.WAITING: reasons.WAITING,
        Phase.READY: reasons.MINTED,
    },
)

marks = partial(delivering_marks, "applicationcredential")


def refusal(inputs: StepInput, references: Mapping[str, Sequence[Body]]) -> Verdict | None:
    """User, project and a bound role. The role's id counts, not its condition, because a frozen order still binds."""
    if refused := membership.refusal(reasons.CREDENTIAL_READY, inputs, references):
        return refused
    if any((each.get("status") or {}).get("roleID") for each in references["role"]):
        return None if inputs.order.status.get("credentialID") else _more_roles(references["role"])
    spec = KeystoneApplicationCredentialSpec.model_validate(inputs.order.spec)
    message = (
        f"No KeystoneRoleAssignment in namespace {inputs.ref.namespace} has bound a role of KeystoneUser"
        f" {spec.user_ref.name!r} on KeystoneProject {spec.project_ref.name!r}; the credential is made once one has."
    )
    return false(reasons.CREDENTIAL_READY, reasons.NO_ROLE, message, REFRESH_SECONDS)


def _more_roles(assignments: Sequence[Body]) -> Verdict | None:
    """The first credential waits for assignments that have not had their turn, because it would lack their roles."""
    for each in assignments:
        status = each.get("status") or {}
        reported = {condition.get("reason") for condition in status.get("conditions") or ()}
        untried = not reported or reported & {membership.WAITING_FOR_USER, membership.WAITING_FOR_PROJECT}
        if untried and not status.get("roleID") and not each["metadata"].get("deletionTimestamp"):
            message = f"KeystoneRoleAssignment {each['metadata']['name']!r} is about to bind another role."
            return false(reasons.CREDENTIAL_READY, reasons.WAITING, message)
    return None


def series(inputs: StepInput, children: Manifests, member: membership.Membership) -> Series:
    ref, spec = inputs.ref, KeystoneApplicationCredentialSpec.model_validate(inputs.order.spec)
    return Series(
        children=children,
        title=f"{ref.kind} {ref.key}",
        holder=str(member),
        user_ref=member.user_children.name("user"),
        scope=(member.user.user_id or "", member.project.project_id),
        delivered={"kind": "Secret", "metadata": {"name": delivered_name(ref), "namespace": ref.namespace}},
        schedule=spec.rotation,
        declared=spec.credential_generation,
        paused=bool(inputs.order.paused),
    )


def keeps(inputs: StepInput, _seen: Seen) -> Keeps:
    """The generations in the status. Every change of a successor or a stray is then a reason to reconcile."""
    status, prefix = CredentialStatus.model_validate(inputs.order.status), marks(inputs.ref, "").prefix
    live, previous = status.generation, status.previous_generation
    return lambda name: not live or generation_in(name.removeprefix(prefix)) in (0, live, previous)
