"""The administrator of a target cluster, whose CRDs have no rules, reaches nothing but its own orders."""

import asyncio
import secrets
import time
from contextlib import asynccontextmanager
from dataclasses import dataclass

import pytest

from deploy.local import kube
from deploy.local.parts import rabbitmq
from tests import ROOT
from tests.support.audit import WRITES, Audit
from tests.support.command_line import run
from tests.support.pages import blocks_under
from tests.support.stack import intruder
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders
from tests.support.stack.databases import Witness
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.intruder import as_root, forge, has_data, resync_and_rotate, store_data, write
from tests.support.stack.kinds import delivered_to, keystone_ids, kind_of
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, LEASES, TARGET, Placed, unique, until
from tests.support.stack.tenants import Ordered
from tests.support.stack.vhosts import Vhost, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]

NEVER_ASSIGNED = "team-b"
MALFORMED = "x' ,/.. '"


@pytest.fixture(scope="module", autouse=True)
async def no_rules(real_stack):
    async with intruder.crds_without_rules(real_stack):
        yield


@pytest.fixture(scope="module")
async def victims(real_stack):
    """Another tenant's Ready orders by kind."""
    orders = tenant_orders(real_stack, unique("victim"), "team-a")
    try:
        await credentials_when_ready(orders)
        yield {kind_of(order): order for order in orders}
    finally:
        await intruder.remove(orders)


@pytest.fixture
async def orders(real_stack):
    """The test's orders. They are deleted afterward, and so is the data that they retain."""
    made = []
    yield made
    await intruder.remove(made)
    await intruder.delete_retained(made)


@pytest.fixture
async def victim(real_stack, orders):
    """Another tenant's database with data."""
    order = intruder.database(real_stack, cluster="management")
    orders.append(order)
    await (await order.place()).is_ready()
    await store_data(order)
    return order


@pytest.fixture
async def mine(real_stack, orders):
    """The intruder's unplaced database."""
    orders.append(intruder.database(real_stack))
    return orders[-1]


@dataclass
class Case:
    """An order, the orders that it needs, and the edits of one of its fields.

    original  the value that the message has to name, if the field is immutable
    edits     specs that a CRD would accept in a new order
    invalid   specs that no CRD would accept
    """

    order: Placed
    original: str
    edits: list[dict]
    invalid: list[dict]
    needs: tuple[Placed, ...] = ()


def cases(stage, victims):
    """Returns the intruder's unplaced orders by kind. No value equals the order's name, which any message may have."""

    def order(kind, make=Ordered, **spec):
        return make(stage, kind, unique("mine"), "team-a", "target", CP, spec)

    def named(order, field, foreign, *invalid):
        value, free = order.body["spec"][field], f"free{secrets.token_hex(3)}"
        edits = [{field: foreign}, {field: free}]
        return Case(order, value, edits, [{field: each} for each in (*invalid, MALFORMED)])

    user = order("KeystoneUser", userName=unique("user"))
    project, other = (order("KeystoneProject", projectName=unique("project")) for _ in range(2))
    pair = {"userRef": {"name": user.name}, "projectRef": {"name": project.name}}
    moved = {"projectRef": {"name": other.name}}
    role, other_role = (order("KeystoneRoleAssignment", **pair | to, role="member") for to in ({}, moved))
    credential = order("KeystoneApplicationCredential", **pair)
    entry = order("KeystoneCatalogEntry", Entry, serviceType=unique("type"), endpoints=endpoints("public"))
    vhost = order("RabbitMQVhost", Vhost, deletionPolicy="Delete", rotation={"interval": "720h"})
    malformed_ref = [{"projectRef": {"name": MALFORMED}}]
    made = [
        named(user, "userName", victims["KeystoneUser"].name),
        named(project, "projectName", victims["KeystoneProject"].name),
        Case(role, "member", [{"role": "reader"}], [{"role": MALFORMED}], (user, project)),
        Case(credential, project.name, [moved], malformed_ref, (user, project, other, role, other_role)),
        named(entry, "serviceType", victims["KeystoneCatalogEntry"].spec["serviceType"], "identity"),
        named(intruder.database(stage), "databaseName", victims["MariaDBDatabase"].effective),
        Case(vhost, "", [], [{"rotation": {"interval": "1ms"}}]),
    ]
    return {kind_of(case.order): case for case in made}


