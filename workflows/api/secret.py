"""`spec.secret`: what a delivered Secret holds beyond its usual keys. CobaltCore does not have it."""

from __future__ import annotations

from workflows.api.meta import Model, NameRef

ENV = "Env"
CLOUD_CONF = "CloudConf"
URL = "URL"


class SecretSpec(Model):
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
