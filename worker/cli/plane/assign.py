"""`plane assign` and `plane unassign`."""

import asyncio
import random
import re
import shlex
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from pydantic import Field

from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE, NAMESPACE
from activities.api.kubernetes.meta import Model
from activities.api.planes.controlplane import MOST_NAMESPACES, ControlPlane, parse_plane
from activities.api.planes.plane_spec import Quotas, parse_quota_classes
from activities.api.planes.prefixes import is_prefix
from activities.api.revoke import request as revoke_requests
from activities.api.text.commands import on_one_line
from activities.api.text.times import rfc3339
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone.children.adoption import is_order_tag
from activities.keystone.projects import allowed_project_named, is_reserved, override_name
from activities.kinds.controlplane.eligibility import has_only_infrastructure
from worker.cli.arguments import Assignment, ProjectName, Quota
from worker.cli.cluster import assignments as cluster_assignments
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.reads import list_created_projects, unused_overrides
from worker.cli.commands import checked_settings, run_connected
from worker.cli.keystone import stored_credential
from worker.cli.keystone.lists import KeystoneLister, KeystoneRequestError, Row
from worker.cli.output import show
from worker.cli.output.errors import CommandError, confirm, print_stderr
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli, kubectl, with_cluster_options
from worker.cli.plane import live, quota_endpoints, roles
from worker.cli.plane.assignment_editor import AssignmentEditor, Change, EditEffect

# -- projects ----------------------------------------------------------------------------------------------------------
# Checks the existing projects that a namespace is to be allowed, and finds their ids.


class UnknownProject(CommandError):
    """Keystone has answered, and has no such project."""


async def find_all(management: Cluster, plane: ControlPlane, named: Sequence[ProjectName]) -> list[ProjectName]:
    """Returns each project with its domain and id, or raises CommandError. Without Keystone, a given id is taken."""
    if not named:
        return []
    wanted = [project._replace(domain=project.domain or plane.admin_domain) for project in named]
    if reserved := [project.name for project in wanted if is_reserved(plane, project.name)]:
        raise CommandError(
            f"no order may use the project {reserved[0]!r}, because the ControlPlane reserves that name", 2
        )
    try:
        async with stored_credential.admin_session(management, plane) as (session, url):
            return [await asyncio.to_thread(_find, KeystoneLister(session, url), project) for project in wanted]
    except UnknownProject:
        raise
    except (CommandError, ClusterError, KeystoneRequestError) as error:
        if not all(project.id for project in wanted):
            raise CommandError(f"cannot look up the project in Keystone, so specify --project-id: {error}") from None
        print_stderr(f"warning: the project ID was not checked in Keystone: {error}")
        return wanted


def _find(lister: KeystoneLister, wanted: ProjectName) -> ProjectName:
    """Returns the project with its id, as Keystone spells it. Raises UnknownProject or KeystoneRequestError."""
    domains = lister.list_all("/domains", name=wanted.domain)
    domain = _row_with_name(domains, wanted.domain, f"Keystone has no domain {wanted.domain!r}")
    projects = lister.list_all("/projects", name=wanted.name, domain_id=domain["id"])
    project = _row_with_name(
        projects, wanted.name, f"Keystone has no project {wanted}", "Use --project-domain to search another domain"
    )
    if wanted.id and wanted.id != project["id"]:
        raise UnknownProject(f"the project {wanted} has ID {project['id']}, not {wanted.id}")
    if not (project.get("enabled", True) and domain.get("enabled", True)):
        print_stderr(f"warning: the project {wanted} or its domain is disabled, so nobody can log in to it")
    if any(map(is_order_tag, project.get("tags") or ())):
        print_stderr(
            f"warning: the project {wanted} was created by an order. If that order still exists, the project will be"
            " shared with it"
        )
    return ProjectName(project["name"], domain["name"], project["id"])


