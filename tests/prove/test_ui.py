"""Temporal's UI in a browser: the steps of Ready orders, a waiting database, and its teardown.

C5C3_E2E_PICTURES   a folder for the screenshots; the source of those in `docs/images`
"""

import os
import socket
from collections.abc import Callable
from pathlib import Path

import pytest

from deploy.local import kube
from tests.support.pasting import HOSTILE_NAMES, pasted_arguments
from tests.support.stack import browser
from tests.support.stack.databases import estate, sealed
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import PLANES, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import Tenants

pytestmark = pytest.mark.timeout(900)
Register = Callable[..., Service]


def images(otherwise: Path) -> Path:
    return Path(os.environ.get("C5C3_E2E_PICTURES") or otherwise)


async def page(stage: Stage, workflow_id: str) -> str:
    """Where the UI shows the order's newest run."""
    described = await stage.temporal.get_workflow_handle(workflow_id).describe()
    port = stage.stack.ports["temporal-ui"]
    return f"http://127.0.0.1:{port}/namespaces/default/workflows/{browser.quoted(workflow_id)}/{described.run_id}"


@pytest.mark.row("T08")
async def test_timeline_of_a_ready_order_shows_its_provisioning_steps(
    real_stack: Stage, register: Register, tenants: Tenants, tmp_path: Path
) -> None:
    order = register("registry", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    await order.place()
    await order.is_ready()
    tenant = tenants()
    await tenant.ready()
    await tenant.user.edit(passwordGeneration=2)
    await tenant.user.ready_with(passwordGeneration=2)
    async with browser.opened() as window:
        for made, steps in (
            (tenant.user, ("provision_user", "deliver_password")),
            (tenant.credential, ("provision_credential", "deliver_credential")),
            (order, ("provision_catalog", "provision_account", "publish_account")),
        ):
            await window.shows(f"{await page(real_stack, made.workflow_id)}/timeline", "admit", *steps, "report")
        await window.picture(images(tmp_path) / "temporal-service.png")


@pytest.mark.parametrize("name", HOSTILE_NAMES)
async def test_project_name_is_one_argument_of_the_command_in_the_current_details(real_stack, tenants, name):
    order = tenants().order("KeystoneProject", unique("named"), projectName=name, existing=True)
    await (await order.place()).reads("ProjectReady", "ProjectNotAllowed")
    async with browser.opened() as window:
        text = await window.shows(f"{await page(real_stack, order.workflow_id)}/user-metadata", "plane assign")
    assert pasted_arguments(text)[-2:] == ["--project", name]


@pytest.mark.row("T08")
async def test_ui_shows_what_a_database_order_waits_for(real_stack: Stage) -> None:
    """A foreign Secret has the delivery's name. It is left alone until the test deletes it."""
    async with estate(real_stack) as ground, browser.opened() as window:
        order = ground.database(unique("reports"), policy="Delete")
        name = f"{order.name}-credentials"
        meta = {"name": name, "namespace": order.namespace}
        await kube.apply(real_stack.stack, "management", [{"apiVersion": "v1", "kind": "Secret", "metadata": meta}])
        await order.place()
        await order.reads("DeliveryReady", "DeliveryRefused")
        handle = real_stack.temporal.get_workflow_handle(order.workflow_id)

        async def waits() -> bool:
            return bool((await handle.query("describe", result_type=dict)).get("nextLookSeconds"))

        await until(waits, bool)
        where = await page(real_stack, order.workflow_id)
        words = ("DatabaseReady True DatabaseProvisioned", "DeliveryReady False DeliveryRefused")
        await window.shows(f"{where}/user-metadata", "Not Ready", *words, "next check in 600 s")
        await real_stack.delete("management", "secrets", order.namespace, name)
        await order.resync()  # a foreign Secret signals no order
        await order.is_ready()
        await order.delete()
        await order.gone()


async def test_timeline_shows_why_a_quota_is_not_set_and_when_it_is_tried_again(real_stack, place, tmp_path):
    plane = Plane(unique("cp"), unique("plane"))
    with socket.create_server(("127.0.0.1", 0)) as closed:
        nova = f"http://127.0.0.1:{closed.getsockname()[1]}/v2.1"
    database = {"database": {"clusterRef": {"name": "mariadb"}}}
    await real_stack.plane(plane, {"infrastructure": database, "services": {"keystone": {"mode": "Managed"}}}, "team-b")
    entry = {"namespace": "team-b", "quotas": {"compute": {"cores": 4}}}
    spec = {"namespaceAssignments": [entry], "quotaEndpoints": {"compute": nova}}
    await kube.patch(real_stack.stack, "management", PLANES, plane.namespace, plane.name, {"spec": spec})
    order = await place("limited", namespace="team-b", plane=plane).place()
    try:
        await until(order.live, lambda live: condition(live, "QuotasReady").get("reason") == "QuotasError")
        async with browser.opened() as window:
            where = await page(real_stack, order.workflow_id)
            await window.shows(f"{where}/timeline", "settle", "QuotasError: next attempt at")
            await window.picture(tmp_path / "quota.png")
    finally:
        # Without a policy, the teardown would wait for Nova's usage, and then retain the project.
        policy = {"spec": {"deletionPolicy": "Delete"}}
        await kube.patch(real_stack.stack, "management", order.resource, order.namespace, order.name, policy)
        await order.delete()
        await order.gone()
        await real_stack.drop_plane(plane)


@pytest.mark.row("T08")
async def test_ui_shows_the_compensations_of_a_database_and_the_one_that_waits(
    real_stack: Stage, tmp_path: Path
) -> None:
    compensations = (
        "revoke_database_users",
        "stop_database_renewal",
        "drop_or_retain_schema",
        "delete_database_secret",
    )
    async with estate(real_stack) as ground, browser.opened() as window:
        invoices, reports = (ground.database(name, policy="Delete") for name in ("invoices", unique("reports")))
        for order in (invoices, reports):
            await order.place()
            await order.settles()
        await invoices.delete()
        await invoices.gone()
        await window.shows(f"{await page(real_stack, invoices.workflow_id)}/timeline", *compensations, "release")
        await window.picture(images(tmp_path) / "temporal-teardown.png", x=272, y=735, width=1072, height=252)
        fate = ("deleted schema", "because its order has deletionPolicy: Delete")
        await window.shows(f"{await page(real_stack, invoices.workflow_id)}/user-metadata", *fate)

        async with sealed(real_stack):
            await reports.delete()
            await until(reports.describe, lambda described: "sealed" in described.get("note", ""))
            where = await page(real_stack, reports.workflow_id)
            await window.shows(f"{where}/user-metadata", "waits in the compensation revoke_database_users", "sealed")
            text = await window.shows(f"{where}/timeline", "revoke_database_users", "settle")
            assert not any(name in text for name in compensations[1:])
            assert "`" not in text
        await reports.gone(120)
