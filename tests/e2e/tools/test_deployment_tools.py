"""Runs the recipes in docs/how-to/deployment-tools.md as a tenant, with the real tools.

The stack has no kubelet. `in-pod` runs the migration Job's command, and Helm never sees that Job finish.
"""

import asyncio
import json
import shlex
import shutil
from base64 import b64encode
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from deploy.local import kube
from deploy.local.parts import openbao
from deploy.local.provide import opentofu, programs, venvs
from tests.support import shown
from tests.support.deploy import recipes
from tests.support.pages import commands_under
from tests.support.stack.bystander import working_throughout
from tests.support.stack.databases import Estate
from tests.support.stack.people import editor
from tests.support.stack.services import decoded
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, condition, until

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]


@dataclass
class Reader:
    """A tenant who follows the page in `folder`. The subfolder `home` is on the PATH."""

    shell: Shell
    folder: Path
    user: str

    def install(self, name, program):
        (self.folder / "home" / name).symlink_to(program)

    def edit(self, name, old, new):
        file = self.folder / name
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))

    async def run(self, command):
        return await self.shell.run(f"cd {shlex.quote(str(self.folder))}\n{command}")

    async def get(self, what):
        return json.loads(await self.run(f"kubectl get {what} -o json"))


@pytest.fixture
async def reader(real_stack, other_tenant, tmp_path):
    (tmp_path / "home").mkdir()
    async with editor(real_stack, "team-a", "team-ext") as login, working_throughout(other_tenant):
        shell = Shell(real_stack, tmp_path / "home", OS_CLIENT_CONFIG_FILE="", LC_ALL="C.UTF-8", **login)
        user = await shell.run("kubectl auth whoami -o jsonpath={.status.userInfo.username}")
        yield Reader(shell, shown.workplace(tmp_path), user)


async def token(stage, clouds_yaml):
    """Returns the token for the file's only cloud, or None if Keystone rejects the credential."""
    (cloud,) = yaml.safe_load(clouds_yaml)["clouds"]
    return await stage.keystone.login_with(clouds_yaml, cloud)


# -- Helm -------------------------------------------------------------------------------------------------------------

TEMPLATE = "chart/templates/database.yaml"
UNREADY_POD = "{apiVersion: v1, kind: Pod, metadata: {name: ledger}, spec: {containers: [{name: web, image: web}]}}"
CANCELED_INSTALLATION = """
helm install ledger ./chart -n team-a --rollback-on-failure --wait-for-jobs --timeout 2m &
kubectl wait mdbdb/ledger-db -n team-a --for=create --timeout=1m
c5c3-orders wait mdbdb/ledger-db -n team-a
kill $!
! wait $!
"""
WRITE = "CREATE TABLE ledger_db.entries AS SELECT 17 AS cents"
READ = "SELECT cents FROM ledger_db.entries"


@pytest.fixture
async def database(real_stack, reader):
    """Saves the chart, and yields its order, which is not installed yet."""
    reader.install("helm", await programs.provide(real_stack.stack.home, "helm"))
    chart = {"chart/Chart.yaml": "{apiVersion: v2, name: ledger, version: 1.0.0}", "chart/values.yaml": "image: one"}
    recipes.save(reader.folder, recipes.files("Helm") | chart)
    estate = Estate(real_stack, CP.namespace, openbao.connection(real_stack.stack).client())
    order = estate.database("ledger-db", policy="Delete")
    yield order
    await reader.run("helm uninstall ledger -n team-a --ignore-not-found --wait")
    # Only an order with the policy Delete removes the retained schema.
    await order.place()
    await order.is_ready()
    await order.delete()
    await order.gone()


async def migrate(reader, revision):
    pod = (await reader.get(f"job/ledger-migrate-{revision} -n team-a"))["spec"]["template"]["spec"]
    recipes.save(reader.folder, {"pod.yaml": json.dumps(pod)})
    await reader.run(f"in-pod -n team-a pod.yaml {shlex.join(pod['containers'][0]['command'])}")


async def start_jobs(stage):
    """Does what the Job controller would, because Helm's rollback waits until each Job has started."""
    for job in await kube.items(stage.stack, "management", "jobs.batch", "team-a"):
        if not job["status"].get("startTime"):
            started = {"status": {"startTime": job["metadata"]["creationTimestamp"]}}
            await kube.patch(
                stage.stack, "management", "jobs.batch", "team-a", job["metadata"]["name"], started, "status"
            )


