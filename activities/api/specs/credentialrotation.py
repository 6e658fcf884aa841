"""CredentialRotation: one rotation of a credential that a plane or a KeystoneService has."""

from activities.api.kubernetes.meta import Condition, Model

ADMIN = "adminApplicationCredential"
ACCOUNT = "serviceAccountPassword"


class CredentialRotationSpec(Model):
    """The spec of a CredentialRotation. The three fields that count days are accepted and have no effect."""

    target: str = ""
    keystone_service: str = ""
    bootstrap: bool = False
    re_mint: bool = False
    interval_days: int | None = None
    pre_rotation_days: int | None = None
    grace_period_days: int | None = None


class CredentialRotationStatus(Model):
    """The status of a CredentialRotation.

    replaces      identifies the credential that is being replaced: an account's generation, or an object's uid
    target_state  `RotationTarget.state` when the rotation was first requested
    """

    observed_generation: int = 0
    last_triggered_generation: int = 0
    replaces: str = ""
    target_state: str = ""
    conditions: tuple[Condition, ...] = ()
