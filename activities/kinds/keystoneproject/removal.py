"""Decides on the removal of a deleted KeystoneProject's children.

The spec's policy may not have reached the child: the order was frozen, the project was renamed, or the edit came just
before the deletion. So the removal reads the spec too, and deletes no child until the Project agrees with it.

The policy applies only to the project that the spec names. If the child has another one, that project is retained.
`activities.keystone.deletion.retention` has the other reasons, which apply to a KeystoneService too.
"""

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.steps.decision import Observed, Write, mention, reference_to
from activities.api.steps.payloads import StepInput
from activities.keystone import projects
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import has_no_login, set_deletion_policy
from activities.keystone.declared import PROJECTS, PROOFS
from activities.keystone.deletion import confirmation, retention

CHILDREN = (PROJECTS, *PROOFS)


def decide_deletion(inputs: StepInput, marks: OwnershipMarks, observed: Observed) -> RemovalDecision:
    """Returns the next writes of the removal, and what it still waits for."""
    spec = KeystoneProjectSpec.model_validate(inputs.order.spec)
    for deletion in confirmation.deletions(marks, observed):
        name = deletion.resource.get("name", "")
        if deletion.child(observed) is None and _why_project_is_kept(inputs, spec, name):
            cancellation = deletion.cancel(observed)
            return RemovalDecision(writes=(cancellation,), remaining=("the project's deletion to be canceled",))
    for child in _managed_projects(marks, observed):
        if writes := _apply_deletion_policy(inputs, spec, child, observed):
            return _updating(child, writes)
    return decide_removal(CHILDREN, marks, inputs.plane, observed, since=inputs.order.deleted)


def _managed_projects(marks: OwnershipMarks, observed: Observed) -> list[Child]:
    owned = (child for child in observed.of_kind(KORC_PROJECT) if marks.owns(child.metadata))
    return [
        child
        for child in owned
        if not projects.is_import(child) and not child.metadata.name.endswith(confirmation.ADOPTER)
    ]


def _updating(child: Child, writes: tuple[Write, ...]) -> RemovalDecision:
    remaining = f"{mention(reference_to(child))} to be updated with the deletion policy"
    return RemovalDecision(writes=writes, remaining=(remaining,))


def _apply_deletion_policy(
    inputs: StepInput, spec: KeystoneProjectSpec, child: Child, observed: Observed
) -> tuple[Write, ...]:
    """Returns the writes that make the child's deletion do what the spec asks for."""
    if cause := _why_project_is_kept(inputs, spec, adoption.name_of(child)):
        return () if projects.is_retained(child) else retention.keep_in_keystone(child, inputs.plane, cause)
    if not projects.is_retained(child) or spec.deletion_policy != "Delete" or inputs.plane is None:
        return ()
    if child.deleting or has_no_login(child):
        # The teardown has already detached the project to keep it in Keystone, so do not reverse that.
        return ()
    if not adoption.is_safe_to_delete(child, observed.ids) or retention.why_kept(child, inputs.plane, observed):
        return ()
    return (set_deletion_policy(child, retain=False),)


def _why_project_is_kept(inputs: StepInput, spec: KeystoneProjectSpec, name: str) -> str:
    """Returns why the spec forbids deleting the project with this name. Empty if it does not."""
    if name != spec.effective_name(inputs.ref.name):
        return "the order names another project"
    return "the order retains it" if spec.keeps_project else ""
