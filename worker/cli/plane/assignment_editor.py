"""Edits a plane's lists of namespaces and its quota URLs. Entries stay plain dicts, so that unknown fields survive."""

import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from difflib import get_close_matches
from enum import Enum
from typing import Any

from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.meta import Model
from activities.api.orders.conditions import replacement_patch
from activities.api.planes.controlplane import DEFAULT_DOMAIN
from activities.api.planes.plane_spec import parse_quota_classes
from activities.api.planes.prefixes import matching_entry_names
from worker.cli.arguments import Assignment, GroupName, ProjectName, Quota
from worker.cli.output.errors import CommandError
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli
from worker.cli.plane import entry_quotas

Entry = dict[str, Any]

_INHERITED = ("quotas", "quotaClass", "projectTags", "expiresAt", "retainProjects")
"""The fields that a new entry copies from the prefix that it overrides, because they limit or protect its projects."""


class EditEffect(Enum):
    """What an edit has done."""

    NONE = "none"
    ASSIGNED = "assigned"
    CHANGED = "changed"
    UNASSIGNED = "unassigned"
    SERVICES_ALLOWED = "servicesAllowed"
    SERVICES_WITHDRAWN = "servicesWithdrawn"


class Change(Model):
    """The result for one namespace. `cluster` is empty for the management cluster, and `message` is for people.

    removed_projects  the ids of the existing projects that it may no longer use
    removed_quotas    the quotas that no longer apply, each as SERVICE.KEY or as SERVICE.KEY for project 'NAME'
    changed_quotas    the quotas that have another limit now, each with that limit
    ends_retention    its projects were retained by `retainProjects`, and are no longer
    """

    namespace: str
    cluster: str = ""
    effect: EditEffect
    removed_roles: tuple[str, ...] = ()
    removed_groups: tuple[str, ...] = ()
    removed_user_domains: tuple[str, ...] = ()
    removed_projects: tuple[str, ...] = ()
    removed_quotas: tuple[str, ...] = ()
    changed_quotas: tuple[str, ...] = ()
    ends_retention: bool = False
    message: str


