"""Changes to a KeystoneService's spec, allow-list, roles and plane, and holds on its deletion."""

import asyncio
from collections.abc import AsyncIterator, Callable
from datetime import UTC, datetime, timedelta

import pytest
import pytest_asyncio

from deploy.local import kube
from deploy.local.parts import keystone, planes
from tests.support.audit import OPERATOR, Audit
from tests.support.fakes.rules import V3
from tests.support.stack.korc_version import korc_version
from tests.support.stack.services import (
    BESIDE_THE_PLANE,
    FINALIZER,
    ORDERS,
    RESOURCES,
    Service,
    account,
    catalog,
    full_service,
    login_of,
    slug,
)
from tests.support.stack.stage import PLANES, Object, Plane, Stage, condition, unique, until

pytestmark = pytest.mark.timeout(600)
Register = Callable[..., Service]
OTHER = "http://elsewhere.example.org:8080/v2"


@pytest_asyncio.fixture
async def own_plane(real_stack: Stage) -> AsyncIterator[Plane]:
    """A plane that a test may break or take away; team-b may register with it."""
    plane = Plane(unique("cp"), unique("plane"))
    spec: Object = {
        "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
        "services": {"keystone": {"mode": "Managed"}},
    }
    await real_stack.plane(plane, spec, "team-b")
    yield plane
    for resource in (RESOURCES[kind] for kind in BESIDE_THE_PLANE):
        for one in await kube.items(real_stack.stack, "management", resource, plane.namespace):
            await real_stack.delete("management", resource, plane.namespace, one["metadata"]["name"])
    await real_stack.drop_plane(plane)


async def paused(stage: Stage, service: Service, value: str | None) -> None:
    change = {"metadata": {"annotations": {"c5c3.io/paused": value}}}
    await kube.patch(stage.stack, "management", ORDERS, service.namespace, service.name, change)


@pytest.mark.row("S13", "A12")
async def test_account_and_catalog_readded_under_another_name_get_new_keystone_resources(
    real_stack: Stage, register: Register
) -> None:
    """K-ORC would permanently refuse a changed reference and rename the rest in place. Neither may happen."""
    service, name = full_service(register, "renamed"), unique("newer")
    await service.place()
    await service.is_ready()
    (user,), (project,), (row,) = await asyncio.gather(
        service.user_rows(), service.project_rows(), service.service_rows()
    )
    password = (await service.passwords())[1]
    login = login_of((await service.credentials())["clouds.yaml"])
    service.account = account(f"{name}-project", "member", userName=name)
    service.catalog = catalog("public", serviceName=name)
    await paused(real_stack, service, "true")  # prevents a reconciliation in between
    for block, declared in (("account", service.account), ("catalog", service.catalog)):
        await service.edit(**{block: None})
        await service.edit(**{block: declared})
    await paused(real_stack, service, None)
    await service.is_ready(120)
    (now,), (place,), (entry,) = await asyncio.gather(
        service.user_rows(), service.project_rows(), service.service_rows()
    )
    assert not {user["id"], project["id"], row["id"]} & {now["id"], place["id"], entry["id"]}
    assert await real_stack.keystone.users(name=user["name"]) == []
    assert await real_stack.keystone.projects(name=project["name"]) == []
    assert await service.role_names() == {"member"}
    assert (await service.passwords())[1] != password
    assert login_of((await service.credentials())["clouds.yaml"])["username"] == name != login["username"]
    assert await service.logs_in() is not None
    await service.delete()
    await service.gone()
    await service.left_nothing()


