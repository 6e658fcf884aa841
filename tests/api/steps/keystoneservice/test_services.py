"""A whole KeystoneService on a real API server: ownership marks, teardown, cost and migration."""

import asyncio
import hashlib
from base64 import b64decode, b64encode
from typing import Any

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    EXTERNAL_SECRET,
    KEYSTONE_SERVICE,
    LEASE,
    PUSH_SECRET,
    SECRET,
    SECRET_STORE,
)
from activities.api.orders.identity import OrderRef
from activities.api.specs.keystoneservice import Catalog
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.engine import projection
from activities.keystone.children.adoption import SERVICE_TYPE
from activities.keystone.declared import DOMAINS
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice import delivery, manifests, sweep
from activities.kinds.keystoneservice.kind import KIND
from tests.support.audit import Audit, writes
from tests.support.hooks import Call, Meddled
from tests.support.kinds import KINDS
from tests.support.services import ACCOUNT, CATALOG, Registered
from tests.support.waiting import until
from tests.support.world import NAMESPACE, run, run_attempt

pytestmark = pytest.mark.usefixtures("short_lingering")


# -- marks ------------------------------------------------------------------------------------------------------


@pytest.mark.row("S11")
@pytest.mark.parametrize("beside", [False, True], ids=["elsewhere", "beside the plane"])
async def test_every_child_is_created_with_its_ownership_labels_and_owner_references(
    registered: Registered, beside: bool
) -> None:
    await registered.plane()
    namespace = registered.world.plane_ns if beside else registered.world.order_ns
    if beside:
        registered.eso.namespace = namespace
    meddled, made = Meddled(registered.world.clusters.management), list[Call]()

    async def subscribe(call: Call) -> None:
        can_create = call.method == "POST" or (call.method == "PATCH" and "kind" in call.body)  # unlike a merge patch
        if can_create and call.plural not in ("keystoneservices", "events") and not call.sub:
            made.append(call)

    meddled.before = subscribe
    registered.through(meddled)
    ref = await registered.ready(namespace=namespace)
    uid = (await registered.world.live(ref))["metadata"]["uid"]
    owner = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneService", "name": "images", "uid": uid,
             "controller": True, "blockOwnerDeletion": False}  # fmt: skip
    home = await registered.admin.get(NAMESPACE, None, namespace)
    assert home is not None
    home_owner = {"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": home["metadata"]["uid"]}
    plurals = {"services", "endpoints", "users", "projects", "roles", "roleassignments", "secrets", "pushsecrets",
               "externalsecrets", "leases"}  # fmt: skip
    assert {call.plural for call in made} == plurals
    for call in made:
        assert call.body is not None
        meta = call.body["metadata"]
        is_service = call.plural == "services" and "resource" in call.body["spec"]
        assert {k: v for k, v in meta["labels"].items() if not k.startswith("c5c3.io/claims")} == {
            "c5c3.io/keystoneservice-name": "images", "c5c3.io/keystoneservice-namespace": namespace,
            **({SERVICE_TYPE: "image"} if is_service else {}),
        }, call  # fmt: skip
        if call.plural != "leases":
            owners = [owner, home_owner] if meta["namespace"] == namespace else None
            assert meta.get("ownerReferences") == owners, call
    await registered.removed(ref)
    await registered.left_nothing()


# -- teardown ---------------------------------------------------------------------------------------------------


