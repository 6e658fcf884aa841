"""The manual's rename of a target cluster, and the evidence that a real API server gives for two registrations."""

import asyncio
import json
import os
import subprocess
from pathlib import Path

import pytest

from activities.api.kubernetes.kinds import SECRET
from activities.api.steps.payloads import LifecycleState
from activities.clients.kube.clusters import REGISTRATION_LABEL
from activities.engine.cluster_names import ClusterNames
from activities.kinds.keystoneproject import reasons
from deploy.local import kube
from tests import ROOT
from tests.support import pages
from tests.support.registry import REGISTRY
from tests.support.tenants import encoded
from tests.support.world import TARGET, World, run

pytestmark = pytest.mark.real_server


async def register(world: World, name: str, user: dict[str, str] | None = None) -> None:
    """Registers the target cluster in the test's own namespace, by default with the operator's credentials."""
    world.clusters._namespace = world.order_ns
    kubeconfig = json.loads(await asyncio.to_thread(kube.kubeconfig(world.stack, "target", "operator").read_text))
    if user is not None:
        kubeconfig["users"][0]["user"] = user
    meta = {"name": name, "namespace": world.order_ns, "labels": REGISTRATION_LABEL}
    await world.admin.create(SECRET, {"metadata": meta, "data": encoded({"kubeconfig": json.dumps(kubeconfig)})})


async def test_cluster_that_is_renamed_as_the_manual_says_keeps_its_orders(world: World, tmp_path: Path) -> None:
    await world.plane(clusters=(TARGET, "edge-2"))
    await register(world, TARGET)
    old = await world.ready(cluster=TARGET)
    new = old.model_copy(update={"cluster": "edge-2"})
    children = await world.names()

    copy, *_ = pages.commands_under(ROOT / "docs/how-to/target-clusters.md", "Rename a cluster")
    environment = {
        "HOME": str(tmp_path),
        "KUBECONFIG": str(kube.kubeconfig(world.stack, "management")),
        "PATH": f"{kube.tool('kubectl').parent}{os.pathsep}{os.defpath}",
    }
    script = copy.replace("c5c3-clusters", world.order_ns)
    await asyncio.to_thread(subprocess.run, ["sh", "-ec", script], env=environment, check=True)
    assert (await run(world.orders.admit, new)).state is LifecycleState.GONE

    secret = await world.clusters.registration(TARGET)
    await world.admin.delete(SECRET, world.order_ns, TARGET, secret["metadata"]["uid"])
    assert (await world.reconcile(new)).made_on == TARGET
    # The probe precedes the update of the tag that names the project's cluster.
    probe = children[0].removesuffix("project") + "tags-probe"
    assert (await world.reason(new), await world.names()) == (reasons.PROVISIONED, [*children, probe])
    await world.removed(new)
    assert (await world.names(), await world.leases()) == ([], [])


async def test_only_credentials_that_the_server_accepts_make_two_registrations_one_cluster(world: World) -> None:
    await world.plane()
    users = {"a-anonymous": {}, "b-password": {"username": "x", "password": "x"}, "c-invalid": {"token": "invalid"}}
    for name, user in {**users, "d-valid": None, "e-valid": None}.items():
        await register(world, name, user)
    ref = await world.order(cluster="e-valid")
    assert await ClusterNames(world.clusters, REGISTRY).names(ref, "") == ("d-valid", "e-valid")
