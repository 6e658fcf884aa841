"""Names and manifests of a KeystoneProject's children.

A manifest is complete and deterministic, so applying it twice changes nothing.
"""

from __future__ import annotations

from typing import Any

from workflows.api.controlplane import ControlPlane
from workflows.api.keystoneproject import KeystoneProjectStatus
from workflows.reconcile.naming import child_prefix, claim_name, ownership_labels
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks
from workflows.reconcile.payloads import OrderSeen

SEGMENT = "project"


def prefix(order: OrderRef) -> str:
    return child_prefix(order, SEGMENT)


def project_name(order: OrderRef) -> str:
    """The managed K-ORC Project; a KeystoneRoleAssignment names it as its projectRef."""
    return f"{prefix(order)}project"


def probe_name(order: OrderRef) -> str:
    """The unmanaged import that checks whether the project exists already."""
    return f"{prefix(order)}project-probe"


def marks(order: OrderRef) -> Marks:
    return Marks(labels=ownership_labels(order), prefix=prefix(order))


def claim(plane: ControlPlane, name: str) -> str:
    """The Lease that claims this project name in the plane's admin domain."""
    return claim_name(plane.key, "Project", plane.admin_domain, name)


def reported_claim(order: OrderSeen) -> str:
    """The Lease for the project in the order's status; empty if the status has no project."""
    made = KeystoneProjectStatus.model_validate(order.status)
    return claim_name(order.plane_key, "Project", made.domain_name, made.project_name) if made.project_id else ""


def project(order: OrderRef, plane: ControlPlane, name: str) -> dict[str, Any]:
    return _project(project_name(order), order, plane) | {
        "spec": {
            "cloudCredentialsRef": plane.managed_cred_ref,
            "managementPolicy": "managed",
            "resource": {"name": name, "domainRef": plane.domain_handle},
        }
    }


def probe(order: OrderRef, plane: ControlPlane, name: str) -> dict[str, Any]:
    return _project(probe_name(order), order, plane) | {
        "spec": {
            "cloudCredentialsRef": plane.cred_ref,
            "managementPolicy": "unmanaged",
            "import": {"filter": {"name": name, "domainRef": plane.domain_handle}},
        }
    }


def _project(name: str, order: OrderRef, plane: ControlPlane) -> dict[str, Any]:
    return {
        "kind": "Project",
        "metadata": {"name": name, "namespace": plane.namespace, "labels": ownership_labels(order)},
    }
