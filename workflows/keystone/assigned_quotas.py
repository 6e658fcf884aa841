"""Determines the quotas that a namespace assignment gives to one project.

A tenant chooses its projects' names, so a name alone must not select another project's entry in `projectQuotas`. A name
that is in `allowedProjects` therefore stands only for that ID, and a prefix, which many namespaces share, has no such
entries.
"""

from __future__ import annotations

from collections.abc import Iterable

from workflows.api.plane_spec import AllowedProject, NamespaceAssignment, QuotaValues
from workflows.api.prefixes import is_prefix
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.payloads import StepInput


def requested_quotas(inputs: StepInput) -> QuotaValues:
    """Returns the quotas for the project that the order reports.

    This only decides whether `set_quotas` runs. That step reads the project's name and ID from the child.
    """
    entry = inputs.plane.assignment(inputs.ref.namespace, inputs.ref.cluster) if inputs.plane else None
    if entry is None:
        return {}
    spec = inputs.order.spec
    name = spec.get("projectName") or inputs.ref.name
    project_id = inputs.order.status.get("projectID") or ""
    return quotas_of_project(entry, name, project_id, existing=bool(spec.get("existing")))


def quotas_of_project(entry: NamespaceAssignment, name: str, project_id: str, *, existing: bool) -> QuotaValues:
    """Returns the entry's quotas with the project's overrides. An existing project must be in `projectQuotas`."""
    override = override_name(entry, name, project_id, existing=existing)
    if override is None:
        return {} if existing else entry.quotas.by_service
    overrides = entry.project_quotas[override].by_service
    merged = {service: limits | overrides.get(service, {}) for service, limits in entry.quotas}
    return {service: limits for service, limits in merged.items() if limits}


def override_name(entry: NamespaceAssignment, name: str, project_id: str, *, existing: bool) -> str | None:
    """Returns the key of `projectQuotas` that applies to this project, if any."""
    if is_prefix(entry.namespace):
        return None
    by_name = []
    for listed in sorted(entry.project_quotas):
        allowed = allowed_project_named(entry.allowed_projects, listed)
        if allowed is None and not existing and _collation_key(listed) == _collation_key(name):
            by_name.append(listed)
        if allowed is not None and project_id and allowed.id == project_id:
            return listed
    return by_name[0] if by_name else None


def allowed_project_named(allowed_projects: Iterable[AllowedProject], name: str) -> AllowedProject | None:
    """Returns the project for which a name in `projectQuotas` stands: the first with that name, in any domain."""
    for project in allowed_projects:
        if keystone_name_key(project.name) == keystone_name_key(name):
            return project
    return None


def _collation_key(name: str) -> list[str]:
    """Unlike `keystone_name_key`, it keeps combining marks, because Keystone compares names character by character."""
    return [keystone_name_key(character) or character for character in name.rstrip(" ")]
