"""KeystoneServices whose store or External Keystone fails, or whose children K-ORC has given up on."""

import asyncio
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest

from activities.api.planes.openbao import tenant_store
from deploy.local import kube
from deploy.local.parts import openbao
from tests.support.stack.external import Failing, each_failure, nowhere
from tests.support.stack.services import Service, account, catalog, full_service
from tests.support.stack.stage import Object, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import CHILD_RESOURCES

pytestmark = pytest.mark.timeout(900)
Register = Callable[..., Service]
KINDS = {"Service", "Endpoint", "Domain", "Project", "User", "Role", "RoleAssignment"}
UNLATCHED_AT = "c5c3.io/korc-transport-unlatched-at"


@pytest.mark.row("A06")
async def test_unready_store_blocks_only_the_account_until_it_is_repaired(
    real_stack: Stage, register: Register
) -> None:
    """The plane's store points to an address without a listener until the test repairs it."""
    here = real_stack.stack
    plane, store = Plane(unique("cp"), unique("plane")), unique("store")
    spec: Object = {
        "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
        "services": {"keystone": {"mode": "Managed"}},
        "secretStoreRef": {"kind": "SecretStore", "name": store},
    }
    await real_stack.plane(plane, spec, "team-b")
    both = register(
        "stored", namespace="team-b", plane=plane, catalog=catalog("public"),
        account=lambda name: account(f"{name}-project", "member"),
    )  # fmt: skip
    broken = register("broken", namespace="team-b", plane=plane, account=lambda name: account(f"{name}-project"))
    bare = register("bare", namespace="team-b", plane=plane, catalog=catalog())

    async def stored(server: str) -> None:
        body = tenant_store("team-b", server)[2]
        body["metadata"]["name"] = store
        await kube.apply(here, "management", [body])

    where = (here, "management", "secretstores.external-secrets.io", "team-b", store)
    try:
        await asyncio.gather(*(each.place() for each in (both, broken, bare)))
        await bare.is_ready()
        for each in (both, broken):
            said = await each.reads("account", "SecretStoreNotReady")
            assert f"SecretStore team-b/{store} does not exist" in said["message"]
            assert await each.child("User", "user") is None
        await both.reads("catalog", "CatalogRegistered")
        await stored(nowhere().removesuffix("/v3"))
        await until(lambda: kube.get(*where), kube.condition("Ready", "False"))
        live = await until(
            both.live, lambda live: "InvalidProviderConfig" in condition(live, "AccountReady")["message"]
        )
        assert condition(live, "AccountReady")["reason"] == "SecretStoreNotReady"
        await stored(openbao.url(here))
        await asyncio.gather(both.is_ready(), broken.is_ready())
        assert await both.logs_in() is not None
        for each in (both, broken, bare):
            await each.delete()
        for each in (both, broken, bare):
            await each.gone()
            await each.left_nothing()
    finally:
        await real_stack.delete("management", "secretstores.external-secrets.io", "team-b", store)
        await real_stack.drop_plane(plane)


@pytest.mark.row("K03")
async def test_each_failure_of_an_external_keystone_has_its_own_reason_and_recovers(
    real_stack: Stage, register: Register, tmp_path: Path
) -> None:
    """Four planes, broken in four ways after their imports were resolved; each heals when its Secret is mended."""

    async def one(failing: Failing) -> None:
        service = await full_service(register, "ext", namespace="team-b", plane=failing.plane).place()
        probes = {"catalog": ("Service", "service-probe"), "account": ("Project", "project-probe")}
        for block, which in probes.items():
            failing.is_said(await service.reads(block, failing.reason), await service.child(*which))
        assert {name for name in await service.children() if not name.endswith("-probe")} == set()
        await failing.mend()
        await service.is_ready(90)
        delivered = await service.credentials()
        assert f'auth_url: "{failing.url}"' in delivered["clouds.yaml"]
        assert "endpoint_type: public" in delivered["clouds.yaml"]
        assert await service.logs_in() is not None
        await service.delete()
        await service.gone(90)
        await service.left_nothing()

    await each_failure(real_stack, tmp_path, one)


@pytest.mark.row("S24")
async def test_terminal_korc_error_is_cleared_on_every_kind_of_child(real_stack: Stage, register: Register) -> None:
    """The account has a domain of its own. Imports and assignments are included, and the order is Ready again."""
    domain = await real_stack.keystone.create("domains", name=unique("domain"))
    service = register(
        "latched", catalog=catalog("public"),
        account=lambda name: account(f"{name}-project", "member", domainName=domain["name"]),
    )  # fmt: skip
    try:
        await (await service.place()).is_ready()
        children = {
            name: one for name, one in (await service.objects()).items() if name.split("/")[0] in KINDS
            if not name.endswith("-probe")
        }  # fmt: skip
        assert {name.split("/")[0] for name in children} == KINDS
        for name, child in children.items():
            await latch(real_stack, name.split("/")[0], child)
        for name, child in children.items():
            await until(lambda name=name, child=child: cleared(real_stack, name, child), bool)  # type: ignore[misc]
        await service.is_ready()
    finally:
        await service.delete()
        await service.gone(120)
        await real_stack.keystone.delete("domains", domain["id"])


async def test_terminal_korc_error_of_an_imported_group_is_cleared(real_stack, tenants):
    tenant = tenants()
    people = tenant.for_group()
    await tenant.ready(tenant.project, people)
    group = await people.child("Group", "group")
    await latch(real_stack, "Group", group)
    await until(lambda: cleared(real_stack, "Group", group), bool)
    await people.is_ready()


async def latch(stage: Stage, kind: str, child: Object) -> None:
    """As K-ORC gives up on a create or update whose connection failed."""
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    failed = {"reason": "InvalidConfiguration", "message": "dial tcp 192.0.2.1:5000: connect: connection refused"}
    failed |= {"observedGeneration": child["metadata"]["generation"], "lastTransitionTime": now}
    conditions = [{"type": kind_, "status": "False", **failed} for kind_ in ("Available", "Progressing")]
    meta = child["metadata"]
    where = (CHILD_RESOURCES[kind], meta["namespace"], meta["name"])
    await kube.patch(stage.stack, "management", *where, {"status": {"conditions": conditions}}, "status")


async def cleared(stage: Stage, name: str, child: Object) -> bool:
    """True if the latch is cleared and K-ORC has reconciled again."""
    meta = child["metadata"]
    where = (CHILD_RESOURCES[name.split("/")[0]], meta["namespace"], meta["name"])
    live = await kube.get(stage.stack, "management", *where)
    stamped = UNLATCHED_AT in ((live or {}).get("metadata", {}).get("annotations") or {})
    return stamped and condition(live, "Available").get("status") == "True"