@pytest.mark.row("S13", "S21")
async def test_undeclared_child_restored_from_a_backup_is_deleted(real_stack: Stage, register: Register) -> None:
    service = full_service(register, "restored")
    await service.place()
    await service.is_ready()
    role = await kube.get(
        real_stack.stack, "management", RESOURCES["Role"], "openstack", f"{service.prefix}role-{slug('reader')}"
    )
    assert role is not None
    await service.edit(account={"roles": ["member"]})
    await service.is_ready(90)
    await service.quiet()  # an event that is still held back would also cause the sweep
    meta = {key: role["metadata"][key] for key in ("name", "namespace", "labels")}
    body = {"apiVersion": role["apiVersion"], "kind": role["kind"], "metadata": meta, "spec": role["spec"]}
    audit = Audit(real_stack.stack)
    mark = audit.mark()
    await kube.apply(real_stack.stack, "management", [body])

    # It exists for less than a second, so search the log.
    async def taken() -> bool:
        asked = audit.since(mark, OPERATOR)
        return any((one.verb, one.name, one.code) == ("delete", meta["name"], 200) for one in asked)

    async def there() -> bool:
        return f"Role/{meta['name'].removeprefix(service.prefix)}" in await service.objects()

    await until(taken, lambda found: found)
    await until(there, lambda found: not found)
    await service.is_ready()


@pytest.mark.row("S07")
async def test_unlisted_namespace_freezes_its_orders_until_it_is_listed_again(
    real_stack: Stage, own_plane: Plane, register: Register
) -> None:
    """`keystone-service-foreign-namespace`: nothing is written or lost, and deletion still works."""

    async def listed(*namespaces: str) -> None:
        change = {"spec": {"korc": {"serviceRegistrations": {"allowedNamespaces": list(namespaces)}}}}
        await kube.patch(real_stack.stack, "management", PLANES, own_plane.namespace, own_plane.name, change)

    frozen, leaves = (
        full_service(register, "frozen", plane=own_plane, namespace="team-b"),
        full_service(register, "leaves", plane=own_plane, namespace="team-b"),
    )
    late = full_service(register, "late", plane=own_plane, namespace="team-b")
    await asyncio.gather(frozen.place(), leaves.place())
    await asyncio.gather(frozen.is_ready(), leaves.is_ready())
    await frozen.resync()  # both have one type, and its first status may precede the other's service
    ready = await frozen.is_ready()
    # K-ORC removes the resync's probes a moment after the resync has returned.
    before = await until(frozen.objects, lambda found: not any(name.endswith("-probe") for name in found))
    delivered = await frozen.consumer()

    await listed()
    await late.place()
    for each in (frozen, leaves, late):
        for block in ("catalog", "account"):
            said = await each.reads(block, "NamespaceNotAllowed")
            for word in (own_plane.name, "team-b", "spec.korc.serviceRegistrations.allowedNamespaces"):
                assert word in said["message"]
    changed = [{"interface": "public", "url": OTHER}]
    await frozen.edit(catalog={"endpoints": changed}, account={"roles": ["member"]})
    await frozen.nudge()
    await frozen.resync()
    now = await frozen.objects()
    assert set(now) == set(before)
    assert {name: each.get("spec") for name, each in now.items()} == {
        name: each.get("spec") for name, each in before.items()
    }
    assert (await frozen.consumer() or {})["data"] == (delivered or {})["data"]
    assert await frozen.logs_in() is not None, "what runs on the credentials goes on"
    live = await frozen.live()
    assert live is not None
    assert (live["status"]["catalog"], live["status"]["account"]) == (
        ready["status"]["catalog"], ready["status"]["account"],
    )  # fmt: skip
    assert await late.objects() == {}

    await leaves.delete()
    await leaves.gone()
    await leaves.left_nothing()

    await listed("team-b")
    live = await frozen.is_ready()
    await late.is_ready()
    (row,) = await frozen.service_rows()
    assert [each["url"] for each in await real_stack.keystone.endpoints(service=row["id"])] == [OTHER]
    assert await frozen.role_names() == {"member"}
    assert live["status"]["account"]["passwordGeneration"] == 2, "a nudge in the meantime is not lost"
    assert await frozen.logs_in() is not None


