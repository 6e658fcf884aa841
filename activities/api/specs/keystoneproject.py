"""KeystoneProject: a new project in a ControlPlane's admin domain, or an existing one (deploy/crds/)."""

from collections.abc import Mapping
from typing import Any, ClassVar

from pydantic import Field

from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import Status
from activities.api.validation import rules
from activities.api.validation.order import OrderSpec, Recorded
from activities.api.validation.rules import Boolean, Fields, Findings, Text


class KeystoneProjectSpec(OrderSpec):
    """The order's spec.

    deletion_policy  `Retain`, `Delete`, or empty, which leaves a retained project retained
    """

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": rules.PLANE_REF,
            "projectName": rules.KEYSTONE_NAME,
            "existing": Boolean(),
            "domainName": rules.TRIMMED_NAME,
            "description": Text(255),
            "deletionPolicy": rules.DELETION_POLICY,
        },
        required={"controlPlaneRef": rules.NO_PLANE},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.projectName": Recorded(kinds.KORC_PROJECT, "project", "resource.name")
    }

    project_name: str = ""
    existing: bool = False
    domain_name: str = ""
    description: str = ""
    deletion_policy: str = ""

    @classmethod
    def check_fields_together(cls, spec: dict[str, Any], order_name: str, findings: Findings) -> None:
        if spec.get("existing") and spec.pop("description", None):
            findings.reject("spec.description", "is not allowed with existing: true")
        if not spec.get("existing") and spec.pop("domainName", None):
            findings.reject("spec.domainName", "needs existing: true")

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
