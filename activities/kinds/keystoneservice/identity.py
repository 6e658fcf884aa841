"""Finds the children that a block has made under other names than the spec has now: its former identity.

Names are immutable, but a block can be removed from the spec and added again with others. K-ORC never changes a
reference, and renames a resource in Keystone without checking that the new name is free. So the former children are
removed like undeclared ones. The new ones are created afterwards, each after its own probe and claim.

A managed child with another name is removed only if the order holds the claim of that name, which proves that the order
has made it. Any other child is corrected in place. It was edited, or comes from CobaltCore, which makes no claims.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import claim_name, keystone_name_key
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_SERVICE, KORC_USER, Kind
from activities.api.orders.identity import OrderRef
from activities.api.specs.keystoneservice import Account, AccountStatus, Catalog, CatalogStatus, KeystoneServiceSpec
from activities.api.steps.decision import Body, Observed, Write
from activities.api.steps.payloads import StepInput
from activities.delivery.overlap import CREDENTIAL, VALUE
from activities.keystone.children.adoption import declares_temporary_name
from activities.keystone.children.legacy import with_folded_claim
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins.passwords import STEM
from activities.keystone.lookups.collisions import acquire_claim
from activities.kinds.keystoneservice import manifests
from activities.kinds.keystoneservice.manifests import ServiceOrder

# Each tuple lists the name suffixes of children that are removed together. An entry that ends in `-` or `-v` matches
# every suffix that starts with it.
_WITH_SERVICE = ("service", "endpoint-", "region-ep-")
_WITH_USER = ("user", STEM, "assign-", CREDENTIAL, VALUE, LOGIN)
_WITH_PROJECT = ("project", *_WITH_USER)
_WITH_DOMAIN = ("domain", *_WITH_PROJECT)


@dataclass(frozen=True)
class FormerIdentity:
    """The children to remove before the block can be made as declared. Both fields are empty if there are none.

    names        the names of those children
    description  names their resources in the condition's message, such as `project 'old', user 'nova'`
    """

    names: frozenset[str] = frozenset()
    description: str = ""


@dataclass(frozen=True, kw_only=True)
class _ClaimedKinds:
    """What the order's claims show about a child whose name differs from the spec.

    kinds_named_now      the kinds, such as User, for which the order has claimed the name that the child has now. The
                         order has then made that child itself, for an earlier spec
    kinds_named_in_spec  the kinds for which the order has claimed the name in the spec. A child of
                         such a kind was made for this spec, so another name is an edit by hand
    """

    kinds_named_now: Collection[Kind]
    kinds_named_in_spec: Collection[Kind]


_AS_IF_NEVER_EDITED = _ClaimedKinds(
    kinds_named_now=(KORC_SERVICE, KORC_USER, KORC_PROJECT, KORC_DOMAIN), kinds_named_in_spec=()
)
"""Stands in for the real claims, so that every child whose name differs from the spec counts as a former one."""


def former_identity(
    order: ServiceOrder, block: Catalog | Account | None, observed: Observed, claims: frozenset[str]
) -> FormerIdentity:
    """Returns the block's children that were made for an earlier spec.

    claims  the names of the claims (Leases) that the order holds
    """
    if block is None:
        return FormerIdentity()
    claimed_kinds = _ClaimedKinds(
        kinds_named_now=[kind for name, kind in _live_claims(order, block, observed).items() if name in claims],
        kinds_named_in_spec=_kinds_claimed_for_spec(order, block, claims),
    )
    return _find_former_identity(order, block, claimed_kinds, observed)


def may_have_former_identity(order: ServiceOrder, block: Catalog | Account | None, observed: Observed) -> bool:
    """True if a child's name differs from the spec, so that the child may have been made for an earlier spec.

    Only then does the step have to read the Leases that `claims_to_read` names.
    """
    if block is None:
        return False
    return bool(_find_former_identity(order, block, _AS_IF_NEVER_EDITED, observed).names)


def claims_to_read(order: ServiceOrder, block: Catalog | Account | None, observed: Observed) -> tuple[str, ...]:
    """Returns the names of the Leases that `former_identity` needs.

    They are the claims on the names in the spec, and those on the names that the children have now.
    """
    if block is None:
        return ()
    if isinstance(block, Catalog):
        declared = _service_claims(order, block)
    else:
        declared = (manifests.user_claim(order, block), manifests.project_claim(order, block))
    return (*declared, *_live_claims(order, block, observed))


def declared_claims(inputs: StepInput) -> dict[Kind, Write]:
    """Returns the writes that claim the names in the order's spec, by the kind of their child."""
    spec = KeystoneServiceSpec.model_validate(inputs.order.spec)
    order = ServiceOrder(ref=inputs.ref, uid=inputs.order.uid, plane=inputs.admitted_plane)
    namespace = order.plane.namespace
    claims = {}
    if spec.catalog is not None:
        exact, folded = _service_claims(order, spec.catalog)
        claims[KORC_SERVICE] = with_folded_claim(acquire_claim(namespace, exact, "service"), folded)
    if spec.account is not None:
        claims[KORC_USER] = acquire_claim(namespace, manifests.user_claim(order, spec.account), "user")
        if spec.account.project.create:
            claims[KORC_PROJECT] = acquire_claim(namespace, manifests.project_claim(order, spec.account), "project")
    return claims


