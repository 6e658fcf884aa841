"""A misspelled key in a ControlPlane is rejected, and one that an earlier release has stored harms no other order."""

import asyncio
import json
import subprocess
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from deploy.local.api import ApiError
from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.command_line import found, run
from tests.support.stack import intruder
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders
from tests.support.stack.previews import namespaces, restoring_assignments, set_assignments
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, PLANES, TARGET, unique, until
from tests.support.stack.tenants import Ordered, Tenant

pytestmark = pytest.mark.timeout(900)

_, BINDING = load(ROOT / "deploy/crds/upstream/controlplanes-policy.yaml")
PLANE = f"{CP.namespace}/{CP.name}"
CLUSTER_REF = {"clusterRef": {"name": TARGET}}


def manifest(name, **spec):
    spec = {"openStackRelease": "2025.2", "infrastructure": {}, **spec}
    meta = {"namespace": CP.namespace, "name": name}
    return {"apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "metadata": meta, "spec": spec}


MISSPELLED = manifest("misspelled", namespaceAssignments=[{"namespace": "team-a", **CLUSTER_REF}])


async def store(stage, entries):
    """Stores the entries without the admission policy, as an earlier release did."""

    async def is_accepted():
        path = f"/apis/c5c3.io/v1alpha1/namespaces/{CP.namespace}/controlplanes?dryRun=All"
        try:
            await kube.call(stage.stack, "management", "POST", path, MISSPELLED)
        except ApiError:
            return False
        return True

    bindings = "validatingadmissionpolicybindings.admissionregistration.k8s.io"
    await stage.delete("management", bindings, None, BINDING["metadata"]["name"])
    try:
        await until(is_accepted, bool)
        await set_assignments(stage, entries)
    finally:
        await kube.apply(stage.stack, "management", [BINDING])
    await until(is_accepted, lambda is_accepted: not is_accepted)


@asynccontextmanager
async def removing(*orders):
    try:
        yield
    finally:
        await intruder.remove(orders)


def user_in(stage, namespace, cluster="management"):
    return Ordered(stage, "KeystoneUser", unique("user"), namespace, cluster, CP, {})


async def test_kubectl_and_helm_are_refused(real_stack, helm, tmp_path):
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: plane, version: 1.0.0}")
    file = tmp_path / "templates" / "plane.yaml"
    file.write_text(json.dumps(MISSPELLED))
    shell = Shell(real_stack, tmp_path)
    try:
        for options in ("", "--server-side", "--validate=false"):
            assert "unknown keys" in await shell.run(f"kubectl apply {options} -f {file} || true")
        kubeconfig = kube.kubeconfig(real_stack.stack, "management")
        with pytest.raises(subprocess.CalledProcessError) as failure:
            await asyncio.to_thread(helm.run, "install", unique("plane"), tmp_path, kubeconfig=kubeconfig)
        assert "clusterRef" in failure.value.stderr
    finally:
        await real_stack.delete("management", PLANES, CP.namespace, "misspelled")


async def test_stored_key_freezes_only_new_orders_until_it_is_corrected(real_stack):
    stage, home = real_stack, unique("team")
    working = tenant_orders(stage, unique("working"), home)
    new, forged = user_in(stage, home), user_in(stage, "team-a", "target")
    entry = {"namespace": home, "allowedRoles": ["member"], "allowCatalogEntries": True}
    async with restoring_assignments(stage) as before, namespaces(stage, home), removing(*working, new, forged):
        await set_assignments(stage, [*before, entry])
        credentials = await credentials_when_ready(working)
        on_target = [{**each, "retainProject": True} if "targetClusterRef" in each else each for each in before]
        await store(stage, [*on_target, {**entry, **CLUSTER_REF}])

        await new.place()
        assert "'clusterRef'" in (await new.reads("UserReady", "AssignmentInvalid"))["message"]
        assert await new.children() == {}
        await intruder.forge(forged, await next(each for each in working if each.resource == forged.resource).status())
        await forged.reads("UserReady", "AssignmentInvalid")
        assert await forged.children() == {}
        for order in working:
            await order.resync()
            assert await intruder.is_ready(order), await order.status()
        assert len(await accepted(credentials)) == len(credentials)

        check = found(await run(stage.stack, "doctor", "-o", "json"), "unknown key clusterRef")
        assert home in check["text"]
        assert (await run(stage.stack, "plane", "assign", PLANE, "another=member")).code == 0
        refused = await run(stage.stack, "plane", "assign", PLANE, f"{home}=reader")
        assert refused.code == 1
        assert "clusterRef" in refused.err

        await set_assignments(stage, [*before, entry])
        await new.is_ready()


async def test_neighbor_with_a_snake_case_key_does_not_block_a_deletion(real_stack):
    user = user_in(real_stack, "team-a", "target")
    credentials = await credentials_when_ready([user])
    await kube.apply(real_stack.stack, "management", [manifest("neighbor", secret_store_ref="openbao")])
    try:
        await user.delete()
        await user.gone(20)
        assert await accepted(credentials) == []
    finally:
        await real_stack.delete("management", PLANES, CP.namespace, "neighbor")


async def test_entry_with_a_snake_case_key_is_explained_and_does_not_block_revoke(real_stack):
    stage, home, other = real_stack, unique("team"), unique("newteam")
    team, new = Tenant(stage, unique("team"), home), user_in(stage, other)
    entry = {"namespace": home, "allowedRoles": ["member"]}
    async with restoring_assignments(stage) as before, namespaces(stage, home, other), removing(*team.orders, new):
        await set_assignments(stage, [*before, entry])
        credentials = await credentials_when_ready(team.orders)
        await store(stage, [*before, {**entry, "owner": "ann"}, {"namespace": other, "allowed_roles": "member"}])
        await new.place()

        revoked = await run(stage.stack, "revoke", home, "--yes")
        assert revoked.code == 0, revoked.err
        assert await accepted(credentials) == []
        undone = await run(stage.stack, "revoke", home, "--undo", "--yes")
        assert undone.code == 0, undone.err

        await new.reads("UserReady", "AssignmentInvalid")
        explained = await run(stage.stack, "explain", f"keystoneuser/{new.name}", "-n", other)
        assert "'allowed_roles'" in explained.out
