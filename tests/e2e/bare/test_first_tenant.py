"""docs/tutorials/platform.md with only Kubernetes, Temporal, K-ORC with the RoleAssignment stand-in, and Keystone.

The product has only the definitions and the rights of the chart, installed with the page's values.
"""

from __future__ import annotations

import pytest
import yaml
from temporalio.client import Client

from deploy.local import kube, stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.parts import external_plane, keystone, temporal
from tests import ROOT
from tests.support.audit import Audit
from tests.support.command_line import failed, found, run
from tests.support.deploy.helm import PRODUCT, merged
from tests.support.deploy.installed import SYSTEM, Installed
from tests.support.pages import blocks
from tests.support.stack.admins import administrator, saved
from tests.support.stack.fixtures import instance
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Stage, until

pytestmark = pytest.mark.timeout(1200)

PAGE = ROOT / "docs" / "tutorials" / "platform.md"
CRDS = "customresourcedefinitions.apiextensions.k8s.io"
REGION = "West"


@pytest.fixture(scope="module")
async def bare(helm, tmp_path_factory):
    name = f"{instance()}-bare"
    await stack.down(name, forget=True)
    try:
        here = await stack.up(name, ("temporal", "korc", "standin-roleassignment"))
        await external_plane.provide_client(here)
        async with KeystoneAPI(here) as api:
            stage = Stage(here, await Client.connect(temporal.address(here)), api, [])
            await _only_korcs_definitions(stage)
            await api.create("regions", id=REGION)
            (identity,) = await api.services(type="identity")
            await api.create(
                "endpoints",
                service_id=identity["id"],
                interface="public",
                region_id=REGION,
                url=keystone.auth_url(here),
            )

            product = Installed(stage, helm, tmp_path_factory.mktemp("installed"), {})
            values = merged(yaml.safe_load(blocks(PAGE, "yaml")[0].text), product.values)
            values["temporal"]["namespace"] = "default"
            await product.helm("install", "c5c3-orders", PRODUCT, "--create-namespace", values=values)
            try:
                for program in ("worker", "watcher"):
                    await product.run(program)
                yield stage
            finally:
                await product.end()
    finally:
        await stack.down(name, forget=True)


async def _only_korcs_definitions(stage):
    async def others():
        definitions = await kube.items(stage.stack, "management", CRDS)
        return [each["metadata"]["name"] for each in definitions if each["spec"]["group"] != "openstack.k-orc.cloud"]

    for name in await others():
        await stage.delete("management", CRDS, None, name)
    await until(others, lambda names: not names)


@pytest.mark.parametrize("login", ["password", "application credential"])
async def test_the_page_leads_from_the_admins_file_to_a_tenants_token(bare, tmp_path, login):
    describe, order, log_in, clean_up = (each.text for each in blocks(PAGE, "sh") if not each.excused)
    audit = Audit(bare.stack)
    mark = audit.mark()
    async with administrator(bare) as admin:
        cloud = (
            admin.cloud(region_name=REGION)
            if login == "password"
            else await admin.cloud_with_credential(region_name=REGION)
        )
        shell = Shell(bare, tmp_path, OS_CLIENT_CONFIG_FILE=saved(tmp_path, admin=cloud, other={"auth": {}}))
        await shell.run(describe)
        await shell.run(order)
        (user,), (project,) = await bare.keystone.users(name="books-owner"), await bare.keystone.projects(name="books")
        token = await shell.run(log_in)
        assert user["id"] in token
        assert project["id"] in token
        delivered = await shell.run("c5c3-orders credentials ksappcred/books-app -n books")
        assert yaml.safe_load(delivered)["clouds"]["admin"]["region_name"] == REGION

        requests = audit.since(mark, f"system:serviceaccount:{SYSTEM}:c5c3-operator")
        assert requests
        assert [each for each in requests if each.code in (401, 403)] == []
        doctor = await run(bare.stack, "doctor", "-o", "json")
        assert failed(doctor) == []
        for system in ("External Secrets", "cert-manager", "mariadb-operator"):
            assert found(doctor, f"{system} is not installed")["state"] == "warn"
        assert "True" in (await run(bare.stack, "list")).line("ControlPlane", "mine")

        await shell.run(clean_up)
        assert await bare.keystone.users(name="books-owner") == await bare.keystone.projects(name="books") == []