def reported_ids(status: Mapping[str, Any]) -> dict[Kind, str]:
    """Returns the Keystone ids in an order's status, by the kind of their child."""
    catalog = CatalogStatus.model_validate(status.get("catalog") or {})
    account = AccountStatus.model_validate(status.get("account") or {})
    return {KORC_SERVICE: catalog.service_id, KORC_USER: account.user_id, KORC_PROJECT: account.project_id}


def desired_names(ref: OrderRef, spec: KeystoneServiceSpec) -> dict[Kind, str]:
    """Returns the service's type, and the names of the user and of a project that the order creates."""
    names = {}
    if spec.catalog is not None:
        names[KORC_SERVICE] = spec.catalog.service_type
    if spec.account is not None:
        names[KORC_USER] = spec.account.effective_user(ref.name)
        if spec.account.project.create:
            names[KORC_PROJECT] = spec.account.project.name
    return names


def other_service_ids(status: Mapping[str, Any]) -> frozenset[str]:
    """Returns the Keystone ids of the other services of the same type, which the order's message names."""
    catalog = status.get("catalog") or {}
    return frozenset(catalog.get("otherServiceIDs") or ())


def domain_in_use(order: ServiceOrder, observed: Observed) -> str:
    """Returns the name of the K-ORC Domain that the existing User or Project refers to. Empty if there is none."""
    possible = (order.children.name("domain"), order.plane.domain_handle)
    for child in _user_and_project(order, observed):
        reference = resource_of(child.spec).get("domainRef")
        if reference in possible:
            return str(reference)
    return ""


def resource_of(spec: dict[str, Any]) -> dict[str, Any]:
    """Returns `spec.resource` of a managed child, or `spec.import.filter` of an import."""
    imported = spec.get("import") or {}
    return spec.get("resource") or imported.get("filter") or {}


def _find_former_identity(
    order: ServiceOrder, block: Catalog | Account, claimed_kinds: _ClaimedKinds, observed: Observed
) -> FormerIdentity:
    if isinstance(block, Catalog):
        return _former_service(order, block, claimed_kinds, observed)
    return _former_account(order, block, claimed_kinds, observed)


def _former_service(
    order: ServiceOrder, catalog: Catalog, claimed_kinds: _ClaimedKinds, observed: Observed
) -> FormerIdentity:
    """Returns the Service and its endpoints if the order has made it under another name or type."""
    service = order.children.find_owned(KORC_SERVICE, "service", observed)
    if service is None:
        return FormerIdentity()
    live = _identifying_fields(service)
    if live.get("type") == catalog.service_type and live.get("name") == catalog.effective_name(order.ref.name):
        return FormerIdentity()
    if "name" in live and KORC_SERVICE not in claimed_kinds.kinds_named_now:
        # The order never claimed this name, so the Service was edited manually or created by CobaltCore. Do not remove
        # it.
        return FormerIdentity()
    if "name" not in live and KORC_SERVICE in claimed_kinds.kinds_named_in_spec:
        # The Service still has its temporary name and is about to get the name in the spec, so keep it.
        return FormerIdentity()
    description = f"service {live.get('name', '')!r} of type {live.get('type')!r}"
    return FormerIdentity(_child_names_with_suffixes(order, _WITH_SERVICE, observed), description)