async def everything(order):
    """Returns the claims, and all names and permissions in Keystone, MariaDB and RabbitMQ.

    The users of the order's own schema are left out, because External Secrets keeps fetching them for a frozen order.
    """
    stage, own_schema = order.stage, order.body["spec"].get("databaseName")
    found = await keystone_ids(stage)
    found |= {(row["id"], row["type"]) for row in await stage.keystone.services()}
    for user in await stage.keystone.users():
        listed = await stage.keystone.request("GET", f"/users/{user['id']}/application_credentials")
        found |= {(row["id"], row["project_id"]) for row in listed["application_credentials"]}
    found |= set(await as_root(stage, "SHOW DATABASES"))
    grants = await as_root(stage, "SELECT User, Db FROM mysql.db")
    found |= {(user, schema) for user, schema in grants if schema.replace("\\", "") != own_schema}
    found |= {(row["user"], row["vhost"]) for row in await rabbitmq.request(stage.stack, "GET", "/permissions")}
    return found | await claims(stage)


async def claims(stage):
    leases = await kube.items(stage.stack, "management", LEASES, CP.namespace)
    names = {lease["metadata"]["name"]: lease["spec"].get("holderIdentity") for lease in leases}
    return set(names.items())


async def credentials_of(orders):
    return [(order, values) for order in orders if (values := await delivered_to(order))]


@asynccontextmanager
async def unharmed(*orders):
    """The credentials that the orders have at the start of the block still work after it."""
    credentials = await credentials_of(orders)
    yield
    assert await accepted(credentials) == [order.workflow_id for order, _ in credentials]


async def check_no_access_and_retained_data(orders, credentials):
    assert await accepted(credentials) == []
    for order in orders:
        keystone, spec = order.stage.keystone, order.body["spec"]
        match kind_of(order):
            case "KeystoneUser":
                assert await keystone.users(name=spec["userName"]) == []
            case "KeystoneCatalogEntry":
                assert await order.rows() == []
            case "KeystoneProject":
                assert await keystone.projects(name=spec["projectName"])
            case "MariaDBDatabase":
                assert (await order.users(), await order.has_schema()) == (set(), True)
            case "RabbitMQVhost":
                assert (await order.users(), bool(await order.row())) == ([], True)


@pytest.mark.parametrize(
    "kind",
    [
        *("KeystoneUser", "KeystoneProject", "KeystoneRoleAssignment", "KeystoneApplicationCredential"),
        *("KeystoneCatalogEntry", "MariaDBDatabase", "RabbitMQVhost"),
    ],
)
async def test_edited_order_reaches_nothing_new_and_is_ready_once_it_is_restored(real_stack, victims, orders, kind):
    case = cases(real_stack, victims)[kind]
    order = case.order
    orders += [*case.needs, order]
    await credentials_when_ready(orders)
    before, original = await everything(order), await order.live()
    edit = (case.edits or case.invalid)[-1]

    async def check_frozen(spec):
        await resync_and_rotate(order)
        assert await everything(order) ^ before == set(), spec
        assert not await intruder.is_ready(order), spec
        if spec in case.edits:
            assert case.original in await intruder.messages(order), spec

    async with unharmed(*victims.values()):
        for spec in (*case.edits, *case.invalid):
            await write(order, {"spec": spec})
            await check_frozen(spec)
        await write(order, {"spec": original["spec"]})
        await order.is_ready()
        await until(order.resync, lambda result: result["ready"])
        # A rotation that was requested meanwhile has now added a credential.
        before = await everything(order)
        credentials = await credentials_of([order])
        assert len(await accepted(credentials)) == len(credentials)

        await intruder.strip(order)
        await forge(order, original["status"], **edit)
        await check_frozen(edit)

        await order.delete()
        await order.gone()
        await check_no_access_and_retained_data([order], credentials)
        if kind == "KeystoneRoleAssignment":
            assert await real_stack.keystone.assignments(user=(await case.needs[0].status())["userID"]) == []


