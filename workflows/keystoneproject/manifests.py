"""Builds the names and manifests of a KeystoneProject's children.

A manifest is complete and deterministic, so applying it twice changes nothing.
"""

from __future__ import annotations

from functools import partial

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_PROJECT
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.children.manifests import Manifests, plain_marks
from workflows.keystone.manifests import imported, managed
from workflows.reconcile.naming import claim_name
from workflows.reconcile.observed import Body
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen

marks = partial(plain_marks, "project")


def project(children: Manifests, name: str) -> Body:
    """Returns the managed K-ORC Project. A KeystoneRoleAssignment names it as its projectRef."""
    return managed(children, KORC_PROJECT, "project", {"name": name, "domainRef": children.plane.domain_handle})


def probe(children: Manifests, name: str) -> Body:
    """Returns the import that checks whether the project exists already."""
    return imported(children, KORC_PROJECT, "project-probe", {"name": name, "domainRef": children.plane.domain_handle})


def claim(plane: ControlPlane, name: str) -> str:
    """Returns the name of the Lease that claims this project name in the plane's admin domain."""
    return claim_name(plane.key, "Project", plane.admin_domain, name)


def reported_claim(_ref: OrderRef, order: OrderSeen, _plane: ControlPlane | None) -> str:
    """Returns the name of the Lease that claims the project in the order's status, if the status has one."""
    status = KeystoneProjectStatus.model_validate(order.status)
    if not status.project_id:
        return ""
    return claim_name(order.plane_key, "Project", status.domain_name, status.project_name)
