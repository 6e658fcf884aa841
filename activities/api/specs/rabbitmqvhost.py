"""RabbitMQVhost: a vhost on the plane's message bus, and a user for it."""

from collections.abc import Mapping
from typing import Any, ClassVar

from activities.api.kubernetes.secret import SecretMetadata
from activities.api.orders.rotation import CredentialStatus, Generation, Schedule
from activities.api.validation import rules
from activities.api.validation.order import OrderSpec
from activities.api.validation.rules import Boolean, Fields

_FIELDS = {
    "username": "id",
    "passwordGeneration": "generation",
    "lastRotation": "last_rotation",
    "nextRotation": "next_rotation",
    "previousPasswordGeneration": "previous_generation",
    "previousPasswordDeleteAt": "previous_delete_at",
    "revokedGeneration": "revoked_generation",
}
"""The fields of `CredentialStatus`, by their names in this kind's status."""

CONNECTED_USERS = "connectedUsers"
"""The field of the status that names the replaced users that are kept for their connections."""


class RabbitMQVhostSpec(OrderSpec):
    """The order's spec. Raising `passwordGeneration` above the live one requests a rotation."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": rules.PLANE_REF,
            "passwordGeneration": rules.GENERATION,
            "rotation": rules.ROTATION_WITH_GRACE,
            "managementAccess": Boolean(),
            "deletionPolicy": rules.DELETION_POLICY,
            "secret": rules.SECRET_METADATA,
        },
        required={"controlPlaneRef": rules.NO_PLANE},
    )

    password_generation: Generation = 1
    rotation: Schedule = Schedule()
    management_access: bool = False
    deletion_policy: str = "Retain"
    secret: SecretMetadata | None = None


def users_from_status(status: Mapping[str, Any]) -> CredentialStatus:
    """Reads the live and the previous broker user from an order's status."""
    return CredentialStatus.model_validate({field: status.get(name) for name, field in _FIELDS.items()}, by_name=True)


def users_to_status_fields(users: CredentialStatus) -> dict[str, Any]:
    """Returns the status fields for these users. It is the reverse of `users_from_status`."""
    values = users.model_dump(mode="json")
    return {name: values[field] for name, field in _FIELDS.items()}
