"""Describes the immutable fields in which a role assignment or an application credential differs from its children.

The CRD does not prevent that on a target cluster, or for an order that is recreated after its finalizer was removed.
Such an order is frozen, and its teardown uses the values of the children.
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy

from workflows.declaration.references import Spec, name_at
from workflows.reconcile.payloads import StepInput

Edits = Mapping[str, str]
"""The value that the children have, by the path of each edited field, such as `userRef.name`. Empty for "unset"."""


def differences(spec: Spec, provisioned: Mapping[str, str]) -> Edits:
    """Returns those of the children's values that the spec does not have."""
    return {path: value for path, value in provisioned.items() if name_at(spec, path) != value}


def describe_edits(edits: Edits, resource: str) -> str:
    """Returns the message of the frozen order. `resource` is what its children manage, such as `role assignment`."""
    values = [f"spec.{path} to {value!r}" for path, value in edits.items() if value]
    added = [f"spec.{path}" for path, value in edits.items() if not value]
    advice = [f"{verb} {' and '.join(items)}" for verb, items in (("restore", values), ("remove", added)) if items]
    sentence = ", and ".join(advice)
    return (
        f"The order is frozen, because its spec differs from the {resource} that was created by this order, or by an"
        f" earlier order with the same name. {sentence[0].upper()}{sentence[1:]}. To use the new values instead, delete"
        f" this order, which revokes that {resource}, and create it again."
    )


def without_edits(inputs: StepInput, edits: Edits) -> StepInput:
    """Returns the input with the children's values in the order's spec."""
    spec = deepcopy(dict(inputs.order.spec))
    for path, value in edits.items():
        field, _, key = path.partition(".")
        if not value:
            spec.pop(field, None)
        elif key:
            spec[field] = {**(spec.get(field) or {}), key: value}
        else:
            spec[field] = value
    return inputs.model_copy(update={"order": inputs.order.model_copy(update={"spec": spec})})
