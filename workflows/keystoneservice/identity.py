"""Finds the children of a former identity, left when a block was removed and added again with other names.

K-ORC never changes a reference, and renames a resource in Keystone without checking that the new name is free. So these
children are removed like undeclared ones. The new identity is created afterwards, behind its own probe and claim.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_SERVICE, KORC_USER, Kind
from workflows.api.meta import Model
from workflows.api.orders.keystoneservice import Account, AccountStatus, Catalog, CatalogStatus, KeystoneServiceSpec
from workflows.delivery.overlap import CREDENTIAL, VALUE
from workflows.keystone.adoption import is_interim
from workflows.keystone.revocation import LOGIN
from workflows.keystoneservice import manifests
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.reconcile.naming import claim_name, keystone_name_key
from workflows.reconcile.observed import Body, Seen

Claims = frozenset[str] | None
"""The `deciding_claims` that the order holds. None before they are read; every candidate counts as replaced then.

A child is replaced only if the order holds the claim of the child's identity, which proves that the order created it
under that name. Any other differing child is corrected in place. It was edited, or comes from CobaltCore,
which makes no claims.
"""


class Replaced(Model):
    """The names of the children to remove first, and a description of their identity."""

    names: frozenset[str] = frozenset()
    was: str = ""


def replaced(block: str, order: ServiceOrder, spec: KeystoneServiceSpec, seen: Seen, claims: Claims) -> Replaced:
    """The children of a declared block that belong to a former identity."""
    if block == "catalog":
        return _replaced_catalog(order, spec.catalog, seen, claims) if spec.catalog else Replaced()
    return _replaced_account(order, spec.account, seen, claims) if spec.account else Replaced()


def claimed(block: str, order: ServiceOrder, spec: KeystoneServiceSpec) -> tuple[str, ...]:
    """The claims of the block's declared identity."""
    if block == "catalog":
        return _service_claims(order, spec.catalog) if spec.catalog else ()
    return _claimed(order, spec.account) if spec.account else ()


def deciding_claims(block: str, order: ServiceOrder, spec: KeystoneServiceSpec, seen: Seen) -> tuple[str, ...]:
    """The claims that distinguish a former identity from an edited child."""
    if block == "catalog":
        former = _former_service_claim(order, spec.catalog, seen) if spec.catalog else ()
    else:
        former = _former_claims(order, spec.account, seen) if spec.account else ()
    return (*claimed(block, order, spec), *former)


def reported_ids(status: Mapping[str, Any]) -> dict[Kind, str]:
    """The Keystone ids in an order's status, by the kind of their child."""
    catalog = CatalogStatus.model_validate(status.get("catalog") or {})
    account = AccountStatus.model_validate(status.get("account") or {})
    return {KORC_SERVICE: catalog.service_id, KORC_USER: account.user_id, KORC_PROJECT: account.project_id}


def cited_ids(status: Mapping[str, Any]) -> frozenset[str]:
    """The Keystone ids of the other services that the order's message names."""
    return frozenset((status.get("catalog") or {}).get("otherServiceIDs") or ())


def _replaced_catalog(order: ServiceOrder, catalog: Catalog, seen: Seen, claims: Claims) -> Replaced:
    """The service under another name or type, with its endpoints."""
    wanted = manifests.entry(order, catalog).service
    live, declared = _resource(_own(order, wanted, seen)), wanted["spec"]["resource"]
    if live is None or all(live.get(field) == declared[field] for field in ("type", "name")):
        return Replaced()
    if "name" not in live:
        # An unnamed service gets the declared name if the order has claimed that name.
        if claims is not None and not claims.isdisjoint(_service_claims(order, catalog)):
            return Replaced()
    elif claims is not None and claims.isdisjoint(_former_service_claim(order, catalog, seen)):
        return Replaced()
    was = f"service {live.get('name', '')!r} of type {live.get('type')!r}"
    return Replaced(names=_names(order, seen, "service", "endpoint-", "region-ep-"), was=was)


def _replaced_account(order: ServiceOrder, account: Account, seen: Seen, claims: Claims) -> Replaced:
    """A former domain, project or user with its dependents, including the user's passwords."""
    user_claim, project_claim = _claimed(order, account)
    claims_user = user_claim in (claims or ())
    claims_project = account.project.create and project_claim in (claims or ())  # an import is never claimed
    made_them = claims is None or not claims.isdisjoint(_former_claims(order, account, seen))
    wanted_project, wanted_user = manifests.project(order, account), manifests.user(order, account, 1, None)
    project, user = _own(order, wanted_project, seen), _own(order, wanted_user, seen)

    # Each child refers to the one before it, so it is replaced together with that one.
    former: list[str] = []
    suffixes = ["user", "password-v", "assign-", CREDENTIAL, VALUE, LOGIN]
    if made_them and not (claims_user or claims_project) and (domain := _former_domain(order, account, seen)):
        former.append(domain)
        suffixes.append("domain")
    if project and (former or _is_former(project, wanted_project, claims_wanted=claims_project, made_it=made_them)):
        former.append(_described(project))
    if former:
        suffixes.append("project")
    if user and (former or _is_former(user, wanted_user, claims_wanted=claims_user, made_it=made_them)):
        former.append(_described(user))
    if not former:
        return Replaced()
    return Replaced(names=_names(order, seen, *suffixes), was=", ".join(former))


