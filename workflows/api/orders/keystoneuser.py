"""KeystoneUser: a user in the admin domain of a ControlPlane, and its password (deploy/crds/)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from pydantic import Field

from workflows.api import kinds
from workflows.api.meta import Status
from workflows.api.rotation import Generation, Schedule, Time
from workflows.api.secret import UserSecretSpec
from workflows.api.validation import common
from workflows.api.validation.order import OrderSpec
from workflows.api.validation.recorded import FINAL_NAME, Recorded
from workflows.api.validation.rules import Fields, Text


class KeystoneUserSpec(OrderSpec):
    """The order's spec. Raising `passwordGeneration` above the live one requests a rotation."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": common.PLANE_REF,
            "userName": common.KEYSTONE_NAME,
            "passwordGeneration": common.GENERATION,
            "rotation": common.ROTATION,
            "secret": common.LOGIN_SECRET.with_fields(projectRef=Fields({"name": Text(253)}, required=common.NO_ORDER)),
        },
        required={"controlPlaneRef": common.NO_PLANE},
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