@pytest.mark.row("A15")
async def test_missing_role_is_reported_and_assigned_once_it_is_created(real_stack: Stage, register: Register) -> None:
    """Simulates a two-minute wait by backdating K-ORC's condition. K-ORC preserves that time."""
    missing = unique("nobody-made")
    service = register("roles", account=lambda name: account(f"{name}-project", "member", missing))
    await service.place()
    said = await service.reads("account", "WaitingForServiceAccounts")
    await until(service.live, lambda live: missing in condition(live, "AccountReady")["message"])
    assert "may not exist" not in said["message"]
    roles = await until(service.role_names, lambda names: "member" in names)
    assert roles == {"member"}, "one role that is missing keeps no other from being bound"

    name = f"{service.prefix}role-{slug(missing)}"
    where = (real_stack.stack, "management", RESOURCES["Role"], "openstack", name)
    found = await until(lambda: kube.get(*where), lambda seen: bool(condition(seen, "Available")))
    assert found is not None
    assert found["spec"]["import"] == {"filter": {"name": missing}}
    long_ago = (datetime.now(UTC) - timedelta(minutes=3)).strftime("%Y-%m-%dT%H:%M:%SZ")
    aged = [{**each, "lastTransitionTime": long_ago} for each in found["status"]["conditions"]]
    await kube.patch(*where, {"status": {"conditions": aged}}, "status")
    live = await until(service.live, lambda live: "may not exist" in condition(live, "AccountReady")["message"])
    assert missing in condition(live, "AccountReady")["message"]

    role = await real_stack.keystone.create("roles", name=missing)
    try:
        await service.is_ready()
        assert await service.role_names() == {"member", missing}
        token = await service.logs_in()
        assert token is not None
        await service.delete()
        await service.gone()
        assert [each["id"] for each in await real_stack.keystone.roles(name=missing)] == [role["id"]], "imports only"
    finally:
        await real_stack.keystone.delete("roles", role["id"])


@pytest.mark.row("S16", "S17")
async def test_deletion_waits_for_failing_children_only_while_the_plane_exists(
    real_stack: Stage, own_plane: Plane, register: Register
) -> None:
    """K-ORC's credentials for managed children fail. The order waits, reports why, and goes with its plane."""
    here, secret = real_stack.stack, f"{own_plane.name}-admin-password-cloud"
    ca = keystone.authority_pair(here).certificate.read_text()
    patient, orphan = (
        full_service(register, "patient", plane=own_plane, namespace="team-b"),
        full_service(register, "orphan", plane=own_plane, namespace="team-b"),
    )
    await asyncio.gather(patient.place(), orphan.place())
    await asyncio.gather(patient.is_ready(), orphan.is_ready())
    broken = planes.clouds_yaml(here, password=unique("not-the-password"))
    await kube.apply(here, "management", [planes.secret(own_plane.namespace, secret, clouds_yaml=broken, cacert=ca)])
    await patient.delete()
    live = await until(patient.live, lambda live: "401" in condition(live, "Ready").get("message", "") or live is None)
    assert live is not None, "it was released although its children are there"
    assert FINALIZER in live["metadata"]["finalizers"]
    message = condition(live, "Ready")["message"]
    # K-ORC 3 removes the role at the same time, and either child may fail first.
    failing = ("endpoint-", "assign-") if korc_version() == V3 else ("endpoint-",)
    assert any(f"{patient.prefix}{child}" in message for child in failing)
    told = await until(patient.describe, lambda told: any("401" in each for each in told["left"]))
    assert told["phase"] == "being torn down"
    assert len(await patient.user_rows()) == 1

    good = planes.secret(own_plane.namespace, secret, clouds_yaml=planes.clouds_yaml(here), cacert=ca)
    await kube.apply(here, "management", [good])
    await patient.gone(90)
    await patient.left_nothing()

    await kube.apply(here, "management", [planes.secret(own_plane.namespace, secret, clouds_yaml=broken, cacert=ca)])
    (registered,) = await orphan.service_rows()
    await real_stack.delete("management", PLANES, own_plane.namespace, own_plane.name)
    await orphan.delete()
    await orphan.gone()
    left = {name: each for name, each in (await orphan.objects()).items() if not name.startswith("Lease/")}
    assert {"User/user", "Service/service"} <= set(left)
    assert [name for name, each in left.items() if "deletionTimestamp" not in each["metadata"]] == []
    await kube.apply(here, "management", [good])
    await until(orphan.objects, lambda found: found == {}, 90)
    # Without the plane there is no search for other people's endpoints, so the service stays.
    assert await orphan.service_rows() == [registered]
    assert await real_stack.keystone.endpoints(registered["id"]) == []
    await real_stack.keystone.delete("services", registered["id"])
    await orphan.left_nothing()