async def test_helm_keeps_data_and_password_through_upgrade_and_rollback(reader, database):
    (install,) = commands_under(recipes.PAGE, "Helm")
    await reader.run(install)
    await database.settles()
    await migrate(reader, 1)
    credential = await database.delivered()
    await database.sql(credential, "SELECT * FROM ledger_db.resource_providers", WRITE)

    async def check_unchanged():
        await database.resync()
        assert await database.delivered() == credential
        assert await database.sql(credential, READ) == [(17,)]

    reader.edit("chart/values.yaml", "one", "two")
    await reader.run(install)
    await migrate(reader, 2)
    await check_unchanged()
    await reader.run("helm rollback ledger -n team-a")
    await migrate(reader, 1)
    await check_unchanged()
    recipes.save(reader.folder, {"chart/templates/pod.yaml": UNREADY_POD})
    failing = asyncio.create_task(
        reader.run("! helm upgrade ledger ./chart -n team-a --rollback-on-failure --timeout 20s")
    )
    await until(lambda: start_jobs(database.stage), lambda _: failing.done(), 120, 0.5)
    assert "has been rolled back" in await failing
    await check_unchanged()
    # This replaces the whole object, so the operator has to restore its finalizer.
    await reader.run("helm upgrade ledger ./chart -n team-a --force-replace --server-side=false")
    await until(database.live, lambda live: live["metadata"].get("finalizers"))
    await check_unchanged()

    await reader.run("helm uninstall ledger -n team-a --wait")
    assert not await database.logs_in(credential)
    await reader.run(install)
    assert await database.sql(await database.delivered(), READ) == [(17,)]


async def test_helm_deletes_the_order_when_it_undoes_the_revision_that_added_it(reader, database):
    (install,) = commands_under(recipes.PAGE, "Helm")
    await reader.run(f"mv {TEMPLATE} . && helm install ledger ./chart -n team-a && mv database.yaml {TEMPLATE}")
    await reader.run(install)
    credential = await database.delivered()
    await reader.run("helm rollback ledger -n team-a")
    await database.gone()
    assert not await database.logs_in(credential)
    assert await database.has_schema()

    await reader.run("helm uninstall ledger -n team-a")
    reader.edit(TEMPLATE, "Retain", "Delete")
    assert "rollback-on-failure" in await reader.run(CANCELED_INSTALLATION)
    await database.gone()
    assert not await database.has_schema()


# -- Kustomize --------------------------------------------------------------------------------------------------------


@pytest.fixture
async def overlays(reader):
    """Saves the base and two overlays, and yields the command that applies `staging`."""
    prepare, apply = commands_under(recipes.PAGE, "Kustomize")
    await reader.run(prepare)
    recipes.save(reader.folder, recipes.kustomize_files())
    reader.edit("base/orders.yaml", "Retain", "Delete")
    yield apply
    render = "for each in staging production base; do kubectl kustomize $each; echo ---; done"
    await reader.run(f"{render} | kubectl delete --ignore-not-found -f -")


async def project_of_workload(stage, reader, name):
    pod = (await reader.get(f"deployment/{name} -n team-ext"))["spec"]["template"]["spec"]
    secret = pod["volumes"][0]["secret"]["secretName"]
    assert secret == pod["containers"][0]["envFrom"][0]["secretRef"]["name"] == f"{name}-credentials"
    values = decoded(await reader.get(f"secret/{secret} -n team-ext"))
    return (await token(stage, values["clouds.yaml"]))["project"]["name"]


async def test_kustomize_overlays_in_one_namespace_log_in_to_their_own_projects(real_stack, reader, overlays):
    await reader.run(overlays.replace("staging", "production"))
    await reader.run(overlays)
    for name in ("kiln-production", "kiln-staging"):
        assert await project_of_workload(real_stack, reader, name) == name


async def test_waiting_for_the_generation_returns_the_new_application_credential(real_stack, reader, overlays):
    (wait,) = commands_under(recipes.PAGE, "Wait for a new application credential or vhost password")
    read = "c5c3-orders credentials ksappcred/kiln-staging -n team-ext"
    await reader.run(overlays)
    first = await reader.run(read)
    reader.edit("base/orders.yaml", "  secret:", "  credentialGeneration: 2\n  secret:")
    await reader.run(f"kubectl apply -k staging\n{wait}")
    second = await reader.run(read)
    assert second != first
    assert await token(real_stack, second)


