"""Reads the rows of `report`. What cannot be read is unknown and an error, and the rest stays complete."""

import asyncio
from contextlib import closing, nullcontext
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache

from keystoneauth1.session import Session
from rich.progress import Progress

from activities.api.kubernetes.kinds import KORC_PROJECT, LEASE
from activities.api.kubernetes.meta import Model
from activities.api.orders.declaration import DeclaredKinds
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import SERVICE_NAMES
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone.children.adoption import is_order_tag
from worker.cli.audit.inventory import Inventory, select_planes
from worker.cli.cluster.clients import describe_error
from worker.cli.keystone import login, stored_credential
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.lists import KeystoneLister, KeystoneRequestError
from worker.cli.keystone.quota_reader import QuotaReader
from worker.cli.output.errors import CommandError
from worker.cli.report.rows import Row, RowBuilder, Usage


class Report(Model):
    """The result of `report`. It is `complete` if there are no `errors`."""

    complete: bool
    rows: tuple[Row, ...]
    errors: tuple[str, ...]


async def read_claims(management: Cluster, plane_namespace: str) -> list[Object]:
    """Returns the Leases of databases and vhosts."""
    leases = []
    async for page in management.pages(LEASE, plane_namespace):
        holders = (((lease.get("spec") or {}).get("holderIdentity") or "", lease) for lease in page["items"])
        leases += [lease for holder, lease in holders if holder.startswith(("MariaDBDatabase:", "RabbitMQVhost:"))]
    return leases


def keystone_of(cloud: AdminCloud, plane: ControlPlane, session: Session) -> KeystoneLister:
    """Returns the API for this session. Raises CommandError if it is not the ControlPlane's Keystone."""
    keystone = KeystoneLister(session, cloud.auth_url)
    if plane.keystone_id and keystone.get("role", plane.keystone_id) is None:
        raise CommandError(f"{cloud.auth_url} is not the Keystone of ControlPlane {plane.key}")
    return keystone


async def with_verified_login(management: Cluster, plane: ControlPlane) -> ControlPlane:
    record = await stored_credential.record_of(management, plane)
    return probed_login.with_verified_credential(plane, record) if record else plane


@dataclass
class ReportReader:
    """Reads one report. Without a `cloud`, it uses the admin credential of each ControlPlane."""

    management: Cluster
    registry: DeclaredKinds
    inventory: Inventory
    cloud: AdminCloud | None
    progress: Progress
    errors: list[str] = field(default_factory=list)

    async def read(self, wanted_plane: str | None) -> Report:
        inventory = self.inventory
        keys = [plane.key for plane in inventory.planes] + [plane.key for plane in inventory.invalid_planes]
        selected = select_planes(keys, wanted_plane, single_plane=self.cloud is not None)
        planes = [plane for plane in inventory.planes if plane.key in selected]
        self.errors += [failure.sentence for failure in inventory.failed_lists]
        self.errors += [f"cannot list {kind.kind} objects: {error}" for kind, error in inventory.unlisted.items()]
        self.errors += [plane.sentence for plane in inventory.invalid_planes if plane.key in selected]

        builder = RowBuilder(inventory, self.registry, datetime.now(UTC))
        projects = list(builder.projects())
        seen = {row.id for row in projects}
        rows: list[Row] = []
        for plane in planes:
            rows += await self._projects_of(
                plane, [row for row in projects if row.control_plane == plane.key], builder, seen
            )
        has_claims = True
        for namespace in sorted({plane.namespace for plane in planes}):
            try:
                claimed = builder.claimed(await read_claims(self.management, namespace))
                rows += [row for row in claimed if row.control_plane in selected]
            except ClusterError as error:
                self.errors.append(f"cannot list the schemas and vhosts in {namespace}: {describe_error(error)}")
                has_claims = False
        rows += builder.unused_assignments(planes, rows, is_certain=has_claims and inventory.has_all(KORC_PROJECT))
        rows.sort(key=lambda row: (not row.namespace, row.namespace, row.cluster, row.type, row.name or "", row.id))
        return Report(complete=not self.errors, rows=tuple(rows), errors=tuple(self.errors))

    async def _projects_of(
        self, plane: ControlPlane, rows: list[Row], builder: RowBuilder, seen: set[str]
    ) -> list[Row]:
        """Adds the retained projects, the tags and the quotas. `seen` has the IDs that have a row, in any plane."""
        urls = plane.spec.quota_endpoints.by_service
        rows = [row.model_copy(update={"quotas": dict.fromkeys(urls)}) for row in rows]
        try:
            if self.cloud is None and not plane.admin_credential_ready:
                if not rows:
                    # Such a ControlPlane may have no Keystone at all.
                    return []
                raise CommandError("the admin credential is not ready: pass one with --os-cloud")
            plane = await with_verified_login(self.management, plane)
            login_ = (
                nullcontext(self.cloud) if self.cloud else stored_credential.korc_admin_cloud(self.management, plane)
            )
            async with login_ as cloud:
                in_keystone = await asyncio.to_thread(_list_projects, cloud, plane)
                reader = await asyncio.to_thread(QuotaReader.log_in, cloud)
        except (CommandError, KeystoneRequestError, ClusterError) as error:
            self.errors.append(f"ControlPlane {plane.key}: cannot read its projects in Keystone: {error}")
            return rows
        if self.inventory.has_all(KORC_PROJECT):
            left = (project for id_, project in in_keystone.items() if id_ not in seen)
            rows += filter(None, (builder.retained_project(plane, project) for project in left))
            seen.update(row.id for row in rows)
        ids = {row.id for row in rows} & in_keystone.keys()
        read = await asyncio.gather(*(self._read_quotas(reader, plane, service, ids) for service in urls))
        return [_with_findings(row, in_keystone.get(row.id), dict(zip(urls, read, strict=True))) for row in rows]

    async def _read_quotas(
        self, reader: QuotaReader, plane: ControlPlane, service: str, ids: set[str]
    ) -> dict[str, dict[str, Usage]]:
        task = self.progress.add_task(f"{plane.key}: {SERVICE_NAMES[service]}", total=len(ids))
        url = plane.spec.quota_endpoints.by_service[service]
        found, error = await asyncio.to_thread(reader.read, service, url, ids, lambda: self.progress.advance(task))
        if error:
            self.errors.append(
                f"ControlPlane {plane.key}: cannot read all quotas from {SERVICE_NAMES[service]}: {error}"
            )
        # Share equal values, which most projects have, because a model takes a kilobyte.
        usage = cache(lambda quota: Usage(used=quota.used, limit=quota.limit))
        return {id_: {key: usage(quota) for key, quota in quotas.items()} for id_, quotas in found.items()}


def _list_projects(cloud: AdminCloud, plane: ControlPlane) -> dict[str, Object]:
    session, _ = login.connect(cloud)
    with closing(session.session):
        return {row["id"]: row for row in keystone_of(cloud, plane, session).list_all("/projects")}


def _with_findings(row: Row, project: Object | None, quotas: dict[str, dict[str, dict[str, Usage]]]) -> Row:
    if project is None:
        return row.model_copy(update={"state": "missing", "quotas": {}, "tags": ()})
    own = {service: by_id.get(row.id) for service, by_id in quotas.items()}
    exceeded = (
        f"{service}.{key}" for service, usage in own.items() for key, each in (usage or {}).items() if each.is_exceeded
    )
    tags = tuple(sorted(tag for tag in project.get("tags") or () if not is_order_tag(tag)))
    return row.model_copy(update={"name": project["name"], "tags": tags, "quotas": own, "exceeded": tuple(exceeded)})
