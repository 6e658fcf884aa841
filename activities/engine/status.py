"""Limits the part of an order's status that enters Temporal, which stores it with the input of every step.

A workflow receives only the conditions of the order's kind. One placeholder stands for all foreign conditions. The
workflow keeps it like any other condition, and `report` replaces it with the stored ones.
"""

import json

from activities.api.orders.conditions import READY, WORKLOADS_CURRENT
from activities.api.orders.declaration import OrderKind
from activities.api.orders.requests import LAST_RESYNC
from activities.api.steps.payloads import ObservedOrder
from activities.api.text.commands import shorten
from activities.clients.kube.cluster import Object

FOREIGN = {"type": "c5c3.io/foreign-conditions", "status": "Unknown"}

_WRITTEN_BY_WORKFLOWS = ("conditions", "observedGeneration", LAST_RESYNC)
_LONGEST_TEXTS = {"status": 16, "reason": 128, "message": 4096}
_MOST_FIELD_BYTES = 32 * 1024
"""The limit for all fields beside the conditions. The largest that the operator writes is a project's `quotas`."""


def used_status(kind: OrderKind, status: Object) -> Object:
    """Returns the status with the placeholder for foreign conditions, and without oversized values."""
    sizes = {field: len(json.dumps(value)) for field, value in status.items() if field != "conditions"}
    while sum(sizes.values()) > _MOST_FIELD_BYTES:
        del sizes[max(sizes, key=sizes.__getitem__)]
    used = {field: status[field] for field in sizes}
    if "conditions" in status:
        conditions = (_shortened(each) if is_own(kind, each) else FOREIGN for each in status["conditions"] or ())
        used["conditions"] = list({condition["type"]: condition for condition in conditions}.values())
    return used


def with_foreign_conditions(kind: OrderKind, patch: Object, live: Object) -> Object:
    """Returns the status patch with the live order's foreign conditions in place of their placeholder."""
    stored = (live.get("status") or {}).get("conditions") or ()
    conditions = list(patch["conditions"])
    position = conditions.index(FOREIGN)
    conditions[position : position + 1] = [condition for condition in stored if not is_own(kind, condition)]
    return {**patch, "conditions": conditions}


def has_run_steps(order: ObservedOrder) -> bool:
    """True if the status reports resources. An order that was always frozen has only what the workflow writes."""
    return order.was_ready or any(value for field, value in order.status.items() if field not in _WRITTEN_BY_WORKFLOWS)


def is_own(kind: OrderKind, condition: Object) -> bool:
    return condition["type"] in (READY, WORKLOADS_CURRENT) or condition["type"] in kind.condition_types


def _shortened(condition: Object) -> Object:
    limits = _LONGEST_TEXTS.items()
    return condition | {field: shorten(condition[field], most) for field, most in limits if field in condition}
