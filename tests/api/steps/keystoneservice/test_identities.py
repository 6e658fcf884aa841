"""A block is removed and re-added between reconciliations, on a real API server with K-ORC's own rules."""

import asyncio
from base64 import b64decode
from datetime import timedelta

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_SERVICE, KORC_USER, LEASE
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from activities.keystone.lookups import collisions
from activities.kinds.keystoneservice import delivery, manifests
from tests.support.services import ACCOUNT, CATALOG, Registered

pytestmark = [pytest.mark.row("S13"), pytest.mark.usefixtures("short_lingering")]

OTHER: Object = {"userName": "newer", "project": {"name": "other", "create": True}, "roles": ["member"]}
ENTRY: Object = {**CATALOG, "serviceName": "newer"}


async def put_back(registered: Registered, ref: OrderRef, **blocks: Object) -> None:
    """Removes each block and re-adds it with another identity, with no reconciliation in between.

    A registration needs at least one block, so a single block is temporarily replaced by a catalog entry.
    """
    spec = (await registered.world.live(ref))["spec"]
    for block, declared in blocks.items():
        alone = not {"catalog", "account"} <= spec.keys()
        meanwhile = {"catalog": {"serviceType": "meanwhile"}} if alone else {}
        await registered.edit(ref, **{block: None, **meanwhile})
        await registered.edit(ref, **{**dict.fromkeys(meanwhile), block: declared})


async def uid(registered: Registered, ref: OrderRef, suffix: str) -> str:
    hand, name = registered.hand(ref, suffix)
    live = await registered.admin.get(hand.kind, registered.world.plane_ns, name)
    assert live is not None
    return str(live["metadata"]["uid"])


async def claims(registered: Registered, ref: OrderRef) -> int:
    found = await registered.world.name_claims()
    return sum(each["spec"]["holderIdentity"] == ref.workflow_id for each in found)


async def test_account_and_catalog_readded_under_other_names_replace_the_old_resources(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready()
    keystone = registered.keystone
    before = {each: await uid(registered, ref, each) for each in ("user", "service")}
    await put_back(registered, ref, account=OTHER, catalog=ENTRY)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("WaitingForCatalog", "WaitingForServiceAccounts")
    assert "service 'images' of type 'image'" in await registered.message(ref, "CatalogReady")
    assert "project 'imaging', user 'images'" in await registered.message(ref, "AccountReady")
    status = (await registered.status(ref))["account"]
    assert "passwordGeneration" not in status
    assert keystone.names("User") == ["images"], "nothing is renamed, and nothing made before the former is gone"
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    assert (keystone.names("User"), keystone.names("Project")) == (["newer"], ["other"])
    assert keystone.names("Service") == ["newer"]
    assert await claims(registered, ref) == 3, "the names of before are free"
    for each, old in before.items():
        assert await uid(registered, ref, each) != old
    data = await registered.secret(ref.namespace, delivery.consumer_name(ref))
    assert data is not None
    assert 'username: "newer"' in b64decode(data["clouds.yaml"]).decode()
    assert (await registered.status(ref))["account"]["passwordGeneration"] == 1


async def test_account_declared_again_under_the_name_of_a_foreign_user_is_a_collision(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready(catalog=None)
    keystone = registered.keystone
    theirs = keystone.add("User", "newer")
    await put_back(registered, ref, account={**ACCOUNT, "userName": "newer"})
    async with registered.playing():
        for _ in range(8):
            await registered.world.reconcile(ref)
    assert (await registered.reasons(ref))[1] == "ServiceAccountCollision"
    assert keystone.id_of("User", "newer") == theirs
    assert keystone.trespasses == []
    assert (keystone.names("User"), keystone.names("Project")) == (["newer"], ["imaging"]), "the project is the same"


async def test_two_orders_that_trade_names_do_not_wait_for_each_other(
    registered: Registered, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each releases its claim before it gets the other's. Resolved probes expire quickly here."""
    monkeypatch.setattr(collisions, "PROBE_TRUST", timedelta(seconds=1))
    await registered.plane()
    one, two = [
        await registered.ready(name, catalog=None, account={"project": {"name": name, "create": True}})
        for name in ("one", "two")
    ]
    await put_back(registered, one, account={"userName": "two", "project": {"name": "two", "create": True}})
    await put_back(registered, two, account={"userName": "one", "project": {"name": "one", "create": True}})
    async with registered.playing():
        for ref in (one, two):
            await registered.world.reconcile(ref)
        async with asyncio.timeout(60):
            while {(await registered.world.conditions(ref))["Ready"]["status"] for ref in (one, two)} != {"True"}:
                for ref in (one, two):
                    await registered.world.reconcile(ref)
                await asyncio.sleep(0.2)
    assert registered.keystone.names("User") == ["one", "two"]


@pytest.mark.parametrize("create", [True, False])
async def test_switching_between_created_and_referenced_project_replaces_the_child(
    registered: Registered, create: bool
) -> None:
    """K-ORC never changes a managementPolicy."""
    registered.keystone.add("Project", "given")
    projects = {True: {"name": "made", "create": True}, False: {"name": "given"}}
    await registered.plane()
    ref = await registered.ready(catalog=None, account={"project": projects[not create]})
    await put_back(registered, ref, account={"project": projects[create]})
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    assert registered.keystone.names("Project") == (["given", "made"] if create else ["given"])


async def test_changing_the_domain_replaces_the_user(registered: Registered) -> None:
    await registered.plane()
    registered.keystone.add("Domain", "Other")
    ref = await registered.ready(catalog=None)
    for domain in ("Other", ""):
        before = await uid(registered, ref, "user")
        await put_back(registered, ref, account={**ACCOUNT, **({"domainName": domain} if domain else {})})
        async with registered.playing():
            await registered.reconcile_until_ready(ref)
        assert await uid(registered, ref, "user") != before
        user = registered.keystone.rows[registered.keystone.id_of("User", "images")]
        assert user.fields["domainID"] == registered.keystone.id_of("Domain", domain or "Default")


async def test_child_renamed_by_hand_is_repaired_in_place(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready(catalog=None)
    before, name = await uid(registered, ref, "user"), registered.name(ref, "user")
    edit = {"spec": {"resource": {"name": "theirs"}}}
    for unsettled in (True, False):
        await registered.admin.patch(KORC_USER, registered.world.plane_ns, name, edit)
        if unsettled:  # the claim records the identity
            await registered.edit(ref, account={"roles": ["reader", "member"]})
        else:  # not needed once the order was checked at this generation
            await registered.admin.delete_all(LEASE, registered.world.plane_ns, manifests.labels(ref))
        async with registered.playing():
            await registered.world.reconcile(ref)
            await registered.reconcile_until_ready(ref)
        live = await registered.admin.get(KORC_USER, registered.world.plane_ns, name)
        assert live is not None
        assert (live["metadata"]["uid"], live["spec"]["resource"]["name"]) == (before, "images")


async def test_account_and_catalog_removed_and_readded_unchanged_cause_no_write_to_children(
    registered: Registered,
) -> None:
    await registered.plane()
    ref = await registered.ready()
    before = await registered.versions()
    await put_back(registered, ref, account=ACCOUNT, catalog=CATALOG)
    assert (await registered.admin.get(KEYSTONE_SERVICE, ref.namespace, ref.name) or {})["metadata"]["generation"] > 1
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("CatalogRegistered", "AccountProvisioned")
    assert await registered.versions() == before