@dataclass
class AssignmentEditor:
    """The namespaces that a plane lets order, as they are being edited.

    entries    its `namespaceAssignments`
    services   its `allowedNamespaces` for KeystoneServices
    domain     its domain, which is also that of a group or project without one
    namespace  its own namespace
    endpoints  its `quotaEndpoints`
    classes    its `quotaClasses`
    changes    what each edit has done so far
    """

    entries: list[Entry]
    services: list[str]
    domain: str = DEFAULT_DOMAIN
    namespace: str = field(default="", compare=False)
    endpoints: dict[str, Any] = field(default_factory=dict)
    classes: dict[str, Any] = field(default_factory=dict)
    changes: list[Change] = field(default_factory=list, compare=False)

    @classmethod
    def from_plane(cls, plane: dict[str, Any]) -> AssignmentEditor:
        spec = plane.get("spec") or {}
        registrations = (spec.get("korc") or {}).get("serviceRegistrations") or {}
        entries = deepcopy(spec.get("namespaceAssignments") or [])
        admin = (spec.get("korc") or {}).get("adminCredential") or {}
        services = list(registrations.get("allowedNamespaces") or [])
        namespace = plane.get("metadata", {}).get("namespace", "")
        endpoints = dict(spec.get("quotaEndpoints") or {})
        classes = deepcopy(spec.get("quotaClasses") or {})
        return cls(entries, services, admin.get("domainName") or DEFAULT_DOMAIN, namespace, endpoints, classes)

    @property
    def assignments(self) -> list[Assignment]:
        return [Assignment(entry["namespace"], _cluster(entry), tuple(_roles(entry))) for entry in self.entries]

    @property
    def end_dates(self) -> dict[tuple[str, str], str]:
        """The `expiresAt` of each entry, by its namespace and cluster."""
        return {(entry["namespace"], _cluster(entry)): entry.get("expiresAt", "") for entry in reversed(self.entries)}

    def has_entry(self, assignment: Assignment) -> bool:
        return self._first_matching_entry(assignment) is not None

    def uses(self, field_name: str) -> bool:
        """True if an entry has a value in this field."""
        return any(entry.get(field_name) for entry in self.entries)

    def allowed_to_use(self, project_id: str) -> list[str]:
        """Returns the namespaces that may use the existing project, each as NAMESPACE[@CLUSTER]."""
        entries = [entry for entry in self.entries if project_id in (project.id for project in _projects(entry))]
        return [_qualified_namespace(entry) for entry in entries]

    def patch_from(self, before: AssignmentEditor) -> dict[str, Any]:
        """Returns the `spec` of a merge patch, with only the fields that differ from `before`."""
        spec: dict[str, Any] = {}
        if self.entries != before.entries:
            spec["namespaceAssignments"] = self.entries
        if self.services != before.services:
            spec["korc"] = {"serviceRegistrations": {"allowedNamespaces": self.services}}
        if added := {service: url for service, url in self.endpoints.items() if service not in before.endpoints}:
            spec["quotaEndpoints"] = added
        if self.classes != before.classes:
            spec["quotaClasses"] = replacement_patch(before.classes, self.classes)
        return spec

    def add_endpoints(self, urls: Mapping[str, str]) -> None:
        """Adds the URLs of the services that have none yet."""
        self.endpoints = {**urls, **self.endpoints}

    def edit_class(self, name: str, limits: Sequence[Quota], removed: Sequence[Quota]) -> None:
        """Creates or changes a quota class. Without any quota to set or remove, it removes the class."""
        users = [_qualified_namespace(entry) for entry in self.entries if entry.get("quotaClass") == name]
        if not limits and name not in self.classes:
            raise self._unknown_class(name)
        if not (limits or removed) and users:
            raise CommandError(f"nothing was changed, because the class {name!r} is in use by {join_truncated(users)}")
        subject = Assignment(f"quota class {name}", "", ())
        before = {"quotas": self.classes.get(name) or {}}
        after = deepcopy(before)
        entry_quotas.add(after, subject._replace(quotas=tuple(limits)))
        entry_quotas.remove(after, subject._replace(quotas=tuple(removed)))
        if not (limits or removed):
            del self.classes[name]
            self._record_change(subject, EditEffect.CHANGED, "removed")
            return
        self.classes[name] = after.get("quotas", {})
        quotas = " and ".join(entry_quotas.describe(after)) or "no quotas"
        text = f"{quotas}, for {join_truncated(users) or 'no assignment yet'}"
        if after == before:
            self._record_change(subject, EditEffect.NONE, f"unchanged, with {text}")
        else:
            differences = entry_quotas.differences({"namespace": "", **before}, {"namespace": "", **after}, self.domain)
            effects = _quota_effects(differences) if users else {}
            self._record_change(subject, EditEffect.CHANGED, f"now has {text}", **effects)

    def _nothing_to_expire(self, assignment: Assignment) -> CommandError:
        """A misspelled namespace must not look as if its end date were set."""
        subject = qualified_namespace(assignment.namespace, assignment.cluster)
        similar = get_close_matches(subject, [_qualified_namespace(entry) for entry in self.entries], 1)
        hint = f"Did you mean {similar[0]}?" if similar else "Name its roles, or assign it first."
        return CommandError(f"nothing was changed, because {subject} is not assigned, so nothing can expire. {hint}")

    def _unknown_class(self, name: str) -> CommandError:
        known = ", ".join(sorted(self.classes)) or "none"
        return CommandError(
            f"nothing was changed, because the ControlPlane has no quota class {name!r}. Its classes: {known}. To"
            f" create one, use `{cli()} plane update` with --quota-class and --quota"
        )

    def assign(
        self,
        assignments: Iterable[Assignment],
        catalog_entries: bool | None = None,
        *,
        retain_projects: bool | None = None,
        ids_given: bool = False,
    ) -> None:
        """Adds an entry for each assignment, or changes the existing entry.

        Roles, groups, user domains and single values that are given replace those of the entry. Those that are not
        given stay. Tags and projects are added, and the projects need their domains and ids. Quotas are added or
        changed.

        ids_given  the user has named the projects' ids, so a project may replace another of the same name
        """
        for assignment in _merge_assignments(assignments):
            before = self._first_matching_entry(assignment)
            prefix = None if before else self._applying_to(assignment)
            if assignment.expires and not (before or prefix or assignment.roles):
                raise self._nothing_to_expire(assignment)
            entry = dict(before or _new_entry(assignment, prefix or {}))
            if assignment.roles and set(assignment.roles) != set(_roles(entry)):
                entry["allowedRoles"] = list(assignment.roles)
            if assignment.groups and self._with_domain(assignment.groups) != self._with_domain(_allowed_groups(entry)):
                entry["allowedGroups"] = [_group_fields(group) for group in assignment.groups]
            for project in assignment.projects:
                if not ids_given:
                    _reject_same_name_project(assignment, _projects(entry), project)
                _add_project(entry, project, adopt_roles=assignment.adopt_roles)
            if assignment.quota_class and assignment.quota_class not in self.classes:
                raise self._unknown_class(assignment.quota_class)
            further = {
                "allowedUserDomains": list(assignment.user_domains),
                "projectTags": list(dict.fromkeys([*entry.get("projectTags", ()), *assignment.project_tags])),
                "quotaClass": assignment.quota_class,
                "expiresAt": assignment.expires,
            }
            entry |= {name: value for name, value in further.items() if value}
            entry_quotas.follow_projects(before or {}, entry, assignment, self.domain)
            entry_quotas.add(entry, assignment)
            for name, value in (("allowCatalogEntries", catalog_entries), ("retainProjects", retain_projects)):
                if value is not None and value != entry.get(name, False):
                    entry[name] = value
            if prefix and (assignment.has_parts or catalog_entries or retain_projects is not None):
                _reject_addition_to_prefix(entry, prefix)
            if before is None:
                self._add(assignment, entry, prefix)
            else:
                self._replace(assignment, before, entry)

    def unassign(self, assignments: Sequence[Assignment]) -> None:
        """Removes every entry of each namespace, or only the parts that are named."""
        whole = [assignment for assignment in assignments if not assignment.has_parts]
        in_part = [assignment for assignment in assignments if assignment.has_parts]
        for assignment in (*_merge_assignments(whole), *_merge_assignments(in_part)):
            before = self._first_matching_entry(assignment)
            if before is None:
                state = "has no entry of its own" if self._applying_to(assignment) else "is not assigned"
                self._record_change(assignment, EditEffect.NONE, state + self._other_entries_remark(assignment, whole))
            elif assignment.has_parts:
                entry = dict(before)
                if set(assignment.roles) & set(_roles(before)):
                    entry["allowedRoles"] = [role for role in _roles(before) if role not in assignment.roles]
                kept = self._groups_except(_allowed_groups(before), assignment.groups)
                if kept != _allowed_groups(before):
                    entry["allowedGroups"] = [_group_fields(group) for group in kept]
                for project in assignment.projects:
                    named = project._replace(domain=project.domain or self.domain)
                    (_end_adoption if assignment.adopt_roles else _remove_project)(entry, named)
                _remove_further_parts(entry, assignment)
                entry_quotas.follow_projects(before, entry, assignment, self.domain)
                entry_quotas.remove(entry, assignment)
                self._replace(assignment, before, entry)
            else:
                count = len(self.entries)
                self.entries = [entry for entry in self.entries if not _matches(entry, assignment)]
                duplicates = _duplicates_remark(count - len(self.entries) - 1)
                other_entries = self._other_entries_remark(assignment, whole)
                text = f"unassigned; it had {_describe_permissions(before)}{duplicates}{other_entries}"
                prefix = self._applying_to(assignment)
                effects = self._effects_on_projects(before, prefix) if prefix else {}
                self._record_change(assignment, EditEffect.UNASSIGNED, text, **effects)

    def absent_quotas(self, assignments: Sequence[Assignment]) -> list[str]:
        """Returns the quotas and projects that are named in the assignments, but that none of their entries has."""
        found: dict[str, bool] = {}
        for assignment in assignments:
            for name, is_present in entry_quotas.presence(self._first_matching_entry(assignment) or {}, assignment):
                found[name] = found.get(name) or is_present
        return [name for name, is_present in found.items() if not is_present]

    def left_under_prefix(self, unassigned: Iterable[Assignment]) -> list[str]:
        """Describes each of these namespaces that has no entry of its own, but is still allowed by a prefix."""
        descriptions = []
        for assignment in _merge_assignments(unassigned):
            entry = self._applying_to(assignment)
            if entry and not _matches(entry, assignment):
                subject = qualified_namespace(assignment.namespace, assignment.cluster)
                descriptions.append(f"{subject} also matches {_describe_entry(entry)}")
        return descriptions

    def allow_services(self, namespaces: Iterable[str]) -> None:
        for namespace in dict.fromkeys(namespaces):
            subject = Assignment(namespace, "", ())
            if namespace in self.services:
                self._record_change(subject, EditEffect.NONE, "may already order KeystoneServices")
            else:
                self.services.append(namespace)
                self._record_change(
                    subject, EditEffect.SERVICES_ALLOWED, "may order KeystoneServices, which can request any role"
                )

    def withdraw_services(self, namespaces: Iterable[str]) -> None:
        for namespace in dict.fromkeys(namespaces):
            subject = Assignment(namespace, "", ())
            if namespace in self.services:
                self.services = [other for other in self.services if other != namespace]
                self._record_change(subject, EditEffect.SERVICES_WITHDRAWN, "is no longer listed for KeystoneServices")
            else:
                self._record_change(subject, EditEffect.NONE, "is not listed for KeystoneServices")

    def _first_matching_entry(self, assignment: Assignment) -> Entry | None:
        return next((entry for entry in self.entries if _matches(entry, assignment)), None)

    def _applying_to(self, assignment: Assignment) -> Entry | None:
        """Returns the entry that applies to the namespace, as `ControlPlane.assignment` does for a stored list."""
        names = matching_entry_names(assignment.namespace, self.namespace)
        entries = (self._first_matching_entry(assignment._replace(namespace=name)) for name in names)
        return next(filter(None, entries), None)

    def _with_domain(self, groups: Iterable[GroupName]) -> set[GroupName]:
        return {GroupName(group.name, group.domain or self.domain) for group in groups}

    def _groups_except(self, groups: Iterable[GroupName], others: Iterable[GroupName]) -> list[GroupName]:
        unwanted = self._with_domain(others)
        return [group for group in groups if unwanted.isdisjoint(self._with_domain([group]))]

    def _add(self, assignment: Assignment, entry: Entry, prefix: Entry | None) -> None:
        """Appends a new entry, and records what it takes away from a namespace that a prefix allowed."""
        text = f"assigned, with {_describe_permissions(entry)}"
        if prefix:
            text += f"; this overrides {_describe_entry(prefix)}"
            if inherited := [name for name in _INHERITED if prefix.get(name)]:
                text += f"; {' and '.join(inherited)} copied from the prefix, whose later changes do not apply"
        self.entries.append(entry)
        self._record_change(assignment, EditEffect.ASSIGNED, text, **self._effects(prefix or entry, entry))

    def _effects(self, before: Entry, entry: Entry) -> dict[str, Any]:
        """Returns what the namespace loses if `entry` replaces `before`, as fields of a `Change`."""
        kept_ids = {project.id for project in _projects(entry)}
        return {
            "removed_roles": [role for role in _roles(before) if role not in _roles(entry)],
            "removed_groups": list(map(str, self._groups_except(_allowed_groups(before), _allowed_groups(entry)))),
            "removed_user_domains": [
                name for name in before.get("allowedUserDomains", ()) if name not in entry.get("allowedUserDomains", ())
            ],
            "removed_projects": [project.id for project in _projects(before) if project.id not in kept_ids],
            **self._effects_on_projects(before, entry),
        }

    def _effects_on_projects(self, before: Entry, entry: Entry) -> dict[str, Any]:
        classes = parse_quota_classes({"quotaClasses": self.classes})
        return {
            **_quota_effects(entry_quotas.differences(before, entry, self.domain, classes)),
            "ends_retention": bool(before.get("retainProjects") and not entry.get("retainProjects")),
        }

    def _replace(self, assignment: Assignment, before: Entry, entry: Entry) -> None:
        """Puts `entry` in the place of `before`, and records the change.

        Further entries for the same namespace and cluster are removed, because a plane uses only the first.
        """
        count = len(self.entries)
        position = self.entries.index(before)
        later = [other for other in self.entries[position + 1 :] if not _matches(other, assignment)]
        self.entries = [*self.entries[:position], entry, *later]
        duplicates = _duplicates_remark(count - len(self.entries))

        if entry != before:
            # Omit what is unchanged, because an entry can list many projects.
            same = set(_permissions(before)).intersection(_permissions(entry))
            gained, lost = (_describe_permissions(each, same) for each in (entry, before))
            parts = [gained and f"now has {gained}", lost and f"{'it had' if gained else 'no longer has'} {lost}"]
            text = "; ".join(filter(None, [*parts, "the rest is unchanged" if same else ""])) + duplicates
            self._record_change(assignment, EditEffect.CHANGED, text, **self._effects(before, entry))
        elif duplicates:
            self._record_change(assignment, EditEffect.CHANGED, f"keeps {_describe_permissions(entry)}{duplicates}")
        else:
            self._record_change(assignment, EditEffect.NONE, f"unchanged, with {_describe_permissions(entry)}")

    def _other_entries_remark(self, assignment: Assignment, removed: Sequence[Assignment]) -> str:
        """Returns a remark such as "; still assigned: shop@edge" for the entries that the user may have meant too.

        These are the entries that match the namespace on any cluster and, for a prefix, the more specific entries.
        Entries that the same command removes are omitted.
        """
        names = matching_entry_names(assignment.namespace, self.namespace)
        places = []
        for entry in self.entries:
            is_more_specific = assignment.namespace in matching_entry_names(entry["namespace"], self.namespace)
            is_related = entry["namespace"] in names or (is_more_specific and _cluster(entry) == assignment.cluster)
            if is_related and not any(_matches(entry, other) for other in removed):
                places.append(_qualified_namespace(entry))
        return f"; still assigned: {', '.join(dict.fromkeys(places))}" if places else ""

    def _record_change(self, subject: Assignment, effect: EditEffect, text: str, **effects: Any) -> None:
        message = f"{qualified_namespace(subject.namespace, subject.cluster)}: {text}"
        change = Change(namespace=subject.namespace, cluster=subject.cluster, effect=effect, message=message, **effects)
        self.changes.append(change)


