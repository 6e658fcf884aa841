"""Kubernetes' controllers without which objects do not behave: garbage collector, namespaces, ServiceAccounts.

One kube-controller-manager for each cluster runs these three and aggregates ClusterRoles. Where it has to be built, a
small program of ours takes its place (`programs/kubernetes/controllers`).
"""

from pathlib import Path

from deploy.local import kube, pki
from deploy.local.part import Part, Process, Stack, external
from deploy.local.parts.apiserver import SETTING
from deploy.local.provide import programs

FLAGS = (
    "--controllers=garbage-collector-controller,namespace-controller,serviceaccount-controller,"
    "clusterrole-aggregation-controller",
    "--leader-elect=false",
    "--secure-port=0",
    "--kube-api-qps=500",
    "--kube-api-burst=1000",
    "--concurrent-namespace-syncs=10",  # tests leave a namespace each; with few workers the next ones wait for minutes
)


class Controllers(Part):
    """One cluster's controllers. A cluster that exists already has its own."""

    def __init__(self, cluster: str) -> None:
        self.cluster, self.name, self.needs = cluster, f"controllers-{cluster}", (cluster,)

    async def prepare(self, stack: Stack) -> None:
        if not external(SETTING[self.cluster]):
            await programs.provide(stack.home, "controllers")
            pki.client_kubeconfig(stack, self.cluster, "controllers", self._config(stack), groups=("system:masters",))

    def process(self, stack: Stack) -> Process | None:
        if external(SETTING[self.cluster]):
            return None
        return Process((str(programs.path(stack.home, "controllers")), f"--kubeconfig={self._config(stack)}", *FLAGS))

    async def ready(self, stack: Stack) -> bool:
        """The controllers have no probe, so this checks for the first ServiceAccount that they create."""
        if external(SETTING[self.cluster]):
            return True
        url = f"{pki.server(stack, self.cluster)}/api/v1/namespaces/default/serviceaccounts/default"
        return await kube.answers(url, pki.admin_context(stack, self.cluster))

    def _config(self, stack: Stack) -> Path:
        return kube.kubeconfig(stack, self.cluster, "controllers")


PARTS = (Controllers("management"), Controllers("target"))
