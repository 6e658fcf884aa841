"""Lets a kind declare that a resync of its orders asks Keystone about their resources."""

from __future__ import annotations

from collections.abc import Callable

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT, KORC_SERVICE
from workflows.declaration.inspection import Claims, Inspection, Inspector
from workflows.declaration.steps import ConditionType
from workflows.keystone.membership import KEEPS_PASSWORD
from workflows.keystone.resync import probes, record
from workflows.keystone.unsupported_characters import describe_unstorable

KEYSTONE = Inspector(
    "ask_keystone",
    "ask Keystone",
    is_probe=probes.is_probe,
    has_finding=record.has_finding,
    spec_hint=describe_unstorable,
    inspected_reasons=KEEPS_PASSWORD,
)


def keystone_inspection(
    condition: ConditionType,
    *,
    catalog: ConditionType | None = None,
    is_supported: Callable[[Child, str], bool] = lambda _child, _prefix: True,
    claims: Claims | None = None,
) -> Inspection:
    """Returns the `inspection` of a kind that reports manual changes in Keystone on `condition`.

    catalog       the condition that reports services and endpoints instead of `condition`
    is_supported  given a child and the order's prefix, returns False for a child that the kind never creates
    """

    def condition_of(child: Child, prefix: str) -> str:
        if not is_supported(child, prefix):
            return ""
        if catalog is not None and child.kind in (KORC_SERVICE, KORC_ENDPOINT):
            return catalog.type
        return condition.type

    return Inspection(KEYSTONE, condition_of, claims)