def _quota_effects(differences: Sequence[entry_quotas.Difference]) -> dict[str, Any]:
    return {
        "removed_quotas": [each.name for each in differences if each.new is None],
        "changed_quotas": [str(each) for each in differences if each.new is not None],
    }


def _merge_assignments(assignments: Iterable[Assignment]) -> list[Assignment]:
    """Returns one assignment for each namespace and cluster. A repeated one gets the parts of both."""
    merged: dict[tuple[str, str], Assignment] = {}
    for assignment in assignments:
        key = assignment.namespace, assignment.cluster
        earlier = merged.get(key, assignment)
        roles = tuple(dict.fromkeys(earlier.roles + assignment.roles))
        groups = tuple(dict.fromkeys(earlier.groups + assignment.groups))
        projects = tuple(dict.fromkeys(earlier.projects + assignment.projects))
        limits = tuple(dict.fromkeys(earlier.quotas + assignment.quotas))
        for_projects = tuple(dict.fromkeys(earlier.for_projects + assignment.for_projects))
        # The further fields come from options, which apply to all assignments of one command.
        merged[key] = assignment._replace(
            roles=roles, groups=groups, projects=projects, quotas=limits, for_projects=for_projects
        )
    return list(merged.values())


def _new_entry(assignment: Assignment, prefix: Entry) -> Entry:
    entry: Entry = {"namespace": assignment.namespace}
    if assignment.cluster:
        entry["targetClusterRef"] = {"name": assignment.cluster}
    return entry | {name: deepcopy(prefix[name]) for name in _INHERITED if prefix.get(name)}


