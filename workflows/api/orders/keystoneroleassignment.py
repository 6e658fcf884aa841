"""KeystoneRoleAssignment: one role of an ordered user, or of an existing group, on a KeystoneProject."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from workflows.api import kinds
from workflows.api.meta import NameRef
from workflows.api.plane_spec import Group
from workflows.api.validation import common
from workflows.api.validation.order import OrderSpec
from workflows.api.validation.recorded import REFERENCED_ORDER, Recorded
from workflows.api.validation.rules import PLACEHOLDER, Fields, Findings


class KeystoneRoleAssignmentSpec(OrderSpec):
    """The order's spec. It has either `user_ref` or `group`."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": common.PLANE_REF,
            "userRef": common.ORDER_REF,
            "group": Fields(
                {"name": common.TRIMMED_NAME, "domainName": common.TRIMMED_NAME}, required={"name": PLACEHOLDER}
            ),
            "projectRef": common.ORDER_REF,
            "role": common.KEYSTONE_NAME,
        },
        required={"controlPlaneRef": common.NO_PLANE, "projectRef": common.NO_ORDER, "role": PLACEHOLDER},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.userRef.name": Recorded(kinds.KORC_ROLE_ASSIGNMENT, "assignment", "resource.userRef", REFERENCED_ORDER),
        "spec.group.name": Recorded(kinds.KORC_KEYSTONE_GROUP, "group", "import.filter.name"),
        "spec.group.domainName": Recorded(kinds.KORC_DOMAIN, "domain", "import.filter.name"),
        "spec.projectRef.name": Recorded(
            kinds.KORC_ROLE_ASSIGNMENT, "assignment", "resource.projectRef", REFERENCED_ORDER
        ),
        "spec.role": Recorded(kinds.KORC_ROLE, "role", "import.filter.name"),
    }

    user_ref: NameRef | None = None
    group: Group | None = None
    project_ref: NameRef
    role: str

    @classmethod
    def check_fields_together(cls, spec: dict[str, Any], order_name: str, findings: Findings) -> None:
        if ("userRef" in spec) == ("group" in spec):
            findings.reject("spec.userRef", "or spec.group must be set, but not both")
            spec.pop("group", None)
            spec["userRef"] = common.NO_ORDER
