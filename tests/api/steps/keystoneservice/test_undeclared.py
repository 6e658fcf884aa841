"""Undeclared objects with a KeystoneService's labels, restored from a backup or written by a tenant."""

import pytest

from activities.api.kubernetes.kinds import EXTERNAL_SECRET, KEYSTONE_SERVICE, KORC_ROLE, KORC_USER, PUSH_SECRET, SECRET
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from activities.kinds.keystoneservice import delivery, manifests
from tests.support.services import ACCOUNT, Registered
from tests.support.world import run

pytestmark = pytest.mark.usefixtures("short_lingering")


def restored(registered: Registered, ref: OrderRef, suffix: str, namespace: str = "") -> Object:
    """An object's marks as a backup has them."""
    where = namespace or registered.world.plane_ns
    return {"name": registered.name(ref, suffix), "namespace": where, "labels": manifests.labels(ref)}


def imported(**filter_: str) -> Object:
    cloud = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
    return {"cloudCredentialsRef": cloud, "managementPolicy": "unmanaged", "import": {"filter": filter_}}


@pytest.mark.row("S13", "S14")
async def test_undeclared_child_restored_beside_a_ready_order_is_deleted(
    registered: Registered,
) -> None:
    await registered.plane()
    ref = await registered.ready()
    before = await registered.names()
    await registered.admin.create(
        KORC_ROLE, {"metadata": restored(registered, ref, "role-old"), "spec": imported(name="reader")}
    )
    await registered.admin.create(
        SECRET, {"metadata": restored(registered, ref, "password-v7"), "data": {"password": "b2xk"}}
    )
    async with registered.playing():
        admitted = await registered.world.reconcile(ref)
        assert admitted.found is None, "the look sees that something is to be done"
        await registered.reconcile_until_ready(ref)
    assert await registered.names() == before


@pytest.mark.row("S13")
async def test_account_children_restored_from_a_backup_are_deleted_if_the_spec_has_no_account(
    registered: Registered,
) -> None:
    await registered.plane()
    ref = await registered.ready(account=None)
    before = await registered.names()
    made = {
        "metadata": restored(registered, ref, "user"),
        "spec": imported(name="images", domainRef="cp-domain-default"),
    }
    await registered.admin.create(KORC_USER, made)
    store = {"kind": "SecretStore", "name": "openbao-tenant-store"}
    push = {
        "deletionPolicy": "Delete", "secretStoreRefs": [store],
        "selector": {"secret": {"name": delivery.source_name(ref)}},
        "data": [{"match": {"remoteRef": {"remoteKey": delivery.remote_key(ref)}}}],
    }  # fmt: skip
    at_home = restored(registered, ref, "backup", ref.namespace)
    await registered.admin.create(PUSH_SECRET, {"metadata": at_home, "spec": push})
    async with registered.playing():
        await registered.world.reconcile(ref)
        await registered.reconcile_until_ready(ref)
    assert await registered.names() == before


@pytest.mark.row("S13", "S15")
async def test_teardown_removes_children_left_by_an_earlier_order_of_the_same_name(registered: Registered) -> None:
    """A user is left behind if the finalizer is removed by hand, or an older spec is restored."""
    await registered.plane()
    registered.keystone.add("Domain", "Other")
    ref = await registered.ready(account={**ACCOUNT, "domainName": "Other"})
    await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, {"metadata": {"finalizers": []}})
    await registered.world.delete(ref)
    await registered.order(account=None)
    await run(registered.world.orders.admit, ref)  # adds the finalizer without reconciling
    await registered.removed(ref)
    await registered.left_nothing()
    assert registered.keystone.names("User") == []


@pytest.mark.row("S12", "S14")
async def test_tenants_secret_named_like_a_password_affects_neither_reconciliation_nor_teardown(
    registered: Registered,
) -> None:
    """In the order's own namespace, with both labels: it is neither the password nor in the way of its removal."""
    await registered.plane()
    ref = await registered.ready()
    hostile = restored(registered, ref, "password-v1", ref.namespace)
    await registered.admin.create(SECRET, {"metadata": hostile, "data": {"password": "dGhlaXJz"}})
    before = await registered.versions()
    admitted = await registered.world.reconcile(ref)
    assert admitted.found is not None
    assert await registered.versions() == before
    await registered.world.delete(ref)
    async with registered.playing():
        while (await registered.world.torn_down(ref)).remaining:
            pass
    assert await registered.admin.get(SECRET, registered.world.plane_ns, hostile["name"]) is None
    assert [name for name in await registered.names() if name.startswith("Secret/password")] == []


@pytest.mark.row("S12")
async def test_foreign_external_secret_with_our_labels_and_another_name_is_left_alone(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready()
    meta = {"name": "mine", "namespace": ref.namespace, "labels": manifests.labels(ref)}
    store = {"kind": "SecretStore", "name": "openbao-tenant-store"}
    data = [{"secretKey": "x", "remoteRef": {"key": "mine", "property": "x"}}]
    spec = {"refreshInterval": "1h", "secretStoreRef": store, "target": {"name": "mine"}, "data": data}
    await registered.admin.create(EXTERNAL_SECRET, {"metadata": meta, "spec": spec})
    before = await registered.versions()
    await registered.world.reconcile(ref)
    assert await registered.versions() == before
