"""Parses the parts of a ControlPlane so that a mistake affects only the part that has it.

The CRD keeps unknown keys, and a value can be older than the schema that would reject it. An admission policy rejects
new unknown keys in the lists of namespaces, but stored ones remain. So nothing here raises an error for a mistake:

- An entry with an unknown key applies to the orders that it has provisioned, and to no new one.
- An entry with an invalid value grants nothing, but keeps its place, so that no prefix applies instead.
- Any other invalid value is left out, so that `revoke` and teardowns can use the rest.

`workflows.reconcile.gates` turns the recorded mistakes into the orders' conditions.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, TypeVar

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from workflows.api.meta import Model
from workflows.api.plane_spec import AssignmentFields, NamespaceAssignment, ServiceRegistrations

_Parsed = TypeVar("_Parsed", bound=Model)
_LONGEST_PATH = 120
_UNKNOWN_KEY = "extra_forbidden"
_KEYS_WITHOUT_CLUSTER = {field.alias for field in AssignmentFields.model_fields.values()} - {"targetClusterRef"}


def parse_valid_values(model: type[_Parsed], raw: Mapping[str, Any]) -> tuple[_Parsed, str]:
    """Parses `raw` without its invalid values. Also returns a description of the first of them, or ""."""
    problem = ""
    while True:
        try:
            return model.model_validate(raw), problem
        except ValidationError as error:
            first = error.errors()[0]
            if not problem:
                problem, raw = _describe(first), deepcopy(raw)
            if not _remove(raw, first["loc"]):
                raise


def parse_entry(raw: Mapping[str, Any], *, accepts_any_key: bool = False) -> NamespaceAssignment:
    """Parses an entry of `namespaceAssignments` that has a namespace, and records its mistakes."""
    try:
        fields = AssignmentFields.model_validate(raw, extra="ignore" if accepts_any_key else "forbid")
    except ValidationError as error:
        return _entry_with_mistakes(raw, error.errors())
    return NamespaceAssignment(**dict(fields))


def _entry_with_mistakes(raw: Mapping[str, Any], errors: list[ErrorDetails]) -> NamespaceAssignment:
    unknown = [error for error in errors if error["type"] == _UNKNOWN_KEY]
    invalid = [error for error in errors if error["type"] != _UNKNOWN_KEY]
    # A key such as `clusterRef` shows which cluster the entry was meant for.
    suspects = {key for error in errors if (key := str(error["loc"][0])) not in _KEYS_WITHOUT_CLUSTER}
    mistakes: dict[str, Any] = {
        "unknown_keys": tuple(map(_path, unknown)),
        "meant_clusters": tuple(sorted({text for key in suspects for text in _strings(raw[key])})),
    }
    if not invalid:
        return NamespaceAssignment(**dict(_fields_as_they_were_read(raw)), **mistakes)
    fields, _ = parse_valid_values(AssignmentFields, raw)
    return NamespaceAssignment(
        namespace=fields.namespace,
        target_cluster_ref=fields.target_cluster_ref,
        # If in doubt, retain, because a deleted project cannot be restored.
        retain_projects=fields.retain_projects or any(error["loc"] == ("retainProjects",) for error in invalid),
        invalid=_describe(invalid[0]),
        **mistakes,
    )


def _fields_as_they_were_read(raw: Mapping[str, Any]) -> AssignmentFields:
    """Parses an entry that has unknown keys, for the orders that it has provisioned.

    Releases up to 0.9.0 read `allowed_roles` as `allowedRoles`, and so on. Those orders may depend on such a key.
    """
    try:
        return AssignmentFields.model_validate(raw, by_name=True)
    except ValidationError:
        return AssignmentFields.model_validate(raw)


def parse_registrations(raw: Any, *, accepts_any_key: bool = False) -> ServiceRegistrations:
    """Parses `korc.serviceRegistrations`, and records its unknown keys. Only a name in the list allows a namespace."""
    if not isinstance(raw, dict):
        return ServiceRegistrations()
    listed = raw.get("allowedNamespaces")
    unknown = [] if accepts_any_key else [key[:_LONGEST_PATH] for key in raw if key != "allowedNamespaces"]
    return ServiceRegistrations(
        allowed_namespaces=tuple(name for name in listed if isinstance(name, str)) if isinstance(listed, list) else (),
        unknown_keys=tuple(unknown),
    )


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, str) and value:
        yield value[:_LONGEST_PATH]
    elif isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _strings(part)


def _path(error: ErrorDetails) -> str:
    steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in error["loc"])
    return "".join(steps).removeprefix(".")[:_LONGEST_PATH]


def _describe(error: ErrorDetails) -> str:
    return f"{_path(error)}: {error['msg']}"


def _remove(container: Any, location: tuple[int | str, ...]) -> bool:
    """Removes the value at this location, or the object that lacks it. Returns False if there is neither."""
    if not location:
        return False
    step = location[0]
    try:
        value = container[step]
    except (KeyError, IndexError, TypeError):
        return False
    if not (isinstance(value, dict | list) and _remove(value, location[1:])):
        del container[step]
    return True
