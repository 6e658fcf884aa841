"""CRDs, namespaces, rights and a login for worker and watcher on both clusters.

The manifests are those of production (`deploy/crds`, `deploy/rbac`). The login is a ServiceAccount token. It is reused
while valid, because a new token makes the watcher reconnect to the target cluster.
"""

import asyncio
import base64
from pathlib import Path
from typing import Any

from deploy.local import kube
from deploy.local.api import Api, ApiError
from deploy.local.files import write_secret
from deploy.local.part import Part, Stack
from deploy.local.parts.crds import load

DEPLOY = Path(__file__).parents[2]
ACCOUNT, SYSTEM, CLUSTERS = "c5c3-operator", "c5c3-system", "c5c3-clusters"
TARGET = "edge-1"
ORDERS = ("team-a", "team-b")
NAMESPACES = {"management": (SYSTEM, CLUSTERS, "openstack", "openstack-ext", *ORDERS), "target": (SYSTEM, *ORDERS)}
# File name prefixes of the kinds that only the management cluster serves.
AT_HOME = ("keystoneservices", "credentialrotations")
# The API server may grant less than this year, so the token is tested before reuse.
LIFETIME = 365 * 24 * 3600


def token_file(stack: Stack) -> Path:
    """The operator's token on the management cluster, alone in a file."""
    return stack.folder / "kube" / "operator.token"


def manifests(cluster: str) -> list[Path]:
    """The files that a person applies to this cluster: its order kinds, roles for people, and last our rights."""
    kinds = sorted((DEPLOY / "crds").glob("*.yaml"))
    served = [file for file in kinds if cluster == "management" or not file.name.startswith(AT_HOME)]
    return [*served, DEPLOY / "rbac" / "people.yaml", *rights(cluster)]


def rights(cluster: str) -> list[Path]:
    """The product's rights. On the management cluster it also serves planes."""
    names = ("planes", "management") if cluster == "management" else (cluster,)
    return [DEPLOY / "rbac" / f"{name}.yaml" for name in names]


class Operator(Part):
    """Has no process. Watcher and worker are separate parts."""

    name = "operator"
    needs = ("management", "target")

    async def bootstrap(self, stack: Stack) -> None:
        await asyncio.gather(*(self._cluster(stack, cluster) for cluster in NAMESPACES))
        secret = {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {
                "name": TARGET,
                "namespace": CLUSTERS,
                "labels": {"sigs.k8s.io/multicluster-runtime-kubeconfig": "true"},
            },
            "data": {
                "kubeconfig": base64.b64encode(kube.kubeconfig(stack, "target", "operator").read_bytes()).decode()
            },
        }
        await kube.apply(stack, "management", [secret])

    async def _cluster(self, stack: Stack, cluster: str) -> None:
        made: list[dict[str, Any]] = [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in NAMESPACES[cluster]
        ]
        made.append({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": ACCOUNT, "namespace": SYSTEM}})
        ours = await asyncio.to_thread(load, *manifests(cluster))
        have = {(one["kind"], one["metadata"]["name"]) for one in made}
        made += [one for one in ours if (one["kind"], one["metadata"]["name"]) not in have]
        await kube.apply(stack, cluster, made)
        await asyncio.to_thread(self._login, stack, cluster)

    def _login(self, stack: Stack, cluster: str) -> None:
        config = kube.kubeconfig(stack, cluster, "operator")
        if config.exists() and self._works(config):
            return
        api = Api(kube.kubeconfig(stack, cluster))
        request = {"spec": {"expirationSeconds": LIFETIME}}
        answer = api.call("POST", f"/api/v1/namespaces/{SYSTEM}/serviceaccounts/{ACCOUNT}/token", request)
        token = answer["status"]["token"]
        if cluster == "management":
            write_secret(token_file(stack), token.encode())
        write_secret(config, kube.token_kubeconfig(api.server, api.ca, ACCOUNT, token))

    def _works(self, config: Path) -> bool:
        """True if the stored token still authenticates as the product's ServiceAccount."""
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
        try:
            api = Api(config)
            who = api.call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review)
        except ApiError:
            return False
        return bool(who["status"]["userInfo"]["username"] == f"system:serviceaccount:{SYSTEM}:{ACCOUNT}")

    def exports(self, stack: Stack) -> dict[str, str]:
        return {"OPERATOR_KUBECONFIG": str(kube.kubeconfig(stack, "management", "operator"))}


PARTS = (Operator(),)