def _row_with_name(rows: list[Row], name: str, message: str, hint: str = "") -> Row:
    """Returns the row with this name. Case and accents may differ, as in Keystone and in an order's projectName."""
    exact = [row for row in rows if row["name"] == name]
    alike = [row for row in rows if keystone_name_key(row["name"]) == keystone_name_key(name)]
    if len(matches := exact or alike) == 1:
        return matches[0]
    if rows:
        hint = f"Did you mean {rows[0]['name']!r}?"
    raise UnknownProject(f"{message}. {hint}" if hint else message)


# -- the commands ------------------------------------------------------------------------------------------------------
# Kubernetes replaces `namespaceAssignments` as a whole. So a command reads the plane, edits the list, and writes it
# with the version that it has read. After a concurrent write it starts again.

_ATTEMPTS = 30
_TOO_MANY = re.compile(r"(namespaceAssignments|allowedNamespaces): Too many: \d+: must have at most (\d+) item")
_PREFIX_REJECTED = re.compile(r'namespaceAssignments\[\d+\]\.namespace: Invalid value: "([^"]+-\*)"')
_COBALTCORES_LIMIT = 32
_OUR_FIELDS = {
    "allowedGroups": "allow a group",
    "allowedProjects": "allow a project",
    "allowedUserDomains": "allow a user domain",
    "projectTags": "tag projects",
    "expiresAt": "set an end date",
    "quotas": "manage quotas",
    "projectQuotas": "manage quotas",
    "retainProjects": "retain projects",
}
"""The fields of an entry that CobaltCore's definition lacks, each with its purpose."""
_ANY_QUOTA = Quota("compute", "cores")
_EXPIRE = (
    "Their credentials expire: a database password within 48 hours, and an application credential by default within"
    " 31 days."
)
_REVOKE = "To revoke access, see docs/how-to/take-access-away.md"


class EditResult(Model):
    """The result of a command. `changed` is False if the plane already was as requested.

    quota_endpoints  the URLs that the command has added, by service
    """

    plane: str
    changed: bool
    dry_run: bool
    changes: tuple[Change, ...]
    quota_endpoints: dict[str, str] = Field(default_factory=dict)


class EditTarget(NamedTuple):
    clients: CliClients
    management: Cluster
    namespace: str
    name: str
    dry_run: bool


def run(
    command: Callable[..., Awaitable[tuple[EditResult, list[str]]]],
    *,
    namespace: str,
    name: str,
    dry_run: bool,
    output: str,
    kubeconfig: Path | None,
    context: str | None,
    **given: Any,
) -> None:
    """Runs `assign` or `unassign`. Prints its result on stdout, and its notes on stderr. Raises CommandError."""
    clients = CliClients(None, checked_settings(), kubeconfig, context)

    async def edit() -> tuple[EditResult, list[str]]:
        management = (await clients.clusters()).management
        return await command(EditTarget(clients, management, namespace, name, dry_run), **given)

    edit_result, notes = run_connected(clients, edit)
    if output in show.DATA:
        show.print_data(edit_result, output)
    else:
        lines = [change.message for change in edit_result.changes]
        for service, url in edit_result.quota_endpoints.items():
            lines.append(f"ControlPlane {edit_result.plane}: set quotaEndpoints.{service} to {url}, from the catalog")
        for line in lines:
            print(on_one_line(line) + (" (dry run)" if dry_run else ""), flush=True)
    for note in notes:
        print_stderr(note)


