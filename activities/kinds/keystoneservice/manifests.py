"""Builds the names and manifests of a KeystoneService's children in the plane's namespace.

A manifest is complete and deterministic, so applying it twice changes nothing. `delivery` has the manifests for
passwords, and `sweep` lists the declared children.
"""

import hashlib
import re
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.naming import claim_name, keystone_name_key
from activities.api.children.ownership import OwnershipMarks, build_owner_references
from activities.api.kubernetes.kinds import (
    EXTERNAL_SECRET,
    KORC_DOMAIN,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
)
from activities.api.kubernetes.secret import SecretMetadata
from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import InheritedMetadata
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneservice import Account, Catalog, KeystoneServiceSpec
from activities.delivery.secret import delivered_name
from activities.keystone.catalog.services import CatalogManifests, EndpointSuffixes
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.logins.passwords import GENERATION, STEM

Body = dict[str, Any]

ENDPOINT_SUFFIXES = EndpointSuffixes(plain="endpoint-{}", regional="region-ep-{}")
"""CobaltCore gives its endpoints the same names, so either program can continue with the other's children."""


@dataclass(frozen=True, kw_only=True)
class ServiceOrder:
    """The facts about a KeystoneService and its plane from which all its manifests are built.

    generation         the order's `metadata.generation`
    namespace_uid      empty if the worker may not read namespaces
    spec               only for messages whose advice depends on the other blocks
    domain_in_use      the name of the K-ORC Domain that the existing User or Project refers to; empty if there is none
    inherited          the order's labels and annotations that are copied to the delivered Secret
    explicit_metadata  the labels and annotations in `spec.secret`
    """

    ref: OrderRef
    uid: str
    generation: int = 0
    namespace_uid: str = ""
    plane: ControlPlane
    domain_in_use: str = ""
    inherited: InheritedMetadata = field(default_factory=InheritedMetadata)
    explicit_metadata: SecretMetadata = field(default_factory=SecretMetadata)
    spec: KeystoneServiceSpec | None = None
    paused: bool = False

    @property
    def secret_metadata(self) -> InheritedMetadata:
        """The labels and annotations for the delivered Secret, which gets them from its ExternalSecret."""
        return self.inherited.overridden_by(self.explicit_metadata)

    @property
    def source_metadata(self) -> InheritedMetadata:
        """The same for the source Secret. It gets no explicit annotations, because replicators would then copy it."""
        return self.inherited.overridden_by(SecretMetadata(labels=self.explicit_metadata.labels))

    @cached_property
    def marks(self) -> OwnershipMarks:
        return marks(self.ref, self.uid)

    @cached_property
    def children(self) -> ChildManifests:
        """Returns the helper that names, builds and looks up the order's children in the plane's namespace."""
        return ChildManifests(self.marks, self.plane, _owners(self, self.plane.namespace))


def prefix(order: OrderRef) -> str:
    """Returns the start of the children's names, such as `nova-1a2b3c4d-registration-`."""
    # Unlike other kinds, the hash omits the cluster name, because KeystoneServices exist only on the management
    # cluster.
    return f"{order.name}-{_short_hash(order.key)}-registration-"


# Cache the hashes, because every decision builds the same object names.
@lru_cache(maxsize=1024)
def _short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def labels(order: OrderRef) -> dict[str, str]:
    """Returns the two labels that identify the order's children in any namespace."""
    stem = "c5c3.io/keystoneservice"
    return {f"{stem}-name": order.name, f"{stem}-namespace": order.namespace}


def marks(order: OrderRef, uid: str) -> OwnershipMarks:
    """Returns the labels and names by which an object is recognised as a child of the order."""
    # List only the ExternalSecret. The delivered Secret has the same name and labels, but External Secrets owns it.
    also = ((EXTERNAL_SECRET, delivered_name(order)),)
    return OwnershipMarks(labels=labels(order), prefix=prefix(order), unprefixed_children=also, owner_uid=uid)


def metadata(order: ServiceOrder, name: str, namespace: str, annotations: dict[str, str] | None = None) -> Body:
    meta: Body = {"name": name, "namespace": namespace, "labels": labels(order.ref)}
    if annotations:
        meta["annotations"] = annotations
    if references := _owners(order, namespace):
        meta["ownerReferences"] = references
    return meta


def _owners(order: ServiceOrder, namespace: str) -> list[Body]:
    if namespace != order.ref.namespace:
        # Kubernetes does not allow owner references across namespaces.
        return []
    return build_owner_references("KeystoneService", namespace, order.ref.name, order.uid, order.namespace_uid)


