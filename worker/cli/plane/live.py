"""Reads a live ControlPlane for the commands that edit it, and detects the tools that would undo an edit."""

from contextlib import suppress

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.output.errors import CommandError

_TOOLS = {
    "Flux": ("kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name", "kustomize-controller"),
    "Argo CD": ("argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance", "argocd-controller"),
    "Helm": ("meta.helm.sh/release-name",),
    "cert-manager": ("cert-manager.io/certificate-name",),
}
"""The labels, annotations and field managers that each tool leaves on its objects."""


async def read(management: Cluster, namespace: str, name: str) -> Object:
    """Returns the ControlPlane, or raises CommandError with the names of those that exist."""
    if plane := await management.get(CONTROL_PLANE, namespace, name):
        return plane
    hint = ""
    with suppress(ClusterError):
        planes = (await management.list(CONTROL_PLANE, metadata_only=True))["items"]
        if keys := [f"{plane['metadata']['namespace']}/{plane['metadata']['name']}" for plane in planes]:
            hint = f". Available ControlPlanes: {', '.join(keys)}"
    raise CommandError(f"there is no ControlPlane {namespace}/{name}{hint}")


def managing_tool(live: Object) -> str:
    """Returns the tool or controller that manages the object, such as `Flux` or `ExternalSecret admin`, or ""."""
    meta = live["metadata"]
    managers = [entry.get("manager") for entry in meta.get("managedFields") or ()]
    marks = {*(meta.get("labels") or ()), *(meta.get("annotations") or ()), *managers}
    for tool, own_marks in _TOOLS.items():
        if marks.intersection(own_marks):
            return tool
    owners = [owner for owner in meta.get("ownerReferences") or () if owner.get("controller")]
    return f"{owners[0]['kind']} {owners[0]['name']}" if owners else ""
