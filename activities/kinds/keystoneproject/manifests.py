"""Builds the names and manifests of a KeystoneProject's children.

A manifest is complete and deterministic, so applying it twice changes nothing.
"""

from functools import partial

from activities.api.children.manifests import ChildManifests, default_ownership_marks
from activities.api.children.model import Child
from activities.api.children.naming import claim_name
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_PROJECT
from activities.api.orders.declaration import own_claim
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneproject import KeystoneProjectSpec, KeystoneProjectStatus
from activities.api.steps.decision import Body, Observed
from activities.api.steps.payloads import ObservedOrder
from activities.keystone import projects
from activities.keystone.children import adoption, ids
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.lookups.existence import with_import_spec

marks = partial(default_ownership_marks, "project")

PROJECT = "project"
PROBE = "project-probe"
DOMAIN = "domain"


def live_project(children: ChildManifests, observed: Observed) -> Child | None:
    """Returns the order's K-ORC Project, managed or imported. A KeystoneRoleAssignment names it as its projectRef."""
    return children.find_owned(KORC_PROJECT, PROJECT, observed)


def confirmed_project(children: ChildManifests, observed: Observed) -> Child | None:
    """Returns the order's K-ORC Project, if its ID is known to be that of the order's project."""
    live = live_project(children, observed)
    if live is None or live.deleting or not live.status.id:
        return None
    # The order's spec and status prove nothing, because its tenant may have written both.
    own_id = ids.recorded_id(live) or (live.status.id if projects.is_import(live) or adoption.order_tags(live) else "")
    return live if own_id == live.status.id else None


def project(children: ChildManifests, name: str, description: str = "") -> Body:
    """Returns the managed K-ORC Project. It never has `onDelete`, which an earlier release would drop again."""
    resource = {"name": name, "domainRef": children.plane.domain_handle}
    if description:
        resource["description"] = description
    return managed_manifest(children, KORC_PROJECT, PROJECT, resource)


def probe(children: ChildManifests, name: str) -> Body:
    """Returns the import that checks whether the project exists already."""
    return import_manifest(children, KORC_PROJECT, PROBE, {"name": name, "domainRef": children.plane.domain_handle})


def imported_project(children: ChildManifests, project_id: str) -> Body:
    """Returns the K-ORC Project that uses an existing project."""
    return _import_by_id(children, PROJECT, project_id)


def probe_by_id(children: ChildManifests, project_id: str) -> Body:
    """Returns the import that reads an existing project before the order uses it."""
    return _import_by_id(children, PROBE, project_id)


def _import_by_id(children: ChildManifests, suffix: str, project_id: str) -> Body:
    body = children.child(KORC_PROJECT, suffix)
    body["metadata"]["labels"][projects.IMPORTS] = project_id
    return with_import_spec(body, children.plane.cred_ref, {"id": project_id})


def domain(children: ChildManifests, name: str) -> Body:
    """Returns the import of an existing project's domain."""
    return import_manifest(children, KORC_DOMAIN, DOMAIN, {"name": name})


def claim(plane: ControlPlane, name: str) -> str:
    """Returns the name of the Lease that claims this project name in the plane's admin domain."""
    return claim_name(plane.key, "Project", plane.admin_domain, name)


def reported_claim(ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> str:
    """Returns the name of the Lease that claims the project in the order's status, or else the one in its spec."""
    if order.spec.get("existing"):
        # An order for an existing project reserves no project name. Its Lease only records the order's cluster.
        return own_claim(ref, order)
    status = KeystoneProjectStatus.model_validate(order.status)
    if status.project_id:
        return claim_name(order.plane_key, "Project", status.domain_name, status.project_name)
    return claim(plane, KeystoneProjectSpec.model_validate(order.spec).effective_name(ref.name)) if plane else ""
