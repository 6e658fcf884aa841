"""Names and manifests of a KeystoneService's children in the plane's namespace.

A manifest is complete and deterministic, so applying it twice changes nothing. `delivery` has the manifests for
passwords, and `sweep` lists the declared children.
"""

from __future__ import annotations

import hashlib
import re
from typing import Any

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import (
    EXTERNAL_SECRET,
    KORC_DOMAIN,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
)
from workflows.api.meta import Model
from workflows.api.orders.keystoneservice import Account, Catalog
from workflows.children.manifests import Manifests
from workflows.keystone.catalog import Entry, Suffixes
from workflows.keystone.manifests import imported, managed
from workflows.logins.passwords import GENERATION, STEM
from workflows.reconcile.inherited import Inherited
from workflows.reconcile.naming import claim_name, keystone_name_key
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks, owners

Body = dict[str, Any]

ENDPOINT_SUFFIXES = Suffixes(plain="endpoint-{}", regional="region-ep-{}")
"""As in CobaltCore."""


class ServiceOrder(Model):
    """The input of every manifest: the order, the uids for owner references, and the plane.

    bound  the Domain object that user or project refer to already; K-ORC never changes a reference
    """

    ref: OrderRef
    uid: str
    namespace_uid: str = ""
    plane: ControlPlane
    bound: str = ""
    inherited: Inherited = Inherited()
    paused: bool = False

    @property
    def marks(self) -> Marks:
        return marks(self.ref, self.uid)

    @property
    def children(self) -> Manifests:
        """Builds the children in the plane's namespace."""
        return Manifests(self.marks, self.plane, _owners(self, self.plane.namespace))


def prefix(order: OrderRef) -> str:
    """`<name>-<8 hex>-registration-`. The hash covers `<namespace>/<name>`, because the kind lives on one cluster."""
    return f"{order.name}-{_short_hash(order.key)}-registration-"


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
    also = ((EXTERNAL_SECRET, f"{order.name}-credentials"),)
    return Marks(labels=labels(order), prefix=prefix(order), also=also, owner=uid)


def password_prefix(order: OrderRef) -> str:
    """The name of a password Secret without its generation."""
    return f"{prefix(order)}{STEM}"


def metadata(order: ServiceOrder, name: str, namespace: str, annotations: dict[str, str] | None = None) -> Body:
    meta: Body = {"name": name, "namespace": namespace, "labels": labels(order.ref)}
    if annotations:
        meta["annotations"] = annotations
    if references := _owners(order, namespace):
        meta["ownerReferences"] = references
    return meta


def _owners(order: ServiceOrder, namespace: str) -> list[Body]:
    """Only children beside the order have owner references, which cannot cross namespaces."""
    beside = namespace == order.ref.namespace
    return owners("KeystoneService", namespace, order.ref.name, order.uid, order.namespace_uid) if beside else []


def entry(order: ServiceOrder, catalog: Catalog) -> Entry:
    return Entry(
        children=order.children,
        type=catalog.service_type,
        name=catalog.effective_name(order.ref.name),
        endpoints=catalog.endpoints,
        suffixes=ENDPOINT_SUFFIXES,
        adopt=catalog.adopt,
    )


def domain(order: ServiceOrder, account: Account) -> Body | None:
    """The import of the account's domain; None if the plane's import of its admin domain is used."""
    own = domain_name(order.ref)
    if domain_handle(order, account) != own:
        return None
    return imported(order.children, KORC_DOMAIN, "domain", {"name": account.effective_domain(order.plane)})


def domain_handle(order: ServiceOrder, account: Account) -> str:
    """The Domain object for project and user. An existing reference takes precedence.

    Names are compared exactly. Keystone may treat two spellings as one domain, but a redundant import is harmless.
    """
    same = account.effective_domain(order.plane) == order.plane.admin_domain
    return order.bound or (order.plane.domain_handle if same else domain_name(order.ref))


def domain_name(order: OrderRef) -> str:
    """The order's own Domain import."""
    return f"{prefix(order)}domain"


def project_probe(order: ServiceOrder, account: Account) -> Body:
    """Only for a project that is to be created."""
    return imported(order.children, KORC_PROJECT, "project-probe", _project(order, account))


def project(order: ServiceOrder, account: Account) -> Body:
    """The managed Project, or the import of a referenced project, which is never deleted."""
    if account.project.create:
        return managed(order.children, KORC_PROJECT, "project", _project(order, account))
    return imported(order.children, KORC_PROJECT, "project", _project(order, account))


def user_probe(order: ServiceOrder, account: Account) -> Body:
    return imported(order.children, KORC_USER, "user-probe", _user(order, account))


def user_reference(order: ServiceOrder) -> Body:
    """Identifies the managed User, whatever its password."""
    return order.children.child(KORC_USER, "user")


def user(order: ServiceOrder, account: Account, generation: int, mark: str | None) -> Body:
    """The managed User with this generation's password.

    mark  the value of the generation annotation; None leaves the annotation to its last writer
    """
    resource = {
        **_user(order, account),
        "defaultProjectRef": f"{prefix(order.ref)}project",
        "passwordRef": f"{password_prefix(order.ref)}{generation}",
    }
    return managed(order.children, KORC_USER, "user", resource, {} if mark is None else {GENERATION: mark})


def user_claim(order: ServiceOrder, account: Account) -> str:
    """The Lease that claims this user."""
    name = account.effective_user(order.ref.name)
    return claim_name(order.plane.key, "User", account.effective_domain(order.plane), name)


def project_claim(order: ServiceOrder, account: Account) -> str:
    """The Lease that claims a created project. A KeystoneProject of the same name competes for it."""
    return claim_name(order.plane.key, "Project", account.effective_domain(order.plane), account.project.name)


def roles(account: Account) -> tuple[str, ...]:
    """The roles to bind. Of several spellings that Keystone treats as one role, the first is used."""
    first: dict[str, str] = {}
    for role in account.roles:
        first.setdefault(keystone_name_key(role), role)
    return tuple(first.values())


def role_slug(role: str) -> str:
    """Identifies the role in object names, in at most 25 bytes."""
    base = re.sub("[^a-z0-9]+", "-", role.lower()).strip("-")[:16]
    return f"{base}-{_short_hash(role)}"


def role_import(order: ServiceOrder, role: str) -> Body:
    """Roles are global, so the filter has no domain. Imports are not shared, so no order deletes another's."""
    return imported(order.children, KORC_ROLE, f"role-{role_slug(role)}", {"name": role})


def assignment(order: ServiceOrder, role: str) -> Body:
    start, slug = prefix(order.ref), role_slug(role)
    resource = {"roleRef": f"{start}role-{slug}", "userRef": f"{start}user", "projectRef": f"{start}project"}
    return managed(order.children, KORC_ROLE_ASSIGNMENT, f"assign-{slug}", resource)


def _project(order: ServiceOrder, account: Account) -> Body:
    return {"name": account.project.name, "domainRef": domain_handle(order, account)}


def _user(order: ServiceOrder, account: Account) -> Body:
    return {"name": account.effective_user(order.ref.name), "domainRef": domain_handle(order, account)}
