"""The parts of CobaltCore's layout that c5c3-orders does not use. The setup creates them only on request."""

from collections.abc import Set

from deploy.openbao import layout

MOUNTS = frozenset({"pki", "barbican"})
AUTHS = frozenset({"kubernetes/control-plane", "kubernetes/hypervisor", "kubernetes/storage", "approle"})
ROLES = frozenset({"eso-management", *(f"{service}-db" for service in layout.SERVICES)})
POLICIES = frozenset({"eso-management", "ci-cd-provisioner", *(f"{service}-db-dynamic" for service in layout.SERVICES)})

MOUNTS_ACCESS = ("the secrets engines pki and barbican",)
AUTH_ACCESS = (
    "the auth methods approle, kubernetes/control-plane, kubernetes/hypervisor and kubernetes/storage",
    "the role eso-management, which lets External Secrets read kv-v2/bootstrap/* and kv-v2/infrastructure/*",
    "the roles keystone-db, glance-db, placement-db and barbican-db, which let a ServiceAccount such as"
    " keystone-db-creds fetch that service's database credentials for its namespace",
)
POLICIES_ACCESS = (
    "the policy eso-management, which can read kv-v2/bootstrap/* and kv-v2/infrastructure/*",
    "the policies keystone-db-dynamic, glance-db-dynamic, placement-db-dynamic and barbican-db-dynamic, which can fetch"
    " the database credentials of those services",
    "the policy ci-cd-provisioner, which can read and write all of kv-v2 once it is attached to a role",
)


def keystone_access(role: str, schema: str) -> str:
    return f"the database role {role}, which issues users with all privileges on Keystone's schema {schema}"


def are_present(roles: Set[str], policies: Set[str]) -> bool:
    """True if an OpenBao with these roles and policies has CobaltCore's layout, and nobody has removed part of it."""
    # Without the product's roles, the auth mount is new, so the missing extra roles say nothing.
    has_own_role = layout.ORDER_DB in roles or layout.OPERATOR in roles
    return policies >= POLICIES and (roles >= ROLES or not has_own_role)
