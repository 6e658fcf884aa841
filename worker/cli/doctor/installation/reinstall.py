"""Builds the command that restores the CRDs and roles of an installation without Helm.

Applying the output of `install` replaces the subjects of the ClusterRoleBindings. With the wrong ServiceAccount, the
operator would lose all its permissions, so the command takes the namespace from the live binding.
"""

from __future__ import annotations

from contextlib import suppress

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.cluster.clients import CommandLineSettings
from workflows.api.kinds import Kind
from workflows.reconcile.settings import install_command

ACCOUNT = "c5c3-operator"
"""The default ServiceAccount of worker and watcher. OpenBao binds its role to this name."""
BINDING = "c5c3-orders"
_CLUSTER_ROLE_BINDING = Kind("rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding")


async def bound_accounts(cluster: Cluster) -> list[tuple[str, str]]:
    """Returns namespace and name of each ServiceAccount in the operator's binding. Empty if it cannot be read."""
    binding = None
    with suppress(ClusterError):
        binding = await cluster.get(_CLUSTER_ROLE_BINDING, None, BINDING)
    subjects = (binding or {}).get("subjects") or ()
    return [(each["namespace"], each["name"]) for each in subjects if each["kind"] == "ServiceAccount"]


def advice(settings: CommandLineSettings, accounts: list[tuple[str, str]], *, needs_planes: bool) -> str:
    """Returns a sentence with the command, or an empty string if the command would unbind one of `accounts`.

    needs_planes  the missing object is printed only with --serve
    """
    namespace = accounts[0][0] if accounts else settings.operator_namespace
    if any(account != (namespace, ACCOUNT) for account in accounts):
        return ""
    serve = settings.serve_planes or ("NAMESPACE" if needs_planes else "")
    command = install_command(serve, namespace, force=True)
    return (
        f"Without Helm, run `{command}` with a CLI of the same version as the operator."
        " This overwrites manual changes to CRDs and roles"
    )
