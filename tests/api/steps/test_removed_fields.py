"""Removing an optional field removes its values from every object, although the live object is then a superset."""

from base64 import b64decode

import pytest

from activities.api.kubernetes.kinds import EXTERNAL_SECRET, SECRET, SECRET_STORE, VAULT_DYNAMIC_SECRET
from activities.kinds.mariadbdatabase import manifests, reasons
from tests.support.databases import Ordering
from tests.support.services import ACCOUNT, CATALOG
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, SERVICE, USER, Order, Tenant, encoded
from tests.support.world import World

LOGIN_FIELDS = {"formats": ["Env", "CloudConf"], "cloudName": "mine", "caFile": "/etc/ssl/mine.pem"}
METADATA = {"labels": {"team": "shop"}, "annotations": {"owner": "shop"}}


async def secrets(world: World) -> dict[str, dict[str, bytes]]:
    """Returns the values of all Secrets beside the ControlPlane and beside the orders, by name."""
    found = {}
    for namespace in (world.plane_ns, world.order_ns):
        for secret in (await world.admin.list(SECRET, namespace))["items"]:
            values = secret.get("data") or {}
            found[secret["metadata"]["name"]] = {key: b64decode(value) for key, value in values.items()}
    return found


async def set_keystone_ca(world: World, certificate: str | None) -> None:
    data = encoded({"cacert": certificate}) if certificate else {"cacert": None}
    await world.admin.patch(SECRET, world.plane_ns, "k-orc-clouds-yaml", {"data": data})


async def ready_order(tenant: Tenant, kind: str) -> Order:
    if kind == SERVICE:
        order = await tenant.order(SERVICE, account=ACCOUNT)
        await order.converge()
        return order
    orders = {each: await tenant.order(each) for each in (USER, PROJECT, ROLE, CREDENTIAL)}
    for order in orders.values():
        await order.converge()
    return orders[kind]


@pytest.mark.parametrize("kind", [USER, CREDENTIAL, SERVICE])
async def test_removed_secret_field_leaves_nothing_in_any_secret_or_in_openbao(tenant: Tenant, kind: str) -> None:
    await set_keystone_ca(tenant.world, "PEM")  # `caFile` has no effect without it
    order = await ready_order(tenant, kind)
    fields = LOGIN_FIELDS | ({"projectRef": {"name": "shop"}} if kind == USER else {})

    async def values() -> object:
        return await secrets(tenant.world), dict(tenant.eso.bao), dict(tenant.service_eso.bao)

    before = await values()
    for field, value in fields.items():
        await order.edit(secret={field: value})
        await order.converge()
        assert await values() != before, field
        await order.edit(secret=None)
        await order.converge()
        assert await values() == before, field


async def test_removed_ca_certificate_leaves_the_secrets_of_a_service(tenant: Tenant) -> None:
    async def holders() -> list[str]:
        return [name for name, values in (await secrets(tenant.world)).items() if "cacert" in values]

    await set_keystone_ca(tenant.world, "PEM")
    order = await ready_order(tenant, SERVICE)
    assert order.delivered.name in await holders()
    await set_keystone_ca(tenant.world, None)
    await order.converge()
    assert await holders() == []


@pytest.mark.parametrize("kind", [USER, CREDENTIAL, SERVICE])
async def test_removed_labels_and_annotations_leave_the_delivery(tenant: Tenant, kind: str) -> None:
    order = await ready_order(tenant, kind)
    # External Secrets copies the metadata of a service's ExternalSecret to the delivered Secret.
    written = EXTERNAL_SECRET if kind == SERVICE else SECRET

    async def keys() -> set[str]:
        meta = (await tenant.world.admin.get(written, order.ref.namespace, order.delivered.name))["metadata"]
        return {*meta.get("labels", {}), *meta.get("annotations", {})}

    before = await keys()
    await order.edit(secret=METADATA)
    await order.converge()
    assert await keys() == before | {"team", "owner"}
    await order.edit(secret=None)
    await order.converge()
    assert await keys() == before


async def test_removed_endpoints_and_roles_of_a_service_leave_no_children(tenant: Tenant) -> None:
    order = await tenant.order(SERVICE, catalog={"serviceType": "image"}, account={"project": ACCOUNT["project"]})
    await order.converge()
    before = await order.children()
    await order.edit(catalog=CATALOG, account=ACCOUNT)
    await order.converge()
    assert await order.children() > before
    await order.edit(catalog={"endpoints": None}, account={"roles": None})
    await order.converge()
    assert await order.children() == before


async def test_removed_secret_field_leaves_nothing_in_the_secret_of_a_database(world: World) -> None:
    ordering = Ordering(world)
    await ordering.plane()
    ref = await ordering.ready()

    async def delivered() -> object:
        await ordering.reconcile_until(ref, reasons.DELIVERED)
        secret = await ordering.secret(ref)
        return secret["data"], secret["metadata"]["labels"], secret["metadata"].get("annotations", {})

    before = await delivered()
    for field, value in (METADATA | {"formats": ["URL"]}).items():
        await ordering.edit(ref, secret={field: value})
        assert await delivered() != before, field
        await ordering.edit(ref, secret=None)
        assert await delivered() == before, field


@pytest.mark.parametrize("place", ["provider", "auth"])
async def test_openbao_namespace_that_is_removed_from_the_store_leaves_the_generator(world: World, place: str) -> None:
    ordering = Ordering(world)
    await ordering.plane()
    vault = {"server": "https://bao.example.com", "auth": {"kubernetes": {"mountPath": "k8s", "role": "eso-tenant"}}}
    store = {"name": "openbao-tenant-store", "namespace": world.plane_ns}
    await world.admin.create(SECRET_STORE, {"metadata": store, "spec": {"provider": {"vault": vault}}})
    ref = await ordering.ready()

    async def generator_with(namespace: str | None) -> object:
        change = {"namespace": namespace} if place == "provider" else {"auth": {"namespace": namespace}}
        await world.admin.patch(SECRET_STORE, world.plane_ns, store["name"], {"spec": {"provider": {"vault": change}}})
        await ordering.reconcile_until(ref, reasons.DELIVERED)
        return (await world.admin.get(VAULT_DYNAMIC_SECRET, world.plane_ns, manifests.credentials_name(ref)))["spec"]

    before = await generator_with(None)
    assert await generator_with("cloud") != before
    assert await generator_with(None) == before
