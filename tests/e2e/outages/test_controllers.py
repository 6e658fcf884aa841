"""Orders while K-ORC is stopped: they report their wait, keep what works, and resume.

C5C3_E2E_PICTURES   a folder for the two UI screenshots; the source of those in `docs/images`
"""

import asyncio
import os
from collections.abc import Callable
from copy import deepcopy
from pathlib import Path

import pytest

from activities.clients.kube.clusters import connect_management
from deploy.local import kube
from tests.support.kinds import KINDS
from tests.support.stack import browser
from tests.support.stack.services import (
    Service,
    account,
    catalog,
    catalog_children,
    endpoint_suffix,
    full_service,
    slug,
)
from tests.support.stack.stage import Order, Stage, condition, unique, until
from tests.support.stack.tenants import allowing

pytestmark = pytest.mark.timeout(900)
Place = Callable[..., Order]
Register = Callable[..., Service]
CONTROLLERS = ("korc", "standin-roleassignment")
OTHER = "http://elsewhere.example.org:8080/v2"


async def test_order_waits_for_a_stopped_korc_and_resumes(real_stack: Stage, place: Place) -> None:
    """K-ORC is killed between probe and project. The order reports the wait and resumes when K-ORC is back."""
    order = place("away")
    await real_stack.kill("korc")
    try:
        await order.place()
        said = await order.reads("ProbingForCollision")
        assert "K-ORC has not reported a status yet" in said["message"]
        probe = await kube.get(real_stack.stack, "management", "projects.openstack.k-orc.cloud", "openstack",
                               order.probe)  # fmt: skip
        assert probe is not None
    finally:
        await real_stack.start("korc")
    await order.is_ready(90)
    assert len(await order.rows()) == 1


@pytest.mark.korc_2_6("only the simulator of role assignments can be stopped while K-ORC creates credentials")
async def test_first_credential_waits_for_a_role_that_is_being_granted(real_stack, tenants):
    team = tenants()
    reader = team.order("KeystoneRoleAssignment", f"{team.name}-reader", **team.pair, role="reader")
    await team.ready(team.user, team.project, reader)
    async with real_stack.without("standin-roleassignment"):
        await team.role.place()
        await team.role.reads("AssignmentReady", "ProbingForCollision", "WaitingForServiceAccounts")
        await team.credential.place()
        await team.credential.wait_for_message("CredentialReady", f"'{team.role.name}' to assign its role", 10)
    await team.credential.ready_with(credentialGeneration=1)
    assert await team.credential.token_roles() == {"member", "reader"}


async def test_role_that_keystone_lacks_only_delays_the_first_credential(real_stack, tenants):
    team, role = tenants(), unique("misspelled")
    async with allowing(real_stack, "member", "reader", role):
        await team.ready(team.user, team.project, team.role)
        missing = await team.order("KeystoneRoleAssignment", role, **team.pair, role=role).place()
        await missing.reads("AssignmentReady", "WaitingForServiceAccounts")
        await team.credential.place()
        await team.credential.wait_for_message("CredentialReady", f"'{role}' to assign its role", 10)
        await team.credential.is_ready()
        await team.remove()


@pytest.mark.row("A12", "A19")
async def test_rotation_keeps_the_old_password_and_is_not_ready_until_korc_applies_the_new_one(
    real_stack: Stage, register: Register
) -> None:
    """K-ORC is down after the rotation request, so reconciliations leave the order between two generations."""
    service = await register("reports", account=lambda name: account(f"{name}-project", "member")).place()
    await service.is_ready()
    first, (old,) = await service.child("Secret", "password-v1"), (await service.passwords()).values()
    async with real_stack.without("korc"):
        await service.nudge()
        said = await service.reads("account", "WaitingForServiceAccounts")
        assert "K-ORC has not reported a status yet" in said["message"]
        second = await service.child("Secret", "password-v2")
        for _ in range(3):
            await service.resync()
        assert await service.child("Secret", "password-v1") == first, "the old one is never edited"
        assert await service.child("Secret", "password-v2") == second, "there is one new value"
        assert set(await service.passwords()) == {1, 2}
        user = await service.child("User", "user")
        assert user is not None
        assert user["spec"]["resource"]["passwordRef"] == f"{service.prefix}password-v1", "an import comes first"
        assert user["status"]["resource"]["appliedPasswordRef"] == f"{service.prefix}password-v1"
        assert (await service.credentials())["password"] == old, "what works is not taken away"
        assert await service.logs_in() is not None
        assert condition(await service.live(), "AccountReady")["reason"] == "WaitingForServiceAccounts"
    await service.is_ready(90)
    passwords = await until(service.passwords, lambda found: set(found) == {2})
    assert (await service.credentials())["password"] == passwords[2] != old
    await service.resync()
    assert await service.passwords() == passwords


