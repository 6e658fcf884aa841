"""Empties and deletes projects in one cloud. openstacksdk's cleanup runs as a temporary member of each project.

All methods block, and raise CommandError or KeystoneRequestError.
"""

import logging
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from queue import Queue
from typing import Any

from keystoneauth1.access import AccessInfoV3
from keystoneauth1.exceptions import ClientException
from openstack.config.cloud_region import from_session
from openstack.connection import Connection
from openstack.exceptions import SDKException
from openstack.resource import Resource
from os_service_types import ServiceTypes

from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import QuotaUsage
from activities.delivery.passwords import generate
from activities.keystone.deletion.retention import ProjectUsage
from worker.cli.keystone import login
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.lists import KeystoneLister, Row
from worker.cli.keystone.quota_reader import QuotaReader
from worker.cli.offboard.team import TeamProject
from worker.cli.output.errors import CommandError
from worker.cli.output.names import join_truncated

_CLEANED = frozenset({
    "compute", "block-storage", "network", "image", "orchestration", "dns", "key-manager", "load-balancer",
    "object-store",
})  # fmt: skip
"""The service types for which openstacksdk has a cleanup."""
_COUNTED = frozenset({"compute", "block-storage", "network"})
_WITHOUT_RESOURCES = frozenset({"identity", "placement"})
_MEMBER_ROLES = frozenset({"member", "reader"})
_MARK = "c5c3_offboarded_project"
"""An extra attribute of the temporary user. No order can set one, so a tenant cannot forge it."""
_USER_OPTIONS = {"ignore_change_password_upon_first_use": True}
_FAILED_ROUNDS = 3
_PAUSE_SECONDS = 2


def temporary_name(project_id: str) -> str:
    return f"c5c3-offboard-{project_id}"


class Cloud:
    """The administrator's session.

    tenants_services  the IDs of the catalog's services that a KeystoneCatalogEntry has registered
    """

    def __init__(self, admin: AdminCloud, tenants_services: Collection[str]) -> None:
        self._admin = admin
        self._session, token = login.connect(admin)
        login.admin_of(admin, token)
        self.keystone = KeystoneLister(self._session, admin.auth_url)
        catalog = token.service_catalog.catalog or ()
        self._services, self.unchecked_services = cleanable_services(catalog, tenants_services)

    @property
    def uncounted_services(self) -> list[str]:
        """The types of the services that the cleanup empties, although `usage` does not count their resources."""
        return sorted(self._services - _COUNTED)

    def close(self) -> None:
        self._session.session.close()

    def serves(self, plane: ControlPlane) -> bool:
        """False if this is known not to be the Keystone of the ControlPlane."""
        return not plane.keystone_id or self.keystone.get("role", plane.keystone_id) is not None

    def roles_on(self, project_id: str) -> list[Row]:
        """Returns the project's role assignments, without that of the temporary user."""
        rows = self.keystone.list_all("/role_assignments", **{"scope.project.id": project_id, "include_names": "true"})
        return [row for row in rows if not self._is_temporary(row.get("user"), project_id)]

    def usage(self, project: TeamProject) -> str:
        """Lists what Nova, Cinder and Neutron count in the project, and what is unknown. Empty if nothing is."""
        reader = QuotaReader.log_in(self._admin)
        responses: dict[str, Mapping[str, QuotaUsage] | str] = {}
        for service, url in project.plane.spec.quota_endpoints.by_service.items():
            found, error = reader.read(service, url, [project.id])
            responses[service] = error or found[project.id]
        return ProjectUsage(responses).summary

    def empty(self, project: TeamProject, seconds: float, *, may_share: bool) -> str:
        """Deletes the project's resources. Returns why it is not empty, or an empty string."""
        deadline = time.monotonic() + seconds
        with self._as_member(project) as member:
            if not may_share and (shared := list(self._shared_resources(member, project.id))):
                return f"it shares {join_truncated(shared)}. To delete it anyway, add --project {project.id}"
            failures = 0
            while True:
                _, errors = _clean(member, project.id, dry_run=False)
                left, unlisted = _clean(member, project.id, dry_run=True)
                if "network" in self._services:
                    # The cleanup does not mention a network that it skips because of a port, as it does with OVN.
                    left = left or [f"Network {each.id}" for each in member.network.networks(project_id=project.id)]
                problem = next(iter(unlisted), "") or join_truncated(left) or self.usage(project)
                if not problem:
                    return ""
                failures += bool(errors or unlisted)
                if failures == _FAILED_ROUNDS or time.monotonic() > deadline:
                    return f"it is not empty ({next(iter(errors), problem)})"
                time.sleep(_PAUSE_SECONDS)

    def delete(self, project: TeamProject) -> None:
        self._send("DELETE", f"/projects/{project.id}")

    def remove_member(self, plane: ControlPlane, project_id: str) -> None:
        """Deletes the temporary user, which an interrupted run may have left."""
        for user in self.keystone.list_all("/users", name=temporary_name(project_id), domain_id=self._domain_id(plane)):
            if user.get(_MARK) == project_id:
                self._send("DELETE", f"/users/{user['id']}")

    def _is_temporary(self, user: Row | None, project_id: str) -> bool:
        if user is None or user.get("name") != temporary_name(project_id):
            return False
        return (self.keystone.get("user", user["id"]) or {}).get(_MARK) == project_id

    @contextmanager
    def _as_member(self, project: TeamProject) -> Iterator[Any]:
        password = generate()
        fields = {"name": temporary_name(project.id), "domain_id": self._domain_id(project.plane), _MARK: project.id}
        role = self._only("role", self.keystone.list_all("/roles", name="member"), "member")
        user = self._send("POST", "/users", {"user": {**fields, "password": password, "options": _USER_OPTIONS}})[
            "user"
        ]
        try:
            self._send("PUT", f"/projects/{project.id}/users/{user['id']}/roles/{role['id']}")
            auth = {"user_id": user["id"], "password": password, "project_id": project.id}
            session, token = login.connect(replace(self._admin, auth=auth, overridden=()))
            with closing(session.session):
                check_member_token(token, project.id)
                region = from_session(
                    session,
                    region_name=self._admin.service_region or self._admin.region or project.plane.region,
                    interface=self._admin.interface,
                )
                for type_ in {row["service_type"] for row in ServiceTypes().services} - self._services:
                    region.disable_service(type_)
                with closing(Connection(config=region)) as member:
                    yield member
        except (SDKException, ClientException) as error:
            raise CommandError(f"the cleanup has failed: {error}") from None
        finally:
            self._send("DELETE", f"/users/{user['id']}")

    def _shared_resources(self, member: Any, project_id: str) -> Iterator[str]:
        if "network" in self._services:
            shared = {policy.object_id for policy in member.network.rbac_policies(project_id=project_id)}
            for network in member.network.networks(project_id=project_id):
                if network.is_shared or network.is_router_external or network.id in shared:
                    yield f"network {network.id}"
        if "image" in self._services:
            for image in member.image.images(owner=project_id, visibility="all"):
                # `shared` is the default visibility, and means private while the image has no members.
                has_members = image.visibility == "shared" and any(True for _ in member.image.members(image))
                if has_members or image.visibility in ("public", "community"):
                    yield f"image {image.id}"

    def _domain_id(self, plane: ControlPlane) -> str:
        domains = self.keystone.list_all("/domains", name=plane.admin_domain)
        return str(self._only("domain", domains, plane.admin_domain)["id"])

    def _only(self, noun: str, rows: list[Row], name: str) -> Row:
        if len(rows) != 1:
            raise CommandError(f"Keystone has no {noun} {name!r}")
        return rows[0]

    def _send(self, method: str, path: str, body: Row | None = None) -> Row:
        try:
            response = self._session.request(self.keystone.url + path, method, json=body, log=False)
        except ClientException as error:
            raise CommandError(f"Keystone failed {method} {path}: {error}") from None
        return dict(response.json()) if response.content else {}


