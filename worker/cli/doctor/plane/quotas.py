"""Reports quotas that cannot take effect: a misspelled key, a bad URL, or a wrong project.

Each problem is reported once, however many entries have it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from activities.clients.kube.cluster import Cluster, Object
from worker.cli.arguments import QUOTA_SERVICES
from worker.cli.cluster import quota_keys, quota_urls
from worker.cli.cluster.created_projects import CreatedProject, list_created_projects, unused_overrides
from worker.cli.doctor.check import Check, fail, warn
from worker.cli.doctor.plane.mistakes import suggest_service
from worker.cli.doctor.plane.stores import AREA
from worker.cli.output.names import join_truncated, qualified_namespace
from workflows.api.controlplane import ControlPlane, parse_plane
from workflows.api.plane_spec import NamespaceAssignment
from workflows.keystone import projects
from workflows.keystone.assigned_quotas import quotas_of_project


class _Project(NamedTuple):
    """A project for which an entry may have quotas."""

    plane: ControlPlane
    entry: NamespaceAssignment
    name: str
    id: str
    existing: bool


def checks(raw: Object) -> list[Check]:
    plane = parse_plane(raw)
    return [
        *_misspelled_limits(plane),
        *_unknown_endpoints(plane, raw.get("spec") or {}),
        *_missing_urls(plane),
        *_suspicious_urls(plane),
    ]


def _misspelled_limits(plane: ControlPlane) -> list[Check]:
    places: dict[tuple[str, str], list[str]] = defaultdict(list)
    for entry in plane.spec.namespace_assignments:
        fields = {f"projectQuotas.{name}": quotas for name, quotas in entry.project_quotas.items()}
        for field, quotas in {"quotas": entry.quotas, **fields}.items():
            for service, limits in quotas.by_service.items():
                for key in limits:
                    if meant := quota_keys.correction(service, key):
                        places[f"{field}.{service}.{key}", meant].append(qualified_namespace(*entry.place))
    effect = "looks misspelled, which would keep its projects from becoming Ready"
    return [
        warn(AREA, f"{plane.key}: the field {path} of {join_truncated(where)} {effect}", f"did you mean {meant}?")
        for (path, meant), where in places.items()
    ]


def _unknown_endpoints(plane: ControlPlane, spec: Object) -> list[Check]:
    return [
        warn(
            AREA,
            f"{plane.key}: the field spec.quotaEndpoints.{name} is unknown, and has no effect",
            suggest_service(name),
        )
        for name in spec.get("quotaEndpoints") or ()
        if name not in QUOTA_SERVICES
    ]


def _effective_entries(plane: ControlPlane) -> list[NamespaceAssignment]:
    """Returns the entries without duplicates, which have no effect."""
    entries: dict[tuple[str, str], NamespaceAssignment] = {}
    for entry in plane.spec.namespace_assignments:
        entries.setdefault(entry.place, entry)
    return list(entries.values())


def _missing_urls(plane: ControlPlane) -> list[Check]:
    failures = []
    effective = _effective_entries(plane)
    for service, url in plane.spec.quota_endpoints:
        entries = [entry for entry in effective if service in entry.quota_services]
        if entries and not url:
            places = join_truncated([qualified_namespace(*entry.place) for entry in entries])
            text = (
                f"{plane.key}: the {service} quotas of {places} cannot be set, because spec.quotaEndpoints has no URL"
                f" for {service}"
            )
            command = projects.command_to_add_quota_url(plane, entries[0], service)
            failures.append(fail(AREA, text, f"take the URL from the catalog: {command}"))
    return failures


def _suspicious_urls(plane: ControlPlane) -> list[Check]:
    mistakes = quota_urls.mistakes(plane, QUOTA_SERVICES)
    return [warn(AREA, f"{plane.key}: {text}", remedy) for text, remedy in mistakes]


async def project_checks(management: Cluster, planes: Sequence[ControlPlane]) -> list[Check]:
    """Compares `projectQuotas` with the projects that exist."""
    if not any(entry.project_quotas for plane in planes for entry in plane.spec.namespace_assignments):
        return []
    created = [(plane, await list_created_projects(management, plane)) for plane in planes]
    return [*(check for plane, found in created for check in _unused(plane, found)), *_contradictions(created)]


def _unused(plane: ControlPlane, created: Sequence[CreatedProject]) -> list[Check]:
    by_place = defaultdict(list)
    for project in created:
        by_place[project.entry.place].append(project)
    unused = [
        f"{name!r} of {qualified_namespace(*entry.place)}"
        for entry in _effective_entries(plane)
        for name in unused_overrides(entry, by_place[entry.place])
    ]
    if not unused:
        return []
    text = f"{plane.key}: these names in projectQuotas apply to no project yet: {join_truncated(unused)}"
    return [warn(AREA, text, "list each project once, by its name in Keystone, unless it is still to be ordered")]


def _contradictions(created: Sequence[tuple[ControlPlane, Sequence[CreatedProject]]]) -> list[Check]:
    """Warns about each project to which two entries give different values for the same key."""
    sharing = [
        _Project(plane, entry, allowed.name, allowed.id, existing=True)
        for plane, _ in created
        for entry in _effective_entries(plane)
        for allowed in entry.allowed_projects
        if entry.project_quotas
    ]
    owning = [
        _Project(plane, project.entry, project.name, project.child.status.id, existing=False)
        for plane, of_plane in created
        for project in of_plane
    ]
    by_id: dict[str, list[_Project]] = defaultdict(list)
    for project in (*owning, *sharing):
        by_id[project.id].append(project)

    warnings = []
    for project_id, name in {project.id: project.name for project in sharing}.items():
        if differing := _differing_quotas(by_id[project_id]):
            text = (
                f"the project {name!r} ({project_id}) gets different quotas from several namespace assignments, and the"
                f" value that was sent last applies: {'; '.join(differing)}"
            )
            warnings.append(warn(AREA, text, "use the same values, or list the project in only one assignment"))
    return warnings


def _differing_quotas(uses: Sequence[_Project]) -> list[str]:
    """Describes each quota of a region for which the entries that use one project have different limits."""
    sources: dict[tuple[str, str], dict[int, str]] = defaultdict(dict)
    for plane, entry, name, project_id, existing in uses:
        source = f"{qualified_namespace(*entry.place)} of {plane.key}"
        for service, limits in quotas_of_project(entry, name, project_id, existing=existing).items():
            for key, limit in limits.items():
                sources[plane.region, f"{service}.{key}"].setdefault(limit, source)
    return [
        f"{quota} is " + " and ".join(f"{limit} in {source}" for limit, source in by_limit.items())
        for (_, quota), by_limit in sources.items()
        if len(by_limit) > 1
    ]
