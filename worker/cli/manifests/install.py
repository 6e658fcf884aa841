"""`install`: prints what `c5c3-orders run` needs in the cluster, from the files that the chart uses.

Objects that may be deleted after the last order get the label `LABELS`, by which the page on uninstalling finds them.
The planes' namespaces lack it. So do the guard's policy and its idle binding, which have to stay (see their file).
"""

from collections.abc import Sequence
from copy import deepcopy
from pathlib import Path

import yaml

from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.clients.kube.cluster import Object
from worker.cli import FILES
from worker.cli.manifests import printing
from worker.cli.output.errors import CommandError, print_stderr

LABELS = {"app.kubernetes.io/part-of": "c5c3-orders"}

_DEPLOY = FILES / "deploy"
_DEFINITION = Kind("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition")
_SYSTEM = "c5c3-system"
"""The product's namespace, as the files have it."""
_STORES = "c5c3-orders-stores"
"""The role for writing secret stores, which only an installation with OpenBao needs."""


def manifests(*, serve: Sequence[str], operator_namespace: str, kubeconfig: Path | None, context: str | None) -> str:
    """Returns the YAML. Raises CommandError."""
    if operator_namespace in serve:
        raise CommandError(f"--serve {operator_namespace}: a ControlPlane cannot be in the operator's own namespace", 2)
    objects = _load("rbac/management.yaml", "rbac/people.yaml")
    objects += _load(*(f"crds/{file.name}" for file in sorted(_DEPLOY.glob("crds/*.yaml"))))
    unlabelled = [printing.namespace_object(namespace) for namespace in serve]
    if serve:
        objects += _control_plane_crd(kubeconfig, context)
        objects += [each for each in _load("rbac/planes.yaml") if each["metadata"]["name"] != _STORES]
        policy, idle_binding, binding = _load("chart/files/plane-namespaces.yaml")
        objects += [_binding_for(binding, namespace) for namespace in serve]
        unlabelled += [policy, idle_binding]
    else:
        print_stderr(
            "warning: without --serve NAMESPACE, the output omits the resources for managing ControlPlanes. Orders"
            " will work only if another operator manages them"
        )
    for each in objects:
        each["metadata"]["labels"] = {**each["metadata"].get("labels", {}), **LABELS}
        _replace_namespace(each, operator_namespace)
    return printing.as_yaml([*unlabelled, *objects])


def _load(*files: str) -> list[Object]:
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    return [each for file in files for each in yaml.load_all((_DEPLOY / file).read_bytes(), loader) if each]


def _control_plane_crd(kubeconfig: Path | None, context: str | None) -> list[Object]:
    """Returns our CRD of ControlPlane and its policy, unless the cluster has CobaltCore's larger CRD."""
    ours, *policy = _load("crds/upstream/controlplanes.yaml", "crds/upstream/controlplanes-policy.yaml")
    try:
        live = printing.read(_DEFINITION, None, ours["metadata"]["name"], kubeconfig, context)
    except printing.Unreachable as error:
        print_stderr(f"warning: the cluster was not checked ({error}). Do not apply this where CobaltCore is installed")
        return [ours, *policy]
    if live is None or _description(live) == _description(ours):
        return [ours, *policy]
    print_stderr(f"omitting the {CONTROL_PLANE.kind} CRD, because the cluster already has the one from CobaltCore")
    return []


def _description(definition: Object) -> list[str]:
    """Returns the descriptions of the kind, which every release of ours has kept."""
    schemas = [version["schema"]["openAPIV3Schema"] for version in definition["spec"]["versions"]]
    return [schema.get("description", "") for schema in schemas]


def _binding_for(example: Object, namespace: str) -> Object:
    binding = deepcopy(example)
    binding["metadata"]["name"] = f"{namespace}.{example['spec']['policyName']}"
    binding["spec"]["paramRef"]["namespace"] = namespace
    binding["spec"]["matchResources"]["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"] = namespace
    return binding


def _replace_namespace(manifest: Object, namespace: str) -> None:
    """Replaces the product's namespace in the manifest."""
    if manifest["kind"] == "Namespace" and manifest["metadata"]["name"] == _SYSTEM:
        manifest["metadata"]["name"] = namespace
    for place in (manifest["metadata"], *manifest.get("subjects", ())):
        if place.get("namespace") == _SYSTEM:
            place["namespace"] = namespace