def catalog_manifests(order: ServiceOrder, catalog: Catalog) -> CatalogManifests:
    return CatalogManifests(
        children=order.children,
        type=catalog.service_type,
        name=catalog.effective_name(order.ref.name),
        endpoints=catalog.endpoints,
        suffixes=ENDPOINT_SUFFIXES,
        adopt=catalog.adopt,
    )


def domain(order: ServiceOrder, account: Account) -> Body | None:
    """Builds the order's own import of its domain. None if the account uses the plane's import of the admin domain."""
    if domain_handle(order, account) != order.children.name("domain"):
        return None
    return domain_import(order, account)


def domain_import(order: ServiceOrder, account: Account) -> Body:
    return import_manifest(order.children, KORC_DOMAIN, "domain", {"name": account.effective_domain(order.plane)})


def domain_handle(order: ServiceOrder, account: Account) -> str:
    """Returns the name of the K-ORC Domain that the Project and the User refer to."""
    if order.domain_in_use:
        # Keep the Domain that is already in use, because K-ORC does not allow a reference to change.
        return order.domain_in_use
    # An exact comparison is enough: another spelling of the admin domain only causes a harmless extra import.
    if account.effective_domain(order.plane) == order.plane.admin_domain:
        return order.plane.domain_handle
    return order.children.name("domain")


def project_probe(order: ServiceOrder, account: Account) -> Body:
    """Builds the import that shows whether the name of a project that is to be created is taken."""
    return import_manifest(order.children, KORC_PROJECT, "project-probe", _project_fields(order, account))


def project(order: ServiceOrder, account: Account) -> Body:
    """Builds a managed Project for `create: true`. Otherwise it builds an import, which never deletes the project."""
    if account.project.create:
        return managed_manifest(order.children, KORC_PROJECT, "project", _project_fields(order, account))
    return import_manifest(order.children, KORC_PROJECT, "project", _project_fields(order, account))


def user_probe(order: ServiceOrder, account: Account) -> Body:
    return import_manifest(order.children, KORC_USER, "user-probe", _user_fields(order, account))


def user_reference(order: ServiceOrder) -> Body:
    """Builds the User's manifest without a spec, which is enough to read or look up the object."""
    return order.children.child(KORC_USER, "user")


def user(order: ServiceOrder, account: Account, generation: int, annotation: str | None) -> Body:
    """Builds the managed User with this generation's password.

    annotation  the value for `passwords.GENERATION`; with None, the manifest does not set it
    """
    resource = {
        **_user_fields(order, account),
        "defaultProjectRef": order.children.name("project"),
        "passwordRef": order.children.name(f"{STEM}{generation}"),
    }
    annotations = {} if annotation is None else {GENERATION: annotation}
    return managed_manifest(order.children, KORC_USER, "user", resource, annotations)


def user_claim(order: ServiceOrder, account: Account) -> str:
    """Returns the name of the Lease that claims the user's name. A KeystoneUser of that name competes for it."""
    name = account.effective_user(order.ref.name)
    return claim_name(order.plane.key, "User", account.effective_domain(order.plane), name)


def project_claim(order: ServiceOrder, account: Account) -> str:
    """Returns the name of the Lease that claims the project's name. A KeystoneProject of that name competes for it."""
    return claim_name(order.plane.key, "Project", account.effective_domain(order.plane), account.project.name)


def roles(account: Account) -> tuple[str, ...]:
    """Returns the roles to bind, without duplicates: of `Member` and `member`, only the first."""
    first_spellings: dict[str, str] = {}
    for role in account.roles:
        first_spellings.setdefault(keystone_name_key(role), role)
    return tuple(first_spellings.values())


def role_slug(role: str) -> str:
    """Returns the role's part of an object name, such as `member-e31ab643`. It has at most 25 bytes."""
    base = re.sub("[^a-z0-9]+", "-", role.lower()).strip("-")[:16]
    return f"{base}-{_short_hash(role)}"


def role_import(order: ServiceOrder, role: str) -> Body:
    """Builds the import of a global role. Each order has its own, so that no order deletes one that another needs."""
    return import_manifest(order.children, KORC_ROLE, f"role-{role_slug(role)}", {"name": role})


def assignment(order: ServiceOrder, role: str) -> Body:
    children = order.children
    slug = role_slug(role)
    resource = {
        "roleRef": children.name(f"role-{slug}"),
        "userRef": children.name("user"),
        "projectRef": children.name("project"),
    }
    return managed_manifest(children, KORC_ROLE_ASSIGNMENT, f"assign-{slug}", resource)


def _project_fields(order: ServiceOrder, account: Account) -> Body:
    return {"name": account.project.name, "domainRef": domain_handle(order, account)}


def _user_fields(order: ServiceOrder, account: Account) -> Body:
    return {"name": account.effective_user(order.ref.name), "domainRef": domain_handle(order, account)}
