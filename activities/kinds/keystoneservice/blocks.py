"""Decides on the conditions of the blocks `catalog` and `account`, and on the catalog."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.ownership import with_remarks
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import ChildState, Phase
from activities.api.orders import gates
from activities.api.orders.references import Spec
from activities.api.orders.verdict import Outcome, Verdict, not_ready
from activities.api.specs.keystoneservice import Catalog, CatalogStatus, EndpointStatus
from activities.api.steps.decision import Decision, Observed
from activities.api.steps.payloads import StepInput
from activities.keystone import messages
from activities.keystone.catalog import services as keystone_catalog
from activities.keystone.catalog.services import CatalogManifests, decide_condition, decide_endpoints
from activities.keystone.children import adoption, provisioning
from activities.keystone.children.lifecycle import reasons_by_phase
from activities.kinds.keystoneservice import manifests, reasons
from activities.kinds.keystoneservice.manifests import ServiceOrder

# -- declared blocks ---------------------------------------------------------------------------------------------------
# Reads which blocks a KeystoneService declares, and builds the conditions for those that it omits.

BLOCKS = {
    "catalog": (reasons.CATALOG_READY, reasons.CATALOG_NOT_DECLARED),
    "account": (reasons.ACCOUNT_READY, reasons.ACCOUNT_NOT_DECLARED),
}
"""Each block of the spec, its condition, and that condition's reason while it is undeclared."""


def undeclared_block_verdict(block: str) -> Verdict:
    """Returns the True condition of a block that the spec does not declare."""
    type_, reason = BLOCKS[block]
    return Verdict(type=type_, status=True, reason=reason, message=f"The order declares no {block}.")


_GATED = frozenset({gates.CONTROL_PLANE_NOT_FOUND, gates.WAITING_FOR_ADMIN_CREDENTIAL, reasons.NAMESPACE_NOT_ALLOWED})


def was_block_cleaned_up(status: dict[str, Any], generation: int, block: str) -> bool:
    """True if the status proves that the block has no children left over from a spec before `generation`.

    The block's condition proves that by being True at this generation, with one exception. While a gate stops the
    order, it reports an undeclared block as True without reading any children. So the result is False if any condition
    has a gate's reason.
    """
    conditions = status.get("conditions") or []
    if any(condition.get("reason") in _GATED for condition in conditions):
        return False
    type_, _ = BLOCKS[block]
    for condition in conditions:
        if condition.get("type") == type_:
            return bool(condition.get("status") == "True" and condition.get("observedGeneration") == generation)
    return False


def outcome_if_undeclared(block: str, spec: Mapping[str, Any]) -> Outcome | None:
    """Returns the True condition and the cleared status field of an undeclared block. None if the spec has it."""
    if spec.get(block):
        return None
    return Outcome(verdicts=(undeclared_block_verdict(block),), fields={block: None})


def has_credentials(inputs: StepInput) -> bool:
    """True if the account declares application credentials, or still has some."""
    reported = inputs.order.status.get("account") or {}
    return declares_credentials(inputs.order.spec) or "applicationCredential" in reported


def declares_credentials(spec: Spec) -> bool:
    account = spec.get("account") or {}
    return bool(account.get("credentialType") == "ApplicationCredential")


# -- removal -----------------------------------------------------------------------------------------------------------
# Builds the condition of the `catalog` or `account` block while children of that block are being removed.


@dataclass(frozen=True)
class BlockCondition:
    """A block's field in spec and status, the type of its condition, and that condition's reason while it waits."""

    field: str
    type: str
    waiting: str

    def while_sweeping(self, removal: RemovalDecision) -> Decision | None:
        """Returns the False condition while children that the spec no longer declares are being removed, or None."""
        if not removal.remaining:
            return None
        message = (
            f"Removing resources that are no longer in the order's spec ({len(removal.remaining)} remaining). Waiting"
            f" for {removal.remaining[0]}"
        )
        return self._wait(message, removal)

    def while_replacing(self, removal: RemovalDecision, former_children: str, status: dict[str, Any]) -> Decision:
        """Returns the False condition while the children of an earlier spec, which had other names, are removed.

        former_children  names those children in the message
        status           the block's status meanwhile
        """
        left = ". Also waiting for ".join(removal.remaining) or "the operator to read the order's objects"
        message = f"The order previously declared {former_children}, which must be removed first. Waiting for {left}"
        return replace(self._wait(message, removal), fields={self.field: status})

    def when_undeclared(self, removal: RemovalDecision) -> Decision:
        """Removes the status of a block that the spec lacks. Its condition is True once its children are gone."""
        decision = self.while_sweeping(removal) or Decision(verdict=undeclared_block_verdict(self.field))
        return replace(decision, fields={self.field: None})

    def _wait(self, message: str, removal: RemovalDecision) -> Decision:
        return Decision(
            verdict=not_ready(self.type, self.waiting, message), writes=removal.writes, linger=removal.linger
        )


