"""KeystoneUser: a user in the admin domain of a ControlPlane, and its password (deploy/crds/)."""

from collections.abc import Mapping
from typing import ClassVar

from pydantic import Field

from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import Status
from activities.api.kubernetes.secret import UserSecretSpec
from activities.api.orders.rotation import Generation, Schedule, Time
from activities.api.validation import rules
from activities.api.validation.order import FINAL_NAME, OrderSpec, Recorded
from activities.api.validation.rules import Fields, Text


class KeystoneUserSpec(OrderSpec):
    """The order's spec. Raising `passwordGeneration` above the live one requests a rotation."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": rules.PLANE_REF,
            "userName": rules.KEYSTONE_NAME,
            "passwordGeneration": rules.GENERATION,
            "rotation": rules.ROTATION,
            "secret": rules.LOGIN_SECRET.with_fields(projectRef=Fields({"name": Text(253)}, required=rules.NO_ORDER)),
        },
        required={"controlPlaneRef": rules.NO_PLANE},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.userName": Recorded(kinds.KORC_USER, "user", "resource.name", FINAL_NAME)
    }

    user_name: str = ""
    password_generation: Generation = 1
    rotation: Schedule = Schedule()
    secret: UserSecretSpec | None = None

    def effective_name(self, metadata_name: str) -> str:
        """Returns the user's name in Keystone: `userName`, or the order's own name."""
        return self.user_name or metadata_name


class KeystoneUserStatus(Status):
    """The fields of `status` about the user. `passwordGeneration` is the generation that Keystone holds."""

    user_id: str | None = Field(None, alias="userID")
    password_generation: int | None = None
    password_expires_at: Time | None = None
    last_password_rotation: Time | None = None
    next_password_rotation: Time | None = None
    # Only the delivery writes this field.
    secret_name: str | None = Field(None, exclude=True)
