"""MariaDBDatabase: a schema on the MariaDB that a plane's services share, and a credential for it (deploy/crds/)."""

from collections.abc import Mapping
from typing import Any, ClassVar

from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import Status
from activities.api.kubernetes.secret import URL, SecretSpec
from activities.api.validation import rules
from activities.api.validation.order import OrderSpec, Recorded
from activities.api.validation.rules import PLACEHOLDER, Fields, Findings, Text, one_of, set_of

RETAIN = "Retain"
DELETE = "Delete"

REFRESH = "c5c3.io/refresh-credential"
"""Annotation of the order. Each new value requests a new credential."""


def can_be_granted(schema: str) -> bool:
    """True if the name fits the 64 characters in which MariaDB stores a grant's schema, where each `_` is escaped."""
    return len(schema) + schema.count("_") <= 64


class MariaDBDatabaseSpec(OrderSpec):
    """The order's spec."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": rules.PLANE_REF,
            "databaseName": Text(64, "[A-Za-z0-9_]+", "consist of letters, digits and underscores"),
            "deletionPolicy": rules.DELETION_POLICY,
            "secret": rules.SECRET_METADATA.with_fields(formats=set_of(one_of(URL), most=1), caFile=rules.CA_FILE),
        },
        required={"controlPlaneRef": rules.NO_PLANE},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {"spec.databaseName": Recorded(kinds.DATABASE, "database", "name")}

    database_name: str = ""
    deletion_policy: str = ""
    secret: SecretSpec | None = None

    @classmethod
    def check_fields_together(cls, spec: dict[str, Any], order_name: str, findings: Findings) -> None:
        if "databaseName" not in spec and "." in order_name:
            findings.reject("spec.databaseName", "is required, because metadata.name contains a dot")
            spec["databaseName"] = PLACEHOLDER

    def effective_name(self, metadata_name: str) -> str:
        """Returns the schema's name."""
        return self.database_name or default_schema_name(metadata_name)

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


def default_schema_name(order_name: str) -> str:
    return order_name.replace("-", "_")
