"""Compares the projects' limits in Nova, Cinder and Neutron with the quotas of their namespace assignments."""

import shlex
from collections.abc import Mapping
from typing import NamedTuple

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KORC_PROJECT
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import SERVICE_NAMES, NamespaceAssignment, QuotaValues, describe_quotas
from activities.api.planes.prefixes import is_prefix
from activities.keystone import projects
from activities.keystone.children import adoption
from worker.cli.audit.inventory import AuditFinding, ComparisonResult, Inventory, OwnedChild, Problem
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.quota_reader import QuotaReader
from worker.cli.output.names import qualified_namespace
from worker.cli.output.suggestions import cli


class ManagedProject(NamedTuple):
    """A project with the quotas that its order sets."""

    owned: OwnedChild
    entry: NamespaceAssignment
    wanted: QuotaValues


def managed_projects(plane: ControlPlane, inventory: Inventory) -> list[ManagedProject]:
    found = []
    for owned in inventory.of_plane(plane):
        child, ref = owned.child, owned.ref
        if (ref.kind, child.kind) != (KEYSTONE_PROJECT.kind, KORC_PROJECT) or not child.status.id:
            continue
        if entry := plane.assignment(ref.namespace, ref.cluster):
            existing = projects.is_import(child)
            if wanted := projects.quotas_of_project(entry, adoption.name_of(child), child.status.id, existing=existing):
                found.append(ManagedProject(owned, entry, wanted))
    return found


def audit_quotas(cloud: AdminCloud, plane: ControlPlane, managed: list[ManagedProject]) -> ComparisonResult:
    """Logs in, and reports each project whose limits differ. Raises CommandError."""
    reader = QuotaReader.log_in(cloud)
    result = ComparisonResult()
    limits: dict[str, QuotaValues] = {project.owned.child.status.id: {} for project in managed}
    for service, url in plane.spec.quota_endpoints.by_service.items():
        ids = {project.owned.child.status.id for project in managed if service in project.wanted}
        found, error = reader.read(service, url, ids)
        for id_, reported in found.items():
            limits[id_][service] = {key: quota.limit for key, quota in reported.items()}
        if error:
            result.skipped.append(f"the quotas in {SERVICE_NAMES[service]} were not audited completely: {error}")
    findings = (_compare(plane, project, limits[project.owned.child.status.id]) for project in managed)
    result.findings += filter(None, findings)
    return result


def _compare(plane: ControlPlane, project: ManagedProject, limits: QuotaValues) -> AuditFinding | None:
    actual: QuotaValues = {}
    for service, wanted in project.wanted.items():
        for key, limit in limits.get(service, {}).items():
            if wanted.get(key, limit) != limit:
                actual.setdefault(service, {})[key] = limit
    if not actual:
        return None
    declared = {service: {key: project.wanted[service][key] for key in keys} for service, keys in actual.items()}
    text = (
        f"project {adoption.name_of(project.owned.child)!r} has the quotas {describe_quotas(actual)}, but its namespace"
        f" assignment has {describe_quotas(declared)}, which a resync sends"
    )
    return project.owned.finding(Problem.CHANGED, text, _advice_to_keep(plane, project, actual), confirmable=True)


def _advice_to_keep(plane: ControlPlane, project: ManagedProject, actual: Mapping[str, Mapping[str, int]]) -> str:
    child, ref, entry = project.owned.child, project.owned.ref, project.entry
    name = adoption.name_of(child)
    listed = projects.override_name(entry, name, child.status.id, existing=projects.is_import(child))
    namesake = projects.allowed_project_named(entry.allowed_projects, name)
    if listed is None and namesake and namesake.id != child.status.id:
        return f"to keep the project's limits, rename it, because in projectQuotas {name!r} stands for {namesake.id}"
    assign = ["plane", "assign", plane.key]
    place = qualified_namespace(ref.namespace, ref.cluster)
    options = [f"--quota={service}.{key}={limit}" for service in actual for key, limit in actual[service].items()]
    commands = [[*assign, place, f"--for-project={listed or name}", *options]]
    if is_prefix(entry.namespace):
        # A prefix cannot have overrides, so the namespace first needs its own entry with the same permissions.
        exact = [*assign, f"{place}={','.join(entry.allowed_roles)}" if entry.allowed_roles else place]
        exact += ["--catalog-entries"] if entry.allow_catalog_entries else []
        exact += [f"--group={group.name}@{group.domain_name or plane.admin_domain}" for group in entry.allowed_groups]
        exact += [f"--user-domain={domain}" for domain in entry.allowed_user_domains]
        for each in entry.allowed_projects:
            options = [f"--project={each.name}", f"--project-domain={each.domain_name}", f"--project-id={each.id}"]
            commands.append([*assign, place, *options, *(["--adopt-roles"] if each.adopt_roles else [])])
        commands.insert(0, exact)
    return "to keep the project's limits, run: " + " && ".join(f"{cli()} {shlex.join(words)}" for words in commands)
