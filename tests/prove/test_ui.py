"""Temporal's UI in a browser: a service's reconciliation and a waiting database.

C5C3_E2E_PICTURES   a folder for the screenshots; the source of those in `docs/images`
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from deploy.local import kube
from tests.support.stack import browser
from tests.support.stack.databases import estate
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import Stage, unique, until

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
async def test_the_timeline_of_a_new_service_shows_every_step(
    real_stack: Stage, register: Register, tmp_path: Path
) -> None:
    order = register("registry", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    await order.place()
    await order.is_ready()
    async with browser.opened() as window:
        where = await page(real_stack, order.workflow_id)
        words = ("admit", "provision the catalog", "provision the account", "publish the account", "report")
        await window.shows(f"{where}/timeline", *words)
        await window.picture(images(tmp_path) / "temporal-service.png")


@pytest.mark.row("T08")
async def test_a_database_that_waits_shows_what_for(real_stack: Stage, tmp_path: Path) -> None:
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
        await window.shows(f"{where}/user-metadata", "is serving", *words, "next look in 600 s")
        await window.picture(images(tmp_path) / "temporal-database-waiting.png")
        await real_stack.delete("management", "secrets", order.namespace, name)
        await order.resync()  # a foreign Secret signals no order
        await order.is_ready()
        await order.delete()
        await order.gone()
