"""Checks the spec of each ControlPlane for mistakes."""

import difflib
import re
import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from shlex import quote
from typing import NamedTuple

from pydantic import BaseModel

from activities.api.children.naming import order_from_labels
from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KEYSTONE_SERVICE, KORC_PROJECT
from activities.api.kubernetes.meta import Model
from activities.api.planes.controlplane import (
    REFERENCE_FINALIZER,
    ControlPlane,
    parse_plane,
    parse_plane_without_entries,
)
from activities.api.planes.plane_spec import (
    AllowedProject,
    AssignmentFields,
    ClusterRef,
    Group,
    NamespaceAssignment,
    QuotaEndpoints,
    ServiceRegistrations,
)
from activities.api.planes.prefixes import is_prefix
from activities.api.steps.decision import parse_child
from activities.api.text.times import rfc3339
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from activities.keystone import projects
from activities.keystone.projects import quotas_of_project
from worker.cli.arguments import QUOTA_SERVICES, similar_quota_service
from worker.cli.cluster import assignments, quota_keys
from worker.cli.cluster.reads import CreatedProject, list_created_projects, unused_overrides
from worker.cli.doctor.check import Check, fail, warn
from worker.cli.doctor.stores import AREA
from worker.cli.keystone.privileged_roles import is_privileged
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli, with_cluster_options

# -- allowed roles -----------------------------------------------------------------------------------------------------
# Warns about privileged roles in `allowedRoles`. `plane assign` rejects them, but the API server accepts them.


def check_allowed_roles(plane: ControlPlane) -> list[Check]:
    warnings = []
    for entry in plane.spec.namespace_assignments:
        roles = [role for role in entry.allowed_roles if is_privileged(role)]
        if not roles:
            continue
        place = qualified_namespace(*entry.place)
        where = f"any namespace that matches {place}" if is_prefix(entry.namespace) else f"namespace {place}"
        text = (
            f"{plane.key}: allowedRoles includes {' and '.join(map(repr, roles))}, so anyone who can create orders in"
            f" {where} can get permissions in the whole cloud"
        )
        removal = quote(f"{place}={','.join(roles)}")
        remedy = (
            "unless this is intended, delete the KeystoneRoleAssignments that grant such a role, and remove it from the"
            f" ControlPlane's manifest or run: {cli()} plane unassign {plane.key} {removal}"
        )
        warnings.append(warn(AREA, text, remedy))
    return warnings


# -- mistakes ----------------------------------------------------------------------------------------------------------
# Reports the unknown keys and invalid values in the parts of a ControlPlane that grant access.
#
# The admission policy rejects new ones, so these were stored without it. Each is reported once, however many entries
# have it.

_KEY_SIMILARITY = 0.6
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


def check_mistakes(plane: ControlPlane) -> list[Check]:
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
    close = difflib.get_close_matches(key.lower().replace("_", ""), by_spelling, 1, _KEY_SIMILARITY)
    if not close:
        return f"remove it, or use one of these keys: {', '.join(known)}"
    meant = by_spelling[close[0]]
    return f"did you mean {meant}?{_WRONG_CLUSTER if meant == 'targetClusterRef' else ''}"


# -- spelling ----------------------------------------------------------------------------------------------------------
# Finds misspelt fields in a ControlPlane.
#
# Its CRD keeps unknown fields, because CobaltCore's planes have many more. So the API server accepts a misspelt field,
# which then has no effect. A field counts as misspelt if its name is close to that of a known field which is not set.
# `mistakes` reports every unknown key in the lists of namespaces.

_SIMILARITY = 0.75
"""How close two names must be, from 0 to 1. `passwordSecret` and `caBundleRef` pass, and unrelated fields do not."""


def check_spelling(raw: Object) -> list[Check]:
    """Warns about each misspelt field of a plane. CobaltCore validates its own planes."""
    plane = parse_plane_without_entries(raw)
    if REFERENCE_FINALIZER in plane.metadata.finalizers:
        return []
    return [
        warn(AREA, f"{plane.key}: the field {path} is unknown, and has no effect", f"did you mean {meant}?")
        for path, meant in dict(_misspelled_fields(raw["spec"], plane.spec, "spec")).items()
    ]


def _misspelled_fields(raw_value: object, parsed: object, path: str) -> Iterator[tuple[str, str]]:
    """Yields the path of each misspelt field in `raw_value`, and the name that was probably meant.

    parsed  the model that `raw_value` was parsed into, which knows the valid names
    """
    if not isinstance(raw_value, dict) or not isinstance(parsed, BaseModel):
        return
    if isinstance(parsed, QuotaEndpoints | ServiceRegistrations):
        # Other checks report every unknown key of these, and not only a similar one.
        return
    attributes = {field.alias or name: name for name, field in type(parsed).model_fields.items()}
    unset = [name for name in attributes if name not in raw_value]
    for name, value in raw_value.items():
        if name in attributes:
            yield from _misspelled_fields(value, getattr(parsed, attributes[name]), f"{path}.{name}")
        elif close := difflib.get_close_matches(name, unset, 1, _SIMILARITY):
            yield f"{path}.{name}", close[0]


