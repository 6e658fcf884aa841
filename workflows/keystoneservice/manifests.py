"""Names and manifests of a KeystoneService's children in the plane's namespace.

A manifest is complete and deterministic, so applying it twice changes nothing. `delivery` has the manifests for
passwords, and `sweep` lists the declared children.
"""

from __future__ import annotations

import hashlib
import re
from functools import lru_cache
from typing import Any

from workflows.api.controlplane import ControlPlane
from workflows.api.keystoneservice import Account, Catalog, Endpoint
from workflows.api.meta import Model
from workflows.children.manifests import Manifests
from workflows.logins.passwords import GENERATION, STEM
from workflows.reconcile.inherited import Inherited
from workflows.reconcile.naming import claim_name, keystone_name_key
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks, owners

Body = dict[str, Any]


class Registration(Model):
    """The input of every manifest: the order, the uids for owner references, and the plane.

    bound  the Domain object that user or project refer to already; K-ORC never changes a reference
    """

    order: OrderRef
    uid: str
    namespace_uid: str = ""
    plane: ControlPlane
    bound: str = ""
    inherited: Inherited = Inherited()
    paused: bool = False

    @property
    def children(self) -> Manifests:
        """Builds the children in the plane's namespace."""
        return Manifests(marks(self.order, self.uid), self.plane, _owners(self, self.plane.namespace))


def prefix(order: OrderRef) -> str:
    """`<name>-<8 hex>-registration-`. The hash covers `<namespace>/<name>`, because the kind lives on one cluster."""
    return f"{order.name}-{_short_hash(order.key)}-registration-"


@lru_cache(maxsize=4096)  # called for every child in every decision
def _short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def labels(order: OrderRef) -> dict[str, str]:
    """The two labels that identify the order's children in any namespace."""
    stem = "c5c3.io/keystoneservice"
    return {f"{stem}-name": order.name, f"{stem}-namespace": order.namespace}


def marks(order: OrderRef, uid: str) -> Marks:
    """The marks of the order's children.

    The consumer name has no prefix, and only the ExternalSecret of that name counts as a child. External Secrets copies
    its labels to the Secret and removes the Secret itself.
    """
    return _marks(order.namespace, order.name, uid)


@lru_cache(maxsize=1024)  # by strings, because models are slow to compare
def _marks(namespace: str, name: str, uid: str) -> Marks:
    order = OrderRef(kind="KeystoneService", cluster="", namespace=namespace, name=name)
    also = (f"ExternalSecret/{name}-credentials",)
    return Marks(labels=labels(order), prefix=prefix(order), also=also, owner=uid)


def password_prefix(order: OrderRef) -> str:
    """The name of a password Secret without its generation."""
    return f"{prefix(order)}{STEM}"


def metadata(reg: Registration, name: str, namespace: str, annotations: dict[str, str] | None = None) -> Body:
    meta: Body = {"name": name, "namespace": namespace, "labels": labels(reg.order)}
    if annotations:
        meta["annotations"] = annotations
    if references := _owners(reg, namespace):
        meta["ownerReferences"] = references
    return meta


def _owners(reg: Registration, namespace: str) -> list[Body]:
    """Only children beside the order have owner references, which cannot cross namespaces."""
    beside = namespace == reg.order.namespace
    return owners("KeystoneService", namespace, reg.order.name, reg.uid, reg.namespace_uid) if beside else []


def service_probe(reg: Registration, catalog: Catalog) -> Body:
    filter_ = {"type": catalog.service_type, "name": catalog.effective_name(reg.order.name)}
    return reg.children.imported("Service", "service-probe", filter_)


def service(reg: Registration, catalog: Catalog) -> Body:
    resource = {"type": catalog.service_type, "name": catalog.effective_name(reg.order.name), "enabled": True}
    return reg.children.managed("Service", "service", resource)


def endpoint(reg: Registration, declared: Endpoint) -> Body:
    service_ref = f"{prefix(reg.order)}service"
    resource = {"interface": declared.interface, "url": declared.url, "serviceRef": service_ref, "enabled": True}
    return reg.children.managed("Endpoint", f"endpoint-{declared.interface}", resource)


