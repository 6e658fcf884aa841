"""Finds the children of a former identity, left when a block was removed and added again with other names.

K-ORC never changes a reference, and renames a resource in Keystone without checking that the new name is free. So these
children are removed like undeclared ones. The new identity is created afterwards, behind its own probe and claim.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.child import KorcObject
from workflows.api.keystoneservice import Account, AccountStatus, Catalog, CatalogStatus, KeystoneServiceSpec
from workflows.api.meta import Model
from workflows.keystone.adoption import is_interim
from workflows.keystone.child import Body, Seen, key
from workflows.keystoneservice import manifests
from workflows.keystoneservice.manifests import Registration
from workflows.logins.generations import CREDENTIAL, LOGIN, VALUE
from workflows.reconcile.naming import claim_name, keystone_name_key
from workflows.reconcile.payloads import StepInput

Claims = frozenset[str] | None
"""The `deciding_claims` that the order holds. None before they are read; every candidate counts as replaced then.

A child is replaced only if the order holds the claim of the child's identity, which proves that the order created it
under that name. Any other differing child is corrected in place. It was edited, or comes from the reference operator,
which makes no claims.
"""


class Replaced(Model):
    """The names of the children to remove first, and a description of their identity."""

    names: frozenset[str] = frozenset()
    was: str = ""


def replaced(block: str, reg: Registration, spec: KeystoneServiceSpec, seen: Seen, claims: Claims) -> Replaced:
    """The children of a declared block that belong to a former identity."""
    if block == "catalog":
        return _replaced_catalog(reg, spec.catalog, seen, claims) if spec.catalog else Replaced()
    return _replaced_account(reg, spec.account, seen, claims) if spec.account else Replaced()


def claimed(block: str, reg: Registration, spec: KeystoneServiceSpec) -> tuple[str, ...]:
    """The claims of the block's declared identity."""
    if block == "catalog":
        return _service_claims(reg, spec.catalog) if spec.catalog else ()
    return _claimed(reg, spec.account) if spec.account else ()


def deciding_claims(block: str, reg: Registration, spec: KeystoneServiceSpec, seen: Seen) -> tuple[str, ...]:
    """The claims that distinguish a former identity from an edited child."""
    if block == "catalog":
        former = _former_service_claim(reg, spec.catalog, seen) if spec.catalog else ()
    else:
        former = _former_claims(reg, spec.account, seen) if spec.account else ()
    return (*claimed(block, reg, spec), *former)


def reported_ids(status: Mapping[str, Any]) -> dict[str, str]:
    """The Keystone ids in an order's status, by the kind of their child."""
    catalog = CatalogStatus.model_validate(status.get("catalog") or {})
    account = AccountStatus.model_validate(status.get("account") or {})
    return {"Service": catalog.service_id, "User": account.user_id, "Project": account.project_id}


def may_have_domain(inputs: StepInput, seen: Seen) -> bool:
    """True if a deleted order may ever have named a domain, or a child refers to the order's own Domain import.

    The API server counts the deletion as a generation, so an order that was never edited is at generation 2.
    """
    if inputs.order.generation > 2 or (inputs.order.spec.get("account") or {}).get("domainName"):
        return True
    own = manifests.domain_name(inputs.ref)
    return any(resource_of(each.spec).get("domainRef") == own for each in seen.children.values())


def may_have_credentials(inputs: StepInput, seen: Seen) -> bool:
    """True if the order has the login for application credentials. It is made before them and deleted after them."""
    return key("Secret", inputs.order.plane_namespace, f"{manifests.prefix(inputs.ref)}{LOGIN}") in seen.children


def _replaced_catalog(reg: Registration, catalog: Catalog, seen: Seen, claims: Claims) -> Replaced:
    """The service under another name or type, with its endpoints."""
    wanted = manifests.service(reg, catalog)
    live, declared = _resource(_own(reg, wanted, seen)), wanted["spec"]["resource"]
    if live is None or all(live.get(field) == declared[field] for field in ("type", "name")):
        return Replaced()
    if "name" not in live:
        # An unnamed service gets the declared name if the order has claimed that name.
        if claims is not None and not claims.isdisjoint(_service_claims(reg, catalog)):
            return Replaced()
    elif claims is not None and claims.isdisjoint(_former_service_claim(reg, catalog, seen)):
        return Replaced()
    was = f"service {live.get('name', '')!r} of type {live.get('type')!r}"
    return Replaced(names=_names(reg, seen, "service", "endpoint-"), was=was)


def _replaced_account(reg: Registration, account: Account, seen: Seen, claims: Claims) -> Replaced:
    """A former domain, project or user with its dependents, including the user's passwords."""
    project, user = manifests.project(reg, account), manifests.user(reg, account, 1, None)
    same_user, same_project = (claim in (claims or ()) for claim in _claimed(reg, account))
    same_project = same_project and account.project.create  # a referenced project is never claimed
    known = claims is None or not claims.isdisjoint(_former_claims(reg, account, seen))
    was = [] if same_project or same_user or not known else _domain(reg, account, seen, claims)
    names = ["domain"] if was else []
    was += _another(_own(reg, project, seen), project, same=same_project, known=known, cascade=bool(was))
    names += ["project"] if was else []
    was += _another(_own(reg, user, seen), user, same=same_user, known=known, cascade=bool(was))
    if not was:
        return Replaced()
    return Replaced(
        names=_names(reg, seen, *names, "user", "password-v", "assign-", CREDENTIAL, VALUE, LOGIN), was=", ".join(was)
    )


