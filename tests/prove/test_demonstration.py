"""`make demo` runs again after a user has played with it, and leaves the user's own orders alone."""

import asyncio
import shlex
import sys

import pytest

from deploy.local import stack
from deploy.local.commands import run
from tests import ROOT
from tests.support.pages import blocks
from tests.support.stack.fixtures import instance

pytestmark = pytest.mark.timeout(1800)

(READMES_ORDER,) = blocks(ROOT / "README.md", "yaml")
OWN_ORDERS = """
c5c3-orders new service glance -n team-b --type image --url https://glance.example.com --database \\
    --plane openstack-ext/cp-ext --infrastructure-plane openstack/cp | kubectl apply -f -
c5c3-orders wait -n team-b
"""
DELETIONS = """
kubectl -n team-a delete ksproj reporting
kubectl apply -f deploy/samples/keystoneproject.yaml
kubectl wait -f deploy/samples/keystoneproject.yaml \\
    --for=jsonpath='{.status.conditions[?(@.type=="ProjectReady")].reason}'=ProjectCollision
kubectl --kubeconfig "$TARGET_KUBECONFIG" -n team-a delete ksproj edge-reporting
kubectl -n team-ext delete keystoneuser shop-owner --wait=false
kubectl -n team-b delete mariadbdatabase placement-db
"""
EDITS = f"""
echo {shlex.quote(READMES_ORDER.text)} | kubectl apply -f -
kubectl -n team-ext patch ksappcred shop-app --type=merge -p '{{"spec": {{"secret": {{"cloudName": "other"}}}}}}'
c5c3-orders wait -n team-ext
kubectl -n team-a annotate c5c3 --all c5c3.io/deletion-protection=true
c5c3-orders pause kssvc/reports -n team-b
c5c3-orders pause controlplane/cp-ext -n openstack-ext
c5c3-orders revoke team-a --yes
"""


@pytest.fixture
async def name():
    name = f"{instance()}-demo"
    await stack.down(name, forget=True)
    yield name
    await stack.down(name)


async def demonstrate(name, *options):
    """Returns the output up to the last screen, or the end."""
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "deploy.local.demo", "--instance", name, *options,
        cwd=ROOT, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
    )  # fmt: skip
    output = ""
    async for line in process.stdout:
        output += line.decode()
        if "Ctrl-C leaves" in output:
            process.terminate()
            await process.wait()
            return output
    assert await process.wait() == 0, output
    return output


async def play(name, script):
    variables = stack.environment(stack.existing(name))
    return await run("bash", "-ec", script, env=variables, cwd=ROOT, remedy="")


async def test_demonstration_passes_after_own_orders_deletions_and_edits(name):
    first = await demonstrate(name)
    assert first.index("A team's access") < first.index("A service")
    await play(name, OWN_ORDERS + DELETIONS)
    await demonstrate(name)
    await play(name, EDITS)
    assert "Keeping the samples in team-ext," in await demonstrate(name, "--once")

    await stack.up(name, ("management",))
    left = await play(name, "kubectl get kssvc,mariadbdatabase,ksappcred -A -o jsonpath='{.items[*].metadata.name}'")
    assert left.split() == ["glance", "glance-db", "backup", "shop-app"]


async def test_demonstration_waits_for_a_deleted_namespace_with_a_paused_sample(name):
    await demonstrate(name)
    await play(name, "c5c3-orders pause kssvc/reports -n team-b; kubectl delete namespace team-b --wait=false")
    await stack.down(name)
    output = await demonstrate(name, "--once")
    assert "Waiting for namespace team-b to finish terminating" in output
    assert output.count("Running `c5c3-orders hand-over") == 1
