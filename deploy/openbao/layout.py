"""The product's layout in OpenBao: mounts, roles and policies. Pure data, one table each.

The names are a contract: other programs and the product ask for exactly these. `extras` lists CobaltCore's own.
"""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

from activities.api.planes.openbao import TENANT
from activities.mariadb.database_engine import DatabaseTenant

POLICIES = Path(__file__).parent / "policies"
# Placeholder in policies for the accessor that OpenBao generates for the kubernetes/management mount.
ACCESSOR = "KUBERNETES_MANAGEMENT_ACCESSOR"
MANAGEMENT = "kubernetes/management"
DATABASE = "database/mariadb"
HOUR = 3600
OPERATOR = "c5c3-operator"
"""The product's own role and policy."""
BACKUP_DELETION = "c5c3-backup-deletion"
ORDER_DB = "order-db"
SERVICES = ("keystone", "glance", "placement", "barbican")
"""The OpenStack services whose database credentials CobaltCore fetches."""


@dataclass(frozen=True)
class Mount:
    """A secrets engine: where, of which type, with which options, and for how many seconds its leases may live."""

    path: str
    type: str
    options: dict[str, str] | None = None
    lives: int = 0


@dataclass(frozen=True)
class Role:
    """Which ServiceAccount gets which policy, and for how long its token lives."""

    name: str
    account: str
    namespace: str
    policy: str
    ttl: int
    max_ttl: int

    def body(self) -> dict[str, Any]:
        """The request body for the kubernetes auth method."""
        return {
            "bound_service_account_names": [self.account],
            "bound_service_account_namespaces": [self.namespace],
            "token_policies": [self.policy],
            "token_ttl": self.ttl,
            "token_max_ttl": self.max_ttl,
        }


LONGEST = 72 * HOUR
"""Maximum lifetime of a database credential and of its issuing token, whose expiry revokes it."""

MOUNTS = (
    Mount("kv-v2", "kv", options={"version": "2"}),
    Mount("pki", "pki", lives=87600 * HOUR),
    Mount(DATABASE, "database", lives=LONGEST),
    Mount("barbican", "kv", options={"version": "2"}),
)
AUTHS = (
    ("kubernetes/management", "kubernetes"),
    ("kubernetes/control-plane", "kubernetes"),
    ("kubernetes/hypervisor", "kubernetes"),
    ("kubernetes/storage", "kubernetes"),
    ("approle", "approle"),
)


OURS = frozenset({OPERATOR, BACKUP_DELETION, "order-db-dynamic"})
"""The policies that only this product uses."""


def roles(operator_account: str = "c5c3-operator", operator_namespace: str = "c5c3-system") -> tuple[Role, ...]:
    """The roles on kubernetes/management. A database lease dies with the token that issued it, hence 72 h there."""
    if "*" in operator_account + operator_namespace:
        raise ValueError("the operator's role must be bound to one ServiceAccount in one namespace; * is not allowed")
    # Keep the extra roles first, and order-db right after them, because `extras.are_omitted` relies on that order.
    return (
        Role("eso-management", "external-secrets", "external-secrets", "eso-management", HOUR, 4 * HOUR),
        *(Role(f"{s}-db", f"{s}-db-creds", "*", f"{s}-db-dynamic", LONGEST, LONGEST) for s in SERVICES),
        Role(ORDER_DB, "order-db-creds", "*", "order-db-dynamic", LONGEST, LONGEST),
        Role(TENANT, "eso-tenant-auth", "*", TENANT, HOUR, 4 * HOUR),
        Role(OPERATOR, operator_account, operator_namespace, OPERATOR, HOUR // 4, HOUR // 4),
    )


def policy_texts(accessor: str) -> dict[str, str]:
    """Every policy by its name, for the mount that has this accessor."""
    if not accessor:
        raise ValueError("the accessor of kubernetes/management is not known: run setup-auth first")
    return {file.stem: file.read_text().replace(ACCESSOR, accessor) for file in sorted(POLICIES.glob("*.hcl"))}


def keystone_role(tenant: DatabaseTenant) -> dict[str, Any]:
    """Returns Keystone's role on the plane's connection. `_` is escaped because it is a wildcard in grants."""
    grant = f"GRANT ALL PRIVILEGES ON `{tenant.schema.replace('_', chr(92) + '_')}`.* TO '{{{{name}}}}'@'%';"
    return {
        "db_name": tenant.name,
        "creation_statements": ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';", grant],
        "revocation_statements": ["DROP USER IF EXISTS '{{name}}'@'%';"],
        "default_ttl": 48 * HOUR,
        "max_ttl": LONGEST,
    }
