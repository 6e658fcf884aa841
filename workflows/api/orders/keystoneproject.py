"""KeystoneProject: a new project in a ControlPlane's admin domain, or an existing one (deploy/crds/)."""

from __future__ import annotations

from pydantic import Field

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model, Status


class KeystoneProjectSpec(Model):
    """The order's spec.

    deletion_policy  `Retain`, `Delete`, or empty, which leaves a retained project retained
    """

    control_plane_ref: ControlPlaneRef
    project_name: str = ""
    existing: bool = False
    domain_name: str = ""
    description: str = ""
    deletion_policy: str = ""

    @property
    def keeps_project(self) -> bool:
        """True if the spec forbids deleting the project."""
        return self.existing or self.deletion_policy == "Retain"

    def effective_domain(self, admin_domain: str) -> str:
        """Returns the name of the project's domain: `domainName`, or the plane's admin domain."""
        return self.domain_name or admin_domain

    def effective_name(self, metadata_name: str) -> str:
        """Returns the project's name in Keystone: `projectName`, or the order's own name."""
        return self.project_name or metadata_name


class KeystoneProjectStatus(Status):
    """The fields of `status` beside the conditions, set once the project is provisioned."""

    project_id: str = Field("", alias="projectID")
    project_name: str = ""
    domain_name: str = ""
