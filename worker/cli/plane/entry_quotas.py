"""Edits `quotas` and `projectQuotas` of one namespace assignment, and finds out what an edit changes for its projects.

A `project` argument is a name in `projectQuotas`. An empty one stands for the entry's own `quotas`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from shlex import quote
from typing import Any, NamedTuple

from activities.api.children.naming import keystone_name_key
from activities.api.planes.plane_spec import AllowedProject, NamespaceAssignment, Quotas, QuotaValues, parse_entry
from activities.keystone.projects import allowed_project_named, quotas_of_project
from worker.cli.arguments import QUOTA_SERVICES, Assignment, Quota
from worker.cli.cluster import quota_keys
from worker.cli.output.errors import CommandError
from worker.cli.output.names import qualified_namespace
from worker.cli.plane.quotas import MOST_KEYS, advice_to_omit_limit

Entry = dict[str, Any]


class Difference(NamedTuple):
    """A limit that an edit changes. A value is None while the operator does not manage the limit."""

    name: str
    old: int | None
    new: int | None

    def __str__(self) -> str:
        return f"{self.name} to {self.new}" if self.old is None else f"{self.name} from {self.old} to {self.new}"


def label(quota_name: str, project: str) -> str:
    return f"{quota_name} for project {project!r}" if project else quota_name


def describe(entry: Entry) -> list[str]:
    """Returns a phrase for the entry's own quotas, and one for each project's."""
    phrases = []
    for project in ("", *sorted(entry.get("projectQuotas") or ())):
        if limits := _quotas(entry, project):
            phrases.append(label(f"the quotas {', '.join(map(str, limits))}", project))
        elif project:
            phrases.append(label("the namespace's quotas", project))
    return phrases


def listed_name(entry: Entry, project: str) -> str:
    """Returns the project's name as `projectQuotas` spells it, or an empty string if it is not listed."""
    names = entry.get("projectQuotas") or {}
    if project in names:
        return project
    return next((name for name in sorted(names) if keystone_name_key(name) == keystone_name_key(project)), "")


def add(entry: Entry, assignment: Assignment) -> None:
    """Adds or changes the assignment's quotas. Raises CommandError for a misspelled key, or if there are too many."""
    for project in [listed_name(entry, name) or name for name in assignment.for_projects] or [""]:
        maps = dict(_maps(entry, project))
        for quota in assignment.quotas:
            limits = maps.get(quota.service) or {}
            # Accept a value that is stored already, because the command for a missing URL repeats one.
            if quota_keys.belongs_to_octavia(quota.service, quota.key) and limits.get(quota.key) != quota.limit:
                raise CommandError(
                    f"nothing was changed, because {quota.name} is a quota of Octavia, which is not supported. Use"
                    " `openstack loadbalancer quota set`",
                    2,
                )
            meant = quota_keys.correction(quota.service, quota.key)
            if meant and limits.get(quota.key) != quota.limit:
                raise CommandError(
                    f"nothing was changed, because {quota.name} looks misspelled. Did you mean {meant}? If your cloud"
                    " has that key, add it to the ControlPlane with kubectl edit",
                    2,
                )
            maps[quota.service] = {**limits, quota.key: quota.limit}
            if len(maps[quota.service]) > MOST_KEYS:
                subject = qualified_namespace(assignment.namespace, assignment.cluster)
                raise CommandError(
                    f"nothing was changed, because {subject} would have more than {MOST_KEYS} {quota.service} quotas"
                )
        if project or assignment.quotas:
            _store(entry, project, maps)


def remove(entry: Entry, assignment: Assignment) -> None:
    """Removes the assignment's quotas, or else the whole entries of its projects. Empty maps are removed too."""
    for project in _listed_projects(entry, assignment):
        if project and not assignment.quotas:
            _store(entry, project, None)
        for quota in assignment.quotas:
            if key := _stored_key(entry, project, quota):
                maps = dict(_maps(entry, project))
                limits = {other: limit for other, limit in maps.pop(quota.service).items() if other != key}
                if limits:
                    maps[quota.service] = limits
                # An empty map still gives an existing project the entry's quotas.
                _store(entry, project, maps if maps or _is_allowed(entry, project) else None)


def presence(entry: Entry, assignment: Assignment) -> Iterator[tuple[str, bool]]:
    """Yields a phrase for each thing that `remove` would look for, and whether the entry has it."""
    for project in assignment.for_projects or [""]:
        listed = listed_name(entry, project) if project else ""
        if project and not assignment.quotas:
            yield label("quota", project), bool(listed)
        for quota in assignment.quotas:
            is_present = bool(listed or not project) and bool(_stored_key(entry, listed, quota))
            yield label(f"quota {quota.name}", project), is_present


