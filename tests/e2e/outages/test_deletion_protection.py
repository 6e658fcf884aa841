"""A tenant's protected orders against kubectl, Helm and the garbage collector, and against its offboarding."""

import json
import shlex
from dataclasses import dataclass

import pytest
import yaml

from activities.api.orders.requests import DELETION_PROTECTION
from deploy.local import kube
from deploy.local.provide import helm3
from tests import ROOT
from tests.support import command_line
from tests.support.deploy import recipes
from tests.support.pages import commands_under
from tests.support.stack.bystander import accepted, tenant_orders, working_throughout
from tests.support.stack.databases import Database
from tests.support.stack.kinds import check_removal, delivered_to
from tests.support.stack.people import editor
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, TARGET, Placed, unique, until
from tests.support.stack.tenants import Ordered

pytestmark = pytest.mark.timeout(900)

PAGE = ROOT / "docs" / "how-to" / "deletion-protection.md"
DENIED = "is protected from deletion"
ORDERS = "chart/templates/orders.yaml"
SETTINGS = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {version: '{{ .Values.version }}'}}"
"""Stands for the application in the chart."""


@dataclass
class Release:
    """The Helm release `ledger`, which has a protected order of each kind that can live on any cluster.

    place  the namespace, as `plane assign` and `revoke` take it
    """

    namespace: str
    place: str
    orders: list[Placed]
    tenant: Shell

    async def run(self, command):
        return await self.tenant.run(f"cd\n{command}")

    async def credentials(self):
        for order in self.orders:
            await (order.settles(120) if isinstance(order, Database) else order.is_ready(120))
        return [(order, values) for order in self.orders if (values := await delivered_to(order))]

    async def uids(self):
        """Returns the UID of each order that is not being deleted."""
        listed = json.loads(await self.run(f"kubectl -n {self.namespace} get c5c3 -o json"))["items"]
        return {each["metadata"]["uid"] for each in listed if "deletionTimestamp" not in each["metadata"]}

    async def deployed_version(self):
        return await self.run(f"kubectl -n {self.namespace} get configmap settings -o jsonpath={{.data.version}}")

    async def fail_to_uninstall_and_recover(self):
        uids = await self.uids()
        await self.run(f"! helm uninstall ledger -n {self.namespace}")
        assert await self.uids() == uids
        assert "STATUS: uninstalling" in await self.run(f"helm status ledger -n {self.namespace}")
        await self.run(f"! kubectl -n {self.namespace} get configmap settings")
        (recover,) = commands_under(PAGE, "Recover from a failed `helm uninstall`")
        await self.run(recover.replace("team-a", self.namespace).replace("REVISION", "1"))
        assert await self.deployed_version() == "first"


@pytest.fixture
def admin(real_stack, tmp_path):
    return Shell(real_stack, tmp_path)


@pytest.fixture
def cluster_admin(real_stack, tmp_path, cluster):
    return Shell(real_stack, tmp_path, KUBECONFIG=str(kube.kubeconfig(real_stack.stack, cluster)))


@pytest.fixture
def helm_version():
    return 3


@pytest.fixture
async def release(real_stack, admin, cluster_admin, helm, helm_version, tmp_path, cluster):
    name, namespace = unique("ledger"), unique("protected")
    place = f"{namespace}@{TARGET}" if cluster == "target" else namespace
    await cluster_admin.run(f"kubectl create namespace {namespace}")
    await admin.run(f"c5c3-orders plane assign openstack/cp {place}=member --catalog-entries")

    new_team = f"c5c3-orders new team {name} -n {namespace} --plane openstack/cp --deletion-policy Delete --protect"
    bodies = list(yaml.safe_load_all(await cluster_admin.run(new_team)))
    team = [Ordered(real_stack, each["kind"], each["metadata"]["name"], namespace, cluster, CP, {}) for each in bodies]
    others = tenant_orders(real_stack, name, namespace, cluster)[len(team) :]
    for order in others:
        body = order.body
        bodies.append({**body, "metadata": {**body["metadata"], "annotations": {DELETION_PROTECTION: "true"}}})
    chart = {
        "chart/Chart.yaml": "{apiVersion: v2, name: ledger, version: 1.0.0}",
        "chart/templates/settings.yaml": SETTINGS,
        "chart/values.yaml": "version: first",
        ORDERS: yaml.safe_dump_all(bodies),
    }
    recipes.save(tmp_path, chart)
    (tmp_path / "helm").symlink_to(await helm3.provide(real_stack.stack.home) if helm_version == 3 else helm.program)

    async with editor(real_stack, namespace, cluster=cluster) as login:
        made = Release(namespace, place, [*team, *others], Shell(real_stack, tmp_path, **login))
        try:
            await made.run(f"helm install ledger ./chart -n {namespace}")
            yield made
        finally:
            await cluster_admin.run(f"kubectl delete namespace {namespace} --ignore-not-found --timeout=150s")
            await admin.run(f"c5c3-orders plane unassign openstack/cp {place}")


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_protected_orders_survive_kubectl_and_helm_but_not_the_deletion_of_their_namespace(
    real_stack, release, cluster_admin, cluster
):
    namespace, run = release.namespace, release.run
    credentials = await release.credentials()
    uids = await release.uids()
    assert len(uids) == len(release.orders)
    database, login = next(pair for pair in credentials if isinstance(pair[0], Database))
    await database.sql(login, f"CREATE TABLE {database.effective}.entries AS SELECT 17 AS cents")
    assert DELETION_PROTECTION not in await run(f"kubectl -n {namespace} get secrets -o yaml")

    async with working_throughout(credentials):
        for command in (
            f"kubectl delete -f {ORDERS}",
            f"kubectl delete -f {ORDERS} --cascade=foreground --force",
            f"kubectl delete c5c3 --all -n {namespace}",
        ):
            assert (await run(f"! {command}")).count(DENIED) == len(uids), command
        assert DENIED in await run(f"! kubectl replace --force -f {ORDERS}")

        await release.fail_to_uninstall_and_recover()

        # Helm 3 ignores a failed deletion during an upgrade, and takes the orders back when they return to the chart.
        upgrade = f"helm upgrade ledger ./chart -n {namespace}"
        await run(f"mv {ORDERS} . && {upgrade}")
        assert await release.uids() == uids
        await run(f"mv orders.yaml {ORDERS} && {upgrade}")

        assert await release.uids() == uids
        assert await release.credentials() == credentials
        assert await database.sql(login, f"SELECT cents FROM {database.effective}.entries") == [(17,)]

    await cluster_admin.run(f"kubectl delete namespace {namespace} --timeout=150s")
    await check_removal(real_stack, release.orders, credentials)
    assert await real_stack.keystone.projects(name=release.orders[0].name) == []