@pytest.mark.parametrize("edited", ["names", "invalid values", "controlPlaneRef"])
async def test_revoke_ends_the_access_of_edited_orders(real_stack, victims, orders, edited):
    by_kind = cases(real_stack, victims)
    mine = [case.order for case in by_kind.values()]
    orders += mine
    credentials = await credentials_when_ready(mine)
    user_id = (await by_kind["KeystoneUser"].order.status())["userID"]
    service_id = (await by_kind["KeystoneCatalogEntry"].order.status())["serviceID"]
    for case in by_kind.values():
        specs = {"names": case.edits or case.invalid, "invalid values": case.invalid[::-1]}
        await write(case.order, {"spec": specs.get(edited, [{"controlPlaneRef": {"name": "missing"}}])[0]})
    await asyncio.gather(*(order.resync() for order in mine))

    async with unharmed(*victims.values()):
        try:
            revoked = await run(real_stack.stack, "revoke", f"team-a@{TARGET}", "--yes", "--timeout", "100s")
            assert await accepted(credentials) == []
            assert await real_stack.keystone.assignments(user=user_id) == []
            assert not any(row["enabled"] for row in await real_stack.keystone.endpoints(service_id))
            assert revoked.code == 0, revoked

            if edited == "controlPlaneRef":  # a deletion might leave the children behind
                await asyncio.gather(*(order.place() for order in mine))
            await intruder.remove(mine)
        finally:
            for lease in await kube.items(real_stack.stack, "management", LEASES, selector="c5c3.io/lockout"):
                await real_stack.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])
    if edited != "controlPlaneRef":
        await check_no_access_and_retained_data(mine, credentials)


@pytest.mark.parametrize("how", ["edited", "recreated with its status"])
async def test_another_schema_name_gives_no_access_to_that_schema(victim, mine, how):
    status = (await (await mine.place()).is_ready())["status"]
    if how == "edited":
        await write(mine, {"spec": {"databaseName": victim.effective}})
    else:
        await intruder.strip(mine)
        await forge(mine, status, databaseName=victim.effective)
    await mine.resync()

    # This is the request that External Secrets sends for each fetch.
    fetched = await asyncio.to_thread(mine.estate.bao.read, f"database/mariadb/creds/{mine.role}")
    assert (victim.effective,) not in await mine.sql(fetched["data"], "SHOW DATABASES")


@pytest.mark.parametrize("how", ["edited", "forged", "forged in a namespace that was never assigned"])
async def test_malformed_schema_name_does_not_reach_mariadb(real_stack, mine, how):
    marker = secrets.token_hex(4)
    name = f"x' {marker} '"
    async with intruder.sql_log(real_stack) as statements_with:
        if how == "edited":
            await (await mine.place()).is_ready()
            await write(mine, {"spec": {"databaseName": name}})
            await mine.resync()
            await mine.delete()
        else:
            mine.namespace = "team-a" if how == "forged" else NEVER_ASSIGNED
            await forge(mine, {"roleName": mine.role}, deleted=True, databaseName=name)

        async def has_ended():
            assert await statements_with(marker) == []
            return await mine.live() is None

        await until(has_ended, bool)
        assert await statements_with(marker) == []


@pytest.mark.parametrize("how", ["edited", "recreated with its status"])
async def test_catalog_entry_cannot_take_the_type_identity(real_stack, victims, orders, how):
    entry = cases(real_stack, victims)["KeystoneCatalogEntry"].order
    orders.append(entry)
    status = (await (await entry.place()).is_ready())["status"]
    if how == "edited":
        await write(entry, {"spec": {"serviceType": "identity"}})
    else:
        await intruder.strip(entry)
        await forge(entry, status, serviceType="identity")
    await resync_and_rotate(entry)
    await entry.quiet()
    assert status["serviceID"] not in [row["id"] for row in await real_stack.keystone.services(type="identity")]


