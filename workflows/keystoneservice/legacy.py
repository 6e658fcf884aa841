"""Keeps KeystoneServices compatible with the ExternalSecrets and workflow histories of earlier releases.

Those releases did not copy the order's labels and annotations to the ExternalSecret. Adding them makes External Secrets
fetch from OpenBao, and an upgrade must not cause a fetch for every order at once. So they are *deferred*: the
ExternalSecret gets them with its next write, or once the order's labels or annotations are edited.
"""

from __future__ import annotations

from workflows.declaration.steps import Step
from workflows.keystoneservice import gates
from workflows.keystoneservice.delivering import delivery
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.reconcile.inherited import InheritedMetadata
from workflows.reconcile.observed import Body, Observed
from workflows.reconcile.payloads import ObservedOrder
from workflows.reconcile.verdict import Outcome

DEFERRED = "c5c3.io/deferred-metadata"
"""Annotation of the source Secret: the digest of the order's labels and annotations at the time of the upgrade."""


def is_metadata_deferred(order: ServiceOrder, seen: Observed) -> bool:
    """True if the ExternalSecret may still go without the order's labels and annotations.

    That is so if an earlier release has created the delivery, and the order's labels and annotations are unchanged
    since.
    """
    if order.explicit.labels or order.explicit.annotations:
        return False  # those releases had no such fields, so the order has been edited
    source = seen.of(delivery.source_secret(order))
    digest = order.inherited.digest
    if source is None or not digest:
        return False
    # Only earlier releases set `blockOwnerDeletion`. The write that clears it adds the annotation.
    if any(owner.get("controller") and owner.get("blockOwnerDeletion") for owner in source.metadata.owner_references):
        return True
    return source.metadata.annotations.get(DEFERRED) == digest


def with_deferral_recorded(source: Body, order: ServiceOrder, seen: Observed) -> Body:
    """Adds the `DEFERRED` annotation to the source Secret's manifest while `is_metadata_deferred` is True."""
    if not is_metadata_deferred(order, seen):
        return source
    return InheritedMetadata(annotations={DEFERRED: order.inherited.digest}).onto(source)


def outcome_without_activity(step: Step, order: ObservedOrder) -> Outcome | None:
    """Returns the outcome of a step that earlier releases skipped, so that their histories replay. None for any other.

    They ran no activity for a block that the spec does not declare, once that block's children were gone.
    """
    outcome = step.condition.undeclared(order.spec)
    if outcome is None:
        return None
    are_children_gone = all(gates.was_swept(order.status, order.generation, block) for block in outcome.fields)
    return outcome if are_children_gone else None