def _former_account(
    order: ServiceOrder, account: Account, claimed_kinds: _ClaimedKinds, observed: Observed
) -> FormerIdentity:
    """Returns the account's children that were made for another domain, project or user than the spec has now.

    A User refers to its Project, and both refer to their Domain. So a former domain takes project and user with it, and
    a former project takes the user.
    """
    project = order.children.find_owned(KORC_PROJECT, "project", observed)
    user = order.children.find_owned(KORC_USER, "user", observed)

    # A different domain alone does not justify removing a child, because a manual edit or CobaltCore can also cause
    # that. The spec has changed only if the order has a claim for an existing child, but none for the names in the
    # spec.
    spec_has_moved = bool(claimed_kinds.kinds_named_now) and not claimed_kinds.kinds_named_in_spec
    if spec_has_moved:
        domain = _describe_former_domain(order, account, observed)
        if domain:
            return FormerIdentity(
                _child_names_with_suffixes(order, _WITH_DOMAIN, observed),
                ", ".join([domain, *_describe(project, user)]),
            )

    if project is not None and _is_from_earlier_spec(project, manifests.project(order, account), claimed_kinds):
        return FormerIdentity(
            _child_names_with_suffixes(order, _WITH_PROJECT, observed), ", ".join(_describe(project, user))
        )

    if user is not None and _is_from_earlier_spec(user, manifests.user(order, account, 1, None), claimed_kinds):
        return FormerIdentity(_child_names_with_suffixes(order, _WITH_USER, observed), ", ".join(_describe(user)))

    return FormerIdentity()


def _describe_former_domain(order: ServiceOrder, account: Account, observed: Observed) -> str:
    """Names the domain that the existing user or project is in, if the spec has another. Empty otherwise.

    They refer either to the plane's import of its admin domain, or to an import that the order has made for itself.
    """
    plane = order.plane
    if not account.domain_name:
        # Without `domainName`, the spec refers to the ControlPlane's admin domain.
        uses_own_import = domain_in_use(order, observed) == order.children.name("domain")
        return "a separately imported domain" if uses_own_import else ""

    own_import = order.children.find_owned(KORC_DOMAIN, "domain", observed)
    if own_import is not None and _is_from_earlier_spec(
        own_import, manifests.domain_import(order, account), _AS_IF_NEVER_EDITED
    ):
        # `domainName` has changed from one explicit domain to another.
        return _describe(own_import)[0]
    if domain_in_use(order, observed) == plane.domain_handle and account.domain_name != plane.admin_domain:
        # `domainName` has changed from the admin domain to a different one.
        return f"domain {plane.admin_domain!r}"
    return ""


def _is_from_earlier_spec(live: Child, desired: Body, claimed_kinds: _ClaimedKinds) -> bool:
    """True if the child `live` was made for an earlier spec, so that it has to be removed before `desired` is created.

    It is False for a child that matches `desired`, and for one that was only edited and is corrected in place.
    """
    if live.spec.get("managementPolicy", "managed") != desired["spec"]["managementPolicy"]:
        # `project.create` has changed, and K-ORC cannot switch an object between managed and imported.
        return True
    if live.kind in claimed_kinds.kinds_named_in_spec:
        # The order has claimed the name in the spec, so a different name is a manual edit that is corrected in place.
        return False
    name = _resource_name(live)
    wanted_key = keystone_name_key(resource_of(desired["spec"])["name"])
    if keystone_name_key(name) == wanted_key:
        # The names are equal in Keystone, which ignores case and accents.
        return False
    if "import" in live.spec:
        # Imports have no claims, so check what the import has found. It belongs to an earlier spec only if it resolved
        # to a resource with a different name.
        name_in_keystone = str(live.status.resource.get("name") or "")
        return bool(live.status.id) and keystone_name_key(name_in_keystone) != wanted_key
    if not name:
        # The child has no real name yet and the order has not claimed the name in the spec, so the child belongs to an
        # earlier spec.
        return True
    # Remove the child only if the order claimed its current name. Otherwise, it was edited manually or created by
    # CobaltCore.
    return live.kind in claimed_kinds.kinds_named_now


