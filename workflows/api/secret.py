"""`spec.secret`: what a delivered Secret holds beyond its usual keys. CobaltCore does not have it."""

from __future__ import annotations

from workflows.api.meta import Model, NameRef

ENV = "Env"
CLOUD_CONF = "CloudConf"
URL = "URL"


class SecretSpec(Model):
    """`caFile` is the path at which consumers mount the Secret's CA certificate."""

    formats: tuple[str, ...] = ()
    ca_file: str = ""


class LoginSecretSpec(SecretSpec):
    """For a Keystone login."""

    cloud_name: str = ""


class UserSecretSpec(LoginSecretSpec):
    """For a user's password, whose login is unscoped without a project."""

    project_ref: NameRef | None = None
