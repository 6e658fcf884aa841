"""Prints the plan of an offboarding, and takes its steps. Each reads the state again, so any run can be repeated."""

import asyncio
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from itertools import chain
from shlex import quote
from typing import NamedTuple

from activities.api.kubernetes import kinds
from activities.api.orders.declaration import DeclaredKinds
from activities.api.planes.controlplane import PAUSED, ControlPlane
from activities.api.planes.plane_spec import SERVICE_NAMES
from activities.api.text.commands import on_one_line
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from activities.keystone import projects
from activities.keystone.children import ids
from worker.cli.arguments import Assignment
from worker.cli.audit.inventory import read_inventory
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.orders import Order
from worker.cli.keystone import config
from worker.cli.keystone.lists import KeystoneRequestError
from worker.cli.offboard.cleanup import Cloud
from worker.cli.offboard.team import Record, Team, TeamProject
from worker.cli.output.errors import CommandError, confirm, print_stderr
from worker.cli.output.names import qualified_namespace
from worker.cli.output.suggestions import cli, kubectl
from worker.cli.plane import live
from worker.cli.plane.assign import EditTarget, apply_edit
from worker.cli.plane.assignment_editor import AssignmentEditor
from worker.cli.plane.quota_endpoints import services_of_entries
from worker.cli.report.report import read_claims, with_verified_login
from worker.cli.report.rows import Row, RowBuilder, project_id
from worker.cli.revoke.plan import RevokePlan, plan_revocation
from worker.cli.revoke.revoke import revoke_all

_POLL_SECONDS = 2


async def run(
    clients: CliClients,
    *,
    namespace: str,
    cluster: str,
    os_cloud: str | None,
    delete: bool,
    named_projects: Sequence[str],
    dry_run: bool,
    yes: bool,
    timeout: float,
) -> int:
    admin = config.load(os_cloud)
    clusters = await clients.clusters()
    plans = await plan_revocation(
        clusters, clients.registry, namespace, cluster, "", undo=False, disable_projects=False
    )
    # A revocation may have outlasted its ControlPlanes.
    if not (plans := [plan for plan in plans if plan.planes]):
        raise CommandError("nothing was changed, because the namespace's ControlPlane no longer exists")
    entries = await services_of_entries(clusters.management)
    tenants_services = {ids.known_id(child) for child in entries}
    with closing(await asyncio.to_thread(Cloud, admin, tenants_services)) as cloud:
        offboarding = Offboarding(clients, clusters, cloud, plans, frozenset(named_projects), timeout)
        try:
            await offboarding.read()
            offboarding.check()
            await offboarding.read_projects()
            for line in offboarding.plan(delete=delete):
                _say(line)
            if dry_run:
                return 0
            if not yes:
                confirm()
            return await offboarding.carry_out(delete=delete)
        except KeystoneRequestError as error:
            raise CommandError(f"Keystone cannot be read, so run the command again later: {error}") from None


def _say(line: str) -> None:
    print(on_one_line(line), flush=True)


class _Edit(NamedTuple):
    """A change of a ControlPlane. `text` completes an instruction to a person."""

    plane: ControlPlane
    text: str
    apply: Callable[[AssignmentEditor], None]


