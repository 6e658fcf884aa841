"""Decides on the removal of a deleted KeystoneProject's children.

The spec's policy may not have reached the child: the order was frozen, the project was renamed, or the edit came just
before the deletion. So the removal reads the spec too, and deletes no child until the Project agrees with it.

The policy applies only to the project that the spec names. If the child has another one, that project is retained.
`retainProjects` in the namespace assignment overrides the policy.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.api.kinds import KORC_PROJECT
from workflows.api.orders.keystoneproject import KeystoneProjectSpec
from workflows.children.removal import RemovalDecision, decide_removal
from workflows.keystone import projects
from workflows.keystone.child import has_no_login, set_deletion_policy
from workflows.keystone.declared import PROJECTS, PROOFS
from workflows.keystone.provision import adoption
from workflows.keystone.teardown.removal import keep_project_in_keystone
from workflows.keystoneproject import retention
from workflows.reconcile.decision import Write, WriteOperation
from workflows.reconcile.observed import ObjectKey, Observed, mention, reference_to
from workflows.reconcile.ownership import OwnershipMarks
from workflows.reconcile.payloads import StepInput

CHILDREN = (PROJECTS, *PROOFS)


def decide(inputs: StepInput, marks: OwnershipMarks, observed: Observed) -> RemovalDecision:
    """Returns the next writes of the removal, and what it still waits for."""
    for child in observed.of_kind(KORC_PROJECT):
        if not marks.owns(child.metadata) or projects.is_import(child):
            continue
        if writes := _apply_deletion_policy(inputs, child, observed):
            return RemovalDecision(
                writes=writes, remaining=(f"{mention(reference_to(child))} to be updated with the deletion policy",)
            )
    decision = decide_removal(CHILDREN, marks, inputs.plane, observed, since=inputs.order.deleted)
    project = deleted_project(decision, observed)
    if project is None:
        return decision
    # Log the ID, because nothing else leads to the resources that were left in the project.
    log = f"deleting project {adoption.name_of(project)!r} ({project.status.id}) in Keystone"
    logged = [replace(write, log=log) if _writes_to(write, project) else write for write in decision.writes]
    return replace(decision, writes=tuple(logged))


def deleted_project(decision: RemovalDecision, observed: Observed) -> Child | None:
    """Returns the child that the decision deletes together with its project in Keystone, if any."""
    for child in observed.of_kind(KORC_PROJECT):
        # Without the ControlPlane, one decision can detach a child and then delete it.
        operations = [write.operation for write in decision.writes if _writes_to(write, child)]
        if operations == [WriteOperation.DELETE] and child.status.id and projects.deletes_keystone_project(child):
            return child
    return None


def _writes_to(write: Write, child: Child) -> bool:
    return write.key == ObjectKey.of(reference_to(child))


def _apply_deletion_policy(inputs: StepInput, child: Child, observed: Observed) -> tuple[Write, ...]:
    """Returns the writes that make the child's deletion do what the spec asks for."""
    spec = KeystoneProjectSpec.model_validate(inputs.order.spec)
    if cause := _why_project_is_kept(inputs, spec, child):
        return () if projects.is_retained(child) else keep_project_in_keystone(child, inputs.plane, cause)
    if not projects.is_retained(child) or spec.deletion_policy != "Delete" or inputs.plane is None:
        return ()
    if child.deleting or has_no_login(child):
        # The teardown has already detached the project to keep it in Keystone, so do not reverse that.
        return ()
    if not adoption.is_safe_to_delete(child, observed.ids) or projects.importers(child, observed):
        return ()
    return (set_deletion_policy(child, retain=False),)


def _why_project_is_kept(inputs: StepInput, spec: KeystoneProjectSpec, child: Child) -> str:
    """Returns why the child's project must not be deleted, or an empty string."""
    if adoption.name_of(child) != spec.effective_name(inputs.ref.name):
        return "the order names another project"
    if retention.is_retained_by_assignment(inputs.ref, inputs.plane, child):
        return "its namespace assignment has retainProjects"
    if retention.may_be_misspelled(inputs.ref, inputs.plane):
        return "its namespace assignment has a key that resembles retainProjects"
    return "the order retains it" if spec.keeps_project else ""