async def assign(
    target: EditTarget,
    *,
    entries: Sequence[Assignment],
    allow_services: Sequence[str],
    catalog_entries: bool | None,
    retain_projects: bool | None,
    any_role: bool,
    yes: bool,
) -> tuple[EditResult, list[str]]:
    raw = await _read(target)
    before = parse_plane(raw)
    now = rfc3339(datetime.now(UTC))
    if (ending := [entry for entry in entries if "" < entry.expires <= now]) and not target.dry_run:
        places = join_truncated([qualified_namespace(entry.namespace, entry.cluster) for entry in ending])
        print_stderr(f"{ending[0].expires} has passed, so this revokes the access of {places} now. No data is deleted.")
        if not yes:
            confirm()
    if not any_role:
        await roles.check(target.management, before, entries)
    project_names = list(dict.fromkeys(project for entry in entries for project in entry.projects))
    found = dict(zip(project_names, await find_all(target.management, before, project_names), strict=True))
    complete = [entry._replace(projects=tuple(found[project] for project in entry.projects)) for entry in entries]

    def edit(urls: dict[str, str], editor: AssignmentEditor) -> None:
        ids_given = all(project.id for project in project_names)
        editor.assign(complete, catalog_entries, retain_projects=retain_projects, ids_given=ids_given)
        editor.allow_services(allow_services)
        editor.add_endpoints(urls)

    services = [quota.service for entry in entries for quota in entry.quotas]
    classes = parse_quota_classes(raw.get("spec") or {})
    services += [name for entry in entries for name in classes.get(entry.quota_class, Quotas()).by_service]
    services = list(dict.fromkeys(services))
    if services:
        # Try the edit first, so that a CRD without quotas stores no entry without them, and gets no advice on URLs.
        await apply_edit(target._replace(dry_run=True), partial(edit, {}))
    missing = [service for service in services if not getattr(before.spec.quota_endpoints, service)]
    urls = await quota_endpoints.look_up(target.management, before, missing)
    for warning in _replaced_roles(before, entries):
        print_stderr(warning)
    edit_result, plane = await apply_edit(target, partial(edit, urls))
    notes = [
        *await _revoked_places(target, entries),
        *await _missing_places(target, edit_result),
        *_shared_projects(AssignmentEditor.from_plane(plane), complete),
    ]
    after = parse_plane(plane)
    notes += quota_endpoints.plaintext_warnings(after, services)
    notes += [f"warning: {text}. To fix it, {remedy}" for text, remedy in cluster_assignments.mistakes(after, services)]
    notes += _mistake_warnings(after, complete)
    notes += _projects_without_quotas(after, complete)
    notes += await _unknown_projects(target, after, complete)
    for change in edit_result.changes:
        if change.effect is EditEffect.ASSIGNED and is_prefix(change.namespace):
            notes += await cluster_assignments.notes(
                await target.clients.clusters(), after, change.namespace, change.cluster
            )
    # Do not warn about missing roles if the ControlPlane provides only databases and vhosts, which need none.
    if not has_only_infrastructure(plane["spec"]):
        notes += _missing_role_notes(edit_result, after)
    return edit_result, [*notes, *_consequence_notes(edit_result), *_managing_tool_warning(edit_result, plane)]


async def unassign(
    target: EditTarget, *, entries: Sequence[Assignment], withdraw_services: Sequence[str], fall_back_to_prefix: bool
) -> tuple[EditResult, list[str]]:
    with_quotas = [entry for entry in entries if entry.quotas or entry.for_projects]

    def edit(editor: AssignmentEditor) -> None:
        editor.unassign(entries)
        editor.withdraw_services(withdraw_services)
        if not fall_back_to_prefix and (still_allowed := editor.left_under_prefix(entries)):
            has_edits = any(change.effect is not EditEffect.NONE for change in editor.changes)
            option = ". To let the prefix apply, add --fall-back-to-prefix" if has_edits else ""
            advice = f"To cut off a namespace, use `{cli()} revoke`. To restrict it, assign it with fewer roles"
            if with_quotas:
                advice = "Remove the quota from the prefix, or assign the namespace with its own roles and quotas"
            raise CommandError(f"nothing was changed, because {'; '.join(still_allowed)}. {advice}{option}")

    absent: list[str] = []
    if with_quotas:
        before = AssignmentEditor.from_plane(await _read(target))
        absent = before.absent_quotas(with_quotas)
        if not (before.uses("quotas") or before.uses("projectQuotas")):
            # Either no quota was ever set, or the CRD has dropped those of a manifest. Trying to set one shows which.
            assigned = filter(before.has_entry, with_quotas)
            trial = [Assignment(each.namespace, each.cluster, (), quotas=(_ANY_QUOTA,)) for each in assigned]
            await apply_edit(target._replace(dry_run=True), lambda editor: editor.assign(trial))
    edit_result, plane = await apply_edit(target, edit)
    # Skip entries for target clusters, because KeystoneServices exist only on the management cluster.
    namespaces = [entry.namespace for entry in entries if not (entry.cluster or entry.has_parts)]
    after = parse_plane(plane)
    remaining = [*_remaining_services(after, [*namespaces, *withdraw_services]), *_mistake_warnings(after, entries)]
    remaining += [f"warning: {text}" for text in AssignmentEditor.from_plane(plane).left_under_prefix(entries)]
    remaining += await _revoked_places(target, [entry._replace(expires="") for entry in entries if entry.expires])
    remaining += [f"warning: there was no {name} to remove" for name in absent]
    is_unused = await _has_no_children(target, edit_result)
    consequences = ["No orders are affected."] if is_unused else _consequence_notes(edit_result)
    return edit_result, [*consequences, *remaining, *_managing_tool_warning(edit_result, plane)]