@pytest.mark.row("S17")
async def test_without_the_plane_teardown_deletes_the_children_and_releases_the_order(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready()
    await registered.world.delete(ref)
    await registered.world.delete_plane()
    meddled = Meddled(registered.world.clusters.management)

    async def stumble(call: Call) -> None:
        if call.method == "DELETE" and call.plural == "services":
            raise ClusterError(str(call), 503, "ServiceUnavailable", "later")

    meddled.before = stumble
    # Transient errors are retried before anything is left behind.
    inputs = await registered.world.removal(ref)
    with pytest.raises(ApplicationError):
        await run_attempt(1, registered.through(meddled).remove_registration, inputs)
    assert (await run_attempt(6, registered.steps.remove_registration, inputs)).remaining == ()
    registered.through(None)
    assert (await registered.world.torn_down(ref)).remaining == ()
    assert await registered.world.find(ref) is None
    await registered.eso.release_deleted()
    for kind, item in await registered.children():
        assert item["metadata"].get("deletionTimestamp") or kind == "Lease", item["metadata"]["name"]


@pytest.mark.row("S17")
async def test_without_plane_and_secret_store_the_push_secret_is_deleted_with_deletion_policy_none(
    registered: Registered,
) -> None:
    """External Secrets cannot remove it, and nothing cleans up after the order is released."""
    await registered.plane()
    ref = await registered.ready()
    store = await registered.admin.get(SECRET_STORE, ref.namespace, "openbao-tenant-store")
    assert store is not None
    await registered.admin.delete(SECRET_STORE, ref.namespace, "openbao-tenant-store", store["metadata"]["uid"])
    await registered.world.delete(ref)
    await registered.world.delete_plane()
    # The fake External Secrets is not running, so it holds the object as it would without a store.
    assert (await registered.world.torn_down(ref)).remaining == ()
    assert await registered.world.find(ref) is None
    await registered.eso.release_deleted()
    push, fetch = await registered.delivery(ref)
    assert fetch is None
    assert push is not None
    assert push["metadata"]["deletionTimestamp"]
    assert push["spec"]["deletionPolicy"] == "None", "External Secrets lets go of it without asking a store"


@pytest.mark.row("S17")
async def test_without_the_plane_the_backup_is_still_removed_from_openbao(
    registered: Registered, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(projection, "LINGER_SECONDS", 8.0)
    await registered.plane()
    ref = await registered.ready()
    await registered.world.delete(ref)
    await registered.world.delete_plane()
    async with registered.eso.playing():
        assert (await registered.world.torn_down(ref)).remaining == ()
        assert registered.eso.bao == {}
        push, fetch = await registered.delivery(ref)
        assert push is None
        # Without the ControlPlane, the teardown deletes the ExternalSecret but does not wait for its finalizer.
        assert fetch is None or fetch["metadata"].get("deletionTimestamp")
        await until(lambda: registered.delivery(ref), lambda objects: objects == (None, None))


@pytest.mark.row("S18")
async def test_foreign_finalizers_are_never_touched(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready()
    both = {"metadata": {"finalizers": [KIND.finalizer, "example.org/hold"]}}
    await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, both)
    await registered.world.delete(ref)
    async with registered.playing():
        while (await registered.world.torn_down(ref)).remaining:
            pass
    live = await registered.world.live(ref)
    assert live["metadata"]["finalizers"] == ["example.org/hold"]
    await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, {"metadata": {"finalizers": None}})


# -- claims -----------------------------------------------------------------------------------------------------


@pytest.mark.row("A24", "S13")
@pytest.mark.parametrize("block", ["catalog", "account"])
async def test_removing_the_catalog_or_account_from_the_spec_frees_its_names_for_other_orders(
    registered: Registered, block: str
) -> None:
    await registered.plane()
    first = await registered.ready()
    kept = {"catalog": {"user", "project"}, "account": {"service"}}[block]
    await registered.edit(first, **{block: None})
    async with registered.playing():
        await registered.reconcile_until_ready(first)
        assert {each["metadata"]["labels"]["c5c3.io/claims"] for each in await registered.world.name_claims()} == kept
        spec: dict[str, Any] = {"catalog": None, "account": None}
        spec[block] = {"catalog": {**CATALOG, "serviceName": "images"}, "account": {**ACCOUNT, "userName": "images"}}[
            block
        ]
        second = await registered.order("second", **spec)
        await registered.reconcile_until_ready(second)


@pytest.mark.row("A24")
async def test_claims_survive_a_renaming_of_the_planes_domain(registered: Registered) -> None:
    """A claim survives the renaming of its domain, so no other order may adopt the resource."""
    await registered.plane()
    ref = await registered.ready()
    before = sorted(each["metadata"]["name"] for each in await registered.leases())
    world = registered.world
    renamed = {"spec": {"korc": {"adminCredential": {"domainName": "Corp"}}}}
    await registered.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", renamed)
    await registered.edit(ref, account={**ACCOUNT, "roles": ["reader", "member"]})
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    assert sorted(each["metadata"]["name"] for each in await registered.leases()) == before


@pytest.mark.row("A24")
async def test_adopt_does_not_take_over_resources_of_another_order_that_has_no_claim(registered: Registered) -> None:
    """An order migrated from CobaltCore has no claim."""
    await registered.plane()
    first = await registered.ready()
    for lease in await registered.leases():
        meta = lease["metadata"]
        await registered.admin.delete(LEASE, meta["namespace"], meta["name"], meta["uid"])
    catalog = {**CATALOG, "adopt": True, "serviceName": first.name}
    account = {**ACCOUNT, "adopt": True, "userName": first.name, "project": {"name": "elsewhere", "create": True}}
    second = await registered.order("second", catalog=catalog, account=account)
    async with registered.playing():
        await registered.world.reconcile(second)
        while await registered.reasons(second) != ("ServiceCollision", "ServiceAccountCollision"):
            await registered.world.reconcile(second)
    assert "which is not owned by this order" in await registered.message(second, "AccountReady")


# -- cost -------------------------------------------------------------------------------------------------------


@pytest.mark.real_server
async def test_second_order_opens_no_new_watches(registered: Registered, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(projection, "LINGER_SECONDS", 15.0)
    monkeypatch.setattr("activities.clients.kube.watches._SILENT_SECONDS", 600)
    monkeypatch.setattr("activities.clients.kube.watches.KEPT_SECONDS", 600)
    await registered.plane()
    await registered.removed(await registered.ready())
    namespaces, audit = (registered.world.plane_ns, registered.world.order_ns), Audit(registered.world.stack)
    ref = await registered.ready()
    await registered.removed(ref)
    assert [str(one) for one in await audit.asked(*namespaces) if one.verb == "watch"] == []


@pytest.mark.row("S12")
@pytest.mark.real_server
async def test_foreign_secret_under_the_source_secrets_name_is_not_written(
    registered: Registered, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No field of the foreign Secret conflicts, so an ordinary apply would add the password to it."""
    monkeypatch.setattr(projection, "LINGER_SECONDS", 15.0)
    await registered.plane()
    ref = await registered.order(catalog=None)
    name = delivery.source_name(ref)
    theirs = await registered.admin.create(SECRET, {"metadata": {"name": name, "namespace": ref.namespace}})
    audit = Audit(registered.world.stack)
    async with registered.playing():
        await registered.world.reconcile(ref)
    assert f"{name}: it was not created by this order" in await registered.message(ref, "AccountReady")
    assert await registered.admin.get(SECRET, ref.namespace, name) == theirs
    assert [one.code for one in await audit.asked(ref.namespace) if (one.verb, one.name) == ("patch", name)] == []


@pytest.mark.row("S12")
async def test_a_new_order_leaves_foreign_objects_with_the_names_of_its_children_alone(registered, monkeypatch):
    """The order has not read them. No field conflicts, so an ordinary apply would take them over."""
    monkeypatch.setattr(projection, "LINGER_SECONDS", 15.0)
    await registered.plane()
    ref = await registered.order()
    order = manifests.ServiceOrder(ref=ref, uid="", plane=(await registered.world.inputs(ref)).plane)
    catalog = Catalog.model_validate(CATALOG)
    endpoint = manifests.catalog_manifests(order, catalog).endpoint(catalog.endpoints[0])
    foreign = {"CatalogReady": endpoint, "AccountReady": manifests.role_import(order, "reader")}
    for child in foreign.values():
        meta = {"name": child["metadata"]["name"], "namespace": child["metadata"]["namespace"]}
        await registered.admin.create(child["kind"], {"metadata": meta, "spec": child["spec"]})

    async with registered.playing():
        await registered.world.reconcile(ref)

    for condition, child in foreign.items():
        name = child["metadata"]["name"]
        assert f"{name}: it was not created by this order" in await registered.message(ref, condition)
        live = await registered.admin.get(child["kind"], registered.world.plane_ns, name)
        assert "labels" not in live["metadata"]
    assert await registered.names("RoleAssignment") == []


@pytest.mark.row("S22", "S25")
@pytest.mark.real_server
async def test_ready_order_is_checked_read_only_with_no_writes_or_watches(registered: Registered) -> None:
    await registered.plane()
    ref = await registered.ready()
    await registered.world.reconcile(ref)  # a worker reads the record of the namespace once
    before = (await registered.world.live(ref))["metadata"]["resourceVersion"]
    audit = Audit(registered.world.stack)
    admitted = await registered.world.reconcile(ref)
    assert admitted.found is not None, "the look of admit is the whole pass"
    asked = await audit.asked(registered.world.plane_ns, registered.world.order_ns)
    assert writes(asked) == []
    # One list per kind, filtered to the order, finds declared and undeclared children. The catalog lists its proofs.
    listed = [one for one in asked if one.verb == "list"]
    of_others = [one.resource for one in listed if "keystoneservice-name" not in one.uri]
    assert of_others == ["services", "services"], "the search for other services of its type"
    assert len(listed) - len(of_others) == len((*sweep.CATALOG, DOMAINS, *sweep.OF_DECLARED_ACCOUNT))
    assert not [one for one in asked if one.verb == "watch"]
    assert (await registered.world.live(ref))["metadata"]["resourceVersion"] == before
    assert not await registered.moved(ref)


@pytest.mark.row("S25")
async def test_poll_detects_the_end_of_every_wait_and_requests_no_needless_reconciliation(
    registered: Registered,
) -> None:
    await registered.plane()
    ref = await registered.order()
    slug = manifests.role_slug("reader")

    async def answers() -> None:
        absent = ("service-probe", "project-probe", "user-probe")
        # K-ORC processes Service and User twice, because they get their names after creation.
        for suffixes in (absent, ("service",), ("service-probe", "project"),
                         ("service",), ("endpoint-public", "endpoint-internal"), ("user",), ("user",),
                         (f"role-{slug}",), (f"assign-{slug}",)):  # fmt: skip
            await walk()
            assert not await registered.moved(ref), suffixes
            for suffix in suffixes:
                hand, name = registered.hand(ref, suffix)
                if suffix in absent:
                    await hand.absent(name)
                elif suffix == "user":
                    await hand.available(name, "u", resource={"appliedPasswordRef": delivery.password_name(ref, 1)})
                else:
                    await hand.available(name)
            assert await registered.moved(ref), suffixes
        await walk()
        assert not await registered.moved(ref)
        await registered.eso.push(registered.name(ref, "backup"))
        assert await registered.moved(ref)
        await walk()
        assert not await registered.moved(ref)
        await registered.eso.fetch("images-credentials")
        assert await registered.moved(ref)
        await walk()

    async def walk() -> None:
        """Reconciles until the result repeats, and releases deleted probes."""
        for _ in range(3):
            await registered.world.reconcile(ref)
            for suffix in ("service-probe", "project-probe", "user-probe"):
                hand, name = registered.hand(ref, suffix)
                live = await hand.get(name)
                if live is not None and live["metadata"].get("deletionTimestamp"):
                    await hand.let_go(name)

    await answers()
    assert (await registered.world.conditions(ref))["Ready"]["status"] == "True"


# -- killed at any line -----------------------------------------------------------------------------------------


class Killed(BaseException):
    """The worker dies here."""


async def killed_at(registered: Registered, ref: OrderRef, at: int, moment: str) -> bool:
    """Kills a reconciliation before or after its nth write reaches the server. True if there was such a write."""
    meddled, written = Meddled(registered.world.clusters.management), 0

    async def die(call: Call) -> None:
        nonlocal written
        if call.writes:
            written += 1
            if written == at + 1:
                raise Killed

    setattr(meddled, moment, die)
    registered.through(meddled)
    try:
        await registered.world.reconcile(ref)
    except Killed:
        return True
    finally:
        registered.through(None)
    return False


@pytest.mark.row("A11", "S14")
@pytest.mark.parametrize("moment", ["before", "after"])
async def test_worker_killed_at_any_write_loses_and_duplicates_nothing(
    registered: Registered, moment: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(projection, "LINGER_SECONDS", 2.0)
    await registered.plane()
    at, expected = 0, list[str]()
    async with registered.playing():
        while True:
            ref = await registered.order()
            died = await killed_at(registered, ref, at, moment)
            await registered.reconcile_until_ready(ref)
            names = [each for each in await registered.names() if not each.startswith("Lease")]
            expected = expected or names
            assert names == expected, f"killed {moment} write {at}"
            assert not [each for each in names if "probe" in each]
            assert len(await registered.world.name_claims()) == 3
            password = await registered.secret(registered.world.plane_ns, delivery.password_name(ref, 1))
            consumer = await registered.secret(ref.namespace, "images-credentials")
            assert password is not None
            assert consumer is not None
            assert password["password"] == consumer["password"]
            assert len(registered.keystone.names("User")) == len(registered.keystone.names("Service")) == 1
            await registered.world.delete(ref)
            while await registered.world.find(ref) is not None:
                await registered.world.torn_down(ref)
            await registered.left_nothing()
            if not died:
                break
            at += 1
    print(f"killed {moment} each of {at} writes")
    assert at > 12


@pytest.mark.row("A12")
@pytest.mark.parametrize("moment", ["before", "after"])
async def test_worker_killed_during_a_rotation_creates_exactly_one_new_generation(
    registered: Registered, moment: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(projection, "LINGER_SECONDS", 2.0)
    await registered.plane()
    ref = await registered.ready(catalog=None)
    hand, user = registered.hand(ref, "user")
    at, generation = 0, 1
    async with registered.playing():
        while True:
            mark = {"metadata": {"annotations": {GENERATION: ""}}}
            await registered.admin.patch(hand.kind, registered.world.plane_ns, user, mark)
            died = await killed_at(registered, ref, at, moment)
            generation += 1
            await registered.world.reconcile(ref)
            await registered.reconcile_until_ready(ref)
            status = await registered.status(ref)
            assert status["account"]["passwordGeneration"] == generation
            new = await registered.secret(registered.world.plane_ns, delivery.password_name(ref, generation))
            consumer = await registered.secret(ref.namespace, "images-credentials")
            assert new is not None
            assert consumer is not None
            assert new["password"] == consumer["password"]
            assert await registered.names("Secret") == [
                "Secret/images-credentials", f"Secret/password-v{generation}", "Secret/source",
            ]  # fmt: skip
            if not died:
                break
            at += 1
    assert at > 4


# -- two orders for one thing -----------------------------------------------------------------------------------


def _blocks(name: str) -> dict[str, Any]:
    """Keystone folds the names of users and projects, and not those of services."""
    return {
        "catalog": {"serviceType": "image", "serviceName": name.lower(), "endpoints": CATALOG["endpoints"]},
        "account": {"userName": name, "project": {"name": f"{name}-project", "create": True}},
    }


@pytest.mark.row("A24")
@pytest.mark.parametrize("at", range(8))
async def test_at_most_one_of_two_orders_creates_a_resource_whichever_write_is_delayed(
    registered: Registered, at: int
) -> None:
    """Both probes found nothing, so K-ORC would adopt the other order's resource."""
    await registered.plane()
    slow = await registered.order("first", **_blocks("glance"))
    quick = await registered.order("second", **_blocks("Glance"))
    for ref in (slow, quick):
        await registered.world.reconcile(ref)
        for suffix in ("service-probe", "user-probe", "project-probe"):
            hand, name = registered.hand(ref, suffix)
            await hand.absent(name)
    tasks = {ref: await registered.world.inputs(ref) for ref in (slow, quick)}
    reached, go, written = asyncio.Event(), asyncio.Event(), 0
    meddled = Meddled(registered.world.clusters.management)

    async def hold(call: Call) -> None:
        nonlocal written
        if call.writes:
            if written == at:
                reached.set()
                await go.wait()
            written += 1

    meddled.before = hold
    held = registered.through(meddled)
    registered.through(None)

    async def decide(steps: Any, ref: OrderRef) -> dict[str, str]:
        found = {}
        for step in (steps.provision_catalog, steps.provision_account):
            (verdict,) = (await run(step, tasks[ref])).verdicts
            found[verdict.type] = verdict.reason
        return found

    slowly = asyncio.create_task(decide(held, slow))
    waiting = asyncio.create_task(reached.wait())
    await asyncio.wait([slowly, waiting], return_when=asyncio.FIRST_COMPLETED)
    waiting.cancel()
    fast = await decide(registered.world.steps, quick)
    go.set()
    said = {slow: await slowly, quick: fast}
    names = [item["metadata"]["name"] for _, item in await registered.children()]
    for suffix, type_, collision in (
        ("service", "CatalogReady", "ServiceCollision"),
        ("user", "AccountReady", "ServiceAccountCollision"),
        ("project", "AccountReady", "ServiceAccountCollision"),
    ):
        winners = [ref for ref in (slow, quick) if registered.name(ref, suffix) in names]
        assert len(winners) <= 1, suffix
        if suffix == "service":
            assert len(winners) == 1
        losers = [ref for ref in (slow, quick) if ref not in winners]
        if winners:
            assert [said[ref][type_] for ref in losers] == [collision], suffix
    holders = {each["spec"]["holderIdentity"] for each in await registered.leases()}
    assert holders <= {slow.workflow_id, quick.workflow_id}


@pytest.mark.row("A24")
async def test_keystoneservice_collides_with_the_claim_of_a_keystoneproject(registered: Registered) -> None:
    await registered.plane()
    await registered.world.assign("")
    async with registered.playing():
        first = await registered.world.order("finance", "Imaging")
        await registered.world.reconcile(first)
        await registered.world.reconcile_until(first, "ProjectProvisioned")
        # Hide the name from K-ORC, so that the claim alone decides.
        registered.keystone.remove(registered.keystone.id_of("Project", "Imaging"))
        ref = await registered.order(catalog=None)
        for _ in range(3):
            await registered.world.reconcile(ref)
    assert (await registered.reasons(ref))[1] == "ServiceAccountCollision"
    assert "c5c3-claim-" in await registered.message(ref, "AccountReady")


# -- migration --------------------------------------------------------------------------------------------------


def eight_hex(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


class Reference:
    """A KeystoneService as CobaltCore leaves it, built without the product's code."""

    def __init__(self, registered: Registered, uid: str) -> None:
        self.r, self.ns, self.plane = registered, registered.world.order_ns, registered.world.plane_ns
        self.p = f"images-{eight_hex(f'{self.ns}/images')}-registration-"
        self.labels = {"c5c3.io/keystoneservice-name": "images", "c5c3.io/keystoneservice-namespace": self.ns}
        self.owner = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneService", "name": "images", "uid": uid,
                      "controller": True, "blockOwnerDeletion": True}  # fmt: skip
        self.password = "Zm9vYmFyZm9vYmFyZm9vYmFyZm9vYmFyZm9vYmFyZm9"
        self.key = f"openstack/keystone/{self.ns}/images/service-accounts/credentials"
        self.document = "\n".join([
            "clouds:", '  "admin":', "    auth:",
            f'      auth_url: "http://cp-keystone.{self.plane}.svc:5000/v3"', '      username: "images"',
            f'      password: "{self.password}"', '      project_name: "imaging"', '      user_domain_name: "Default"',
            '      project_domain_name: "Default"', '    region_name: "RegionOne"', "    endpoint_type: internal",
            "    identity_api_version: 3", "",
        ])  # fmt: skip
        self.digest = hashlib.sha256(self.document.encode()).hexdigest()

    def korc(self) -> dict[str, Object]:
        cred = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
        cloud = {"secretName": "cp-admin-password-cloud", "cloudName": "admin"}

        def managed(**resource: Any) -> Object:
            return {"cloudCredentialsRef": cloud, "managementPolicy": "managed", "resource": resource}

        slug = f"reader-{eight_hex('reader')}"
        return {
            f"Service/{self.p}service": managed(type="image", name="images", enabled=True),
            f"Endpoint/{self.p}endpoint-public": managed(
                interface="public", url="https://image.example.com", serviceRef=f"{self.p}service", enabled=True
            ),
            f"Endpoint/{self.p}endpoint-internal": managed(
                interface="internal", url="http://image.svc:9292", serviceRef=f"{self.p}service", enabled=True
            ),
            f"Project/{self.p}project": managed(name="imaging", domainRef="cp-domain-default"),
            f"User/{self.p}user": managed(
                name="images", domainRef="cp-domain-default", defaultProjectRef=f"{self.p}project",
                passwordRef=f"{self.p}password-v1",
            ),
            f"Role/{self.p}role-{slug}": {
                "cloudCredentialsRef": cred, "managementPolicy": "unmanaged", "import": {"filter": {"name": "reader"}},
            },
            f"RoleAssignment/{self.p}assign-{slug}": managed(
                roleRef=f"{self.p}role-{slug}", userRef=f"{self.p}user", projectRef=f"{self.p}project"
            ),
        }  # fmt: skip

    def push(self) -> Object:
        return {
            "deletionPolicy": "Delete",
            "secretStoreRefs": [{"kind": "SecretStore", "name": "openbao-tenant-store"}],
            "selector": {"secret": {"name": f"{self.p}source"}},
            "data": [{"match": {"remoteRef": {"remoteKey": self.key}}}],
        }

    def fetch(self) -> Object:
        data = [{"secretKey": k, "remoteRef": {"key": self.key, "property": k}} for k in ("password", "clouds.yaml")]
        return {
            "refreshInterval": "1h",
            "secretStoreRef": {"kind": "SecretStore", "name": "openbao-tenant-store"},
            "target": {"name": "images-credentials", "creationPolicy": "Owner"},
            "data": data,
        }

    def source(self) -> dict[str, str]:
        return {
            "password": self.password, "username": "images", "project_name": "imaging", "user_domain_name": "Default",
            "project_domain_name": "Default", "auth_url": f"http://cp-keystone.{self.plane}.svc:5000/v3",
            "region_name": "RegionOne", "clouds.yaml": self.document,
        }  # fmt: skip

    def secret(self, name: str, namespace: str, data: dict[str, str]) -> Object:
        owners = {"ownerReferences": [self.owner]} if namespace == self.ns else {}
        encoded = {key: b64encode(value.encode()).decode() for key, value in data.items()}
        return {"metadata": {"name": name, "namespace": namespace, "labels": self.labels, **owners}, "data": encoded}

    async def lay_down(self) -> None:
        """Creates all objects as they are once CobaltCore reports Ready."""
        admin = self.r.admin
        await admin.create(SECRET, self.secret(f"{self.p}password-v1", self.plane, {"password": self.password}))
        await admin.create(SECRET, self.secret(f"{self.p}source", self.ns, self.source()))
        for name, spec in self.korc().items():
            kind, _, child = name.partition("/")
            mark = {"cobaltcore.c5c3.io/password-generation": "1"} if kind == "User" else {}
            meta = {"name": child, "namespace": self.plane, "labels": self.labels, "annotations": mark}
            await admin.apply(KINDS[kind], {"metadata": meta, "spec": spec}, force=True)
        await self.r.korc.turn()
        # CobaltCore leaves its labels off these two.
        mark = {"c5c3.io/keystoneservice-push-hash": self.digest}
        await admin.apply(PUSH_SECRET, self.delivery(f"{self.p}backup", self.push(), mark), force=True)
        pushed = await self.r.eso.push(f"{self.p}backup")
        mark = {"external-secrets.io/force-sync": f"{self.digest}/{pushed['status']['syncedResourceVersion']}"}
        await admin.apply(EXTERNAL_SECRET, self.delivery("images-credentials", self.fetch(), mark), force=True)
        await self.r.eso.fetch("images-credentials")

    def delivery(self, name: str, spec: Object, mark: dict[str, str]) -> Object:
        meta = {"name": name, "namespace": self.ns, "ownerReferences": [self.owner], "annotations": mark}
        return {"metadata": meta, "spec": spec}


async def a_registration_of_the_reference(registered: Registered) -> tuple[OrderRef, Reference]:
    await registered.plane()
    ref = await registered.order(account={**ACCOUNT, "userName": "images"})
    uid = (await registered.world.live(ref))["metadata"]["uid"]
    left = Reference(registered, uid)
    await left.lay_down()
    finalized = {"metadata": {"finalizers": ["c5c3.io/keystoneservice-teardown"]}}
    await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, finalized)
    now = "2026-01-01T00:00:00Z"
    said = [("CatalogReady", "CatalogRegistered"), ("AccountReady", "AccountProvisioned"), ("Ready", "AllReady")]
    conditions = [
        {"type": type_, "status": "True", "reason": reason, "message": "by CobaltCore", "observedGeneration": 1,
         "lastTransitionTime": now}
        for type_, reason in said
    ]  # fmt: skip
    ids = {}
    for kind, name in (("Service", "service"), ("User", "user"), ("Project", "project"),
                       ("Endpoint", "endpoint-public"), ("Endpoint", "endpoint-internal")):  # fmt: skip
        ids[name] = (await registered.korc.of(kind).there(f"{left.p}{name}"))["status"]["id"]
    status = {
        "observedGeneration": 1,
        "conditions": conditions,
        "catalog": {
            "serviceID": ids["service"],
            "endpoints": [
                {"interface": "public", "id": ids["endpoint-public"]},
                {"interface": "internal", "id": ids["endpoint-internal"]},
            ],
        },
        "account": {
            "secretName": "images-credentials", "userID": ids["user"], "projectID": ids["project"],
            "passwordGeneration": 1,
        },
    }  # fmt: skip
    await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, {"status": status}, sub="status")
    return ref, left


@pytest.mark.row("S30")
@pytest.mark.parametrize("known", [True, False], ids=["with its status", "without its status"])
@pytest.mark.real_server
async def test_order_from_cobaltcore_is_taken_over_by_writing_only_metadata(
    registered: Registered, known: bool
) -> None:
    """A foreground deletion would remove objects without another owner, even while the order is paused."""
    ref, left = await a_registration_of_the_reference(registered)
    if not known:  # one that was just restored, say
        await registered.admin.patch(KEYSTONE_SERVICE, ref.namespace, ref.name, {"status": None}, sub="status")
    before = await registered.versions()
    audit = Audit(registered.world.stack)
    for _ in range(3):
        await registered.world.reconcile(ref)
    beside = {f"Secret/{left.p}source", f"PushSecret/{left.p}backup", "ExternalSecret/images-credentials"}
    password = f"Secret/{left.p}password-v1"  # gets the order's uid
    record = f"Lease/c5c3-prefix-{left.p.removesuffix('-')}"  # has the uid of its namespace
    after = await registered.versions()
    managed = {  # these get their Keystone ids
        f"{kind}/{live['metadata']['name']}": live["metadata"]["generation"]
        for kind, live in await registered.children()
        if "resource" in live.get("spec", {})
    }
    assert {name for name in after if after[name] != before.get(name)} == {*beside, password, record, *managed}
    assert set(managed.values()) == {1}, "a new generation would wake K-ORC"
    kept = await registered.secret(left.plane, f"{left.p}password-v1")
    assert kept == {"password": b64encode(left.password.encode()).decode()}
    asked = writes(await audit.asked(registered.world.plane_ns, registered.world.order_ns))
    assert len([each for each in asked if "keystoneservices/status" in each]) == 1, "our own words"
    assert len(asked) == 3 + len(beside) + len(managed), asked
    live = await registered.world.live(ref)
    assert {c["type"]: c["reason"] for c in live["status"]["conditions"]} == {
        "CatalogReady": "CatalogRegistered", "AccountReady": "AccountProvisioned", "Ready": "AllReady",
    }  # fmt: skip
    if known:
        assert {c["lastTransitionTime"] for c in live["status"]["conditions"]} == {"2026-01-01T00:00:00Z"}
    # Rotation and deletion work as for our own orders.
    async with registered.playing():
        hand, user = registered.hand(ref, "user")
        mark = {"metadata": {"annotations": {GENERATION: ""}}}
        await registered.admin.patch(hand.kind, registered.world.plane_ns, user, mark)
        await registered.world.reconcile(ref)
        await registered.reconcile_until_ready(ref)
        assert (await registered.status(ref))["account"]["passwordGeneration"] == 2
    await registered.removed(ref)
    await registered.left_nothing()
    assert registered.eso.bao == {}


@pytest.mark.row("S30")
async def test_our_children_match_what_cobaltcore_would_write(registered: Registered) -> None:
    """Names and fields match, except for the project's tag, the Service's type label and the recorded ids.

    CobaltCore's applies remove those, and K-ORC tracks the resources by id. CobaltCore ignores
    our Leases.
    """
    await registered.plane()
    ref = await registered.order(account={**ACCOUNT, "userName": "images"})
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    uid = (await registered.world.live(ref))["metadata"]["uid"]
    expected = Reference(registered, uid)
    data = await registered.secret(registered.world.plane_ns, f"{expected.p}password-v1")
    assert data is not None
    expected.document = expected.document.replace(expected.password, b64decode(data["password"]).decode())
    expected.password = b64decode(data["password"]).decode()
    expected.digest = hashlib.sha256(expected.document.encode()).hexdigest()
    found = {f"{kind}/{item['metadata']['name']}": item for kind, item in await registered.children()}
    korc = expected.korc()
    others = {
        f"Secret/{expected.p}password-v1", f"Secret/{expected.p}source", f"PushSecret/{expected.p}backup",
        "ExternalSecret/images-credentials", "Secret/images-credentials",
    }  # fmt: skip
    assert {name for name in found if not name.startswith("Lease")} == set(korc) | others
    for name, spec in korc.items():
        live = found[name]
        tags = live["spec"].get("resource", {}).pop("tags", None)
        assert tags == ([f"c5c3-order-{uid}"] if name.startswith("Project/") else None)
        assert live["spec"] == spec, name
        assert live["metadata"]["labels"].pop(SERVICE_TYPE, None) == ("image" if name.startswith("Service/") else None)
        assert live["metadata"]["labels"] == expected.labels
        assert "ownerReferences" not in live["metadata"]
        managers = {each["manager"] for each in live["metadata"]["managedFields"] if each["operation"] == "Apply"}
        assert "cobaltcore-operator" in managers
    user = found[f"User/{expected.p}user"]["metadata"]
    id_ = found[f"User/{expected.p}user"]["status"]["id"]
    assert user["annotations"] == {"cobaltcore.c5c3.io/password-generation": "1", "c5c3.io/keystone-id": id_}
    push, fetch = found[f"PushSecret/{expected.p}backup"], found["ExternalSecret/images-credentials"]
    assert _included(push["spec"], expected.push())
    assert _included(fetch["spec"], expected.fetch())
    assert push["metadata"]["annotations"] == {"c5c3.io/keystoneservice-push-hash": expected.digest}
    synced = f"{expected.digest}/{push['status']['syncedResourceVersion']}"
    assert fetch["metadata"]["annotations"] == {"external-secrets.io/force-sync": synced}
    for live in (push, fetch, found[f"Secret/{expected.p}source"]):
        assert live["metadata"]["ownerReferences"][0] == {**expected.owner, "blockOwnerDeletion": False}
    source = found[f"Secret/{expected.p}source"]
    assert {k: b64decode(v).decode() for k, v in source["data"].items()} == expected.source()
    assert await registered.admin.list(LEASE, registered.world.plane_ns)


def _included(live: Any, wanted: Any) -> bool:
    if isinstance(wanted, dict):
        return isinstance(live, dict) and all(key in live and _included(live[key], wanted[key]) for key in wanted)
    if isinstance(wanted, list):
        return isinstance(live, list) and len(live) == len(wanted) and all(map(_included, live, wanted, strict=True))
    return bool(live == wanted)
