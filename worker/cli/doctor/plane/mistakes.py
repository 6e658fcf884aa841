"""Reports the unknown keys and invalid values in the parts of a ControlPlane that grant access.

The admission policy rejects new ones, so these were stored without it. Each is reported once, however many entries
have it.
"""

from __future__ import annotations

import difflib
import re
from collections import defaultdict

from worker.cli.arguments import QUOTA_SERVICES, similar_quota_service
from worker.cli.doctor.check import Check, fail
from worker.cli.doctor.plane.stores import AREA
from worker.cli.output.names import join_truncated, qualified_namespace
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import Model
from workflows.api.plane_spec import AllowedProject, AssignmentFields, ClusterRef, Group

_SIMILARITY = 0.6
"""How close two names must be, from 0 to 1. `cluster` is just close enough to `targetClusterRef`."""
_WRONG_CLUSTER = (
    " Also check whether a namespace of that name on the management cluster has orders, because correcting the entry"
    " does not revoke their access"
)
_NESTED: dict[str, type[Model]] = {
    "targetClusterRef": ClusterRef,
    "allowedGroups": Group,
    "allowedProjects": AllowedProject,
}


def checks(plane: ControlPlane) -> list[Check]:
    unknown: dict[str, list[str]] = defaultdict(list)
    invalid: dict[str, list[str]] = defaultdict(list)
    for entry in plane.spec.namespace_assignments:
        place = qualified_namespace(*entry.place)
        for path in entry.unknown_keys:
            unknown[path].append(place)
        if entry.invalid:
            invalid[entry.invalid].append(place)
    failures = [
        fail(
            AREA,
            f"{plane.key}: the entry for {join_truncated(places)} has the unknown key {path}, so it allows no"
            " new order",
            _advice(path),
        )
        for path, places in unknown.items()
    ]
    for problem, places in invalid.items():
        text = f"{plane.key}: the entry for {join_truncated(places)} is invalid ({problem}), so its orders are frozen"
        failures.append(fail(AREA, text, "correct or remove that field"))
    for key in plane.spec.korc.service_registrations.unknown_keys:
        text = f"{plane.key}: spec.korc.serviceRegistrations has the unknown key {key}, so it allows no new order"
        failures.append(fail(AREA, text, _suggest(key, ["allowedNamespaces"])))
    return failures


def suggest_service(name: str) -> str:
    """Returns the advice for a key that should name a service with quotas."""
    if similar := similar_quota_service(name):
        return f"did you mean {similar}?"
    return f"use one of the supported services: {', '.join(QUOTA_SERVICES)}"


def _advice(path: str) -> str:
    steps = re.split(r"[.\[]", path)
    field, key = steps[0], steps[-1]
    if len(steps) > 1 and field in ("quotas", "projectQuotas"):
        return f"put each limit under its service, as in {{compute: {{cores: 100}}}}; {suggest_service(key)}"
    model = _NESTED.get(field, AssignmentFields) if len(steps) > 1 else AssignmentFields
    return _suggest(key, [declared.alias or name for name, declared in model.model_fields.items()])


def _suggest(key: str, known: list[str]) -> str:
    by_spelling = {name.lower(): name for name in known}
    close = difflib.get_close_matches(key.lower().replace("_", ""), by_spelling, 1, _SIMILARITY)
    if not close:
        return f"remove it, or use one of these keys: {', '.join(known)}"
    meant = by_spelling[close[0]]
    return f"did you mean {meant}?{_WRONG_CLUSTER if meant == 'targetClusterRef' else ''}"
