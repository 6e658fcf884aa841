"""Decodes Secrets, and models `spec.secret`, the metadata and keys that an order adds. CobaltCore lacks that field."""

from base64 import b64decode
from collections.abc import Mapping
from typing import Any

from pydantic import Field

from activities.api.kubernetes.meta import Model, NameRef

ENV = "Env"
CLOUD_CONF = "CloudConf"
URL = "URL"

SOURCE_SECRET = "source"  # noqa: S105
"""The name of the Secret that a KeystoneService pushes to OpenBao, after the order's prefix."""


class SecretMetadata(Model):
    """The labels and annotations that an order sets explicitly on its delivered Secret."""

    labels: dict[str, str] = Field(default_factory=dict)
    annotations: dict[str, str] = Field(default_factory=dict)

    @property
    def has_only_metadata(self) -> bool:
        """True if `spec.secret` sets labels or annotations, and none of the fields that affect the Secret's data."""
        return bool(self.model_fields_set) and self.model_fields_set <= {"labels", "annotations"}


class SecretSpec(SecretMetadata):
    """The further formats of a delivered Secret. `caFile` is the path at which consumers mount its CA certificate."""

    formats: tuple[str, ...] = ()
    ca_file: str = ""


class LoginSecretSpec(SecretSpec):
    """`spec.secret` of a Keystone login. `cloudName` is the name of its entry in `clouds.yaml`."""

    cloud_name: str = ""


class UserSecretSpec(LoginSecretSpec):
    """`spec.secret` of a KeystoneUser. The login is scoped to `projectRef`, and unscoped without it."""

    project_ref: NameRef | None = None


def secret_name(order_name: str) -> str:
    """Returns the name of an order's delivered Secret. People refer to this name, so it has no hash."""
    return f"{order_name}-credentials"


def decode_secret_data(secret: Mapping[str, Any] | None) -> dict[str, bytes]:
    """Returns the Secret's data without its base64 encoding. It is empty for a missing Secret."""
    data = (secret or {}).get("data") or {}
    return {key: b64decode(value) for key, value in data.items()}


def decode_value(secret: Mapping[str, Any] | None, key: str) -> str:
    """Returns one value of a Secret as text. It is empty if the value is missing or not UTF-8."""
    data = (secret or {}).get("data") or {}
    try:
        return b64decode(data.get(key) or "").decode()
    except UnicodeDecodeError:
        # Do not raise the error, because it contains the secret value.
        return ""
