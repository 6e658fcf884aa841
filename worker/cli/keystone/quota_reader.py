"""Reads the limits and the usage of many projects from Nova, Cinder and Neutron, with an administrator's token."""

from collections.abc import Callable, Collection
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from activities.api.planes.plane_spec import QuotaUsage
from activities.clients.errors import OpenStackError
from activities.clients.openstack.connection import ProjectQuotas, get_quotas
from worker.cli.keystone import ca_bundle, login
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.lists import for_each

_SECONDS = 15.0


@dataclass(frozen=True)
class QuotaReader:
    """All methods block."""

    token: str = field(repr=False)
    ca_pem: str

    @classmethod
    def log_in(cls, cloud: AdminCloud) -> QuotaReader:
        """Raises CommandError."""
        session, access = login.connect(cloud)
        with closing(session.session):
            ca_pem = Path(ca_bundle.for_openssl(cloud.ca_file)).read_text() if Path(cloud.ca_file).is_file() else ""
            return cls(str(access.auth_token), ca_pem)

    def read(
        self, service: str, url: str, ids: Collection[str], on_project: Callable[[], None] = lambda: None
    ) -> tuple[dict[str, dict[str, QuotaUsage]], str]:
        """Returns the quotas of the projects that could be read, by ID, and the first error.

        It sends no more requests once the service is unreachable.
        """
        errors: list[OpenStackError] = []

        def read_one(id_: str) -> dict[str, QuotaUsage] | None:
            on_project()
            if all(error.status for error in errors):
                try:
                    return get_quotas(ProjectQuotas(self.token, self.ca_pem, service, url, id_, _SECONDS))
                except OpenStackError as error:
                    errors.append(error)
            return None

        found = for_each(ids, read_one)
        return {id_: quotas for id_, quotas in found.items() if quotas is not None}, str(errors[0]) if errors else ""
