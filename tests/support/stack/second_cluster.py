"""A second target cluster, which is an API server without controllers, and its registrations."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from unittest import mock

from deploy.local import kube, pki, processes
from deploy.local.parts import operator
from deploy.local.parts.apiserver import SETTING, ApiServer
from deploy.local.parts.crds import load
from tests.support.stack.previews import restoring_assignments, set_assignments
from tests.support.stack.stage import TARGET, Object, Stage, until
from tests.support.worker.program import free_port


@dataclass
class SecondCluster:
    """Its orders have `name` as their `cluster`. `assignments` are those that the ControlPlane had before."""

    stage: Stage
    name: str
    kubeconfig: str = field(repr=False)
    assignments: list[Object]
    registrations: set[str] = field(default_factory=set)

    async def register(self, name: str, **keys: str) -> None:
        """Registers the cluster under this name, and assigns team-a like the namespace on the first target cluster."""
        labels = {"sigs.k8s.io/multicluster-runtime-kubeconfig": "true"}
        meta = {"name": name, "namespace": operator.CLUSTERS, "labels": labels}
        data = {"kubeconfig": self.kubeconfig, **keys}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": meta, "stringData": data}
        await kube.apply(self.stage.stack, "management", [secret])
        self.registrations.add(name)
        await self._assign()

    async def deregister(self, name: str) -> None:
        self.registrations.remove(name)
        await self._assign()
        await self.stage.delete("management", "secrets", operator.CLUSTERS, name)

    async def unassign_first_cluster(self) -> None:
        """Removes the assignment of the stack's target cluster, until the next change of a registration."""
        await self._assign(without=TARGET)

    async def _assign(self, without: str = "") -> None:
        (first,) = (entry for entry in self.assignments if entry.get("targetClusterRef") == {"name": TARGET})
        added = [first | {"targetClusterRef": {"name": name}} for name in sorted(self.registrations)]
        kept = [entry for entry in self.assignments if entry.get("targetClusterRef") != {"name": without}]
        await set_assignments(self.stage, [*kept, *added])


@asynccontextmanager
async def second_cluster(stage, name):
    """Yields a running cluster that is not registered yet. The name must be new, because its data stays in etcd."""
    here = replace(stage.stack, ports={**stage.stack.ports, name: free_port()})
    server = ApiServer(name, "10.98.0.0/24")
    with mock.patch.dict(SETTING, {name: "SECOND_TARGET_KUBECONFIG"}):
        await server.prepare(here)
        processes.start(here, name, server.process(here))
        try:
            await until(lambda: server.ready(here), bool)
            async with restoring_assignments(stage) as assignments:
                cluster = SecondCluster(stage, name, await _install_access(here, name), assignments)
                try:
                    yield cluster
                finally:
                    for registration in list(cluster.registrations):
                        await cluster.deregister(registration)
        finally:
            await processes.end(here, name, kill=True)


async def _install_access(here, name):
    """Applies what the chart for target clusters installs, and returns the operator's kubeconfig."""
    manifests = await asyncio.to_thread(load, *operator.manifests("target"))
    await kube.apply(here, name, [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team-a"}}])
    await kube.apply(here, name, manifests)
    path = f"/api/v1/namespaces/{operator.SYSTEM}/serviceaccounts/{operator.ACCOUNT}/token"
    token = (await kube.call(here, name, "POST", path, {"spec": {}}))["status"]["token"]
    authority = pki.authority(here, name).certificate.read_bytes()
    return kube.token_kubeconfig(pki.server(here, name), authority, operator.ACCOUNT, token).decode()
