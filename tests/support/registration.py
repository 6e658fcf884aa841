"""An example registration: its order, its two blocks and its children."""

import hashlib
from typing import Any

from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneservice import Account, Catalog, KeystoneServiceSpec
from activities.kinds.keystoneservice import delivery, manifests
from activities.kinds.keystoneservice.manifests import ServiceOrder
from tests.support.things import plane

# printf %s team-a/images | sha256sum
P = "images-b7d93119-registration-"
LABELS = {"c5c3.io/keystoneservice-name": "images", "c5c3.io/keystoneservice-namespace": "team-a"}


def eight_hex(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def order(name: str = "images", namespace: str = "team-a") -> OrderRef:
    return OrderRef(kind="KeystoneService", cluster="", namespace=namespace, name=name)


def registration(name: str = "images", namespace: str = "team-a", over: ControlPlane | None = None) -> ServiceOrder:
    return ServiceOrder(ref=order(name, namespace), uid="u-1", plane=over or plane())


def catalog(**more: Any) -> Catalog:
    return Catalog.model_validate({"serviceType": "image", **more})


def account(*roles: str, create: bool = False, project: str = "service", **more: Any) -> Account:
    return Account.model_validate({"project": {"name": project, "create": create}, "roles": roles, **more})


def everything(reg: ServiceOrder, blocks: tuple[Catalog, Account]) -> list[dict[str, Any]]:
    """Every child there can be, of each kind and policy."""
    entry, user = blocks
    imported = manifests.domain(reg, user)
    return [
        manifests.catalog_manifests(reg, entry).probe,
        manifests.catalog_manifests(reg, entry).service,
        *(manifests.catalog_manifests(reg, entry).endpoint(each) for each in entry.endpoints),
        *([imported] if imported else []),
        manifests.project_probe(reg, user),
        manifests.project(reg, user),
        manifests.user_probe(reg, user),
        manifests.user(reg, user, 1, "1"),
        *(manifests.role_import(reg, role) for role in manifests.roles(user)),
        *(manifests.assignment(reg, role) for role in manifests.roles(user)),
        delivery.password_secret(reg, 1),
        delivery.source_secret(reg),
        delivery.push_secret(reg, "0" * 64),
        delivery.external_secret(reg, "0" * 64, "1-a"),
    ]


FULL = (
    catalog(endpoints=[{"interface": "public", "url": "https://a"}, {"interface": "admin", "url": "https://b"}]),
    account("reader", "Member", create=True, domainName="Other"),
)


def spec(entry: Catalog | None, user: Account | None) -> KeystoneServiceSpec:
    ref = {"controlPlaneRef": {"name": "cp"}}
    return KeystoneServiceSpec.model_validate(ref).model_copy(update={"catalog": entry, "account": user})