def follow_projects(before: Entry, entry: Entry, assignment: Assignment, admin_domain: str) -> None:
    """Keeps each item of `projectQuotas` with its project, after an edit of `allowedProjects`.

    The item is renamed or removed with the project, or a new project could take it by its name. Raises CommandError if
    it would pass to another project.
    """
    previous, current = _allowed_projects(before), _allowed_projects(entry)
    confirmed = {keystone_name_key(name) for name in assignment.for_projects}
    for name, maps in (before.get("projectQuotas") or {}).items():
        owner = allowed_project_named(previous, name)
        if owner is None:
            # A project in the admin domain is the one that an order has created under this name.
            taker = allowed_project_named(current, name)
            if taker and taker.domain_name != admin_domain and keystone_name_key(name) not in confirmed:
                raise CommandError(
                    f"nothing was changed, because the {taker} would take the quotas for {name!r} from any project that"
                    f" the namespace has created under that name. To confirm this, add --for-project {quote(name)}"
                )
            continue
        kept = next((project for project in current if project.id == owner.id), None)
        if kept and kept.name == owner.name and allowed_project_named(current, name) == kept:
            continue
        _store(entry, name, None)
        if kept is None:
            continue
        if listed_name(entry, kept.name) or allowed_project_named(current, kept.name) != kept:
            raise CommandError(
                f"nothing was changed, because the quotas for {name!r} cannot move to {kept.name!r}, which stands for"
                " other quotas or another project. First remove one of them with `plane unassign --for-project`"
            )
        _store(entry, kept.name, maps)


def differences(
    before: Entry, after: Entry, admin_domain: str, classes: Mapping[str, Quotas] | None = None
) -> list[Difference]:
    """Returns the limits that an edit changes or removes: the entry's own, and any others of single projects."""
    old, new = parse_entry(before, classes), parse_entry(after, classes)
    shared = _compare(old.shared_quotas.by_service, new.shared_quotas.by_service)
    found = [difference for difference in shared if difference.old is not None]
    for name, project_id in _projects_of((old, new), admin_domain):
        old_limits = quotas_of_project(old, name, project_id, existing=bool(project_id))
        new_limits = quotas_of_project(new, name, project_id, existing=bool(project_id))
        own = [difference for difference in _compare(old_limits, new_limits) if difference not in shared]
        found += [difference._replace(name=label(difference.name, name)) for difference in own]
    return found


def _projects_of(entries: Sequence[NamespaceAssignment], admin_domain: str) -> list[tuple[str, str]]:
    """Returns the name and ID of each project that the entries name. A project that an order creates has no ID here."""
    allowed = [project for entry in entries for project in entry.allowed_projects]
    taken = {keystone_name_key(project.name) for project in allowed if project.domain_name == admin_domain}
    created = {keystone_name_key(name): name for entry in entries for name in entry.project_quotas}
    names = {project.id: project.name for project in allowed}
    return [
        *((name, project_id) for project_id, name in names.items()),
        *((name, "") for key, name in created.items() if key not in taken),
    ]


def _compare(old: QuotaValues, new: QuotaValues) -> list[Difference]:
    before, after = ({quota.name: quota.limit for quota in _flatten(values)} for values in (old, new))
    changed = [name for name in before | after if before.get(name) != after.get(name)]
    return [Difference(name, before.get(name), after.get(name)) for name in changed]


def _listed_projects(entry: Entry, assignment: Assignment) -> Iterable[str]:
    if not assignment.for_projects:
        return [""]
    return filter(None, (listed_name(entry, name) for name in assignment.for_projects))


def _stored_key(entry: Entry, project: str, quota: Quota) -> str:
    """Returns the key under which the quota is stored, or an empty string."""
    limits = _maps(entry, project).get(quota.service) or {}
    for key in (quota.key, quota_keys.with_correct_case(quota.service, quota.key)):
        if key in limits:
            return key
    # Only the entry shows whether `=10` in `volume.gigabytes_ssd=10` is a limit or a part of the volume type.
    if (without_limit := quota.key.rpartition("=")[0]) in limits:
        advice = advice_to_omit_limit(f"{quota.service}.{without_limit}")
        raise CommandError(f"nothing was changed, because {advice}", 2)
    return ""


def _is_allowed(entry: Entry, name: str) -> bool:
    return bool(name) and allowed_project_named(_allowed_projects(entry), name) is not None


def _allowed_projects(entry: Entry) -> list[AllowedProject]:
    return [AllowedProject.model_validate(fields) for fields in entry.get("allowedProjects") or ()]


def _quotas(entry: Entry, project: str) -> list[Quota]:
    return _flatten(_maps(entry, project))


def _flatten(maps: Entry) -> list[Quota]:
    """Returns the quotas in these maps, without those of a misspelled service."""
    return [Quota(service, *item) for service in QUOTA_SERVICES for item in sorted((maps.get(service) or {}).items())]


def _maps(entry: Entry, project: str) -> Entry:
    return ((entry.get("projectQuotas") or {}).get(project) if project else entry.get("quotas")) or {}


def _store(entry: Entry, project: str, maps: Entry | None) -> None:
    """Replaces the maps, or removes them. Nested dicts are copied, because the entry before the edit shares them."""
    field, value = "quotas", maps
    if project:
        others = {name: each for name, each in (entry.get("projectQuotas") or {}).items() if name != project}
        field, value = "projectQuotas", others if maps is None else {**others, project: maps}
    if value:
        entry[field] = value
    else:
        entry.pop(field, None)