async def update_class(
    target: EditTarget, *, quota_class: str, limits: Sequence[Quota], removed: Sequence[Quota], remove_class: bool
) -> tuple[EditResult, list[str]]:
    def edit(urls: dict[str, str], editor: AssignmentEditor) -> None:
        editor.edit_class(quota_class, limits, () if remove_class else removed)
        editor.add_endpoints(urls)

    _, raw = await apply_edit(target._replace(dry_run=True), partial(edit, {}))
    plane = parse_plane(raw)
    services = list(dict.fromkeys(quota.service for quota in limits))
    missing = [service for service in services if not getattr(plane.spec.quota_endpoints, service)]
    urls = await quota_endpoints.look_up(target.management, plane, missing)
    edit_result, raw = await apply_edit(target, partial(edit, urls))
    notes = [*quota_endpoints.plaintext_warnings(parse_plane(raw), services), *_consequence_notes(edit_result)]
    return edit_result, [*notes, *_managing_tool_warning(edit_result, raw)]


async def _read(target: EditTarget) -> Object:
    return await live.read(target.management, target.namespace, target.name)


async def apply_edit(target: EditTarget, edit: Callable[[AssignmentEditor], None]) -> tuple[EditResult, Object]:
    """Applies `edit` to the live plane, again after a conflict. Returns the result and the plane as it is then."""
    key = f"{target.namespace}/{target.name}"
    for attempt in range(_ATTEMPTS):
        plane = await _read(target)
        editor = AssignmentEditor.from_plane(plane)
        edit(editor)
        spec = editor.patch_from(AssignmentEditor.from_plane(plane))
        if spec:
            try:
                plane = await _patch(target, plane, spec)
            except Conflict:
                # The pause is random, so that commands that have collided do not collide again.
                await asyncio.sleep(random.uniform(0, 0.05 * (attempt + 1)))
                continue
        stored = AssignmentEditor.from_plane(plane)
        for field, purpose in _OUR_FIELDS.items():
            if editor.uses(field) and not stored.uses(field):
                raise _dropped_field_error(target, field, purpose)
        if editor.endpoints and not stored.endpoints:
            raise _dropped_field_error(target, "quotaEndpoints", _OUR_FIELDS["quotas"])
        if editor.classes and not stored.classes:
            raise _dropped_field_error(target, "quotaClasses", _OUR_FIELDS["quotas"])
        if stored != editor:
            raise CommandError(
                f"the cluster did not store the change to {key}: the ControlPlane CRD may lack the field"
            )
        edit_result = EditResult(
            plane=key,
            changed=bool(spec),
            dry_run=target.dry_run,
            changes=tuple(editor.changes),
            quota_endpoints=spec.get("quotaEndpoints", {}),
        )
        return edit_result, plane
    raise CommandError(f"ControlPlane {key} keeps being modified by other clients, so nothing was changed: try again")


def _dropped_field_error(target: EditTarget, field: str, purpose: str) -> CommandError:
    rest = "" if target.dry_run else " Any other changes were saved."
    return CommandError(
        f"cannot {purpose}, because the installed ControlPlane CRD drops {field}. The CRD from this release of"
        f" c5c3-orders has that field, but CobaltCore's does not.{rest}"
    )