def bound_to(order: ServiceOrder, account: Account, seen: Seen) -> str:
    """The Domain object that the existing user or project refers to, or empty."""
    handles = (manifests.domain_name(order.ref), order.plane.domain_handle)
    for body in (manifests.user_reference(order), manifests.project(order, account)):
        refers = (_resource(_own(order, body, seen)) or {}).get("domainRef")
        if refers in handles:
            return str(refers)
    return ""


def _former_domain(order: ServiceOrder, account: Account, seen: Seen) -> str:
    """Describes the domain of the existing user or project, if it differs from the declared domain."""
    own, plane = manifests.domain_name(order.ref), order.plane
    wanted = manifests.domain(order.model_copy(update={"bound": own}), account)
    live = _own(order, wanted, seen) if wanted and account.domain_name else None
    if wanted and live and _is_former(live, wanted):
        return _described(live)
    bound = bound_to(order, account, seen)
    if bound == own and not account.domain_name:
        return "the domain of an import of its own"
    if bound == plane.domain_handle and account.domain_name not in ("", plane.admin_domain):
        return f"domain {plane.admin_domain!r}"
    return ""


def _claimed(order: ServiceOrder, account: Account) -> tuple[str, str]:
    """The claims of the user and of the project."""
    return manifests.user_claim(order, account), manifests.project_claim(order, account)


def _former_service_claim(order: ServiceOrder, catalog: Catalog, seen: Seen) -> tuple[str, ...]:
    """The claim names of the live service."""
    live = _resource(_own(order, manifests.entry(order, catalog).service, seen))
    if live is None:
        return ()
    former = catalog.model_copy(update={"service_type": str(live.get("type")), "service_name": str(live.get("name"))})
    return _service_claims(order, former)


def _service_claims(order: ServiceOrder, catalog: Catalog) -> tuple[str, ...]:
    """The service's claim name in this release and in earlier ones."""
    return manifests.entry(order, catalog).claim, manifests.entry(order, catalog).folded_claim


def _former_claims(order: ServiceOrder, account: Account, seen: Seen) -> tuple[str, ...]:
    """The claim names of the live user and project.

    Their domain is that of the account's own import if they refer to it, and otherwise the plane's current admin
    domain.
    """
    own = manifests.domain_name(order.ref)
    imported = {"kind": KORC_DOMAIN, "metadata": {"name": own, "namespace": order.plane.namespace}}
    imported_name = (_resource(_own(order, imported, seen)) or {}).get("name")
    domain = str(imported_name) if imported_name and bound_to(order, account, seen) == own else order.plane.admin_domain
    bodies = (manifests.user_reference(order), manifests.project(order, account))
    live = [(body["kind"].kind, _resource(_own(order, body, seen))) for body in bodies]
    return tuple(
        claim_name(order.plane.key, kind, domain, str(resource.get("name") or ""))
        for kind, resource in live
        if resource is not None
    )


def _is_former(live: Child, wanted: Body, *, claims_wanted: bool = False, made_it: bool = True) -> bool:
    """True if the child belongs to another identity than `wanted`. Names are compared as in Keystone.

    claims_wanted  the order holds the wanted identity's claim, so a different name is an edit of the child
    made_it        the order holds the live identity's claim
    """
    if live.spec.get("managementPolicy", "managed") != wanted["spec"]["managementPolicy"]:
        return True
    name, wanted_name = _name(live), keystone_name_key(resource_of(wanted["spec"])["name"])
    if claims_wanted or keystone_name_key(name) == wanted_name:
        return False
    if "import" in live.spec:
        # Its result has to differ too, because the resource may have been renamed or the filter edited.
        found = str(live.status.resource.get("name") or "")
        return bool(live.status.id) and keystone_name_key(found) != wanted_name
    return made_it or not name  # a child without a name has no claim


def _name(live: Child) -> str:
    return str((_resource(live) or {}).get("name") or "")


def _described(live: Child) -> str:
    return f"{live.kind.kind.lower()} {_name(live)!r}"


def _own(order: ServiceOrder, body: Body, seen: Seen) -> Child | None:
    live = seen.of(body)
    return live if live is not None and order.marks.own(live.metadata) else None


def _resource(live: Child | None) -> dict[str, Any] | None:
    """An interim name is left out, because it belongs to no identity."""
    if live is None:
        return None
    interim = "resource" in live.spec and is_interim(live)
    return {key: value for key, value in resource_of(live.spec).items() if key != "name" or not interim}


def resource_of(spec: dict[str, Any]) -> dict[str, Any]:
    """The resource of a managed child, or the filter of an import."""
    return spec.get("resource") or (spec.get("import") or {}).get("filter") or {}


def _names(order: ServiceOrder, seen: Seen, *suffixes: str) -> frozenset[str]:
    """The names of the order's children with these suffixes. A suffix that ends in `-` or `-v` matches as a prefix."""
    start, marks = manifests.prefix(order.ref), order.marks
    exact = {f"{start}{each}" for each in suffixes}
    several = tuple(each for each in exact if each.endswith(("-", "-v")))
    return frozenset(
        child.metadata.name
        for child in seen.children.values()
        if marks.own(child.metadata) and (child.metadata.name in exact or child.metadata.name.startswith(several))
    )