def service_claim(reg: Registration, catalog: Catalog) -> str:
    """The Lease that claims this entry of the plane's catalog."""
    name = catalog.effective_name(reg.order.name)
    return claim_name(reg.plane.key, "Service", catalog.service_type, name, exact=True)


def folded_service_claim(reg: Registration, catalog: Catalog) -> str:
    """The Lease by which earlier releases claimed all spellings of the name."""
    return claim_name(reg.plane.key, "Service", catalog.service_type, catalog.effective_name(reg.order.name))


def domain(reg: Registration, account: Account) -> Body | None:
    """The import of the account's domain; None if the plane's import of its admin domain is used."""
    own = domain_name(reg.order)
    if domain_handle(reg, account) != own:
        return None
    return reg.children.imported("Domain", "domain", {"name": account.effective_domain(reg.plane)})


def domain_handle(reg: Registration, account: Account) -> str:
    """The Domain object for project and user. An existing reference takes precedence.

    Names are compared exactly. Keystone may treat two spellings as one domain, but a redundant import is harmless.
    """
    same = account.effective_domain(reg.plane) == reg.plane.admin_domain
    return reg.bound or (reg.plane.domain_handle if same else domain_name(reg.order))


def domain_name(order: OrderRef) -> str:
    """The order's own Domain import."""
    return f"{prefix(order)}domain"


def project_probe(reg: Registration, account: Account) -> Body:
    """Only for a project that is to be created."""
    return reg.children.imported("Project", "project-probe", _project(reg, account))


def project(reg: Registration, account: Account) -> Body:
    """The managed Project, or the import of a referenced project, which is never deleted."""
    if account.project.create:
        return reg.children.managed("Project", "project", _project(reg, account))
    return reg.children.imported("Project", "project", _project(reg, account))


def user_probe(reg: Registration, account: Account) -> Body:
    return reg.children.imported("User", "user-probe", _user(reg, account))


def user(reg: Registration, account: Account, generation: int, mark: str | None) -> Body:
    """The managed User with this generation's password.

    mark  the value of the generation annotation; None leaves the annotation to its last writer
    """
    resource = {
        **_user(reg, account),
        "defaultProjectRef": f"{prefix(reg.order)}project",
        "passwordRef": f"{password_prefix(reg.order)}{generation}",
    }
    return reg.children.managed("User", "user", resource, {} if mark is None else {GENERATION: mark})


def user_claim(reg: Registration, account: Account) -> str:
    """The Lease that claims this user."""
    name = account.effective_user(reg.order.name)
    return claim_name(reg.plane.key, "User", account.effective_domain(reg.plane), name)


def project_claim(reg: Registration, account: Account) -> str:
    """The Lease that claims a created project. A KeystoneProject of the same name competes for it."""
    return claim_name(reg.plane.key, "Project", account.effective_domain(reg.plane), account.project.name)


def roles(account: Account) -> tuple[str, ...]:
    """The roles to bind. Of several spellings that Keystone treats as one role, the first is used."""
    first: dict[str, str] = {}
    for role in account.roles:
        first.setdefault(keystone_name_key(role), role)
    return tuple(first.values())


@lru_cache(maxsize=1024)
def role_slug(role: str) -> str:
    """Identifies the role in object names, in at most 25 bytes."""
    base = re.sub("[^a-z0-9]+", "-", role.lower()).strip("-")[:16]
    return f"{base}-{_short_hash(role)}"


def role_import(reg: Registration, role: str) -> Body:
    """Roles are global, so the filter has no domain. Imports are not shared, so no order deletes another's."""
    return reg.children.imported("Role", f"role-{role_slug(role)}", {"name": role})


def assignment(reg: Registration, role: str) -> Body:
    start, slug = prefix(reg.order), role_slug(role)
    resource = {"roleRef": f"{start}role-{slug}", "userRef": f"{start}user", "projectRef": f"{start}project"}
    return reg.children.managed("RoleAssignment", f"assign-{slug}", resource)


def _project(reg: Registration, account: Account) -> Body:
    return {"name": account.project.name, "domainRef": domain_handle(reg, account)}


def _user(reg: Registration, account: Account) -> Body:
    return {"name": account.effective_user(reg.order.name), "domainRef": domain_handle(reg, account)}
