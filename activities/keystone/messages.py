"""The advice and causes that the messages of several Keystone kinds share."""

import shlex
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_SERVICE
from activities.api.orders.references import Spec, name_at
from activities.api.specs.keystoneservice import KeystoneServiceSpec
from activities.api.steps.payloads import StepInput

# -- commands ----------------------------------------------------------------------------------------------------------
# Builds the commands that a message suggests for Keystone requests that the `openstack` CLI cannot send.


def curl(method: str, url: str, body: str = "") -> str:
    command = f'curl -fsS -X {method} -H "X-Auth-Token: $(openstack token issue -f value -c id)" {shlex.quote(url)}'
    if body:
        command += f" -H 'Content-Type: application/json' -d {shlex.quote(body)}"
    return command


def delete_credential(keystone_url: str, user_id: str, id_: str) -> str:
    """Returns a curl command, because `openstack` can only delete the credentials of the user who is logged in."""
    return curl("DELETE", f"{keystone_url}/users/{user_id}/application_credentials/{id_}")


# -- recreating --------------------------------------------------------------------------------------------------------
# Describes how to recreate one part of a KeystoneService, and what that deletes.
#
# Removing `spec.account` or `spec.catalog` deletes only the resources of that block, so the other block keeps working.
# The CRD requires one of the two blocks, so an order that has only one must be deleted instead.

_WHOLE_ORDER = "Delete the order and create it again."


def resource_instructions(spec: KeystoneServiceSpec, child: Child, *, project_is_gone: bool) -> str:
    """Returns the steps that recreate the service, user or project of `child`."""
    if child.kind == KORC_SERVICE:
        return catalog_instructions(spec)
    steps = account_instructions(spec, project_is_gone=project_is_gone)
    if "import" in child.spec:
        return f"First create a project with that name. {steps}"
    return steps


def account_instructions(spec: KeystoneServiceSpec, *, project_is_gone: bool) -> str:
    """Returns the steps that recreate the user and its project."""
    if spec.catalog is None:
        steps = _WHOLE_ORDER
    elif spec.secret is None:
        steps = "Remove spec.account from the order, wait until it reports AccountNotDeclared, and add it again."
    else:
        # Both fields must be removed, because the CRD rejects spec.secret without spec.account.
        steps = (
            "Remove spec.account and spec.secret from the order, wait until it reports AccountNotDeclared, and add them"
            " again."
        )
    if project_is_gone or spec.account is None or not spec.account.project.create:
        return f"{steps} This replaces the user and its credentials."
    return (
        f"{steps} This replaces the user, and also deletes project {spec.account.project.name!r}. The new project will"
        " have a different ID, so move your resources out of the current project first."
    )


def catalog_instructions(spec: KeystoneServiceSpec) -> str:
    """Returns the steps that recreate the service and its endpoints."""
    if spec.account is None:
        return _WHOLE_ORDER
    return "Remove spec.catalog from the order, wait until it reports CatalogNotDeclared, and add it again."


def catalog_removal_instruction(spec: KeystoneServiceSpec, workflow_id: str) -> str:
    """Returns the step that deletes the order's service and keeps its account, as part of a sentence."""
    return f"delete {workflow_id}" if spec.account is None else f"remove spec.catalog from {workflow_id}"


# -- edits -------------------------------------------------------------------------------------------------------------
# Describes the immutable fields in which a role assignment or an application credential differs from its children.
#
# The CRD does not prevent that on a target cluster, or for an order that is recreated after its finalizer was removed.
# Such an order is frozen, and its teardown uses the values of the children.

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


# -- unsupported characters --------------------------------------------------------------------------------------------
# Finds the texts in an order's spec that Keystone may be unable to store.
#
# Its tables in MySQL and MariaDB have three bytes for a character. It answers 500 to a request with a longer one, and
# K-ORC reports such a failed search as an empty one. Other databases have no such limit, so the order is still tried.

_LAST_STORABLE = 0xFFFF
_UNLIMITED = ("secret", "serviceName")
"""The first does not reach Keystone, which stores the second as escaped JSON."""


def describe_unstorable(spec: Mapping[str, Any]) -> str:
    """Returns sentences that name the fields with a character such as an emoji. Empty if there is none."""
    fields = list(_unstorable_fields("spec", spec))
    if not fields:
        return ""
    return (
        f"Keystone cannot store an emoji or another character above U+FFFF in MySQL or MariaDB. Remove it from"
        f" {', '.join(fields)}."
    )


def _unstorable_fields(path: str, value: object) -> Iterator[str]:
    if isinstance(value, Mapping):
        for field, inner in value.items():
            if field not in _UNLIMITED:
                yield from _unstorable_fields(f"{path}.{field}", inner)
    elif isinstance(value, list):
        for number, inner in enumerate(value):
            yield from _unstorable_fields(f"{path}[{number}]", inner)
    elif isinstance(value, str) and any(ord(character) > _LAST_STORABLE for character in value):
        yield path
