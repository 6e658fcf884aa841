"""Decides on the removal of a deleted KeystoneProject's children.

The spec's policy may not have reached the child: the order was frozen, the project was renamed, or the edit came just
before the deletion. So the removal reads the spec too, and deletes no child until the Project agrees with it.

The policy applies only to the project that the spec names. If the child has another one, that project is retained.
`retainProjects` in the namespace assignment overrides the policy.
"""

from dataclasses import dataclass, replace

from activities.api.child import Child
from activities.api.decision import (
    ObjectKey,
    Observed,
    Write,
    WriteOperation,
    mention,
    reference_to,
)
from activities.api.kinds import KORC_PROJECT
from activities.api.ownership import OwnershipMarks
from activities.api.payloads import StepInput
from activities.api.removal import RemovalDecision, decide_removal
from activities.keystone import adoption, confirmation, projects
from activities.keystone.child import (
    has_no_login,
    set_deletion_policy,
)
from activities.keystone.declared import PROJECTS, PROOFS
from activities.keystone.removal import keep_project_in_keystone
from activities.kinds.keystoneproject.decide import is_retained_by_assignment, may_be_misspelled
from activities.kinds.keystoneproject.spec import KeystoneProjectSpec
from activities.kinds.keystoneproject.usage import ProjectUsage

CHILDREN = (PROJECTS, *PROOFS)


@dataclass(frozen=True, kw_only=True)
class ProjectRemoval(RemovalDecision):
    """The progress of the removal.

    needs_usage_of  the Project that is deleted next, unless it is in use
    deletes         the Project that these writes delete, with its project in Keystone
    retains         the Project that these writes retain because of its usage, and the cause
    """

    needs_usage_of: Child | None = None
    deletes: Child | None = None
    retains: tuple[Child, str] | None = None


def decide_deletion(
    inputs: StepInput, marks: OwnershipMarks, observed: Observed, usage: ProjectUsage | None = None
) -> ProjectRemoval:
    """Returns the next writes of the removal, and what it still waits for. `usage` is None until it has been read."""
    spec = KeystoneProjectSpec.model_validate(inputs.order.spec)
    for deletion in confirmation.deletions(marks, observed):
        name = deletion.resource.get("name", "")
        if deletion.child(observed) is None and _why_project_is_kept(inputs, spec, deletion.record, name):
            cancellation = deletion.cancel(observed)
            return ProjectRemoval(writes=(cancellation,), remaining=("the project's deletion to be canceled",))
    for child in _managed_projects(marks, observed):
        if writes := _apply_deletion_policy(inputs, spec, child, observed):
            return _updating(child, writes)

    removal = decide_removal(CHILDREN, marks, inputs.plane, observed, since=inputs.order.deleted)
    decision = ProjectRemoval(writes=removal.writes, remaining=removal.remaining, linger=removal.linger)
    project = next((child for child in _managed_projects(marks, observed) if _deletes(removal, child)), None)
    if project is None:
        return decision
    # Ask only now that Keystone responds, so that its outage does not count as one of the services.
    if not spec.deletion_policy and inputs.plane is not None and inputs.plane.spec.quota_endpoints.by_service:
        if usage is None:
            return ProjectRemoval(remaining=("the project's usage",), needs_usage_of=project)
        if cause := usage.why_kept(project, observed.now):
            writes = keep_project_in_keystone(project, inputs.plane, cause)
            return replace(_updating(project, writes), retains=(project, cause))
        if waiting := usage.wait(project, observed.now):
            return ProjectRemoval(writes=waiting.writes, remaining=waiting.remaining)
    # Log the ID, because nothing else leads to the resources that were left in the project.
    log = f"deleting project {adoption.name_of(project)!r} ({project.status.id}) in Keystone"
    logged = [replace(write, log=log) if _writes_to(write, project) else write for write in decision.writes]
    return replace(decision, writes=tuple(logged), deletes=project)


def _managed_projects(marks: OwnershipMarks, observed: Observed) -> list[Child]:
    owned = (child for child in observed.of_kind(KORC_PROJECT) if marks.owns(child.metadata))
    return [
        child
        for child in owned
        if not projects.is_import(child) and not child.metadata.name.endswith(confirmation.ADOPTER)
    ]


def _updating(child: Child, writes: tuple[Write, ...]) -> ProjectRemoval:
    remaining = f"{mention(reference_to(child))} to be updated with the deletion policy"
    return ProjectRemoval(writes=writes, remaining=(remaining,))


def _deletes(removal: RemovalDecision, child: Child) -> bool:
    """True if the removal now deletes the child together with its project in Keystone."""
    # Without the ControlPlane, one decision can detach a child and then delete it.
    operations = [write.operation for write in removal.writes if _writes_to(write, child)]
    return operations == [WriteOperation.DELETE] and bool(child.status.id) and projects.deletes_keystone_project(child)


def _writes_to(write: Write, child: Child) -> bool:
    return write.key == ObjectKey.of(reference_to(child))


def _apply_deletion_policy(
    inputs: StepInput, spec: KeystoneProjectSpec, child: Child, observed: Observed
) -> tuple[Write, ...]:
    """Returns the writes that make the child's deletion do what the spec asks for."""
    if cause := _why_project_is_kept(inputs, spec, child, adoption.name_of(child)):
        return () if projects.is_retained(child) else keep_project_in_keystone(child, inputs.plane, cause)
    if not projects.is_retained(child) or spec.deletion_policy != "Delete" or inputs.plane is None:
        return ()
    if child.deleting or has_no_login(child):
        # The teardown has already detached the project to keep it in Keystone, so do not reverse that.
        return ()
    if not adoption.is_safe_to_delete(child, observed.ids) or projects.importers(child, observed):
        return ()
    return (set_deletion_policy(child, retain=False),)


def _why_project_is_kept(inputs: StepInput, spec: KeystoneProjectSpec, child: Child, name: str) -> str:
    """Returns why the project of a child or record, which has this name, must not be deleted. Empty if it may."""
    if name != spec.effective_name(inputs.ref.name):
        return "the order names another project"
    if is_retained_by_assignment(inputs.ref, inputs.plane, child):
        return "its namespace assignment has retainProjects"
    if may_be_misspelled(inputs.ref, inputs.plane):
        return "its namespace assignment has a key that resembles retainProjects"
    return "the order retains it" if spec.keeps_project else ""