def bound_to(reg: Registration, account: Account, seen: Seen) -> str:
    """The Domain object that the existing user or project refers to, or empty."""
    handles = (manifests.domain_name(reg.order), reg.plane.domain_handle)
    for body in (manifests.user(reg, account, 1, None), manifests.project(reg, account)):
        refers = (_resource(_own(reg, body, seen)) or {}).get("domainRef")
        if refers in handles:
            return str(refers)
    return ""


def _domain(reg: Registration, account: Account, seen: Seen, claims: Claims) -> list[str]:
    """Describes the domain of the existing user or project, if it differs from the declared domain."""
    own, plane = manifests.domain_name(reg.order), reg.plane
    wanted = manifests.domain(reg.model_copy(update={"bound": own}), account)
    if wanted and account.domain_name and (was := _another(_own(reg, wanted, seen), wanted)):
        return was
    bound = bound_to(reg, account, seen)
    if bound == own and not account.domain_name:
        return ["the domain of an import of its own"]
    # The admin domain may have been renamed since they were created in it. The claims decide.
    if bound == plane.domain_handle and account.domain_name not in ("", plane.admin_domain):
        former = claims is None or not claims.isdisjoint(_former_claims(reg, account, seen))
        return [f"domain {plane.admin_domain!r}"] if former else []
    return []


def _claimed(reg: Registration, account: Account) -> tuple[str, str]:
    """The claims of the user and of the project."""
    return manifests.user_claim(reg, account), manifests.project_claim(reg, account)


def _former_service_claim(reg: Registration, catalog: Catalog, seen: Seen) -> tuple[str, ...]:
    """The claim names of the live service."""
    live = _resource(_own(reg, manifests.service(reg, catalog), seen))
    if live is None:
        return ()
    former = catalog.model_copy(update={"service_type": str(live.get("type")), "service_name": str(live.get("name"))})
    return _service_claims(reg, former)


def _service_claims(reg: Registration, catalog: Catalog) -> tuple[str, ...]:
    """The service's claim name in this release and in earlier ones."""
    return manifests.service_claim(reg, catalog), manifests.folded_service_claim(reg, catalog)


def _former_claims(reg: Registration, account: Account, seen: Seen) -> tuple[str, ...]:
    """The claim names of the live user and project.

    Their domain is that of the account's own import if they refer to it, and otherwise the plane's current admin
    domain.
    """
    own = manifests.domain_name(reg.order)
    imported = {"kind": "Domain", "metadata": {"name": own, "namespace": reg.plane.namespace}}
    imported_name = (_resource(_own(reg, imported, seen)) or {}).get("name")
    domain = str(imported_name) if imported_name and bound_to(reg, account, seen) == own else reg.plane.admin_domain
    bodies = (manifests.user(reg, account, 1, None), manifests.project(reg, account))
    live = [(body["kind"], _resource(_own(reg, body, seen))) for body in bodies]
    return tuple(
        claim_name(reg.plane.key, kind, domain, str(resource.get("name") or ""))
        for kind, resource in live
        if resource is not None
    )


def _another(
    live: KorcObject | None, wanted: Body, *, same: bool = False, known: bool = True, cascade: bool = False
) -> list[str]:
    """Describes the child if it belongs to another identity than `wanted`. Names are compared as in Keystone.

    An import differs only if both its filter and its result differ, because the resource may have been renamed or the
    filter edited.

    same     the order holds the wanted identity's claim, so a different name is an edit
    known    the order holds the live identity's claim; an unnamed child has no such claim
    cascade  the child refers to a replaced child, and so is replaced too
    """
    resource = _resource(live)
    if live is None or resource is None:
        return []
    declared = resource_of(wanted["spec"])
    name, imported = str(resource.get("name") or ""), "import" in live.spec
    found = str(live.status.resource.get("name") or "") if imported else ""
    policy = live.spec.get("managementPolicy", "managed") != wanted["spec"]["managementPolicy"]
    wants = keystone_name_key(declared["name"])
    differs = not same and keystone_name_key(name) != wants and (not found or keystone_name_key(found) != wants)
    differs = differs and ((imported and bool(live.status.id)) or (not imported and (known or not name)))
    return [f"{wanted['kind'].lower()} {name!r}"] if cascade or policy or differs else []


def _own(reg: Registration, body: Body, seen: Seen) -> KorcObject | None:
    live = seen.of(body)
    return live if live is not None and manifests.marks(reg.order, reg.uid).own(live.metadata) else None


def _resource(live: KorcObject | None) -> dict[str, Any] | None:
    """An interim name is left out, because it belongs to no identity."""
    if live is None:
        return None
    interim = "resource" in live.spec and is_interim(live)
    return {key: value for key, value in resource_of(live.spec).items() if key != "name" or not interim}


def resource_of(spec: dict[str, Any]) -> dict[str, Any]:
    """The resource of a managed child, or the filter of an import."""
    return spec.get("resource") or (spec.get("import") or {}).get("filter") or {}


def _names(reg: Registration, seen: Seen, *suffixes: str) -> frozenset[str]:
    """The names of the order's children with these suffixes. A suffix that ends in `-` or `-v` matches as a prefix."""
    start, marks = manifests.prefix(reg.order), manifests.marks(reg.order, reg.uid)
    exact = {f"{start}{each}" for each in suffixes}
    several = tuple(each for each in exact if each.endswith(("-", "-v")))
    return frozenset(
        child.metadata.name
        for child in seen.children.values()
        if marks.own(child.metadata) and (child.metadata.name in exact or child.metadata.name.startswith(several))
    )
