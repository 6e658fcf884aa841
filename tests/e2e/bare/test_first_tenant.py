"""docs/tutorials/platform.md with only Kubernetes, K-ORC with the RoleAssignment stand-in, and Keystone.

`run` and the page's commands come from an installed wheel. One test replaces `run` by the chart with an external
Temporal, and gives the product only the chart's rights.
"""

import asyncio
import json
import os
import shlex
import signal
import subprocess
import sys
import sysconfig
from base64 import b64decode
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import psutil
import pytest
import yaml
from temporalio.client import Client

from deploy.local import kube, stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import PartError
from deploy.local.parts import external_plane, keystone, temporal
from deploy.local.parts.crds import load
from tests import ROOT
from tests.support import shown
from tests.support.audit import Audit, writes
from tests.support.command_line import Output, closed_port, failed, found
from tests.support.deploy.helm import PRODUCT, merged
from tests.support.deploy.installed import SYSTEM, Installed, with_fewer_columns
from tests.support.pages import blocks, commands_under
from tests.support.stack.admins import administrator, saved
from tests.support.stack.fixtures import instance
from tests.support.stack.people import editor
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Stage, until
from tests.support.standalone import Run

pytestmark = pytest.mark.timeout(1200)

PAGE = ROOT / "docs" / "tutorials" / "platform.md"
INSTALL = ROOT / "docs" / "how-to" / "install.md"
PREPARE, START, *CONNECT_AND_ORDER, SAVE, LOG_IN, DELETE_TEAM, DELETE_PLANE = blocks(PAGE, "sh")
UNINSTALL = ROOT / "docs" / "how-to" / "uninstall.md"
(REMOVE_CRDS,) = commands_under(UNINSTALL, "Remove the CRDs")
CRDS = "customresourcedefinitions.apiextensions.k8s.io"
KORC_CREDENTIALS = "applicationcredentials.openstack.k-orc.cloud"
REGION = "West"
SPARE = {
    "apiVersion": "c5c3.io/v1alpha1",
    "kind": "KeystoneProject",
    "metadata": {"name": "spare", "namespace": "books"},
    "spec": {"controlPlaneRef": {"name": "mine", "namespace": "my-cloud"}},
}


class Person:
    """A platform engineer with the installed wheel, and no variable that names a Temporal which answers."""

    def __init__(self, stage, scripts, no_temporal):
        self.stage = stage
        self._home = scripts.parent
        tools = [scripts, kube.tool("kubectl").parent, kube.tool("temporal").parent]
        path = os.pathsep.join(map(str, [*tools, stage.stack.folder / "bin", "/usr/bin", "/bin"]))
        self._environment = {"PATH": path, "PYTHONPATH": "", "TEMPORAL_ADDRESS": no_temporal}

    def shell(self, **variables):
        return Shell(self.stage, self._home, **self._environment | variables)

    @asynccontextmanager
    async def running(self, user="admin", *, bare=False):
        """The page's `run`. With `bare` it has no options."""
        command = shlex.split(START.text)
        environment = dict(self._environment)
        environment["KUBECONFIG"] = str(kube.kubeconfig(self.stage.stack, "management", user))
        run = Run(self._home / f"run-{user}.log", environment, command=command[:2] if bare else command)
        try:
            yield run
        finally:
            await run.end()

    @asynccontextmanager
    async def with_tenant(self, folder, login="password", **variables):
        """Follows steps 3 to 5, and cleans up at the end. Yields the shell."""
        async with administrator(self.stage) as admin:
            cloud = admin.cloud(region_name=REGION)
            steps = CONNECT_AND_ORDER
            if login != "password":
                cloud = await admin.cloud_with_credential(region_name=REGION)
                # The page shows the output for a password. This login's Secret has another name.
                steps = [replace(step, output=None) if "plane init" in step.text else step for step in steps]
            shell = self.shell(OS_CLIENT_CONFIG_FILE=saved(folder, admin=cloud, other={"auth": {}}), **variables)
            await shell.follow(steps)
            yield shell
            refusal = await shell.run("! kubectl delete namespace my-cloud")
            assert "Delete the orders of its ControlPlane first" in refusal
            for crd in ("keystoneprojects.c5c3.io", "users.openstack.k-orc.cloud"):
                assert f"deleting the CRD {crd} would" in await shell.run(f"! kubectl delete crd {crd}")
            await shell.follow([SAVE, DELETE_TEAM, DELETE_PLANE])
        api = self.stage.keystone
        assert await api.users(name="books-owner") == await api.projects(name="books") == []


