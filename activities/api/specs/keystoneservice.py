"""KeystoneService: a catalog entry, a service account, or both, in the Keystone of a ControlPlane (deploy/crds/).

Defaults are derived on every read. The stored object keeps omitted fields empty.
"""

from datetime import timedelta
from typing import Any

from pydantic import Field

from activities.api.kubernetes.meta import Model
from activities.api.kubernetes.secret import LoginSecretSpec
from activities.api.orders.rotation import CredentialStatus, Schedule, Time
from activities.api.planes.controlplane import ControlPlane, ControlPlaneRef


class Endpoint(Model):
    """One address of the service; `interface` is public, internal or admin, each at most once."""

    interface: str
    url: str


class Catalog(Model):
    """`spec.catalog`: the service's entry in the catalog."""

    service_type: str
    service_name: str = ""
    adopt: bool = False
    endpoints: tuple[Endpoint, ...] = ()
    registered_limits: tuple[Any, ...] = ()

    def effective_name(self, metadata_name: str) -> str:
        """Returns the service's name in Keystone: `serviceName`, or the order's own name."""
        return self.service_name or metadata_name


class AccountProject(Model):
    """The Keystone project of the service's user. It has to exist, unless `create` is true."""

    name: str
    create: bool = False


class AccountRotation(Schedule):
    """`spec.account.rotation`. `mode` is Manual or Scheduled, and `interval` counts only if it is Scheduled."""

    mode: str = "Manual"


class Account(Model):
    """`spec.account`: the service's login."""

    user_name: str = ""
    domain_name: str = ""
    adopt: bool = False
    project: AccountProject
    roles: tuple[str, ...] = ()
    system_roles: tuple[str, ...] = ()
    rotation: AccountRotation = AccountRotation()
    credential_type: str = "Password"

    @property
    def delivers_password(self) -> bool:
        return self.credential_type == "Password"

    @property
    def schedule(self) -> Schedule:
        """The rotation schedule of the delivered credential. Its interval is zero unless the mode is Scheduled."""
        manual = Schedule(interval=timedelta(), grace_period=self.rotation.grace_period)
        return self.rotation if self.rotation.mode == "Scheduled" else manual

    @property
    def password_schedule(self) -> Schedule:
        """The schedule of the user's password. It is off if an application credential is delivered instead."""
        return self.schedule if self.delivers_password else Schedule(interval=timedelta())

    def effective_user(self, metadata_name: str) -> str:
        """Returns the user's name in Keystone: `userName`, or the order's own name."""
        return self.user_name or metadata_name

    def effective_domain(self, plane: ControlPlane) -> str:
        """Returns the domain of user and project: `domainName`, or the plane's current admin domain."""
        return self.domain_name or plane.admin_domain


class KeystoneServiceSpec(Model):
    """The order's spec. Admission requires `catalog`, `account` or both."""

    control_plane_ref: ControlPlaneRef
    catalog: Catalog | None = None
    account: Account | None = None
    secret: LoginSecretSpec | None = None


class EndpointStatus(Model):
    """One row of `status.catalog.endpoints`; the id is empty until it is known."""

    interface: str
    id: str = ""


class CatalogStatus(Model):
    """`status.catalog`: the Keystone ids of the service and its endpoints."""

    service_id: str = Field("", alias="serviceID")
    endpoints: tuple[EndpointStatus, ...] = ()


class AccountStatus(Model):
    """`status.account`: the Keystone ids of user and project, and the state of the credential."""

    secret_name: str = ""
    user_id: str = Field("", alias="userID")
    project_id: str = Field("", alias="projectID")
    password_generation: int | None = None
    password_expires_at: str | None = None
    last_password_rotation: str | None = None
    next_password_rotation: Time | None = None
    scheduled_from: Time | None = None
    previous_password_generation: int | None = None
    previous_password_delete_at: Time | None = None
    application_credential: CredentialStatus | None = None
    unknown_children: tuple[str, ...] | None = None

    def serialized(self) -> dict[str, Any]:
        return self.model_dump(mode="json", by_alias=True, exclude_none=True)
