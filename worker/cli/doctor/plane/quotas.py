"""Reports quotas that cannot take effect, because their service is unknown or has no URL.

Each problem is reported once, however many entries have it.
"""

from __future__ import annotations

import shlex
from collections import defaultdict

from activities.clients.kube.cluster import Object
from worker.cli.arguments import QUOTA_SERVICES, Quota, similar_quota_service
from worker.cli.doctor.check import Check, fail, warn
from worker.cli.doctor.plane.stores import AREA
from worker.cli.output.names import join_truncated, qualified_namespace
from workflows.api.controlplane import ControlPlane
from workflows.api.plane_spec import NamespaceAssignment

_SERVICES = ", ".join(QUOTA_SERVICES)
_NEST = f"put each limit under its service ({_SERVICES}), as in quotas: {{compute: {{cores: 100}}}}"


def checks(raw: Object) -> list[Check]:
    plane = ControlPlane.model_validate(raw)
    return [*_unknown_services(plane, raw.get("spec") or {}), *_missing_urls(plane)]


def _unknown_services(plane: ControlPlane, spec: Object) -> list[Check]:
    places: dict[tuple[str, str], list[str]] = defaultdict(list)
    for written, entry in zip(spec.get("namespaceAssignments") or (), plane.spec.namespace_assignments, strict=True):
        for name, value in (written.get("quotas") or {}).items():
            if name not in QUOTA_SERVICES:
                remedy = _suggest_service(name) if isinstance(value, dict) else _NEST
                places[name, remedy].append(qualified_namespace(*entry.place))
    warnings = [
        warn(
            AREA, f"{plane.key}: the field quotas.{name} of {join_truncated(where)} is unknown, and has no effect", fix
        )
        for (name, fix), where in places.items()
    ]
    for name in spec.get("quotaEndpoints") or ():
        if name not in QUOTA_SERVICES:
            text = f"{plane.key}: the field spec.quotaEndpoints.{name} is unknown, and has no effect"
            warnings.append(warn(AREA, text, _suggest_service(name)))
    return warnings


def _suggest_service(name: str) -> str:
    similar = similar_quota_service(name)
    return f"did you mean {similar}?" if similar else f"use one of the supported services: {_SERVICES}"


def _missing_urls(plane: ControlPlane) -> list[Check]:
    # Skip duplicate entries. They have no effect, and the suggested command would copy their limit to the first one.
    entries: dict[str, NamespaceAssignment] = {}
    for entry in plane.spec.namespace_assignments:
        entries.setdefault(qualified_namespace(*entry.place), entry)

    failures = []
    for service, url in plane.spec.quota_endpoints:
        places = [place for place, entry in entries.items() if service in entry.quotas.by_service]
        if places and not url:
            text = (
                f"{plane.key}: the {service} quotas of {join_truncated(places)} cannot be set, because"
                f" spec.quotaEndpoints has no URL for {service}"
            )
            unchanged = Quota(service, *min(entries[places[0]].quotas.by_service[service].items()))
            command = shlex.join(["c5c3-orders", "plane", "assign", plane.key, places[0], "--quota", str(unchanged)])
            failures.append(fail(AREA, text, f"take the URL from the catalog: {command}"))
    return failures