CATALOG_CONDITION = BlockCondition("catalog", reasons.CATALOG_READY, reasons.WAITING_FOR_CATALOG)
ACCOUNT_CONDITION = BlockCondition("account", reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT)


# -- catalog -----------------------------------------------------------------------------------------------------------
# Decides on the catalog block: the service behind its probe, its endpoints, and undeclared children.

_REASONS = reasons_by_phase(
    error=reasons.CATALOG_ERROR,
    collision=reasons.SERVICE_COLLISION,
    failed_reason=reasons.CATALOG_FAILED,
    waiting_reason=reasons.WAITING_FOR_CATALOG,
) | {Phase.READY: reasons.CATALOG_REGISTERED}


def decide_catalog(
    order: ServiceOrder,
    catalog: Catalog | None,
    observed: Observed,
    removal: RemovalDecision,
    former_children: str = "",
) -> Decision:
    """Returns the catalog's condition, its new status and the next writes.

    removal          the removal of the children that the spec does not declare
    former_children  names the service of an earlier spec that has to be removed first, if there is one
    """
    if catalog is None:
        return CATALOG_CONDITION.when_undeclared(removal)
    entry = manifests.catalog_manifests(order, catalog)
    if former_children:
        return CATALOG_CONDITION.while_replacing(
            removal, former_children, _catalog_status(entry, observed, with_ids=False)
        )

    service = _decide_service(order, entry, observed)
    states = [service, *decide_endpoints(entry, service, observed)]
    decision = decide_condition(entry, states, removal, observed, reasons.CATALOG_READY, _REASONS)
    has_own_service = observed.get(entry.service) is not None and service.phase is not Phase.REFUSED
    return replace(decision, fields={"catalog": _catalog_status(entry, observed, with_ids=has_own_service)})


def warn_about_other_services(decision: Decision, other_services: Sequence[Child]) -> Decision:
    """Adds a warning to the True condition if the catalog has other services of the same type.

    The status gets their ids, so that the watcher can signal the order when one of them is deleted.
    """
    if not other_services:
        return decision
    catalog = {**decision.fields["catalog"], "otherServiceIDs": [other.status.id for other in other_services]}
    others = keystone_catalog.describe(other_services)
    remark = f"The catalog also has {others}. Clients that look up this type may get either."
    return with_remarks(replace(decision, fields={"catalog": catalog}), remark)


def _decide_service(order: ServiceOrder, catalog: CatalogManifests, observed: Observed) -> ChildState:
    resource = catalog.managed_resource(
        remedy=(
            "Existing services are not adopted automatically. Set spec.catalog.adopt to true to adopt this"
            " service, or create an order with a different serviceName. After adoption, deleting the order"
            " deletes the service and all its endpoints."
        ),
        recreate=messages.catalog_instructions(order.spec) if order.spec else "",
    )
    return provisioning.decide_managed_resource(order.ref, resource, observed)


def _catalog_status(catalog: CatalogManifests, observed: Observed, *, with_ids: bool) -> dict[str, object]:
    """Builds `status.catalog`, with one row for each declared interface. Unknown ids are empty."""
    endpoints = []
    for endpoint in catalog.endpoints:
        endpoint_id = catalog.endpoint_id(endpoint, observed) if with_ids else ""
        endpoints.append(EndpointStatus(interface=endpoint.interface, id=endpoint_id))
    service_id = adoption.reported_id(observed.get(catalog.service), catalog.service, observed.ids) if with_ids else ""
    status = CatalogStatus(service_id=service_id, endpoints=tuple(endpoints))
    return status.model_dump(mode="json", by_alias=True)
