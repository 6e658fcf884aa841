"""Compares the spec of a KeystoneRoleAssignment, which is immutable, with its children."""

from __future__ import annotations

from workflows.api.kinds import KORC_DOMAIN, KORC_KEYSTONE_GROUP, KORC_ROLE, Kind
from workflows.children.manifests import ChildManifests
from workflows.declaration.references import name_at, referenced_orders
from workflows.keystone import korc
from workflows.keystone.edits import Edits, describe_edits, differences
from workflows.keystoneroleassignment import claim, reasons
from workflows.keystoneroleassignment.refusals import rejection_verdict
from workflows.reconcile.observed import Observed
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Verdict


def check_not_edited(inputs: StepInput, children: ChildManifests, observed: Observed) -> Verdict | None:
    """Freezes an order whose children are for another role, user, group or project."""
    edits = find_edits(inputs, children, observed)
    return rejection_verdict(reasons.ERROR, describe_edits(edits, "role assignment")) if edits else None


def find_edits(inputs: StepInput, children: ChildManifests, observed: Observed) -> Edits:
    """Returns the fields that differ from the children. A field is left out while no child has a value for it."""
    references = claim.current_references(children, observed)
    orders = referenced_orders(references)
    provisioned = {f"{field}.name": name for field, name in orders.items()}
    if role := _searched_name(KORC_ROLE, "role", children, observed):
        provisioned["role"] = role
    group = _provisioned_group(inputs, children, observed)
    if "userRef" in orders:
        provisioned["group"] = ""
    elif group or "groupRef" in references:
        provisioned |= {**group, "userRef": ""}
    return differences(inputs.order.spec, provisioned)


def _provisioned_group(inputs: StepInput, children: ChildManifests, observed: Observed) -> dict[str, str]:
    """Returns the names that the imports of the group and its domain search for, by their paths in the spec."""
    name = _searched_name(KORC_KEYSTONE_GROUP, "group", children, observed)
    domain = _searched_name(KORC_DOMAIN, "domain", children, observed)
    values = {"group.name": name} if name else {}
    if domain and not _is_default_domain(inputs, name, domain):
        values["group.domainName"] = domain
    return values


def _is_default_domain(inputs: StepInput, name: str, domain: str) -> bool:
    """True if an order that omits `group.domainName` may have got this domain as the default."""
    if name_at(inputs.order.spec, "group.domainName"):
        return False
    plane = inputs.admitted_plane
    if domain == plane.admin_domain:
        return "group" in inputs.order.spec
    # The platform team can change the admin domain, which is no edit of the order. A tenant can only have named a
    # domain that `allowedGroups` names for this group.
    entry = plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    allowed = entry.allowed_groups if entry else ()
    return not any(group.domain_name == domain and name in ("", group.name) for group in allowed)


def _searched_name(kind: Kind, suffix: str, children: ChildManifests, observed: Observed) -> str:
    imported = children.find_owned(kind, suffix, observed)
    return str(korc.import_filter(imported).get("name", "")) if imported else ""