@dataclass
class Offboarding:
    """The offboarding of one namespace from all ControlPlanes.

    named    the IDs of the projects that may be deleted although they have a manual role or share something
    seconds  how long each step may wait
    teams    like `records`, one for each of the `plans`
    kept     why each project that was to be deleted stays, by its ID
    """

    clients: CliClients
    clusters: Clusters
    cloud: Cloud
    plans: Sequence[RevokePlan]
    named: frozenset[str]
    seconds: float
    teams: list[Team] = field(default_factory=list)
    records: list[Record] = field(default_factory=list)
    live_namespace: Object | None = None
    projects: list[TeamProject] = field(default_factory=list)
    kept: dict[str, str] = field(default_factory=dict)

    @property
    def management(self) -> Cluster:
        return self.clusters.management

    @property
    def subject(self) -> Assignment:
        request = self.plans[0].request
        return Assignment(request.namespace, request.cluster, ())

    @property
    def tenant(self) -> str:
        return qualified_namespace(*self.subject[:2])

    @property
    def orders(self) -> list[Order]:
        listed = self.teams[0].inventory.orders
        return [order for order in listed if (order.namespace, order.ref.cluster) == self.subject[:2]]

    async def read(self) -> None:
        """Reads the cluster. Raises CommandError if it might miss another user of a project."""
        registry = DeclaredKinds(*(kind for kind in self.clients.registry if kind.removal))
        inventory = await read_inventory(self.clusters, registry)
        problems = [f"{kind.kind} objects cannot be listed: {error}" for kind, error in inventory.unlisted.items()]
        if problems := [*problems, *(plane.sentence for plane in inventory.invalid_planes)]:
            raise CommandError(f"cannot tell which projects are the team's alone: {problems[0]}")
        if not self.subject.cluster:
            self.live_namespace = await self.management.get(kinds.NAMESPACE, None, self.subject.namespace)
        self.teams, self.records = [], []
        for request in (plan.request for plan in self.plans):
            beside = [plane for plane in inventory.planes if plane.namespace == request.plane_namespace]
            planes = [await with_verified_login(self.management, plane) for plane in beside]
            team = Team(request.namespace, request.cluster_names, planes, inventory, registry)
            lease = await self.management.get(kinds.LEASE, request.plane_namespace, request.name)
            uid = self.live_namespace["metadata"]["uid"] if self.live_namespace else ""
            record = Record.of(lease) or Record(namespace_uid=uid)
            self.teams.append(team)
            self.records.append(record.model_copy(update={"projects": record.projects | team.created_ids}))

    def check(self) -> None:
        """Raises CommandError for a namespace that is not a team's, or no longer the one that is being offboarded."""
        name, planes = self.subject.namespace, self.teams[0].inventory.planes
        of_platform = {self.clients.settings.operator_namespace, self.clients.settings.clusters_namespace}
        of_platform.update(each for plane in planes for each in (plane.namespace, *plane.spec.services.namespaces))
        if name in of_platform and not self.subject.cluster:
            raise CommandError(f"nothing was changed, because {name} belongs to a ControlPlane or to the operator")
        uid = self.live_namespace["metadata"]["uid"] if self.live_namespace else None
        if any(uid not in (None, record.namespace_uid) for record in self.records):
            raise CommandError(
                f"nothing was changed, because {name} was created again after its offboarding began, and may belong to"
                " another team. If it does not, delete the namespace yourself, and run this command again"
            )

    async def read_projects(self) -> None:
        found = await asyncio.to_thread(
            lambda: list(chain(*map(self._projects_of, self.teams, self.records, strict=True)))
        )
        # A tag may name a project that the ControlPlanes of another namespace know as the team's.
        ranked = sorted(found, key=lambda each: not each.obstacle)
        self.projects = sorted({each.id: each for each in ranked}.values(), key=lambda each: each.name)

    def _projects_of(self, team: Team, record: Record) -> Iterator[TeamProject]:
        keystone = self.cloud.keystone
        managed = {project_id(each.child): each for each in team.children if not projects.is_import(each.child)}
        rows = {row["id"]: row for tag in team.owner_tags for row in keystone.list_all("/projects", tags=tag)}
        for id_ in sorted({*managed, *record.projects, *rows}):
            if row := rows.get(id_) or keystone.get("project", id_):
                project = team.project(row, record.projects, self.cloud.roles_on(id_))
                yield replace(project, usage=self.cloud.usage(project))
            elif not all(plane.keystone_id and self.cloud.serves(plane) for plane in team.planes):
                obstacle = "this Keystone does not have it. If another does, run the command again with its --os-cloud"
                yield TeamProject(id_, "unknown", team.plane_of(managed.get(id_)), obstacle)

    def plan(self, *, delete: bool) -> Iterator[str]:
        retention = "" if delete else ", and retains its projects"
        yield f"This revokes the access of {self.tenant} to {self.cloud.keystone.url}{retention}."
        for project in self.projects:
            cause = project.why_kept(self.named)
            action = f"Keeps {project}, because {cause}" if cause else f"Deletes {project} and its resources"
            yield f"- {action if delete else f'It has {project}'}."
            yield from self._contents(project)
        for owned in (owned for team in self.teams for owned in team.children if projects.is_import(owned.child)):
            yield f"- Leaves the existing project {project_id(owned.child)} of {owned.ref.workflow_id} unchanged."
        if unknown := sorted(self.named - {project.id for project in self.projects}):
            raise CommandError(f"nothing was changed, because {self.tenant} has no project {unknown[0]}", 2)
        endpoints = (each for project in self.projects for each in project.plane.spec.quota_endpoints)
        effect = ", but deleted" if delete else ""
        if unasked := dict.fromkeys(SERVICE_NAMES[service] for service, url in endpoints if not url):
            yield f"Resources in {', '.join(unasked)} are not counted here{effect}. To count them, set quotaEndpoints."
        if self.projects and (uncounted := self.cloud.uncounted_services):
            yield f"Resources of these service types are not counted here{effect}: {', '.join(uncounted)}."
        if not delete:
            yield "Nothing is deleted without --delete."
            return
        for order in self.orders:
            if order.kind in (kinds.MARIADB_DATABASE.kind, kinds.RABBITMQ_VHOST.kind):
                is_deleted = order.spec.get("deletionPolicy") == "Delete"
                yield f"- {'Deletes' if is_deleted else 'Keeps'} the data of {order.kind} {order.name}."
        if self.subject.cluster:
            yield "You then delete the namespace on its cluster, before the projects and the assignment are deleted."
        else:
            yield f"It then deletes the namespace {self.tenant} with everything in it, and its assignment."
        if self.cloud.unchecked_services:
            yield f"It cannot check or clean up these service types: {', '.join(self.cloud.unchecked_services)}."

    def _contents(self, project: TeamProject) -> Iterator[str]:
        if project.usage:
            yield f"  - resources: {project.usage}"
        for role in project.manual_roles:
            yield f"  - manually granted {role}. To remove it: {role.removal}"

    async def carry_out(self, *, delete: bool) -> int:
        confirmed = {project.id for project in self.projects if not project.why_kept(self.named)}
        left = await revoke_all(self.management, self.plans, self.seconds)
        await self.read()
        await self._write_records()
        is_retaining = await self._edit_planes(self._retentions())
        if left:
            raise CommandError(f"not all access is revoked, so nothing was deleted: {'; '.join(left)}")
        _say(f"Revoked the access of {self.tenant}.")
        if not delete:
            await self.read_projects()
            manual = [(project, role) for project in self.projects for role in project.manual_roles]
            for project, role in manual:
                print_stderr(
                    f"error: the manually granted {role} still works on {project}. To remove it: {role.removal}"
                )
            return int(bool(manual) or not is_retaining)
        if not is_retaining:
            return 1
        await self._wait_for("the retention of its projects", self._unretained_orders)
        emptied = await self._empty_projects(confirmed)
        if not await self._delete_namespace():
            return 1
        await self._delete_projects(emptied)
        is_unassigned = await self._edit_planes(self._unassignments())
        return int(await self._report_leftovers() or not is_unassigned)

    async def _write_records(self) -> None:
        for plan, record in zip(self.plans, self.records, strict=True):
            await self.management.patch(kinds.LEASE, plan.request.plane_namespace, plan.request.name, record.as_patch)

    def _retentions(self) -> Iterator[_Edit]:
        text = f"set retainProjects: true in an entry of namespaceAssignments for {self.tenant}"
        planes = (team.plane_of(owned) for team in self.teams for owned in team.unretained)
        for plane in {plane.key: plane for plane in planes}.values():
            entry = plane.assignment(*self.subject[:2])
            if not (entry and entry.retain_projects):
                subject = self.subject._replace(roles=entry.allowed_roles if entry else ())
                yield _Edit(plane, text, partial(AssignmentEditor.assign, assignments=[subject], retain_projects=True))

    def _unassignments(self) -> Iterator[_Edit]:
        def remove(editor: AssignmentEditor) -> None:
            editor.unassign([self.subject])
            editor.withdraw_services([] if self.subject.cluster else [self.subject.namespace])

        for plane in (plane for team in self.teams for plane in team.planes):
            listed = () if self.subject.cluster else plane.spec.korc.service_registrations.allowed_namespaces
            if plane.entry_named(*self.subject[:2]) or self.subject.namespace in listed:
                yield _Edit(plane, f"remove {self.tenant} from the assigned namespaces", remove)

    async def _edit_planes(self, edits: Iterable[_Edit]) -> bool:
        """Makes the edits. Returns False if it has printed one instead, because a tool manages its ControlPlane."""
        is_done = True
        for plane, text, edit in edits:
            name = plane.metadata.name
            if tool := live.managing_tool(await live.read(self.management, plane.namespace, name)):
                _say(f"{tool} manages ControlPlane {plane.key}. In its source, {text}. Then run this command again.")
                is_done = False
            else:
                await apply_edit(EditTarget(self.clients, self.management, plane.namespace, name, dry_run=False), edit)
                _say(f"Edited ControlPlane {plane.key} to {text}.")
        return is_done

    async def _wait_for(self, what: str, pending: Callable[[], list[str]]) -> None:
        deadline = time.monotonic() + self.seconds
        while names := pending():
            if time.monotonic() > deadline:
                raise CommandError(
                    f"timed out waiting for {what}. Run `{cli()} explain {quote(names[0])}`, and then try again"
                )
            await asyncio.sleep(_POLL_SECONDS)
            await self.read()

    def _unretained_orders(self) -> list[str]:
        return [owned.ref.workflow_id for team in self.teams for owned in team.unretained]

    def _remaining_orders(self) -> list[str]:
        with_children = (owned.ref for team in self.teams for owned in filter(team.is_own, team.inventory.children))
        return [ref.workflow_id for ref in (*(order.ref for order in self.orders), *with_children)]

    async def _empty_projects(self, confirmed: Collection[str]) -> set[str]:
        """Cleans up those of the confirmed projects that are still the team's alone. Returns the empty ones."""
        for team, record in zip(self.teams, self.records, strict=True):
            for id_ in record.projects:
                for plane in filter(self.cloud.serves, team.planes):
                    await asyncio.to_thread(self.cloud.remove_member, plane, id_)
        emptied = set()
        for id_ in sorted(confirmed):
            # An earlier cleanup may have taken minutes.
            await self.read()
            await self.read_projects()
            project = next((each for each in self.projects if each.id == id_), None)
            if project is None or project.why_kept(self.named):
                continue
            _say(f"Cleaning up {project}.")
            try:
                cause = await asyncio.to_thread(self.cloud.empty, project, self.seconds, may_share=id_ in self.named)
            except CommandError as error:
                cause = str(error)
            if cause:
                self.kept[id_] = cause
            else:
                emptied.add(id_)
        return emptied

    async def _delete_namespace(self) -> bool:
        """Returns False if someone else has to delete it first."""
        name = self.subject.namespace
        await self.read()
        self.check()
        if self.subject.cluster and self._remaining_orders():
            # The registration's credential is the operator's, and may not delete a namespace.
            _say(
                f"On cluster {self.subject.cluster}, run `kubectl -n {name} annotate c5c3 --all {PAUSED}-` and"
                f" `kubectl delete namespace {name}`. Then run this command again."
            )
            return False
        await self._wait_for("the retention of its projects", self._unretained_orders)
        await self._write_records()
        for order in (order for order in self.orders if PAUSED in order.annotations):
            kind = self.clients.kinds[order.kind]
            await self.management.patch(kind, name, order.name, {"metadata": {"annotations": {PAUSED: None}}})
        if self.live_namespace:
            await self.management.delete(kinds.NAMESPACE, "", name, self.live_namespace["metadata"]["uid"])
            _say(f"Deleting the namespace {name}.")
        await self._wait_for("the deletion of its orders", self._remaining_orders)
        return True

    async def _delete_projects(self, emptied: Collection[str]) -> None:
        await self.read_projects()
        for project in self.projects:
            if project.id not in emptied or project.why_kept(self.named):
                continue
            if project.usage:
                self.kept[project.id] = f"it has new resources ({project.usage})"
                continue
            await asyncio.to_thread(self.cloud.delete, project)
            for index, record in enumerate(self.records):
                self.records[index] = record.model_copy(update={"projects": record.projects - {project.id}})
            await self._write_records()
            _say(f"Deleted {project}.")

    async def _report_leftovers(self) -> bool:
        """Lists what stays. Returns True if that includes a project."""
        await self.read_projects()
        for project in self.projects:
            cause = self.kept.get(project.id) or project.why_kept(self.named) or "it was not in the confirmed plan"
            _say(f"Kept {project}, because {cause}.")
            for line in self._contents(project):
                _say(line)
        for team in self.teams:
            home = team.planes[0].namespace
            builder = RowBuilder(team.inventory, team.registry, datetime.now(UTC))
            for row in builder.claimed(await read_claims(self.management, home)):
                if team.includes(*row.place):
                    _say(_describe_retained(row, home))
        _say(f"The revocation of {self.tenant} stays in place.")
        return bool(self.projects)


def _describe_retained(row: Row, plane_namespace: str) -> str:
    release = f"{kubectl()} -n {plane_namespace} delete lease {row.claim}"
    if not row.name:
        return f"Kept a schema whose name is not recorded. Once you have dropped it, run: {release}"
    drop = f"mariadb -e {quote(f'DROP DATABASE `{row.name}`')}"
    command = drop if row.type == "schema" else f"rabbitmqctl delete_vhost {quote(row.name)}"
    return f"Kept {row.type} {row.name}. To delete it: {command} && {release}"
