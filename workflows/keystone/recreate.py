"""Describes how to recreate one part of a KeystoneService, and what that deletes.

Removing `spec.account` or `spec.catalog` deletes only the resources of that block, so the other block keeps working.
The CRD requires one of the two blocks, so an order that has only one must be deleted instead.
"""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.kinds import KORC_SERVICE
from workflows.api.orders.keystoneservice import KeystoneServiceSpec

_WHOLE_ORDER = "Delete the order and create it again."


def resource_instructions(spec: KeystoneServiceSpec, child: Child, *, project_is_gone: bool) -> str:
    """Returns the steps that recreate the service, user or project of `child`."""
    if child.kind == KORC_SERVICE:
        return catalog_instructions(spec)
    steps = account_instructions(spec, project_is_gone=project_is_gone)
    if "import" in child.spec:
        return f"First create a project with that name. {steps}"
    return steps


def account_instructions(spec: KeystoneServiceSpec, *, project_is_gone: bool) -> str:
    """Returns the steps that recreate the user and its project."""
    if spec.catalog is None:
        steps = _WHOLE_ORDER
    elif spec.secret is None:
        steps = "Remove spec.account from the order, wait until it reports AccountNotDeclared, and add it again."
    else:
        # Both fields must be removed, because the CRD rejects spec.secret without spec.account.
        steps = (
            "Remove spec.account and spec.secret from the order, wait until it reports AccountNotDeclared, and add them"
            " again."
        )
    if project_is_gone or spec.account is None or not spec.account.project.create:
        return f"{steps} This replaces the user and its credentials."
    return (
        f"{steps} This replaces the user, and also deletes project {spec.account.project.name!r}. The new project will"
        " have a different ID, so move your resources out of the current project first."
    )


def catalog_instructions(spec: KeystoneServiceSpec) -> str:
    """Returns the steps that recreate the service and its endpoints."""
    if spec.account is None:
        return _WHOLE_ORDER
    return "Remove spec.catalog from the order, wait until it reports CatalogNotDeclared, and add it again."


def catalog_removal_instruction(spec: KeystoneServiceSpec, workflow_id: str) -> str:
    """Returns the step that deletes the order's service and keeps its account, as part of a sentence."""
    return f"delete {workflow_id}" if spec.account is None else f"remove spec.catalog from {workflow_id}"