@pytest.fixture(scope="module")
def scripts(wheel, tmp_path_factory):
    """The `bin` of an environment with the wheel. It borrows our dependencies, so that no index is needed."""
    folder = tmp_path_factory.mktemp("installed")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder], check=True)
    pip = [sys.executable, "-m", "pip", "--quiet", "--python", folder / "bin" / "python"]
    subprocess.run([*pip, "install", "--no-index", "--no-deps", wheel], check=True)
    (packages,) = folder.glob("lib/*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    return folder / "bin"


@pytest.fixture(scope="module")
async def person(scripts):
    name = f"{instance()}-bare"
    await stack.down(name, forget=True)
    try:
        here = await stack.up(name, ("korc", "standin-roleassignment"))
        await external_plane.provide_client(here)
        async with KeystoneAPI(here) as api:
            stage = Stage(here, await Client.connect(temporal.address(here), lazy=True), api, [])
            await _only_korcs_definitions(stage)
            await api.create("regions", id=REGION)
            (identity,) = await api.services(type="identity")
            url = keystone.auth_url(here)
            await api.create("endpoints", service_id=identity["id"], interface="public", region_id=REGION, url=url)
            with closed_port() as no_temporal:
                person = Person(stage, scripts, no_temporal)
                async with person.running() as early:
                    assert await early.ended() == 1
                    assert PREPARE.text.strip() in early.output
                await person.shell().follow([PREPARE])
                async with person.running(bare=True) as useless:
                    await useless.logs("Add --serve NAMESPACE")
                    await useless.logs("Add --no-backup")
                yield person
    finally:
        await stack.down(name, forget=True)


async def _only_korcs_definitions(stage):
    async def others():
        definitions = await kube.items(stage.stack, "management", CRDS)
        return [each["metadata"]["name"] for each in definitions if each["spec"]["group"] != "openstack.k-orc.cloud"]

    # Their finalizer has no objects to wait for. The API server has left it on a definition that was only just made.
    for name in await others():
        await stage.delete("management", CRDS, None, name)
        with suppress(PartError):  # it is gone already
            await kube.patch(stage.stack, "management", CRDS, None, name, {"metadata": {"finalizers": None}})
    await until(others, lambda names: not names)


async def logs_in(stage, shell):
    (user,) = await stage.keystone.users(name="books-owner")
    (project,) = await stage.keystone.projects(name="books")
    token = await shell.follow([SAVE, LOG_IN])
    assert user["id"] in token
    assert project["id"] in token


async def verifies_as_the_install_page_shows(shell):
    """The page says that the counts after `0 fail` vary, so they are not compared."""
    (verify,) = [block for block in blocks(INSTALL, "sh") if block.text.endswith("c5c3-orders doctor\n")]
    checks, passed, _ = (await shell.run("c5c3-orders doctor")).partition("\n0 fail")
    assert passed
    assert shown.matches(verify.output.text.partition("0 fail")[0], checks), checks


async def diagnosis(shell):
    return Output(0, await shell.run("c5c3-orders doctor -o json"), "")


async def kill_in_a_rotation_and_a_deletion(stage, shell, run):
    """K-ORC must be stopped, so that neither can end before the kill."""
    here = stage.stack
    rotation = json.dumps({"spec": {"credentialGeneration": 2, "rotation": {"gracePeriod": "0s"}}})
    await shell.run(f"kubectl -n books patch ksappcred books --type=merge -p '{rotation}'")
    await shell.run("kubectl -n books delete keystoneproject spare --wait=false")
    await until(lambda: kube.items(here, "management", KORC_CREDENTIALS), lambda children: len(children) == 2)
    await shell.run("kubectl -n books wait keystoneproject/spare --for=condition=Ready=False --timeout=1m")
    children = run.children
    assert "temporal" in [each.name() for each in children]
    run.process.kill()
    await run.ended()
    await until(lambda: asyncio.to_thread(_alive, children), lambda alive: not alive)


def _alive(processes):
    """An ended process stays a zombie where no init collects it."""
    _, left = psutil.wait_procs(processes, timeout=0.1)
    return [each for each in left if each.status() != psutil.STATUS_ZOMBIE]


async def test_run_serves_the_tutorial_and_a_second_instance_takes_over_after_a_kill(person, tmp_path):
    stage, audit = person.stage, Audit(person.stage.stack)
    mark = audit.mark()
    await kube.grant(stage.stack, "management", "second")
    async with person.running() as first:
        await first.ready()
        await first.logs("serving orders from task queue c5c3-orders")
        assert "ordered users and credentials" not in first.output
        await verifies_as_the_install_page_shows(person.shell())
        async with person.running("second") as second, person.with_tenant(tmp_path) as shell:
            await logs_in(stage, shell)
            old = await shell.run("c5c3-orders credentials ksappcred/books -n books")
            assert yaml.safe_load(old)["clouds"]["books"]["region_name"] == REGION
            doctor = await diagnosis(shell)
            assert found(doctor, f"Temporal at {first.address}")["state"] == "ok"
            assert "without TLS" not in doctor.out

            await second.logs("which is held by another `c5c3-orders run`")
            assert await kube.answers(f"http://{second.http}/healthz")
            assert not await second.is_ready()
            assert second.children == []
            await audit.flush()
            assert audit.since(mark, "second")
            assert writes(audit.since(mark, "second")) == []

            await shell.run("kubectl apply -f - && c5c3-orders wait keystoneproject/spare -n books", json.dumps(SPARE))
            await stack.stop_part(stage.stack, "korc")
            try:
                await kill_in_a_rotation_and_a_deletion(stage, shell, first)
            finally:
                await stack.start_part(stage.stack, "korc")
            await second.ready()
            await shell.run("c5c3-orders wait keystoneproject/spare -n books --for delete --timeout 2m")
            assert await stage.keystone.projects(name="spare") == []
            await until(lambda: stage.keystone.login_with(old, "books"), lambda token: token is None)
            await shell.run("c5c3-orders wait --all -n books --timeout 2m")
            await logs_in(stage, shell)
            await shell.run(f"! ({REMOVE_CRDS})")  # it refuses while there are orders
        assert second.process.returncode == 0


@asynccontextmanager
async def without_role_assignments(stage):
    """K-ORC 2.6.0 as it is released."""
    here, name = stage.stack, "roleassignments.openstack.k-orc.cloud"
    await stack.stop_part(here, "standin-roleassignment")
    await stage.delete("management", CRDS, None, name)
    await kube.wait(here, "management", CRDS, None, name, lambda crd: crd is None, 60)
    try:
        yield
    finally:
        await kube.apply(here, "management", load(ROOT / "deploy/local/crds/roleassignments.yaml"))
        await kube.wait(here, "management", CRDS, None, name, kube.condition("Established"), 60)
        await stack.start_part(here, "standin-roleassignment")


@pytest.mark.korc_2_6("K-ORC 3 does not run without the RoleAssignment CRD")
async def test_readmes_trial_names_a_korc_without_roles_and_works_twice_with_a_newer_one(person, tmp_path):
    stage, readme = person.stage, ROOT / "README.md"
    *_, connect, order = blocks(readme, "sh")
    clean_up = "kubectl delete namespace books"
    assert clean_up in DELETE_TEAM.text.splitlines()  # the README leaves the cleanup to the tutorial
    assert connect.text.endswith(START.text)
    async with administrator(stage) as admin:
        shell = person.shell(OS_CLIENT_CONFIG_FILE=saved(tmp_path, admin=admin.cloud()))
        await shell.run(connect.text.removesuffix(START.text) + "kubectl create namespace books")
        async with without_role_assignments(stage), person.running() as run, editor(stage, "books") as tenant:
            await run.ready()
            await shell.run("c5c3-orders wait controlplane/mine -n my-cloud")
            selftest = await person.shell(**tenant).run("! c5c3-orders selftest -n books --plane my-cloud/mine")
            assert "not Ready after" not in selftest
            assert "were deleted" in selftest
            for output in (run.output, await shell.run("c5c3-orders doctor"), selftest):
                assert "ordered users and credentials cannot access any project" in output
                assert "K-ORC with the RoleAssignment CRD" in output

        async with person.running() as run:
            await run.ready()
            for _ in range(2):
                await shell.run(f"cd {tmp_path}\n{order.text}")
                login = tmp_path / "books-clouds.yaml"
                assert login.stat().st_mode & 0o077 == 0
                assert (await stage.keystone.login_with(login.read_text(), "books"))["project"]["name"] == "books"
                await shell.run(clean_up)
                assert await stage.keystone.users(name="books-owner") == []
                (retained,) = await stage.keystone.projects(name="books")
                await stage.keystone.delete("projects", retained["id"])
            await shell.follow([DELETE_PLANE])


async def test_the_chart_with_an_external_temporal_replaces_run_and_needs_no_other_right(person, helm, tmp_path):
    stage, audit = person.stage, Audit(person.stage.stack)
    mark = audit.mark()
    await stack.up(stage.stack.folder.name, ("temporal",))
    product = Installed(stage, helm, tmp_path, {})
    values = merged({"planes": {"serve": ["my-cloud"]}, "backup": {"enabled": False}}, product.values)
    try:
        await person.shell().run(PREPARE.text)  # the tutorial's end has deleted the plane's namespace
        async with person.running() as run:
            await product.helm("install", "c5c3-orders", PRODUCT, "--take-ownership", values=values)
            # Helm 4 would report a conflict with kubectl, unless the first command has named Helm's field manager.
            for chart in (with_fewer_columns(product, 1), PRODUCT):
                await product.helm("upgrade", "c5c3-orders", chart, values=values)
            await run.ready()
            worker = await product.start("worker")
            await product.run("watcher")
            await worker.logs("belongs to a `c5c3-orders run`")
            assert await run.end(signal.SIGINT) == 0
        await worker.wait_for_readyz(200)

        tenant = person.with_tenant(tmp_path, "application credential", TEMPORAL_ADDRESS=temporal.address(stage.stack))
        async with person.running() as refused, tenant as shell:
            await logs_in(stage, shell)
            assert await refused.ended() == 1
            assert f"an installation with the Temporal server at {temporal.address(stage.stack)}" in refused.output

            requests = audit.since(mark, f"system:serviceaccount:{SYSTEM}:c5c3-operator")
            assert requests
            assert [each for each in requests if each.code in (401, 403)] == []
            doctor = await diagnosis(shell)
            assert failed(doctor) == []
            assert found(doctor, "without TLS or an API key")["state"] == "warn"
            for system in ("External Secrets", "cert-manager", "mariadb-operator"):
                assert found(doctor, f"{system} is not installed")["state"] == "warn"
    finally:
        await product.end()


@pytest.mark.prove
async def test_uninstall_without_helm_keeps_a_tenant_and_a_later_uninstall_deletes_it(person, tmp_path):
    stage = person.stage
    pause, _, unprotect, orphan, delete_plane = commands_under(UNINSTALL, "Keep the tenants' resources")
    *delete_everything, _ = commands_under(UNINSTALL, "Delete the tenants' resources")
    install = PREPARE.text.replace("--server-side", "--server-side --force-conflicts")
    install += "kubectl wait crd --all --for=condition=Established && kubectl api-resources"
    order = [replace(step, output=None) for step in CONNECT_AND_ORDER]
    async with administrator(stage) as admin:
        shell = person.shell(OS_CLIENT_CONFIG_FILE=saved(tmp_path, admin=admin.cloud(region_name=REGION)))
        await shell.run(install)
        async with person.running() as run:
            await run.ready()
            await shell.follow(order)
            await shell.run(pause)
        (user,) = await stage.keystone.users(name="books-owner")
        await shell.run("\n".join((unprotect, orphan, delete_plane, REMOVE_CRDS)))
        assert "c5c3" not in await shell.run("kubectl get crd -o name")
        kept = await shell.run("kubectl -n books get secret books-credentials -o jsonpath='{.data.clouds\\.yaml}'")
        assert (await stage.keystone.login_with(b64decode(kept).decode(), "books"))["user"]["id"] == user["id"]

        await shell.run(install)
        async with person.running() as run:
            await run.ready()
            await shell.follow(order)
            assert await stage.keystone.users(name="books-owner") == [user]
            await shell.run("kubectl -n books annotate c5c3 --all c5c3.io/deletion-protection=true")
            await shell.run("\n".join(delete_everything))
        await shell.run(f"{REMOVE_CRDS}kubectl delete namespace books")
    assert await stage.keystone.users(name="books-owner") == []


async def test_the_pages_uninstall_leaves_only_the_idle_policy(person):
    shell = person.shell()
    await shell.run(PREPARE.text.replace("--server-side", "--server-side --force-conflicts"))
    await shell.run("kubectl wait crd --all --for=condition=Established && kubectl api-resources")
    await shell.run(REMOVE_CRDS)
    kinds = "crd,clusterrole,clusterrolebinding,validatingadmissionpolicy,validatingadmissionpolicybinding,namespace"
    left = [name for name in (await shell.run(f"kubectl get {kinds} -o name")).split() if "c5c3" in name]
    assert [name.partition("/")[2] for name in left] == ["plane-namespaces.c5c3.io"] * 2
    assert "c5c3-orders install --serve" in await shell.run("! c5c3-orders list")