def _cluster(entry: Entry) -> str:
    return str((entry.get("targetClusterRef") or {}).get("name", ""))


def _qualified_namespace(entry: Entry) -> str:
    return qualified_namespace(entry["namespace"], _cluster(entry))


def _roles(entry: Entry) -> list[str]:
    return list(entry.get("allowedRoles") or ())


def _allowed_groups(entry: Entry) -> list[GroupName]:
    return [GroupName(group["name"], group.get("domainName", "")) for group in entry.get("allowedGroups") or ()]


def _group_fields(group: GroupName) -> dict[str, str]:
    return {"name": group.name, "domainName": group.domain} if group.domain else {"name": group.name}


def _projects(entry: Entry) -> list[ProjectName]:
    return [_project(fields) for fields in entry.get("allowedProjects") or ()]


def _project(fields: Entry) -> ProjectName:
    return ProjectName(fields.get("name", ""), fields.get("domainName", ""), fields.get("id", ""))


def _same_name(first: ProjectName, second: ProjectName) -> bool:
    """True if Keystone cannot have two projects with these names and domains."""
    same_domain = keystone_name_key(first.domain) == keystone_name_key(second.domain)
    return same_domain and keystone_name_key(first.name) == keystone_name_key(second.name)


def _reject_same_name_project(
    assignment: Assignment, allowed_projects: Iterable[ProjectName], project: ProjectName
) -> None:
    """Raises CommandError if the name is allowed with another id.

    A repeated command must not allow a stranger's project.
    """
    for earlier in allowed_projects:
        if _same_name(earlier, project) and earlier.id != project.id:
            raise CommandError(
                f"nothing was changed, because"
                f" {qualified_namespace(assignment.namespace, assignment.cluster)} may use the project"
                f" {earlier} with ID {earlier.id}, but a different project now has that name. If the original project"
                f" was renamed, assign its new name. To allow the other project instead, add --project-id {project.id}"
            )