# -- quotas ------------------------------------------------------------------------------------------------------------
# Reports quotas that cannot take effect: a misspelled key, a bad URL, or a wrong project.
#
# Each problem is reported once, however many entries have it.


class _Project(NamedTuple):
    """A project for which an entry may have quotas."""

    plane: ControlPlane
    entry: NamespaceAssignment
    name: str
    id: str
    existing: bool


def check_quotas(raw: Object) -> list[Check]:
    plane = parse_plane(raw)
    return [
        *_misspelled_limits(plane),
        *_missing_classes(plane),
        *_unknown_endpoints(plane, raw.get("spec") or {}),
        *_missing_urls(plane),
        *_suspicious_urls(plane),
    ]


def _misspelled_limits(plane: ControlPlane) -> list[Check]:
    places: dict[tuple[str, str], list[str]] = defaultdict(list)
    for entry in plane.spec.namespace_assignments:
        fields = {f"projectQuotas.{name}": quotas for name, quotas in entry.project_quotas.items()}
        if entry.class_quotas:
            fields[f"spec.quotaClasses.{entry.quota_class}"] = entry.class_quotas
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


def _missing_classes(plane: ControlPlane) -> list[Check]:
    places: dict[str, list[str]] = defaultdict(list)
    for entry in _effective_entries(plane):
        if entry.lacks_class:
            places[entry.quota_class].append(qualified_namespace(*entry.place))
    return [
        fail(
            AREA,
            f"{plane.key}: the quotas of {join_truncated(where)} are not set, because there is no valid class {name!r}",
            "add that class to spec.quotaClasses, or correct quotaClass in these entries",
        )
        for name, where in places.items()
    ]


def check_end_dates(plane: ControlPlane) -> list[Check]:
    """Warns about the end dates that are near, and about those that a pause keeps from taking effect."""
    now = datetime.now(UTC)
    places: dict[datetime, list[str]] = defaultdict(list)
    for entry in _effective_entries(plane):
        if entry.expires_at and (entry.expires_soon(now) or (plane.paused and entry.has_expired(now))):
            places[entry.expires_at].append(qualified_namespace(*entry.place))
    delay = ", once the ControlPlane is no longer paused" if plane.paused else ""
    return [
        warn(
            AREA,
            f"{plane.key}: the access of {join_truncated(where)} ends at {rfc3339(date)}{delay}",
            f"to extend it, run `{cli()} plane assign {plane.key} {shlex.quote(where[0])} --expires DATE`",
        )
        for date, where in sorted(places.items())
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
            command = with_cluster_options(projects.command_to_add_quota_url(plane, entries[0], service))
            failures.append(fail(AREA, text, f"take the URL from the catalog: {command}"))
    return failures


def _suspicious_urls(plane: ControlPlane) -> list[Check]:
    mistakes = assignments.mistakes(plane, QUOTA_SERVICES)
    return [warn(AREA, f"{plane.key}: {text}", remedy) for text, remedy in mistakes]


async def check_usage_urls(clusters: Clusters, plane: ControlPlane) -> list[Check]:
    """Warns if the plane's orders have created projects, which would be deleted even while they are in use."""
    if plane.spec.quota_endpoints.by_service:
        return []
    listed = await clusters.management.list(KORC_PROJECT, plane.namespace)
    children = (parse_child(KORC_PROJECT, raw) for raw in listed["items"])
    kinds = (KEYSTONE_PROJECT.kind, KEYSTONE_SERVICE.kind)
    ordered = (child for child in children if any(order_from_labels(kind, child.metadata.labels) for kind in kinds))
    if all(map(projects.is_import, ordered)):
        return []
    text = (
        f"{plane.key}: deleting an order deletes its project even if that has servers, volumes or networks, because"
        " spec.quotaEndpoints has no URL at which to check"
    )
    # The CRD rejects the placeholder, so the command sends no token anywhere if it is pasted unchanged.
    command = assignments.patch_command(plane, dict.fromkeys(QUOTA_SERVICES, "URL"))
    remedy = (
        "replace each URL with the address of Nova (with /v2.1), Cinder (with /v3) and Neutron, which receive the"
        f" admin's token. Leave out a service that your cloud lacks: {command}"
    )
    return [warn(AREA, text, remedy)]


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