async def _patch(target: EditTarget, plane: Object, spec: Object) -> Object:
    body = {"metadata": {"resourceVersion": plane["metadata"]["resourceVersion"]}, "spec": spec}
    try:
        return await target.management.patch(CONTROL_PLANE, target.namespace, target.name, body, dry_run=target.dry_run)
    except ClusterError as error:
        if rejected := _PREFIX_REJECTED.search(str(error)):
            raise CommandError(
                f"nothing was changed, because the installed ControlPlane CRD rejects the prefix {rejected[1]}. The CRD"
                " from this release of c5c3-orders accepts prefixes, but CobaltCore's does not. Assign each namespace"
                " by name instead"
            ) from None
        # Take the maximum list length from the API server's error, because it depends on the installed CRD.
        too_many = _TOO_MANY.search(str(error))
        if too_many is None:
            raise
    field, limit = too_many.groups()
    remedy = "Unassign a namespace, or add a ControlPlane"
    if int(limit) == _COBALTCORES_LIMIT:
        remedy += f". This limit comes from CobaltCore's CRD; the c5c3-orders CRD allows {MOST_NAMESPACES}"
    raise CommandError(
        f"nothing was changed, because the installed ControlPlane CRD limits {field} to at most {limit} entries."
        f" {remedy}"
    )


def _replaced_roles(plane: ControlPlane, assignments: Sequence[Assignment]) -> list[str]:
    """Announces the roles that a namespace is about to lose, because --quota and --project only ever add."""
    named: dict[tuple[str, str], list[str]] = {}
    for assignment in assignments:
        named.setdefault((assignment.namespace, assignment.cluster), []).extend(assignment.roles)
    warnings = []
    for place, given in named.items():
        entry = plane.entry_named(*place)
        if given and entry and (lost := [role for role in entry.allowed_roles if role not in given]):
            subject = qualified_namespace(*place)
            both = shlex.quote(f"{subject}={','.join(dict.fromkeys([*entry.allowed_roles, *given]))}")
            warnings.append(
                f"warning: the given roles replace those of {subject}, which loses {', '.join(lost)}. To allow all of"
                f" them, assign {both}"
            )
    return warnings


async def _revoked_places(target: EditTarget, assignments: Sequence[Assignment]) -> list[str]:
    """Warns about each of these namespaces whose access is revoked, if the user may list the revocations."""
    places = {(assignment.namespace, assignment.cluster): assignment.expires for assignment in assignments}
    with suppress(ClusterError):
        leases = (await target.management.list(LEASE, target.namespace, labels=revoke_requests.LABELS))["items"]
        return [
            f"warning: the access of {qualified_namespace(each.namespace, each.cluster)} is still revoked, so its"
            f" orders get nothing. `{with_cluster_options(each.of_plane(target.name).undo_command)}`"
            " restores it, also for earlier orders"
            for each in map(revoke_requests.RevokeRequest.parse, leases)
            if each and not (each.undo or each.order) and (each.namespace, each.cluster) in places
            # The end date decides on the access that an earlier one has revoked.
            if not (each.expired_at and places[each.namespace, each.cluster])
        ]
    return []


def _mistake_warnings(plane: ControlPlane, entries: Sequence[Assignment]) -> list[str]:
    """Warns about each stored mistake in an entry for one of these namespaces, whose cluster may be misspelled."""
    names = {entry.namespace for entry in entries}
    return [
        f"warning: the entry for {qualified_namespace(*entry.place)} has {entry.mistake}, so it allows no new order."
        f" Correct it with `{kubectl()} -n {plane.namespace} edit controlplane {plane.metadata.name}`"
        for entry in plane.spec.namespace_assignments
        if entry.namespace in names and entry.mistake
    ]


