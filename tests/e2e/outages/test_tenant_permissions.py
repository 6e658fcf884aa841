"""Installs the roles of External Secrets' real chart, with its default values and then as the manual says."""

import asyncio
import json
import re
import shutil

import pytest

from activities.api.planes.openbao import tenant_store
from deploy.local import kube
from deploy.local.demo import orders
from deploy.local.provide import programs
from tests import ROOT
from tests.support.command_line import found, run
from tests.support.pages import commands_under, rows
from tests.support.stack.samples import placed
from tests.support.stack.shell import Shell
from tests.support.stack.stage import until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]

PAGE = ROOT / "docs" / "how-to" / "install.md"
RELEASE, NAMESPACE, ROLES = "external-secrets", "team-a", ("edit", "admin")
ONLY_ROLES = ("values.yaml", "values.schema.json", "templates/_helpers.tpl", "templates/rbac.yaml")


@pytest.fixture
async def upgrade(real_stack, helm, tmp_path):
    """Installs or upgrades the RBAC rules of the chart that belongs to the stack's External Secrets."""
    source = await programs.module_folder(real_stack.stack.home, "operators", programs.EXTERNAL_SECRETS)
    chart = tmp_path / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text(f"apiVersion: v2\nname: {RELEASE}\nversion: 0.0.0\n")
    for name in ONLY_ROLES:
        shutil.copyfile(source / "deploy" / "charts" / RELEASE / name, chart / name)

    async def run_helm(*words):
        await asyncio.to_thread(helm.run, *words, kubeconfig=kube.kubeconfig(real_stack.stack, "management"))

    yield lambda *values: run_helm("upgrade", "--install", RELEASE, chart, *(f"--set={value}" for value in values))
    await run_helm("uninstall", RELEASE, "--ignore-not-found")


@pytest.fixture
async def shell(real_stack, tmp_path):
    """An administrator's shell. For each built-in role, a ServiceAccount of that name has the role in NAMESPACE."""
    shell, kubectl = Shell(real_stack, tmp_path), f"kubectl -n {NAMESPACE}"
    for role in ROLES:
        await shell.run(f"{kubectl} create serviceaccount {role}")
        await shell.run(f"{kubectl} create rolebinding {role} --clusterrole {role} --serviceaccount {NAMESPACE}:{role}")
    yield shell
    await shell.run(f"{kubectl} delete serviceaccount,rolebinding {' '.join(ROLES)}")


async def wait_until_stores_can_be_created_by(shell, *expected):
    *_, store = tenant_store(NAMESPACE, "https://127.0.0.1:1")
    store["metadata"]["name"] = "tenants-own"

    async def may_create(role):
        command = f"kubectl --as system:serviceaccount:{NAMESPACE}:{role} create --dry-run=server -f - || true"
        output = await shell.run(command, json.dumps(store))
        assert "created" in output or "Forbidden" in output, output
        return "created" in output

    async def allowed():
        return tuple([role for role in ROLES if await may_create(role)])

    await until(allowed, lambda roles: roles == expected)


async def test_tenants_create_secret_stores_until_the_manuals_steps_and_orders_need_none(real_stack, upgrade, shell):
    (cell,) = [row[1] for row in rows(PAGE.read_text()) if row[0] == f"`{RELEASE}`"]
    values = re.findall("`(.+?)`", cell)
    (remove_label,) = commands_under(PAGE, "Restrict tenant permissions")

    async def finding():
        return found(await run(real_stack.stack, "doctor", "-o", "json"), "ClusterRole", "External Secrets")

    await upgrade()
    await wait_until_stores_can_be_created_by(shell, "edit", "admin")
    warning = await finding()
    assert (warning["state"], warning["text"].split()[1]) == ("warn", "external-secrets-edit")
    assert re.findall(r"rbac\.\w+=false", warning["remedy"]) == values
    await shell.run(warning["remedy"].partition("run: ")[2])
    await wait_until_stores_can_be_created_by(shell)

    # This chart is older than 2.8, so an upgrade restores the label for `admin` in spite of the values.
    await upgrade(*values)
    await wait_until_stores_can_be_created_by(shell, "admin")
    assert "the role admin write" in (await finding())["text"]

    await shell.run(remove_label)
    await wait_until_stores_can_be_created_by(shell)
    assert (await finding())["state"] == "ok"
    async with placed(real_stack, orders.ALL):
        pass
