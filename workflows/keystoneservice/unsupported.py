"""The children and fields of a KeystoneService that a newer CobaltCore has, and that this product does not serve.

`workflows.reconcile.unmanaged_children` explains why such children stay.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from workflows.api import kinds
from workflows.api.child import Child
from workflows.api.orders.keystoneservice import Account, Catalog
from workflows.delivery.overlap import CREDENTIAL, VALUE
from workflows.keystone import korc
from workflows.keystone.lookup import PROBE
from workflows.keystone.teardown.users_login import LOGIN
from workflows.keystoneservice import reasons
from workflows.logins.passwords import STEM
from workflows.reconcile.observed import Observed
from workflows.reconcile.ownership import OwnershipMarks
from workflows.reconcile.unmanaged_children import unknown_children
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

_SUFFIXES = {
    kinds.KORC_SERVICE: "service",
    kinds.KORC_REGION: "region",
    kinds.KORC_ENDPOINT: "(endpoint|region-ep)-(public|internal|admin)",
    kinds.KORC_DOMAIN: "domain",
    kinds.KORC_PROJECT: "project",
    kinds.KORC_USER: "user",
    kinds.KORC_ROLE: "role-.*",
    kinds.KORC_ROLE_ASSIGNMENT: "assign-.*",
    kinds.KORC_APPLICATION_CREDENTIAL: f"{CREDENTIAL}[0-9]+",
    kinds.SECRET: f"source|{LOGIN}|({STEM}|{VALUE})[0-9]+",
}
"""The names that the product gives to children, without the order's prefix."""


def unsupported_children(marks: OwnershipMarks, observed: Observed) -> list[Child]:
    """Returns the children with the order's labels that this product could not have made."""
    return unknown_children(marks, observed, lambda child: is_supported_child(child, marks.prefix))


def is_supported_child(child: Child, prefix: str) -> bool:
    """True if this product makes a child with this name and these references, for some spec."""
    suffix = child.metadata.name.removeprefix(prefix)
    resource = child.spec.get("resource") or {}
    if child.kind not in _SUFFIXES:
        # The PushSecret and the ExternalSecret are read only by their expected names, so they always match.
        return True
    if suffix.endswith(PROBE):
        return True
    if not re.fullmatch(_SUFFIXES[child.kind], suffix):
        return False
    if child.kind == kinds.KORC_ROLE_ASSIGNMENT:
        # c5c3-orders assigns roles only to the order's own user on its own project, never to a group, a domain or the
        # system.
        return resource.get("userRef") == f"{prefix}user" and resource.get("projectRef") == f"{prefix}project"
    if child.kind == kinds.KORC_ENDPOINT:
        return resource.get("serviceRef") == f"{prefix}service"
    if child.kind in (kinds.KORC_ROLE, kinds.KORC_DOMAIN, kinds.KORC_REGION):
        # c5c3-orders only imports these kinds. A managed object must be kept, because deleting it would delete the
        # Keystone resource.
        return "import" in child.spec
    return True


def check_limits(assignments: Sequence[Child]) -> Verdict | None:
    """Refuses an order with `registeredLimits`, because CobaltCore has its service enforce them once it is Ready.

    assignments  the order's RoleAssignments. Only CobaltCore makes one without a project, for a system role. It has
                 then served this order before, and has registered the limits
    """
    if any(map(korc.grants_outside_projects, assignments)):
        return None
    message = (
        "spec.catalog.registeredLimits is not supported, and a service that enforces a missing limit rejects every"
        " request. Remove the field, and register the limits with `openstack registered limit create`. Deleting the"
        " order does not delete those limits. The service and its endpoints are in the catalog."
    )
    return not_ready(reasons.CATALOG_READY, reasons.LIMITS_NOT_SERVED, message, REFRESH_SECONDS)


def describe_limits(catalog: Catalog | None) -> str:
    """Returns the remark that `registeredLimits` has no effect. Empty if the spec has none."""
    if catalog is None or not catalog.registered_limits:
        return ""
    return "spec.catalog.registeredLimits is not supported, so no limit is registered, changed or removed."


def describe_system_roles(account: Account) -> str:
    """Returns the remark that `systemRoles` has no effect. Empty if the spec has none."""
    if not account.system_roles:
        return ""
    return "spec.account.systemRoles is not supported, so no system-scoped role is granted or revoked."