async def test_kustomize_overlay_without_the_component_is_reported_and_can_be_fixed(real_stack, reader, overlays):
    role = "keystoneroleassignment/kiln-owner-member-staging -n team-ext"
    await reader.run(overlays.replace("staging", "base"))
    reader.edit("base/kustomization.yaml", "components:", "# components:")
    await reader.run("kubectl apply -k staging && c5c3-orders wait ksappcred/kiln-staging -n team-ext")
    assert await project_of_workload(real_stack, reader, "kiln-staging") == "kiln"
    duplicate = await until(lambda: reader.get(role), lambda live: "DuplicateRoleAssignment" in str(live))

    reader.edit("base/kustomization.yaml", "# components:", "components:")
    await reader.run(f"kubectl delete ksappcred/kiln-staging {role}")
    await reader.run(overlays)
    for name in ("kiln", "kiln-staging"):
        assert await project_of_workload(real_stack, reader, name) == name
    assert "renamed copy" in condition(duplicate, "AssignmentReady")["message"]


# -- Terraform --------------------------------------------------------------------------------------------------------


@pytest.fixture
async def terraform(real_stack, reader):
    """Follows the recipe, and yields a function that runs further commands with its environment."""
    tofu, plugins = await opentofu.provide(real_stack.stack.home)
    reader.install("terraform", tofu)
    shutil.copy(recipes.FOLDER / "main.tf", reader.folder)
    (commands,) = commands_under(recipes.PAGE, "Terraform")
    export, init, apply = commands.splitlines()

    async def run(command):
        return await reader.run(f"{export} TF_CLI_ARGS=-no-color TF_CLI_ARGS_apply=-auto-approve\n{command}")

    await run(f"{init} -plugin-dir={shlex.quote(str(plugins))}")
    assert "customresourcedefinitions" in await run("! terraform plan")
    admin, name = Shell(real_stack, reader.folder / "home"), reader.user
    try:
        await admin.run(f"kubectl create clusterrole {name} --verb=list --resource=customresourcedefinitions")
        await admin.run(f"kubectl create clusterrolebinding {name} --clusterrole={name} --user={name}")
        await run(apply)
        yield run
    finally:
        await admin.run(f"kubectl delete --ignore-not-found clusterrole,clusterrolebinding {name}")
        orders = "ksappcred/forge-app ksrole/forge-member ksproj/forge ksuser/forge"
        await reader.run(f"kubectl delete --ignore-not-found {orders} -n team-ext")


async def test_terraform_reads_a_working_password_after_rotation_and_replacement(real_stack, reader, terraform):
    output = "terraform output -raw clouds_yaml 2>/dev/null"
    first = await terraform(output)
    user_id = (await token(real_stack, first))["user"]["id"]
    await terraform("terraform plan -detailed-exitcode")

    reader.edit("main.tf", "default = 1", "default = 2")
    await terraform("terraform apply")
    assert (await token(real_stack, await terraform(output)))["user"]["id"] == user_id
    assert await token(real_stack, first) is None
    await terraform("terraform plan -detailed-exitcode")

    await terraform("terraform apply -replace=kubernetes_manifest.user")
    assert (await token(real_stack, await terraform(output)))["user"]["id"] != user_id

    await reader.run("kubectl delete ksuser/forge -n team-ext")
    await terraform("terraform apply")
    assert await token(real_stack, await terraform(output))

    protection = "lifecycle { prevent_destroy = true }\n"
    reader.edit("main.tf", "  manifest = {", protection + "  manifest = {")
    assert "prevent_destroy" in await terraform("! terraform destroy -auto-approve")
    reader.edit("main.tf", '"forge"', '"renamed"')
    assert "prevent_destroy" in await terraform("! terraform plan")
    reader.edit("main.tf", '"renamed"', '"forge"')
    reader.edit("main.tf", protection, "")

    shutil.copy(recipes.FOLDER / "team.tf", reader.folder)
    reader.edit("team.tf", "Retain", "Delete")
    await terraform("terraform apply && c5c3-orders wait ksappcred/forge-app -n team-ext")
    # Without `depends_on`, this could start with a deletion that the other orders block.
    await terraform("terraform destroy -auto-approve -parallelism=1")
    assert await real_stack.keystone.users(name="forge") == []
    assert await real_stack.keystone.projects(name="forge") == []


# -- Ansible ----------------------------------------------------------------------------------------------------------


