"""Deletes namespaces on a target cluster whose chart grants access to single namespaces, beside a second tenant."""

import time

import pytest
import yaml

from deploy.local import kube
from tests.support.command_line import failed, found, run
from tests.support.deploy.installed import ASSIGNED, RELEASES, installed
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders, working_throughout
from tests.support.stack.kinds import check_removal, delivered_to
from tests.support.stack.people import editor
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(1500)

BINDING = f"rolebinding/c5c3-operator -n {ASSIGNED}"
WAIT = f"kubectl wait --for=delete namespace/{ASSIGNED} --timeout=150s"


async def upgrade(charts, *namespaces):
    values = {"assignedNamespaces": namespaces, "tokenSecret": {"create": False}}
    return await charts.helm("upgrade", *RELEASES["target"], cluster="target", values=values)


async def delete_namespace(target):
    """Starts the deletion, and checks that the operator's RoleBinding survives Kubernetes' first attempt."""
    await target.run(f"kubectl delete namespace {ASSIGNED} --wait=false")
    await target.run(f"kubectl wait --for=condition=NamespaceFinalizersRemaining namespace/{ASSIGNED} --timeout=2m")
    await target.run(f"kubectl get {BINDING}")


async def check_operator_without_the_namespace(charts):
    await charts.end("watcher")
    watcher = await charts.run("watcher")

    doctor = await run(charts.stack, "doctor", "-o", "json")
    finding = found(doctor, f"namespace {ASSIGNED}", "does not exist")
    assert finding["state"] == "warn"
    assert "helm upgrade" in finding["remedy"]
    assert [text for text in failed(doctor) if "edge-1" in text] == []
    assert (await run(charts.stack, "audit", "-o", "json")).json["errors"] == []
    listed = await run(charts.stack, "list", "--cluster", "edge-1")
    assert listed.code == 0, listed
    explained = await run(charts.stack, "explain", "ksuser", f"{ASSIGNED}/gone@edge-1")
    assert "Forbidden" not in explained.out + explained.err
    await watcher.logs("the namespace does not exist")
    assert "permission denied" not in watcher.log()


async def test_deleting_a_namespace_revokes_its_credentials_and_the_name_can_be_used_again(
    real_stack, helm, other_tenant, tmp_path
):
    target = Shell(real_stack, tmp_path, KUBECONFIG=str(kube.kubeconfig(real_stack.stack, "target")))
    async with installed(real_stack, helm, tmp_path) as charts, working_throughout(other_tenant):
        orders = tenant_orders(real_stack, unique("edge"), ASSIGNED, "target")
        async with editor(real_stack, ASSIGNED, cluster="target") as login:
            manifests = yaml.safe_dump_all(order.body for order in orders)
            await Shell(real_stack, tmp_path, **login).run("kubectl apply -f -", manifests)
        for order in orders:
            await order.is_ready(120)
            await order.protect()
        credentials = [(order, values) for order in orders if (values := await delivered_to(order))]
        assert len(await accepted(credentials)) == len(credentials)
        # An administrator can still remove the operator's access to a live namespace.
        await target.run(f"kubectl delete {BINDING} --dry-run=server")

        began = time.time()
        await delete_namespace(target)
        await target.run(WAIT, seconds=200)
        await check_removal(real_stack, orders, credentials)
        await check_operator_without_the_namespace(charts)

        # A new namespace of the same name has no RoleBinding until the next upgrade.
        await target.run(f"kubectl create namespace {ASSIGNED}")
        doctor = await run(real_stack.stack, "doctor", "-o", "json")
        assert "recreated" in found(doctor, "is not allowed to get namespaces")["remedy"]
        await upgrade(charts, ASSIGNED)
        user = Tenant(real_stack, unique("again"), ASSIGNED, "target").user
        credentials = await credentials_when_ready([user])

        # A paused order blocks the deletion, and an upgrade meanwhile does not disturb it.
        annotate = f"kubectl -n {ASSIGNED} annotate ksuser/{user.name} c5c3.io/paused"
        await target.run(f"{annotate}=true")
        await delete_namespace(target)
        await user.wait_for_message("Ready", "Deletion waits")
        await upgrade(charts, ASSIGNED, "team-b")
        assert await accepted(credentials)
        await target.run(f"{annotate}- && {WAIT}", seconds=200)
        await check_removal(real_stack, [user], credentials)
        await upgrade(charts, "team-b")
    real_stack.provoke(began, time.time())  # Requests in a deleted namespace are denied.
    assert "teardown-access" not in await target.run("kubectl get validatingadmissionpolicies -o name")
