"""Validates an order's body once, where it is read."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import Kind
from activities.api.kubernetes.meta import Model
from activities.api.planes.controlplane import ControlPlaneRef
from activities.api.validation.objects import ORDER_METADATA, well_formed_status
from activities.api.validation.rules import DNS_LABEL, NO_PLANE, OBJECT_NAME, Fields, Findings, Text, Violation

# -- original values ---------------------------------------------------------------------------------------------------
# Finds the original value of an immutable field in an order's children, for the message of an invalid order.

REFERENCED_ORDER = "(.+)-[0-9a-f]{8}-(?:user-user|project-project)"
"""Matches the name of another order's child, and captures the name of that order."""
FINAL_NAME = "(?!c5c3-new-)(.+)"
"""Matches a name in Keystone, unless it is the interim name of a new user or service."""


@dataclass(frozen=True)
class Recorded:
    """The place where a child has the value of a field.

    suffix   a pattern for the end of the child's name
    path     the dotted path in the child's spec
    pattern  captures the field's value in the child's value
    """

    kind: Kind
    suffix: str
    path: str
    pattern: str = "(.+)"

    def value(self, children: Sequence[Child]) -> str:
        """Returns the value, or "" if no child has it."""
        for child in children:
            if child.kind != self.kind or not re.search(f"-{self.suffix}$", child.metadata.name):
                continue
            value: Any = child.spec
            for key in self.path.split("."):
                value = value.get(key) if isinstance(value, dict) else None
            if isinstance(value, str) and (match := re.fullmatch(self.pattern, value)):
                return match[1]
        return ""


# -- validation --------------------------------------------------------------------------------------------------------
# Validates an order's body once, where it is read. Everything after that can rely on the types and patterns.
#
# The result is a body that the models always parse. An invalid spec keeps its valid fields, because the teardown still
# needs them, and retains the order's data. Malformed parts of the status and the metadata count as unset.

_MOST_VIOLATIONS_SHOWN = 3

UID = Text(36, "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "be a UUID")


class OrderBody(dict[str, Any]):
    """An order without its invalid values.

    stored  the order as its cluster has returned it. Only another validation and an update may use it
    """

    stored: dict[str, Any]


class OrderSpec(Model):
    """The base of the specs of kinds that can live on a target cluster.

    rules      the rules of the CRD, except those that compare a value with its previous one
    immutable  where the children have the value of each immutable field, by the field's path
    """

    rules: ClassVar[Fields]
    immutable: ClassVar[Mapping[str, Recorded]] = {}

    control_plane_ref: ControlPlaneRef

    @classmethod
    def check_fields_together(cls, spec: dict[str, Any], order_name: str, findings: Findings) -> None:
        """Applies the rules that span several fields, and removes the offending values from the spec."""


@dataclass(frozen=True)
class ValidatedOrder:
    """An order's body without its invalid values.

    has_legacy_value  the spec has a value that only an older CRD accepted. It is valid only if the children have it
    originals         the value to restore for each invalid field that is immutable. Empty if no child has shown it
    is_recreated      the order was created with another ControlPlane than its children's, so no edit can be undone
    """

    body: dict[str, Any]
    violations: tuple[Violation, ...] = ()
    has_legacy_value: bool = False
    originals: Mapping[str, str] = field(default_factory=dict)
    is_recreated: bool = False

    @property
    def has_invalid_immutable(self) -> bool:
        return not all(self.originals.values())

    @property
    def message(self) -> str:
        """What is wrong and what to do, or "" if the order is valid."""
        if not self.violations:
            return ""
        problems = "; ".join(map(str, self.violations[:_MOST_VIOLATIONS_SHOWN]))
        advice = "Correct the order, or undo the edit that caused this."
        if values := [f"{path} to {value!r}" for path, value in self.originals.items() if value]:
            advice = f"Restore {' and '.join(values)}."
        if self.is_recreated:
            advice = (
                "An earlier order with this name has left resources. To use them, create this order again and set"
                f" {' and '.join(values)}. Otherwise, choose another metadata.name."
            )
        return f"{problems}. The order is frozen (not reconciled). {advice}"


def is_addressable(namespace: Any, name: Any) -> bool:
    """True if an object can have this namespace and name, so that they are safe in a request path and a workflow ID."""
    return DNS_LABEL.accepts(namespace) and OBJECT_NAME.accepts(name)


def validate_order(
    model: type[Model],
    body: Mapping[str, Any],
    *,
    on_target: bool,
    children: Sequence[Child] | None = None,
    original_plane: ControlPlaneRef | None = None,
) -> ValidatedOrder:
    """Validates an order against the rules of its spec's model. A kind without rules is returned as it is.

    children        without them, a value that only an older CRD accepted counts as valid
    original_plane  the ControlPlane that has provisioned the order, if the spec names another one. It takes the place
                    of that one, so that a teardown finds the children
    """
    if issubclass(model, OrderSpec):
        validated = _apply_rules(model, body, children, on_target=on_target)
    else:
        validated = ValidatedOrder(dict(body))
    if original_plane is not None:
        validated = _moved_back(validated, original_plane, on_target=on_target)
    if validated.violations and "deletion_policy" in model.model_fields:
        validated.body["spec"]["deletionPolicy"] = "Retain"
    return validated


def _apply_rules(
    model: type[OrderSpec], body: Mapping[str, Any], children: Sequence[Child] | None, *, on_target: bool
) -> ValidatedOrder:
    stored = body.stored if isinstance(body, OrderBody) else dict(body)
    findings = Findings(children, well_formed_status(stored.get("status")))
    meta = ORDER_METADATA.read(stored.get("metadata"), "metadata", Findings()) or {}
    if on_target:
        UID.read(meta.get("uid"), "metadata.uid", findings)
    spec = _valid_spec(model, stored.get("spec"), meta.get("name", ""), findings)
    originals = {
        path: recorded.value(children or ())
        for path, recorded in model.immutable.items()
        if any(f"{path}.".startswith(f"{violation.path}.") for violation in findings.violations)
    }
    valid = OrderBody(metadata=meta, spec=spec, status=findings.status)
    valid.stored = stored
    return ValidatedOrder(valid, tuple(findings.violations), findings.has_legacy_value, originals)


def _moved_back(order: ValidatedOrder, plane: ControlPlaneRef, *, on_target: bool) -> ValidatedOrder:
    """Returns the order as an invalid one that names its original ControlPlane."""
    reference = plane.model_dump()
    violation = Violation("spec.controlPlaneRef", "is immutable, but no longer names the order's ControlPlane")
    return replace(
        order,
        body={**order.body, "spec": {**order.body["spec"], "controlPlaneRef": reference}},
        violations=(*order.violations, violation),
        originals={**order.originals, **{f"spec.controlPlaneRef.{key}": value for key, value in reference.items()}},
        is_recreated=not on_target or order.body["metadata"].get("generation") == 1,
    )


def _valid_spec(model: type[OrderSpec], raw: Any, order_name: str, findings: Findings) -> dict[str, Any]:
    spec: dict[str, Any] = model.rules.read({} if raw is None else raw, "spec", findings) or dict(model.rules.required)
    if any(violation.path == "spec.controlPlaneRef.namespace" for violation in findings.violations):
        # Drop the name too, because it would otherwise refer to a ControlPlane in the order's own namespace.
        spec["controlPlaneRef"] = NO_PLANE
    model.check_fields_together(spec, order_name, findings)
    return spec
