"""KeystoneApplicationCredential: a login of an ordered user on an ordered project (deploy/crds/)."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model, NameRef
from workflows.api.rotation import Generation, Schedule
from workflows.api.secret import LoginSecretSpec


class KeystoneApplicationCredentialSpec(Model):
    """The order's spec. Raising `credentialGeneration` above the live one requests a rotation."""

    control_plane_ref: ControlPlaneRef
    user_ref: NameRef
    project_ref: NameRef
    credential_generation: Generation = 1
    rotation: Schedule = Schedule()
    secret: LoginSecretSpec | None = None