async def test_ansible_reads_a_working_password_after_rotation_and_is_idempotent(real_stack, reader):
    reader.install("ansible-playbook", await venvs.provide(real_stack.stack.home, "ansible") / "bin/ansible-playbook")
    shutil.copy(recipes.FOLDER / "playbook.yaml", reader.folder)
    (play,) = commands_under(recipes.PAGE, "Ansible")
    saved = reader.folder / "clouds.yaml"
    try:
        await reader.run(play)
        first = saved.read_text()
        assert await token(real_stack, first)
        assert "changed=0" in await reader.run(play)

        await reader.run(f"{play.strip()} -e password_generation=2")
        assert await token(real_stack, saved.read_text())
        assert await token(real_stack, first) is None
    finally:
        await reader.run("kubectl delete --ignore-not-found ksuser/anvil -n team-ext")


# -- CI outside the cluster -------------------------------------------------------------------------------------------

CHECK_MODES = 'test -z "$(find "$dir" -perm /077)"'


@pytest.fixture
async def pipeline(real_stack, reader):
    """Orders the team `mill`, and follows the recipe up to the job. Yields a shell that has only CI's kubeconfig."""
    grant, write_kubeconfig, _ = commands_under(recipes.PAGE, "CI outside the cluster")
    admin = Shell(real_stack, reader.folder / "home")
    await reader.run(
        "c5c3-orders new team mill -n team-ext --plane openstack-ext/cp-ext --deletion-policy Delete > orders.yaml"
    )
    try:
        await reader.run("kubectl apply -f orders.yaml && c5c3-orders wait -f orders.yaml")
        assert 'cannot create resource "roles"' in await reader.run(f"! bash -ec {shlex.quote(grant)}")
        await reader.run("kubectl -n team-ext delete serviceaccount ci")
        await admin.run(f"kubectl -n team-ext create rolebinding ci-admin --clusterrole=admin --user={reader.user}")
        may_grant = "kubectl -n team-ext auth can-i create roles || true"
        await until(lambda: reader.run(may_grant), lambda answer: "yes" in answer)
        await reader.run(grant)
        await admin.run("kubectl -n team-ext delete rolebinding ci-admin")
        assert await reader.run(write_kubeconfig) == ""

        kubeconfig, runner = reader.folder / "ci.kubeconfig", reader.folder / "runner"
        assert kubeconfig.stat().st_mode & 0o077 == 0
        (runner / "tmp").mkdir(parents=True)
        variables = {"KUBECONFIG": str(kubeconfig), "TMPDIR": str(runner / "tmp"), "OS_CLIENT_CONFIG_FILE": ""}
        yield Shell(real_stack, runner, **variables)
    finally:
        await admin.run("kubectl -n team-ext delete --ignore-not-found sa/ci role/ci rolebinding/{ci,ci-admin}")
        await reader.run("kubectl delete --ignore-not-found -f orders.yaml")


async def test_ci_job_that_can_read_one_secret_gets_a_token_before_and_after_a_rotation(real_stack, reader, pipeline):
    *_, job = commands_under(recipes.PAGE, "CI outside the cluster")
    (project,) = await real_stack.keystone.projects(name="mill")

    async def run_job():
        """Returns the Secret's values. The job is traced, because some CI systems log each command."""
        values = decoded(await reader.get("secret/mill-credentials -n team-ext"))
        log = await pipeline.run(f"cd\nset -x\n{job}{CHECK_MODES}")
        assert project["id"] in log
        secret = values["application_credential_secret"]
        assert [text for text in (secret, b64encode(values["clouds.yaml"].encode()).decode()) if text in log] == []
        assert await pipeline.run('ls -A "$TMPDIR"') == ""
        return values

    first = await run_job()
    await reader.run("c5c3-orders rotate --now ksappcred/mill -n team-ext --timeout 2m")
    assert await token(real_stack, first["clouds.yaml"]) is None
    await run_job()

    for other in ("secret/mill-owner-credentials", "secrets", "ksappcred/mill"):
        assert "Forbidden" in await pipeline.run(f"! kubectl -n team-ext get {other}")
    denial = await pipeline.run("! c5c3-orders credentials ksappcred/mill -n team-ext")
    assert "keystoneapplicationcredentials" in denial

    await reader.run("kubectl -n team-ext delete serviceaccount ci")
    await until(lambda: pipeline.run(f"cd\nbash -c {shlex.quote(job)} || echo failed"), lambda log: "failed" in log)
