"""The children that a KeystoneService declares, and the removal of the others."""

import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks, names_to_keep, unknown_children
from activities.api.children.removal import ChildDeclaration, ChildLocation
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, PUSH_SECRET
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.specs.keystoneservice import Account, Catalog, KeystoneServiceSpec
from activities.api.steps.decision import Observed
from activities.delivery.external_secrets import EXTERNAL_SECRETS, PUSHES
from activities.delivery.overlap import CREDENTIAL, VALUE
from activities.keystone import korc
from activities.keystone.catalog.services import kept_endpoints
from activities.keystone.declared import (
    ASSIGNMENTS,
    CREDENTIALS,
    DOMAINS,
    ENDPOINTS,
    PROJECTS,
    REGIONS,
    ROLES,
    SECRETS,
    SERVICES,
    USERS,
)
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins.passwords import STEM
from activities.keystone.lookups.existence import PROBE
from activities.kinds.keystoneservice import reasons
from activities.kinds.keystoneservice.delivery import backup_name, consumer_name, source_name
from activities.kinds.keystoneservice.manifests import (
    ENDPOINT_SUFFIXES,
    ServiceOrder,
    catalog_manifests,
    prefix,
    role_slug,
    roles,
)

# -- CobaltCore's children ---------------------------------------------------------------------------------------------
# The children and fields of a KeystoneService that a newer CobaltCore has, and that this product does not serve.
#
# `activities.api.children.ownership` explains why such children stay.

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


# -- declared children -------------------------------------------------------------------------------------------------
# The children that a KeystoneService declares, and the order in which each block removes the others.

# List dependents first, because children are deleted in this order. K-ORC's finalizers would enforce it too, but with a
# failed attempt for each child.
CATALOG = (ENDPOINTS, SERVICES, REGIONS)
_ACCESS = (replace(CREDENTIALS, optional=True), ASSIGNMENTS, ROLES)
_IDENTITY = (USERS, PROJECTS, DOMAINS)
ACCOUNT = (*_ACCESS, *_IDENTITY)
PUBLISHED = (
    # Find the PushSecret and the ExternalSecret by name, because CobaltCore does not label them.
    ChildDeclaration(PUSH_SECRET, ChildLocation.ORDER, controller=PUSHES, name=backup_name, optional=True),
    ChildDeclaration(
        EXTERNAL_SECRET, ChildLocation.ORDER, controller=EXTERNAL_SECRETS, name=consumer_name, optional=True
    ),
)
_SOURCE = replace(SECRETS, location=ChildLocation.ORDER)
DELIVERY = (*PUBLISHED, _SOURCE)
ALL = (*_ACCESS, *CATALOG, *_IDENTITY, *DELIVERY, SECRETS)
REGISTERED = (*_ACCESS, *CATALOG, *_IDENTITY, _SOURCE, SECRETS)
"""It includes the source Secret, because in the plane's namespace its list also returns the Secrets that K-ORC uses."""
OF_DECLARED_ACCOUNT = (SECRETS, *ACCOUNT)
"""The only Secrets swept are a replaced user's passwords. They come first, so they are gone before the new user."""
OF_UNDECLARED_ACCOUNT: tuple[ChildDeclaration, ...] = (*ACCOUNT, *DELIVERY, SECRETS)
_GENERATIONS = (STEM, CREDENTIAL, VALUE, LOGIN)


def expected_children_filter(order: OrderRef, spec: KeystoneServiceSpec) -> Callable[[str], bool]:
    """Returns a predicate on a child's name: True if the child stays, and False if the spec no longer declares it.

    All generations of a declared account's passwords and credentials stay, because its steps delete the old ones.
    """
    names = declared_child_names(order, spec)
    start = prefix(order)
    generations = _GENERATIONS if spec.account is not None else ()
    stems = tuple(start + stem for stem in generations)
    return lambda name: name in names or name.startswith(stems)


def unknown_children_to_keep(
    marks: OwnershipMarks, observed: Observed, is_declared: Callable[[str], bool], replaced_names: Collection[str]
) -> frozenset[str]:
    """Returns the names of the children to keep although c5c3-orders would not make them, and of the imports they need.

    A newer CobaltCore has made them for this order. Such a child is removed only together with a user, project or
    service that it refers to.

    is_declared     the result of `expected_children_filter`
    replaced_names  the names of the children that were made for an earlier spec, and are being removed
    """
    unknown = unsupported_children(marks, observed)
    if not unknown:
        return frozenset()
    unknown_names = {child.metadata.name for child in unknown}
    undeclared = {
        child.metadata.name
        for child in observed.children.values()
        if marks.may_sweep(child.kind, child.metadata)
        and "import" not in child.spec
        and not is_declared(child.metadata.name)
    }
    names_to_remove = {*undeclared, *replaced_names} - unknown_names
    return names_to_keep(unknown, names_to_remove.__contains__)


def without_replaced_endpoints(
    is_declared: Callable[[str], bool], order: ServiceOrder, catalog: Catalog, observed: Observed
) -> Callable[[str], bool]:
    """Returns the predicate `is_declared`, changed so that it is False for an endpoint's unused child.

    An endpoint can have one child with a region and one without. `is_declared` keeps both, but only one is needed for
    long.
    """
    needed = kept_endpoints(catalog_manifests(order, catalog), observed)
    replaced_names = _endpoint_names(order.ref, catalog) - needed
    return lambda name: name in needed or (is_declared(name) and name not in replaced_names)


def _endpoint_names(order: OrderRef, catalog: Catalog) -> set[str]:
    """Returns the names of both children of each declared endpoint, and of their probes."""
    start = prefix(order)
    names = {
        start + suffix
        for endpoint in catalog.endpoints
        for suffix in ENDPOINT_SUFFIXES.for_endpoint(endpoint.interface)
    }
    return names | {name + PROBE for name in names}


def declared_child_names(order: OrderRef, spec: KeystoneServiceSpec) -> frozenset[str]:
    """Returns the names of all children that the spec declares.

    Probes are included, because `probing` decides when to delete them. If the account names a domain, the order's own
    import of it is included even if it is the plane's admin domain. User and project may refer to that import, and
    K-ORC never changes a reference.
    """
    start = prefix(order)
    names: set[str] = set()
    if spec.catalog is not None:
        names |= {f"{start}service", f"{start}service-probe", f"{start}region"}
        names |= _endpoint_names(order, spec.catalog)
    if spec.account is not None:
        names |= {f"{start}{suffix}" for suffix in ("project", "project-probe", "user", "user-probe")}
        names |= {f"{start}domain"} if spec.account.domain_name else set()
        names |= {source_name(order), backup_name(order), consumer_name(order)}
        for role in roles(spec.account):
            names |= {f"{start}role-{role_slug(role)}", f"{start}assign-{role_slug(role)}"}
    return frozenset(names)
