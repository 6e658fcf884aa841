"""Existing Keystone resources are untouched unless the order adopts them. The plane's admin is never adopted."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable

import pytest
import pytest_asyncio

from deploy.local import kube
from tests.support.audit import WRITES, Audit
from tests.support.stack.services import SERVICE_TYPE, Service, account, catalog, catalog_children
from tests.support.stack.stage import PLANES, Object, Order, Plane, Stage, condition, reason, unique, until

pytestmark = pytest.mark.timeout(600)
Register = Callable[..., Service]


@pytest.mark.row("C01", "C04")
async def test_existing_service_is_taken_over_only_with_adopt(real_stack: Stage, register: Register) -> None:
    """Without it the row survives the order; with it the row is the order's, and goes with it."""
    kept, taken = register("kept", catalog=catalog("public")), register("taken", catalog=catalog("public"))
    rows = [
        await real_stack.keystone.create("services", name=each.name, type=SERVICE_TYPE, description="somebody's")
        for each in (kept, taken)
    ]
    try:
        await asyncio.gather(kept.place(), taken.place())
        for each in (kept, taken):
            said = await each.reads("catalog", "ServiceCollision")
            for word in (each.name, SERVICE_TYPE, "spec.catalog.adopt", "serviceName"):
                assert word in said["message"]
            assert await each.children() == {"Service/service-probe"}
        await kept.delete()
        await kept.gone()
        assert await kept.service_rows() == [rows[0]], "a row that was never adopted is untouched"

        audit = Audit(real_stack.stack)
        mark = audit.mark()
        await taken.edit(catalog={"adopt": True})
        live = await taken.is_ready()
        assert live["status"]["catalog"]["serviceID"] == rows[1]["id"]
        assert len(await real_stack.keystone.endpoints(service=rows[1]["id"])) == 1
        probes = [each for each in taken.asked(audit, mark) if each.name.endswith("service-probe")]
        assert {each.verb for each in probes if each.verb in WRITES} == {"delete"}, "nothing is asked any more"
        await taken.delete()
        await taken.gone()
        await taken.left_nothing()
    finally:
        for row in rows:
            await real_stack.keystone.delete("services", row["id"])


@pytest.mark.row("A08", "A09")
async def test_a_project_is_referenced_or_created_and_never_taken_over(real_stack: Stage, register: Register) -> None:
    theirs = unique("theirs")
    row = await real_stack.keystone.create("projects", name=theirs, domain_id="default")
    creates = register("creates", account=account(theirs, "member", adopt=True))
    references = register("references", account=account(theirs, "member", create=False))
    waits = register("waits", account=lambda name: account(f"{name}-project", "member", create=False))
    late: Object = {}
    try:
        await asyncio.gather(*(each.place() for each in (creates, references, waits)))
        said = await creates.reads("account", "ServiceAccountCollision")
        assert theirs in said["message"]
        assert "project.create set to false" in said["message"]
        assert await creates.child("Project", "project") is None
        assert await creates.child("User", "user") is None

        live = await references.is_ready()
        assert live["status"]["account"]["projectID"] == row["id"]
        imported = await references.child("Project", "project")
        assert imported is not None
        assert imported["spec"]["managementPolicy"] == "unmanaged"
        token = await references.logs_in()
        assert token is not None
        assert token["project"]["id"] == row["id"]

        # A project that does not exist is waited for, by name, and found when it comes.
        said = await waits.reads("account", "WaitingForServiceAccounts")
        assert "Project" in said["message"]
        late = await real_stack.keystone.create("projects", name=waits.project, domain_id="default")
        await waits.is_ready()

        await asyncio.gather(*(each.delete() for each in (creates, references, waits)))
        for each in (creates, references, waits):
            await each.gone()
            await each.left_nothing(project_stays=True)
        assert [each["id"] for each in await references.project_rows()] == [row["id"]]
        assert [each["id"] for each in await waits.project_rows()] == [late["id"]]
    finally:
        for project in (row, late):
            if project:
                await real_stack.keystone.delete("projects", project["id"])


@pytest_asyncio.fixture
async def own_plane(real_stack: Stage) -> AsyncIterator[tuple[Plane, Object]]:
    """A plane whose admin is a user that a test may lose: the plane, and the user's row."""
    plane, name = Plane(unique("cp"), unique("plane")), unique("kassis")
    spec: Object = {
        "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
        "services": {"keystone": {"mode": "Managed"}},
    }
    await real_stack.plane(plane, spec, "team-b")
    password = secrets.token_urlsafe(24)
    real_stack.secrets.add(password)
    user = await real_stack.keystone.create("users", name=name, domain_id="default", password=password)
    change: Object = {"spec": {"korc": {"adminCredential": {"userName": name}}}}
    await kube.patch(real_stack.stack, "management", PLANES, plane.namespace, plane.name, change)
    yield plane, {**user, "password": password}
    await real_stack.keystone.delete("users", user["id"])
    await real_stack.drop_plane(plane)


@pytest.mark.row("A03")
async def test_spellings_that_mariadb_equates_with_the_admins_name_are_refused(
    real_stack: Stage, register: Register, own_plane: tuple[Plane, Object]
) -> None:
    """Keystone also matches the admin's name with trailing blanks and letters whose accent does not decompose.

    The refusal must match the same names, because with `adopt` no probe precedes the takeover.
    """
    plane, admin = own_plane
    name = admin["name"]
    spellings = (name.replace("i", "ı"), name.replace("s", "ß"), name.replace("s", "ſ"), f"{name}  ")
    for each in spellings:
        found = await real_stack.keystone.users(name=each, domain="default")
        assert [user["id"] for user in found] == [admin["id"]], "Keystone would tell them apart"
    orders = [
        register(
            "spelled",
            namespace="team-b",
            plane=plane,
            account=account(unique("spelled"), userName=user, adopt=True),
        )
        for user in spellings
    ]
    await asyncio.gather(*(each.place() for each in orders))
    for each in orders:
        await each.reads("account", "ServiceAccountCollision", "AccountProvisioned", "WaitingForServiceAccounts")
        assert condition(await each.live(), "AccountReady")["reason"] == "ServiceAccountCollision"
        assert await each.objects() == {}
    assert await real_stack.keystone.login(name, admin["password"]) is not None
    (user,) = await real_stack.keystone.users(name=name, domain="default")
    assert user["name"] == name