def _reject_addition_to_prefix(entry: Entry, prefix: Entry) -> None:
    """Raises CommandError if an apparent addition, such as `pr-17 --group ops`, would remove all roles."""
    if _roles(prefix) and not _roles(entry):
        with_roles = f"{_qualified_namespace(entry)}={','.join(_roles(prefix))}"
        raise CommandError(
            f"nothing was changed, because a new entry for {_qualified_namespace(entry)} would override"
            f" {_describe_entry(prefix)}. Repeat the command with everything that the namespace should keep, as in"
            f" {shlex.quote(with_roles)}"
        )


def _add_project(entry: Entry, project: ProjectName, *, adopt_roles: bool) -> None:
    """Lists the project in the entry, in the place of its former name and of any other project with its name."""
    listed = entry.get("allowedProjects") or ()
    had_adoption = any(fields.get("adoptRoles") and fields.get("id") == project.id for fields in listed)
    if project in _projects(entry) and (had_adoption or not adopt_roles):
        return
    _remove_project(entry, project)
    others = [fields for fields in entry.get("allowedProjects") or () if _project(fields).id != project.id]
    added: Entry = {"name": project.name, "domainName": project.domain, "id": project.id}
    entry["allowedProjects"] = [*others, {**added, "adoptRoles": True} if adopt_roles or had_adoption else added]


