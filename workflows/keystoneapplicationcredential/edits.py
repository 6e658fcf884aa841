"""Compares `userRef` and `projectRef` of a KeystoneApplicationCredential, which are immutable, with its children.

A credential refers to its user's child by name, but knows only the id of its project. That id also changes without an
edit, if the project is created again. So `projectRef` counts as edited only if another KeystoneProject has the id.
"""

from __future__ import annotations

from collections.abc import Sequence

from workflows.api.child import Child
from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL
from workflows.children.manifests import ChildManifests
from workflows.declaration.references import Spec, name_at, referenced_orders
from workflows.keystone import korc
from workflows.keystone.edits import Edits, describe_edits, differences
from workflows.keystoneapplicationcredential import reasons
from workflows.logins.credentials import generation_in
from workflows.logins.generations import SCOPE, scope_digest
from workflows.reconcile.observed import Observed
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready


def newest_credential(children: ChildManifests, observed: Observed) -> Child | None:
    """Returns the child of the highest generation. Under an earlier release, an older one may have had another user."""
    marks = children.marks
    credentials = [
        child
        for child in observed.of_kind(KORC_APPLICATION_CREDENTIAL)
        if marks.may_sweep(child.kind, child.metadata) and korc.declared_resource(child)
    ]
    return max(
        credentials, key=lambda child: generation_in(child.metadata.name.removeprefix(marks.prefix)), default=None
    )


def is_for_project(credential: Child, user_id: str, project_id: str) -> bool:
    """True if the credential was created for this project."""
    if not project_id:
        return False
    if reported := credential.status.resource.get("projectID"):
        return bool(reported == project_id)
    # K-ORC reports no project before it has created the credential, and after a failed attempt.
    return credential.metadata.annotations.get(SCOPE) == scope_digest((user_id, project_id))


def find_edits(spec: Spec, credential: Child, project_orders: Sequence[str]) -> Edits:
    """Returns the fields that differ from the credential.

    project_orders  the names of the KeystoneProjects that have the credential's project
    """
    provisioned = {
        f"{field}.name": name for field, name in referenced_orders(korc.declared_resource(credential)).items()
    }
    if project_orders and name_at(spec, "projectRef") not in project_orders:
        provisioned["projectRef.name"] = min(project_orders)
    return differences(spec, provisioned)


def edited_verdict(edits: Edits) -> Verdict:
    message = describe_edits(edits, "application credential")
    return not_ready(reasons.CREDENTIAL_READY, reasons.ERROR, message, REFRESH_SECONDS)