@pytest.mark.row("A10", "A09", "C01")
async def test_collision_ends_when_the_foreign_resource_is_deleted(real_stack: Stage, register: Register) -> None:
    """The user deletes the foreign resource. For the account, they also remove the block and declare it again."""
    service = register("heals", catalog=catalog("public"), account=lambda name: account(f"{name}-project", "member"))
    user = await real_stack.keystone.create("users", name=service.name, domain_id="default")
    try:
        await service.place()
        await service.reads("account", "ServiceAccountCollision")
        await service.reads("catalog", "CatalogRegistered")
        await service.edit(account=None)
        await service.is_ready()
        await until(service.children, lambda found: found == catalog_children("public"))
        live = await service.live()
        assert live is not None
        assert "account" not in live["status"]
        assert await service.project_rows() == []
    finally:
        await real_stack.keystone.delete("users", user["id"])
    await service.edit(account=service.account)
    await service.is_ready()
    assert await service.logs_in() is not None


@pytest.mark.row("A24")
async def test_each_contested_name_goes_to_exactly_one_of_several_simultaneous_orders(
    real_stack: Stage, register: Register, place: Callable[..., Order]
) -> None:
    """Two KeystoneServices from two namespaces, and a KeystoneProject for the same project, placed at once."""
    name = unique("twin")
    twins = [
        register(name=f"{name}-{namespace}", namespace=namespace, catalog=catalog(serviceName=name),
                 account=account(name, userName=name))
        for namespace in ("team-a", "team-b")
    ]  # fmt: skip
    project = place("twin", project=name)
    await asyncio.gather(*(each.place() for each in twins), project.place())

    async def settled() -> dict[str, list[str]]:
        conditions = [await each.conditions() for each in twins]
        return {
            "catalog": sorted(each.get("CatalogReady", {}).get("reason", "") for each in conditions),
            "project": sorted(
                [*(each.get("AccountReady", {}).get("reason", "") for each in conditions), reason(await project.live())]
            ),
        }

    def holds(seen: dict[str, list[str]]) -> bool:
        got = [each for each in seen["project"] if each in ("AccountProvisioned", "ProjectProvisioned")]
        lost = [each for each in seen["project"] if each in ("ServiceAccountCollision", "ProjectCollision")]
        return seen["catalog"] == ["CatalogRegistered", "ServiceCollision"] and (len(got), len(lost)) == (1, 2)

    await until(settled, holds)
    keystone = real_stack.keystone
    rows = (await keystone.services(name=name), await keystone.users(name=name), await keystone.projects(name=name))
    assert [len(found) for found in rows][::2] == [1, 1]
    assert len(rows[1]) <= 1, "at most the winner's user"


@pytest.mark.row("C02")
async def test_user_or_service_with_a_similar_name_does_not_collide(real_stack: Stage, register: Register) -> None:
    """K-ORC matches neither a longer name, nor the same name in another domain or of another type."""
    user = real_stack.keystone
    taken, domain = unique("billing"), await user.create("domains", name=unique("elsewhere"))
    foreign = await user.create("users", name=taken, domain_id="default")
    namesake = await user.create("users", name=f"{taken}-3", domain_id=domain["id"])
    row = await user.create("services", name=taken, type=SERVICE_TYPE)
    first = register("first", catalog=catalog(serviceName=taken), account=lambda n: account(n, userName=taken))
    passing = [
        register("longer", catalog=catalog(serviceName=f"{taken}-2"),
                 account=lambda n: account(n, userName=f"{taken}-2")),
        register("abroad", catalog=catalog(type_="another", serviceName=taken),
                 account=lambda n: account(n, userName=f"{taken}-3")),
    ]  # fmt: skip
    audit = Audit(real_stack.stack)
    mark = audit.mark()
    try:
        seen = asyncio.create_task(_reasons(first, {"ServiceCollision", "ServiceAccountCollision"}))
        await asyncio.gather(*(each.place() for each in (first, *passing)))
        assert await seen <= {"ProbingForCollision", "ServiceCollision", "ServiceAccountCollision"}
        await asyncio.gather(*(each.is_ready() for each in passing))
        made = {each.name for each in first.asked(audit, mark) if each.verb == "patch"}
        assert not made & {f"{first.prefix}user", f"{first.prefix}service"}, "no managed child may ever be applied"
        await first.delete()
        await first.gone()
        assert [each["id"] for each in await first.user_rows()] == [foreign["id"]]
        assert [each["id"] for each in await first.service_rows()] == [row["id"]]
        assert len(await user.users(name=f"{taken}-3")) == 2
    finally:
        for collection, each in (("users", foreign), ("users", namesake), ("services", row), ("domains", domain)):
            await user.delete(collection, each["id"])


async def _reasons(service: Service, last: set[str]) -> set[str]:
    """Collects the blocks' reasons until the final ones appear."""
    found: set[str] = set()
    while not last <= found:
        conditions = await service.conditions()
        found |= {each["reason"] for type_, each in conditions.items() if type_ != "Ready"}
        await asyncio.sleep(0.05)
    return found