def _shared_projects(editor: AssignmentEditor, entries: Sequence[Assignment]) -> list[str]:
    """Warns about each of the entries' projects that a further namespace may use."""
    named = {qualified_namespace(entry.namespace, entry.cluster) for entry in entries}
    warnings = []
    for project in dict.fromkeys(project for entry in entries for project in entry.projects):
        if others := [other for other in editor.allowed_to_use(project.id) if other not in named]:
            warnings.append(f"warning: the project {project} is also assigned to {join_truncated(others)}")
    return warnings


async def _has_no_children(target: EditTarget, edit_result: EditResult) -> bool:
    """True if the edit has only unassigned deleted namespaces, and none of their orders has left a claim."""
    changes = [change for change in edit_result.changes if change.effect is not EditEffect.NONE]
    if any(each.effect is not EditEffect.UNASSIGNED or each.cluster or is_prefix(each.namespace) for each in changes):
        return False
    with suppress(ClusterError):
        for change in changes:
            if await target.management.get(NAMESPACE, None, change.namespace):
                return False
        leases = (await target.management.list(LEASE, target.namespace, metadata_only=True))["items"] if changes else ()
        owners = (target.clients.registry.labelled_order(lease["metadata"].get("labels") or {}) for lease in leases)
        return bool(changes) and {each.namespace for each in changes}.isdisjoint(ref.namespace for ref in owners if ref)
    return False


async def _missing_places(target: EditTarget, edit_result: EditResult) -> list[str]:
    """Warns about newly assigned namespaces and clusters that do not exist, if the user may list them."""
    added = [
        change for change in edit_result.changes if change.effect in (EditEffect.ASSIGNED, EditEffect.SERVICES_ALLOWED)
    ]
    warnings = []
    if namespaces := {change.namespace for change in added if not (change.cluster or is_prefix(change.namespace))}:
        with suppress(ClusterError):
            listed = (await target.management.list(NAMESPACE, metadata_only=True))["items"]
            if missing := namespaces - {namespace["metadata"]["name"] for namespace in listed}:
                warnings.append(f"warning: there is no namespace {join_truncated(sorted(missing))} yet")
    if clusters := {change.cluster for change in added if change.cluster}:
        with suppress(ClusterError):
            if missing := clusters - set(await (await target.clients.clusters()).registered()):
                warnings.append(f"warning: there is no registered cluster {join_truncated(sorted(missing))} yet")
    return warnings


def _missing_role_notes(edit_result: EditResult, plane: ControlPlane) -> list[str]:
    """Warns about newly assigned namespaces that may order no role."""
    places = []
    for change in edit_result.changes:
        entry = plane.entry_named(change.namespace, change.cluster)
        if change.effect is EditEffect.ASSIGNED and entry and not entry.allowed_roles:
            places.append(qualified_namespace(change.namespace, change.cluster))
    if not places:
        return []
    return [
        f"warning: no role is allowed for {join_truncated(places)}. To give a team access to its projects, assign"
        f" {shlex.quote(f'{places[0]}=member')}"
    ]


def _consequence_notes(edit_result: EditResult) -> list[str]:
    notes = []
    if any(change.effect in (EditEffect.UNASSIGNED, EditEffect.SERVICES_WITHDRAWN) for change in edit_result.changes):
        notes.append(
            "Orders that are no longer allowed are frozen: nothing is created, rotated or repaired, but they can still"
            f" be deleted. Their users and Secrets remain. {_EXPIRE} {_REVOKE}"
        )
    if any(change.removed_roles for change in edit_result.changes):
        notes.append(
            "Orders for a removed role report RoleNotAllowed. Existing role assignments remain. While a user has that"
            " role on a project, its application credentials for that project are not rotated, so they can expire."
            f" {_REVOKE}"
        )
    if any(change.removed_groups for change in edit_result.changes):
        notes.append(f"Orders for a removed group report GroupNotAllowed. Existing role assignments remain. {_REVOKE}")
    if any(change.removed_user_domains for change in edit_result.changes):
        notes.append(f"Orders for users of a removed domain report UserNotAllowed. Their roles remain. {_REVOKE}")
    if any(change.removed_projects for change in edit_result.changes):
        notes.append(
            "The order for a removed project is frozen, as are the orders that refer to it. Their roles remain until"
            f" these orders are deleted. Their application credentials are not rotated, so they can expire. {_REVOKE}"
        )
    if removed := list(dict.fromkeys(name for change in edit_result.changes for name in change.removed_quotas)):
        notes.append(
            f"These quotas no longer apply: {', '.join(removed)}. Existing projects keep their current limits in"
            " OpenStack, and new projects get the cloud's defaults."
        )
    if changed := list(dict.fromkeys(text for change in edit_result.changes for text in change.changed_quotas)):
        notes.append(f"These quotas change: {', '.join(changed)}.")
    if ended := [change for change in edit_result.changes if change.ends_retention]:
        places = join_truncated([qualified_namespace(change.namespace, change.cluster) for change in ended])
        notes.append(f"Orders in {places} can delete their projects again, with deletionPolicy: Delete.")
    return notes


