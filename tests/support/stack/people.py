"""Logins of people who have nothing but Kubernetes' role `edit` in their namespaces."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from deploy.local import kube, pki
from tests.support.command_line import closed_port
from tests.support.stack.stage import Object, Stage, unique, until

_RBAC = "rbac.authorization.k8s.io"


@asynccontextmanager
async def editor(
    stage: Stage, *namespaces: str, cluster: str = "management", services: bool = False
) -> AsyncIterator[dict[str, str]]:
    """The variables of such a person. Temporal's address is a closed port, so that no default leads to a server.

    services  the person also has the role for writing KeystoneServices
    """
    here, name = stage.stack, unique("editor")
    login = kube.kubeconfig(here, cluster, name)
    pki.client_kubeconfig(here, cluster, name, login)
    roles = ["edit"]
    if services:
        roles.append("c5c3-orders-services-edit")
    bindings = [_binding(name, namespace, role) for namespace in namespaces for role in roles]
    await kube.apply(here, cluster, bindings)
    try:
        await until(lambda: _may_order(stage, cluster, name, namespaces[-1]), bool)
        with closed_port() as address:
            yield {"KUBECONFIG": str(login), "TEMPORAL_ADDRESS": address}
    finally:
        login.unlink()
        for each in bindings:
            meta = each["metadata"]
            await stage.delete(cluster, f"rolebindings.{_RBAC}", meta["namespace"], meta["name"])


def _binding(user: str, namespace: str, role: str) -> Object:
    return {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "RoleBinding",
        "metadata": {"name": f"{user}-{role.replace(':', '-')}", "namespace": namespace},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "User", "name": user}],
    }


async def _may_order(stage: Stage, cluster: str, user: str, namespace: str) -> bool:
    attributes = {"group": "c5c3.io", "resource": "keystoneusers", "verb": "update", "namespace": namespace}
    review = {"spec": {"user": user, "resourceAttributes": attributes}}
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    return bool((await kube.call(stage.stack, cluster, "POST", path, review))["status"]["allowed"])
