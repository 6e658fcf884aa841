"""`python -m tests.bench.audit`: the duration of `c5c3-orders audit` on the real Keystone and a real API server.

First the cloud has 5,000 foreign projects, users and role assignments. Then as many ordered ones are added, and then
one ordered user is disabled, because a finding is confirmed by a second pass. Neither the product nor K-ORC runs, and
OpenBao is not compared. The instance is removed at the end.
"""

import argparse
import asyncio
import json
import resource
import subprocess
import sys
import time

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.planes.controlplane import ControlPlane
from activities.clients.kube.clusters import connect_management
from deploy.local import kube, stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import planes
from tests import ROOT
from tests.bench import large_cloud
from tests.bench.usage import Usage

_SERVERS = {"keystone": "Keystone", "mariadb": "MariaDB", "management": "API server"}


async def _make_plane(here: Stack) -> None:
    plane = planes.managed(here)
    names = (plane.namespace, large_cloud.NAMESPACE)
    namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in names]
    await kube.apply(here, "management", namespaces)
    await kube.apply(here, "management", planes.supplied(here, plane))
    ready = {"AdminCredentialReady": ("AdminCredentialReady", "Set by the benchmark")}
    await planes.set_conditions(here, "ControlPlane", plane.namespace, plane.name, ready)


async def _order(here: Stack, tenants: list[large_cloud.Tenant]) -> None:
    await stack.stop_part(here, "keystone")  # it has cached the list of role assignments
    await asyncio.to_thread(large_cloud.fill_keystone, here, tenants, in_groups=False)
    await stack.start_part(here, "keystone")
    cluster = await connect_management(kube.kubeconfig(here, "management"))
    try:
        (plane,) = (await cluster.list(CONTROL_PLANE))["items"]
        await large_cloud.fill_cluster(here, cluster, ControlPlane.model_validate(plane), tenants)
    finally:
        await cluster.close()


async def _audit(here: Stack, title: str, *, orders: int, findings: int) -> bool:
    """Prints one line. Returns whether the audit was complete, and has counted as expected."""
    config = kube.kubeconfig(here, "management")
    command = [sys.executable, "-m", "worker.cli", "audit", "--kubeconfig", str(config), "-o", "json"]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    async with Usage(here, tuple(_SERVERS)) as usage:
        began = time.perf_counter()
        output = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, cwd=ROOT)
        seconds = time.perf_counter() - began
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    own = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    servers = ", ".join(f"{name} {usage.cpu(part):.0f} s" for part, name in _SERVERS.items())
    print(f"{title}: {seconds:.1f} s. Processor time: audit {own:.0f} s, {servers}", flush=True)
    found = json.loads(output.stdout)
    as_expected = (found["orders"], len(found["findings"]), found["errors"]) == (orders, findings, [])
    if not as_expected:
        print(f"expected {findings} findings for {orders} orders, and got:\n{output.stdout[:2000]}{output.stderr}")
    return as_expected


async def measure(instance: str, size: int) -> bool:
    here = await stack.up(instance, ["crds", "operator", "keystone"])
    await _make_plane(here)
    await asyncio.to_thread(large_cloud.fill_keystone, here, large_cloud.tenants("foreign", size), in_groups=True)
    results = [await _audit(here, f"{size} foreign tenants", orders=0, findings=0)]

    ordered = large_cloud.tenants("ordered", size)
    await _order(here, ordered)
    results.append(await _audit(here, f"and {size} ordered ones", orders=3 * size, findings=0))

    async with KeystoneAPI(here) as keystone:
        await keystone.request("PATCH", f"/users/{ordered[-1].id_of('user')}", {"user": {"enabled": False}})
    results.append(await _audit(here, "with one finding", orders=3 * size, findings=1))
    return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.audit", description=__doc__)
    parser.add_argument("--size", type=int, default=5000, help="the tenants of each sort (5000)")
    parser.add_argument("--instance", default="audit-bench", metavar="NAME")
    parser.add_argument("--keep", action="store_true", help="leave the instance up")
    args = parser.parse_args()
    try:
        return 0 if asyncio.run(measure(args.instance, args.size)) else 2
    finally:
        if not args.keep:
            asyncio.run(stack.down(args.instance, forget=True))


if __name__ == "__main__":
    sys.exit(main())