def _projects_without_quotas(plane: ControlPlane, assignments: Sequence[Assignment]) -> list[str]:
    """Warns about each existing project that the edit concerns, and that does not get its namespace's quotas."""
    warnings = []
    for assignment in assignments:
        entry = plane.entry_named(assignment.namespace, assignment.cluster)
        if entry is None or not entry.quota_services:
            continue
        allowed = [ProjectName(each.name, each.domain_name, each.id) for each in entry.allowed_projects]
        for project in allowed if assignment.quotas and not assignment.for_projects else assignment.projects:
            if override_name(entry, project.name, project.id, existing=True) is None:
                remedy = f"add --for-project {shlex.quote(project.name)}"
                namesake = allowed_project_named(entry.allowed_projects, project.name)
                if namesake and namesake.id != project.id:
                    remedy = f"rename it, because that name stands for the {namesake}"
                if is_prefix(entry.namespace):
                    remedy = f"assign its namespace by name, and {remedy}"
                warnings.append(
                    f"warning: an order with existing: true gets no quotas for the project {project}, because --quota"
                    f" applies to the projects that the namespace creates. To manage its quotas, {remedy}"
                )
    return warnings


async def _unknown_projects(target: EditTarget, plane: ControlPlane, assignments: Sequence[Assignment]) -> list[str]:
    """Warns about each name in --for-project that applies to no project, if the user may list the projects."""
    if not any(assignment.for_projects for assignment in assignments):
        return []
    warnings = []
    with suppress(ClusterError):
        created = await list_created_projects(target.management, plane)
        for assignment in assignments:
            entry = plane.entry_named(assignment.namespace, assignment.cluster)
            named = set(map(keystone_name_key, assignment.for_projects))
            warnings += [
                f"warning: {qualified_namespace(assignment.namespace, assignment.cluster)} has no project {name!r}"
                " yet, so these quotas have no effect until it orders one. --for-project takes the project's name in"
                " Keystone, and an existing project also needs --project"
                for name in (unused_overrides(entry, created) if entry else ())
                if keystone_name_key(name) in named
            ]
    return warnings


def _remaining_services(plane: ControlPlane, namespaces: Sequence[str]) -> list[str]:
    """Warns about each of these namespaces that may still order KeystoneServices."""
    warnings = []
    for namespace in filter(plane.registers, dict.fromkeys(namespaces)):
        if namespace in plane.spec.korc.service_registrations.allowed_namespaces:
            remedy = f"Add --withdraw-services {namespace}"
        else:
            remedy = "This cannot be turned off for the namespaces of the ControlPlane and its own services"
        warnings.append(f"warning: {namespace} may still order KeystoneServices, which can request any role. {remedy}")
    return warnings


def _managing_tool_warning(edit_result: EditResult, plane: Object) -> list[str]:
    """Warns if a GitOps tool or Helm manages the plane, and so may undo the edit."""
    tool = live.managing_tool(plane)
    if edit_result.changed and tool:
        return [
            f"warning: {tool} manages this ControlPlane, and will undo this change if the source manifest contains the"
            " namespace list. In that case, edit the source"
        ]
    return []
