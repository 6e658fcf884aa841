"""KeystoneRoleAssignment: one role of an ordered user, or of an existing group or person, on a KeystoneProject."""

from collections.abc import Mapping
from typing import Any, ClassVar

from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import NameRef
from activities.api.planes.plane_spec import Group, Person
from activities.api.validation import rules
from activities.api.validation.order import REFERENCED_ORDER, OrderSpec, Recorded
from activities.api.validation.rules import PLACEHOLDER, Fields, Findings


class KeystoneRoleAssignmentSpec(OrderSpec):
    """The order's spec. It has one of `user_ref`, `group` and `user`."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": rules.PLANE_REF,
            "userRef": rules.ORDER_REF,
            "group": Fields(
                {"name": rules.TRIMMED_NAME, "domainName": rules.TRIMMED_NAME}, required={"name": PLACEHOLDER}
            ),
            "user": Fields(
                {"name": rules.PERSON_NAME, "domainName": rules.TRIMMED_NAME},
                required={"name": PLACEHOLDER, "domainName": PLACEHOLDER},
            ),
            "projectRef": rules.ORDER_REF,
            "role": rules.KEYSTONE_NAME,
        },
        required={"controlPlaneRef": rules.NO_PLANE, "projectRef": rules.NO_ORDER, "role": PLACEHOLDER},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.userRef.name": Recorded(kinds.KORC_ROLE_ASSIGNMENT, "assignment", "resource.userRef", REFERENCED_ORDER),
        "spec.group.name": Recorded(kinds.KORC_KEYSTONE_GROUP, "group", "import.filter.name"),
        "spec.group.domainName": Recorded(kinds.KORC_DOMAIN, "domain", "import.filter.name"),
        "spec.user.name": Recorded(kinds.KORC_USER, "person", "import.filter.name"),
        "spec.user.domainName": Recorded(kinds.KORC_DOMAIN, "domain", "import.filter.name"),
        "spec.projectRef.name": Recorded(
            kinds.KORC_ROLE_ASSIGNMENT, "assignment", "resource.projectRef", REFERENCED_ORDER
        ),
        "spec.role": Recorded(kinds.KORC_ROLE, "role", "import.filter.name"),
    }

    user_ref: NameRef | None = None
    group: Group | None = None
    user: Person | None = None
    project_ref: NameRef
    role: str

    @classmethod
    def check_fields_together(cls, spec: dict[str, Any], order_name: str, findings: Findings) -> None:
        if len(spec.keys() & {"userRef", "group", "user"}) != 1:
            findings.reject("spec.userRef", "or spec.group or spec.user must be set, but only one of them")
            spec.pop("group", None)
            spec.pop("user", None)
            spec["userRef"] = rules.NO_ORDER
