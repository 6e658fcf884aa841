"""Detects that an order's spec has another name or service type than its child.

These fields are immutable, but the administrator of a target cluster can edit them and write any status. A child also
outlives an order whose finalizer was removed. Renaming the child would skip the reserved names, the probe and the
claim, so the order is frozen instead. Only the child and the claims decide:

- A child under its interim name has the ordered name in an annotation.
- If the order holds the claim for its spec, and the child's name is unclaimed, then the child was edited and the order
  was not. The child is corrected in place.

A KeystoneService can replace a block with other names, so `workflows.keystoneservice.identity` decides for that kind.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_PROJECT
from workflows.children.state import ChildState, Phase
from workflows.keystone.korc import declared_resource
from workflows.keystone.provision import adoption, probing
from workflows.keystone.provision.probing import ManagedResource
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Observed, mention
from workflows.reconcile.order import OrderRef

ORDERED_NAME = "c5c3.io/ordered-name"
"""Annotation of a User or Service that has its interim name: the real name, which the order has claimed."""


def check_not_edited(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Rejects a spec whose name or type differs from the child's. Call it before any other check of the name."""
    child = observed.get(resource.child)
    if resource.immutable is None or child is None or child.deleting:
        return None
    if not resource.marks.owns(child.metadata) or not adoption.is_managed(child):
        return None

    wanted = resource.child["spec"]["resource"]
    type_ = declared_resource(child).get("type", "")
    name = ordered_name(child) or wanted["name"]
    to_restore = {}
    if type_ != wanted.get("type", ""):
        to_restore["serviceType"] = type_
    if name != wanted["name"]:
        to_restore[resource.immutable.name_field] = name
    if not to_restore:
        return None

    refusal = ChildState(phase=Phase.REFUSED, message=_describe_edit(resource, child, to_restore))
    if "serviceType" not in to_restore and keystone_name_key(name) == keystone_name_key(wanted["name"]):
        # One claim can cover both spellings, so the claims do not show which one was ordered.
        return refusal
    expected_holders = {resource.claim: order.workflow_id, resource.immutable.claim_on(type_, name): None}
    for claim, holder in expected_holders.items():
        reading = probing.read_claim(child.metadata.namespace, claim)
        if claim not in observed.claims and reading.key not in observed.absent:
            return replace(refusal, writes=(reading,))
        if observed.claims.get(claim) != holder:
            return refusal
    # The claims show that the child was edited, and not the order.
    return None


def ordered_name(child: Child) -> str:
    """Returns the real name for which the child was created. Empty for an unfinished child of an earlier release."""
    if adoption.declares_temporary_name(child):
        return child.metadata.annotations.get(ORDERED_NAME, "")
    return adoption.name_of(child)


def with_ordered_name(desired: dict[str, Any], resource: ManagedResource, child: Child | None) -> dict[str, Any]:
    """Returns `desired` with the annotation `ORDERED_NAME`, from the child's creation until it gets its real name."""
    name = resource.child["spec"]["resource"]["name"]
    if resource.immutable is None or desired["spec"]["resource"]["name"] == name:
        return desired
    if child is not None and not ordered_name(child):
        return desired
    annotations = {**desired["metadata"].get("annotations", {}), ORDERED_NAME: name}
    return {**desired, "metadata": {**desired["metadata"], "annotations": annotations}}


def _describe_edit(resource: ManagedResource, child: Child, to_restore: dict[str, str]) -> str:
    fields = " and ".join(f"spec.{field} to {value!r}" for field, value in to_restore.items())
    # The teardown retains a project that the spec does not name.
    is_kept = child.kind == KORC_PROJECT or adoption.keeps_resource_on_delete(child)
    effect = "leaves that resource in Keystone" if is_kept else "removes that resource"
    return (
        f"{mention(resource.child)} was created for another {child.kind.kind.lower()}, and cannot be reused for"
        f" {resource.wording.title}, so the order is frozen. Restore {fields}. If the object was left by an earlier"
        f" order with the same name, you can instead delete this order, which {effect}, and then create it again."
    )