@pytest.mark.parametrize(("cluster", "helm_version"), [("management", 4)])
async def test_helm_4_fails_every_upgrade_until_a_removed_order_is_restored_kept_or_unprotected(real_stack, release):
    run = release.run
    upgrade = f"helm upgrade ledger ./chart -n {release.namespace}"
    remove, restore = f"mv {ORDERS} .", f"mv orders.yaml {ORDERS}"
    assert (await run("helm version --short")).startswith("v4.")
    credentials = await release.credentials()
    uids = await release.uids()

    async with working_throughout(credentials):
        await release.fail_to_uninstall_and_recover()

        await run(remove)
        for version in ("second", "third"):
            assert DENIED in await run(f"! {upgrade} --set version={version}")
            assert await release.deployed_version() == version
        assert "has been rolled back" in await run(f"! {upgrade} --set version=fourth --rollback-on-failure")
        assert await release.deployed_version() == "first"
        assert DENIED in await run(f"! {upgrade}")
        await run(f"{restore} && {upgrade}")

        await run(f"{remove} && ! {upgrade}")
        await run(f"kubectl annotate -f orders.yaml helm.sh/resource-policy=keep && {upgrade}")
        await run(f"kubectl annotate -f orders.yaml helm.sh/resource-policy- && {upgrade}")
        await run(f"{restore} && {upgrade}")
        assert await release.uids() == uids
        assert await release.credentials() == credentials

    await run(f"{remove} && ! {upgrade}")
    await run(f"kubectl annotate -f orders.yaml {DELETION_PROTECTION}- && {upgrade}")
    await check_removal(real_stack, release.orders, credentials)


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_revoke_and_its_undo_work_on_protected_orders(release, admin, cluster):
    credentials = await release.credentials()
    assert len(await accepted(credentials)) == len(credentials)
    try:
        await admin.run(f"c5c3-orders revoke {release.place} --yes")
        assert await accepted(credentials) == []
        await admin.run(f"c5c3-orders revoke {release.place} --yes --undo")
        credentials = await release.credentials()
        assert len(await accepted(credentials)) == len(credentials)
    finally:
        await admin.run("kubectl delete leases -A -l c5c3.io/lockout")


@pytest.mark.parametrize("helm_version", [3, 4])
@pytest.mark.parametrize("cluster", ["management"])
async def test_failed_helm_uninstall_finishes_after_the_annotations_are_removed(real_stack, release, cluster):
    credentials = await release.credentials()
    doctor = await command_line.run(real_stack.stack, "doctor", "-o", "json")
    assert command_line.found(doctor, "deletion protection is installed")["state"] == "ok"

    uninstall = f"helm uninstall ledger -n {release.namespace}"
    await release.run(f"! {uninstall}")
    await release.run(f"kubectl annotate -f {ORDERS} {DELETION_PROTECTION}- && {uninstall}")
    await check_removal(real_stack, release.orders, credentials)


@pytest.mark.parametrize("cluster", ["management"])
async def test_garbage_collector_deletes_an_owned_order_only_after_its_annotation_is_removed(release, cluster):
    kubectl = f"kubectl -n {release.namespace}"
    credentials = await release.credentials()
    database = next(order for order in release.orders if isinstance(order, Database))
    uid = await release.run(f"{kubectl} get configmap settings -o jsonpath={{.metadata.uid}}")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "settings", "uid": uid}
    patch = shlex.quote(json.dumps({"metadata": {"ownerReferences": [owner]}}))
    await release.run(f"{kubectl} create configmap control")
    await release.run(f"{kubectl} patch mdbdb/{database.name} configmap/control --type=merge -p {patch}")

    async with working_throughout(credentials):
        await release.run(f"{kubectl} delete configmap settings && {kubectl} wait --for=delete configmap/control")
        await database.resync()
        assert "deletionTimestamp" not in (await database.live())["metadata"]

    denial = await release.run(f"! {kubectl} delete mdbdb/{database.name}")
    await release.run(denial.partition("or run: ")[2])
    await until(database.live, lambda live: live is None)