def cleanable_services(catalog: Sequence[Row], tenants_services: Collection[str]) -> tuple[set[str], list[str]]:
    """Returns the types of the services that the cleanup may call, and of the others that may have resources."""
    types = {_official_type(row["type"]) for row in catalog}
    cleanable = (types & _CLEANED) - {_official_type(row["type"]) for row in catalog if row["id"] in tenants_services}
    return cleanable, sorted(types - cleanable - _WITHOUT_RESOURCES)


def check_member_token(token: AccessInfoV3, project_id: str) -> None:
    """Raises CommandError if the token could reach another project, for example because `member` implies `admin`."""
    roles = {name.lower() for name in token.role_names or ()}
    if token.project_id != project_id or roles & {"admin", "service", "advsvc", "reseller_admin", "reselleradmin"}:
        further = ", ".join(sorted(roles - _MEMBER_ROLES))
        raise CommandError(f"the role member implies {further}, with which a cleanup could delete in other projects")


def belongs_to(resource: Resource, project_id: str) -> bool:
    """False if the resource names another project. Some services name none to a member."""
    return (getattr(resource, "project_id", None) or project_id) == project_id


def _official_type(type_: str) -> str:
    return str(ServiceTypes().get_service_type(type_) or type_)


def _clean(member: Connection, project_id: str, *, dry_run: bool) -> tuple[list[str], list[str]]:
    """Runs the cleanup. Returns the resources that it has found, and the errors that it has only logged."""
    found: Queue[Resource] = Queue()
    with _logged_errors() as errors:
        member.project_cleanup(
            dry_run=dry_run,
            status_queue=found,
            resource_evaluation_fn=lambda resource, *_: belongs_to(resource, project_id),
        )
    return [f"{type(resource).__name__} {resource.id}" for resource in found.queue], errors


@contextmanager
def _logged_errors() -> Iterator[list[str]]:
    errors: list[str] = []

    class Collector(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            # The arguments are whole resources, which may contain a server's user data.
            cause = record.exc_info[1] if record.exc_info else None
            errors.append(str(cause or record.msg))

    logger, handler = logging.getLogger("openstack"), Collector(logging.ERROR)
    logger.addHandler(handler)
    logger.propagate = False
    try:
        yield errors
    finally:
        logger.removeHandler(handler)