async def test_overdue_refresh_of_an_endpoint_is_requested_from_korc_again(
    real_stack: Stage, register: Register
) -> None:
    kind, suffix = "Endpoint", endpoint_suffix("public")
    order = register("refresh", catalog=catalog("public"))
    await order.place()
    await order.is_ready()
    child = await order.child(kind, suffix)
    assert child is not None
    imported = deepcopy(child["status"])
    condition(child, "Progressing").update(
        status="True",
        reason="Progressing",
        message="Resource status will be refreshed",
        lastTransitionTime="2020-01-01T00:00:00Z",
    )
    meta, cluster = child["metadata"], await connect_management(kube.kubeconfig(real_stack.stack, "management"))
    async with real_stack.without("korc"):  # a running K-ORC would react to this write itself
        await cluster.patch(KINDS[kind], meta["namespace"], meta["name"], {"status": child["status"]}, sub="status")

        # The request wakes K-ORC, so an import by id comes first. The test answers it in K-ORC's place.
        probe = await until(lambda: order.child(kind, f"{suffix}-probe"), bool)
        assert probe is not None
        assert probe["spec"]["import"] == {"id": imported["id"]}
        assert condition(await order.child(kind, suffix), "Progressing")["status"] == "True"
        for each in imported["conditions"]:
            each["lastTransitionTime"] = probe["metadata"]["creationTimestamp"]
        name = probe["metadata"]["name"]
        await cluster.patch(KINDS[kind], meta["namespace"], name, {"status": imported}, sub="status")
        await cluster.close()
        await until(lambda: order.child(kind, suffix), lambda live: not condition(live, "Progressing"))
    await order.is_ready()


@pytest.mark.row("S13", "C10")
async def test_catalog_and_account_are_not_ready_until_children_removed_from_the_spec_are_gone(
    real_stack: Stage, register: Register
) -> None:
    """The spec changes while the controllers are down. Both blocks report their wait, then become Ready."""
    service, blocks = full_service(register, "swept"), full_service(register, "blocks")
    await asyncio.gather(service.place(), blocks.place())
    await asyncio.gather(service.is_ready(), blocks.is_ready())
    assert service.catalog is not None
    kept = {"interface": "public", "url": OTHER}
    async with real_stack.without(*CONTROLLERS):
        await asyncio.gather(
            service.edit(catalog={"endpoints": [kept]}, account={"roles": ["member"]}), blocks.edit(account=None)
        )
        said = await service.reads("catalog", "WaitingForCatalog")
        assert "endpoint" in said["message"]
        said = await service.reads("account", "WaitingForServiceAccounts")
        assert slug("reader") in said["message"]
        said = await blocks.reads("account", "WaitingForServiceAccounts")
        assert condition(await blocks.live(), "CatalogReady")["reason"] == "CatalogRegistered", "blocks are apart"
        for each in (service, blocks):
            await each.resync()
            assert condition(await each.live(), "Ready")["status"] == "False"

    live = await service.is_ready(90)
    (row,) = await service.service_rows()
    (endpoint,) = await real_stack.keystone.endpoints(service=row["id"])
    assert (endpoint["interface"], endpoint["url"]) == ("public", OTHER)
    assert live["status"]["catalog"]["endpoints"] == [{"interface": "public", "id": endpoint["id"]}]
    assert await service.role_names() == {"member"}
    assert not {name for name in await service.objects() if slug("reader") in name or "internal" in name}
    assert await service.passwords() != {}, "a sweep leaves the password"
    assert await service.logs_in() is not None

    await blocks.is_ready(90)
    assert await blocks.children() == catalog_children("public", "internal")
    assert (await blocks.consumer(), await blocks.stored()) == (None, None)
    assert (await blocks.user_rows(), await blocks.project_rows()) == ([], [])
    assert "account" not in ((await blocks.live()) or {})["status"]

    # The other block goes, and the first comes back in the same edit.
    await blocks.edit(catalog=None, account=blocks.account)
    live = await blocks.is_ready(90)
    assert await blocks.service_rows() == []
    assert "catalog" not in live["status"]
    assert await blocks.logs_in() is not None


@pytest.mark.row("T08")
async def test_temporal_ui_shows_what_an_order_waits_for(real_stack: Stage, place: Place, tmp_path: Path) -> None:
    """In a browser: an order that waits for its Keystone, and the same order when it is Ready."""
    order = place("reporting")
    images = Path(os.environ.get("C5C3_E2E_PICTURES") or tmp_path)
    page = f"{real_stack.stack.ports['temporal-ui']}/namespaces/default/workflows"
    async with browser.opened() as window:
        async with real_stack.without("korc"):
            await order.place()
            said = await order.reads("ProbingForCollision")
            (run,) = await until(order.open_runs, lambda runs: len(runs) == 1)
            where = f"http://127.0.0.1:{page}/{browser.quoted(run.id)}/{run.run_id}"
            await until(order.describe, lambda found: bool(found.get("nextLookSeconds")))
            words = said["message"][:40]
            await window.shows(
                f"{where}/pending-activities", "settle", f"ProbingForCollision: {words}", "next check in"
            )
            # In Markdown the name's quotes are typographic ones.
            waits = (
                "Not Ready",
                "ProjectReady False ProbingForCollision",
                order.name,
                "Still checking whether",
            )
            await window.shows(f"{where}/user-metadata", *waits, "checking every 10 s at first")
            await window.picture(images / "temporal-waiting.png")
        await order.is_ready(90)
        (run,) = await order.open_runs()
        where = f"http://127.0.0.1:{page}/{browser.quoted(run.id)}/{run.run_id}"
        await until(order.describe, lambda found: bool(found["ready"]))
        await window.shows(f"{where}/search-attributes", "OrderReason", "AllReady", "openstack/cp")
        await window.shows(f"{where}/user-metadata", "ProjectReady True ProjectProvisioned", order.name)
