"""Lists what an OpenBao contains, for comparing it with the minimal layout."""

from deploy.openbao.bootstrap import Connection

ROLES = "auth/kubernetes/management/role"
POLICIES = "sys/policies/acl"
DATABASE_ROLES = "database/mariadb/roles"
MINIMAL = {
    "sys/mounts/kv-v2",
    "sys/mounts/database/mariadb",
    "sys/auth/kubernetes/management",
    *(f"{ROLES}/{name}" for name in ("eso-tenant", "order-db", "c5c3-operator")),
    *(f"{POLICIES}/{name}" for name in ("eso-tenant", "order-db-dynamic", "c5c3-operator", "c5c3-backup-deletion")),
}
_BUILT_IN = {
    *(f"sys/mounts/{name}" for name in ("cubbyhole", "identity", "sys")),
    "sys/auth/token",
    *(f"{POLICIES}/{name}" for name in ("default", "root")),
}


def contents(connection: Connection) -> set[str]:
    """Returns the paths of all mounts, roles and policies, except for OpenBao's own and the roles of orders."""
    client = connection.client()
    paths = set()
    for folder in ("sys/mounts", "sys/auth"):
        paths |= {f"{folder}/{name.rstrip('/')}" for name in client.read(folder)["data"]}
    for folder in (ROLES, POLICIES, DATABASE_ROLES):
        if listed := client.list(folder):
            paths |= {f"{folder}/{name}" for name in listed["data"]["keys"]}
    return {path for path in paths - _BUILT_IN if not path.startswith(f"{DATABASE_ROLES}/order.")}