async def test_catalog_entry_without_a_spec_is_listed_by_the_manual_and_torn_down(
    real_stack, victims, orders, tmp_path
):
    entry = cases(real_stack, victims)["KeystoneCatalogEntry"].order
    orders.append(entry)
    status = (await (await entry.place()).is_ready())["status"]
    await write(entry, {"spec": None})
    _, listing = blocks_under(ROOT / "ADVISORIES.md", "Check what target clusters have reached", "sh")
    listed = await Shell(real_stack, tmp_path).run(listing.text)
    assert [TARGET, "team-a", entry.body["spec"]["serviceType"]] in [line.split() for line in listed.splitlines()]
    await entry.delete()
    await entry.gone()
    assert status["serviceID"] not in [row["id"] for row in await real_stack.keystone.services()]


async def test_deleting_an_order_with_a_foreign_schema_and_a_missing_plane_revokes_no_foreign_user(victim, mine):
    await (await mine.place()).is_ready()
    async with unharmed(victim):
        await write(mine, {"spec": {"databaseName": victim.effective, "controlPlaneRef": {"name": "missing"}}})
        await mine.delete()
        await mine.gone()
    assert await has_data(victim)


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
async def test_deleting_a_rejected_order_with_a_forged_status_leaves_an_unclaimed_schema_alone(
    real_stack, victim, mine, policy
):
    # An order that was taken over from CobaltCore has no claim, and its schema has no comment.
    await intruder.pause(victim)
    for lease in await victim.claims():
        await real_stack.delete("management", LEASES, CP.namespace, lease["metadata"]["name"])
    await as_root(real_stack, f"ALTER DATABASE {victim.effective} COMMENT ''")
    mine.schema, mine.policy = victim.effective, policy
    await (await mine.place()).reads("DatabaseReady", "DatabaseCollision")

    async with unharmed(victim):
        await forge(mine, {"roleName": mine.role}, deleted=True)
        await mine.gone()
    assert await has_data(victim)
    assert await mine.claims() == []


async def test_namespace_that_was_never_assigned_reserves_no_schema_name(mine):
    mine.namespace, mine.policy = NEVER_ASSIGNED, "Retain"
    await forge(mine, {"roleName": mine.role}, deleted=True)
    await mine.gone()
    assert await mine.claims() == []


async def test_copies_in_a_namespace_that_was_never_assigned_cause_no_request(real_stack, victims, orders):
    """Each copy has the spec, status and UID of another tenant's order.

    The operator reaches MariaDB only through OpenBao, and Keystone and RabbitMQ only by writing children.
    """
    copies = tenant_orders(real_stack, victims["KeystoneUser"].name, NEVER_ASSIGNED, "target")
    orders += copies
    await asyncio.gather(*(order.quiet() for order in victims.values()))
    audit, witness = Audit(real_stack.stack), Witness(real_stack)

    async def copy(order):
        live = await victims[kind_of(order)].live()
        status = live["status"] | ({"roleName": order.role} if "roleName" in live["status"] else {})
        await forge(order, status, uid=live["metadata"]["uid"], **live["spec"])
        await resync_and_rotate(order)
        await forge(order, status, deleted=True, **live["spec"])

    async with unharmed(*victims.values()):
        await asyncio.gather(*map(copy, copies))
        await asyncio.gather(*(order.gone() for order in copies))
    writes = [request for request in await audit.asked(CP.namespace) if request.verb in WRITES]
    # Each teardown ends by deleting the Leases that have its own labels.
    assert [str(each) for each in writes if not (each.resource == "leases" and NEVER_ASSIGNED in each.uri)] == []
    assert await witness.asked() == []


async def test_deleted_orders_lose_their_access_although_the_operator_may_not_read_their_secrets(real_stack, orders):
    orders += tenant_orders(real_stack, unique("denied"), "team-a", "target")
    credentials = await credentials_when_ready(orders)
    role = (real_stack.stack, "target", "clusterroles.rbac.authorization.k8s.io", None, "c5c3-operator")
    rules, began = (await kube.get(*role))["rules"], time.time()
    try:
        await kube.patch(*role, {"rules": [rule for rule in rules if "secrets" not in rule["resources"]]})
        await asyncio.gather(*(order.delete() for order in orders))
        await until(lambda: accepted(credentials), [].__eq__, pause=2)
        await asyncio.gather(*(order.gone() for order in orders))
    finally:
        await kube.patch(*role, {"rules": rules})
        real_stack.provoke(began, time.time())
