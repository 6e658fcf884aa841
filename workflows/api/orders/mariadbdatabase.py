"""MariaDBDatabase: a schema on the MariaDB that a plane's services share, and a credential for it (deploy/crds/)."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model, Status
from workflows.api.secret import SecretSpec

RETAIN = "Retain"
DELETE = "Delete"

REFRESH = "c5c3.io/refresh-credential"
"""Annotation of the order. Each new value requests a new credential."""


def can_be_granted(schema: str) -> bool:
    """True if the name fits the 64 characters in which MariaDB stores a grant's schema, where each `_` is escaped."""
    return len(schema) + schema.count("_") <= 64


class MariaDBDatabaseSpec(Model):
    """The order's spec."""

    control_plane_ref: ControlPlaneRef
    database_name: str = ""
    deletion_policy: str = ""
    secret: SecretSpec | None = None

    def effective_name(self, metadata_name: str) -> str:
        """Returns the schema's name: `databaseName`, or the order's name with `_` for `-`."""
        return self.database_name or metadata_name.replace("-", "_")

    @property
    def effective_policy(self) -> str:
        """The schema's deletion policy, Retain by default."""
        return self.deletion_policy or RETAIN


class MariaDBDatabaseStatus(Status):
    """The fields of `status` beside the conditions. Each keeps its last value while a step waits."""

    database_name: str = ""
    role_name: str = ""
    host: str = ""
    port: int | None = None
    credentials_refreshed_at: str = ""
    credentials_revoked_up_to: str = ""
    secret_name: str = ""
    secret_keys: tuple[str, ...] = ()