def _kinds_claimed_for_spec(order: ServiceOrder, block: Catalog | Account, claims: frozenset[str]) -> list[Kind]:
    """Returns the kinds of the block's children for whose declared name the order holds a claim."""
    if isinstance(block, Catalog):
        return [] if claims.isdisjoint(_service_claims(order, block)) else [KORC_SERVICE]
    kinds = []
    if manifests.user_claim(order, block) in claims:
        kinds.append(KORC_USER)
    # An order claims a project name only if it creates the project.
    if block.project.create and manifests.project_claim(order, block) in claims:
        kinds.append(KORC_PROJECT)
    return kinds


def _live_claims(order: ServiceOrder, block: Catalog | Account, observed: Observed) -> dict[str, Kind]:
    """Returns the claims on the names that the block's children have now, each with the kind of its child."""
    if isinstance(block, Account):
        domain = _live_domain(order, observed)
        children = _user_and_project(order, observed)
        return {
            claim_name(order.plane.key, child.kind.kind, domain, _resource_name(child)): child.kind
            for child in children
        }

    service = order.children.find_owned(KORC_SERVICE, "service", observed)
    if service is None:
        return {}
    live = _identifying_fields(service)
    as_it_is = block.model_copy(update={"service_type": str(live.get("type")), "service_name": str(live.get("name"))})
    return dict.fromkeys(_service_claims(order, as_it_is), KORC_SERVICE)


def _service_claims(order: ServiceOrder, catalog: Catalog) -> tuple[str, ...]:
    """Returns the name of the claim for this service, and the name that earlier releases gave that claim."""
    entry = manifests.catalog_manifests(order, catalog)
    return entry.claim, entry.legacy_claim


def _live_domain(order: ServiceOrder, observed: Observed) -> str:
    """Returns the name in Keystone of the domain that the existing user and project are in."""
    own_import = order.children.find_owned(KORC_DOMAIN, "domain", observed)
    if own_import is None or domain_in_use(order, observed) != own_import.metadata.name:
        return order.plane.admin_domain
    return _resource_name(own_import) or order.plane.admin_domain


def _user_and_project(order: ServiceOrder, observed: Observed) -> list[Child]:
    children = (
        order.children.find_owned(KORC_USER, "user", observed),
        order.children.find_owned(KORC_PROJECT, "project", observed),
    )
    return [child for child in children if child is not None]


def _identifying_fields(child: Child) -> dict[str, Any]:
    """Returns the child's resource or filter. It omits the placeholder name under which a resource is created."""
    fields = resource_of(child.spec)
    if "resource" in child.spec and declares_temporary_name(child):
        return {key: value for key, value in fields.items() if key != "name"}
    return fields


def _resource_name(child: Child) -> str:
    return str(_identifying_fields(child).get("name") or "")


def _describe(*children: Child | None) -> list[str]:
    """Names each existing child for a message, such as `user 'nova'`."""
    return [f"{child.kind.kind.lower()} {_resource_name(child)!r}" for child in children if child is not None]


def _child_names_with_suffixes(order: ServiceOrder, suffixes: tuple[str, ...], observed: Observed) -> frozenset[str]:
    """Returns the names of the order's existing children that have one of these suffixes."""
    whole_names = {order.children.name(suffix) for suffix in suffixes}
    beginnings = tuple(name for name in whole_names if name.endswith(("-", "-v")))
    own = (child.metadata.name for child in observed.children.values() if order.marks.owns(child.metadata))
    return frozenset(name for name in own if name in whole_names or name.startswith(beginnings))
