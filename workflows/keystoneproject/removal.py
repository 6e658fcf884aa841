"""Decides on the removal of a deleted KeystoneProject's children.

The spec's policy may not have reached the child: the order was frozen, the project was renamed, or the edit came just
before the deletion. So the removal reads the spec too, and deletes no child until the Project agrees with it.

The policy applies only to the project that the spec names. If the child has another one, that project is retained.
"""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.kinds import KORC_PROJECT
from workflows.api.orders.keystoneproject import KeystoneProjectSpec
from workflows.children.removal import RemovalDecision, decide_removal
from workflows.keystone import projects
from workflows.keystone.child import has_no_login, set_deletion_policy
from workflows.keystone.declared import PROJECTS, PROOFS
from workflows.keystone.provision import adoption
from workflows.keystone.teardown.removal import keep_project_in_keystone
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Observed, mention, reference_to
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
    return decide_removal(CHILDREN, marks, inputs.plane, observed, since=inputs.order.deleted)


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
    """Returns why the spec forbids deleting the child's project, or an empty string."""
    if adoption.name_of(child) != spec.effective_name(inputs.ref.name):
        return "the order names another project"
    return "the order retains it" if spec.keeps_project else ""
