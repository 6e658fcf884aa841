"""KeystoneApplicationCredential: a login of an ordered user on an ordered project (deploy/crds/)."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model, NameRef
from workflows.api.rotation import Generation, Schedule
from workflows.api.secret import LoginSecretSpec


class AccessRule(Model):
    """A request that the credential may make. `service` is a service type."""

    service: str
    method: str
    path: str


class KeystoneApplicationCredentialSpec(Model):
    """The order's spec. Raising `credentialGeneration` above the live one requests a rotation."""

    control_plane_ref: ControlPlaneRef
    user_ref: NameRef
    project_ref: NameRef
    roles: tuple[str, ...] = ()
    access_rules: tuple[AccessRule, ...] = ()
    credential_generation: Generation = 1
    rotation: Schedule = Schedule()
    secret: LoginSecretSpec | None = None