def _end_adoption(entry: Entry, project: ProjectName) -> None:
    if listed := deepcopy(entry.get("allowedProjects")):
        for fields in listed:
            if _same_name(_project(fields), project):
                fields.pop("adoptRoles", None)
        entry["allowedProjects"] = listed


def _remove_further_parts(entry: Entry, assignment: Assignment) -> None:
    for name, values in (("allowedUserDomains", assignment.user_domains), ("projectTags", assignment.project_tags)):
        if kept := [value for value in entry.get(name, ()) if value not in values]:
            entry[name] = kept
        elif values:
            entry.pop(name, None)
    for name, is_named in (("quotaClass", assignment.quota_class), ("expiresAt", assignment.expires)):
        if is_named:
            entry.pop(name, None)


def _remove_project(entry: Entry, project: ProjectName) -> None:
    listed = entry.get("allowedProjects") or []
    kept = [fields for fields in listed if not _same_name(_project(fields), project)]
    if kept != listed:
        entry["allowedProjects"] = kept


def _matches(entry: Entry, assignment: Assignment) -> bool:
    return entry["namespace"] == assignment.namespace and _cluster(entry) == assignment.cluster


def _describe_entry(entry: Entry) -> str:
    return f"{_qualified_namespace(entry)}, which has {_describe_permissions(entry)}"


def _describe_permissions(entry: Entry, omitted: Collection[str] = ()) -> str:
    return " and ".join(text for text in _permissions(entry) if text not in omitted)


def _permissions(entry: Entry) -> list[str]:
    rights = [f"the roles {','.join(_roles(entry))}" if _roles(entry) else "no roles"]
    if groups := _allowed_groups(entry):
        rights.append(f"the groups {', '.join(repr(str(group)) for group in groups)}")
    if projects := _projects(entry):
        rights.append(f"the projects {', '.join(f'{project} ({project.id})' for project in projects)}")
    if adopting := [str(_project(fields)) for fields in entry.get("allowedProjects") or () if fields.get("adoptRoles")]:
        rights.append(f"adoptRoles for {', '.join(adopting)}")
    for name, noun in (("allowedUserDomains", "user domains"), ("projectTags", "project tags")):
        if values := entry.get(name):
            rights.append(f"the {noun} {', '.join(map(repr, values))}")
    for name, noun in (("quotaClass", "quota class"), ("expiresAt", "end date")):
        if value := entry.get(name):
            rights.append(f"the {noun} {value}")
    if entry.get("allowCatalogEntries"):
        rights.append("catalog entries")
    if entry.get("retainProjects"):
        rights.append("retainProjects")
    return [*rights, *entry_quotas.describe(entry)]


def _duplicates_remark(count: int) -> str:
    return f"; duplicate entries removed: {count}" if count else ""
