"""The CustomResourceDefinitions of other people's controllers, on the management cluster.

They come from the very modules that the programs are built from, and else from `deploy/crds/upstream` and
`deploy/local/crds`. They are a part of their own, because objects can be created before their controllers are built.
"""

import asyncio
import hashlib
import json
from copy import deepcopy
from pathlib import Path
from typing import Any

import yaml

from deploy.local import kube
from deploy.local.files import write_secret
from deploy.local.part import Part, Stack, say
from deploy.local.provide import programs
from deploy.local.provide.given_korc import GROUP, GivenKorc, given_korc

# Go modules that the operators are built from, and the folder of CRDs in each.
SOURCES = (
    (programs.KORC, "config/crd/bases"),
    (programs.EXTERNAL_SECRETS, "config/crds/bases"),
    ("github.com/cert-manager/cert-manager", "deploy/crds"),
    (programs.TOPOLOGY, "config/crd/bases"),
    (programs.CLUSTER_OPERATOR, "config/crd/bases"),
)
OURS = (Path(__file__).parents[2] / "crds" / "upstream", Path(__file__).parents[1] / "crds")
NAMES_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
LABEL = "stack.c5c3.io/crds"
# Of these groups the stack has only the kinds that its controllers serve. Every kind costs the API server time.
ONLY = {
    "openstack.k-orc.cloud": "ApplicationCredential Domain Endpoint Group Project Role RoleAssignment Service User",
    "rabbitmq.com": "Permission RabbitmqCluster User Vhost",
    "generators.external-secrets.io": "GeneratorState VaultDynamicSecret",
}
# These schemas describe every provider. Without the texts the API server starts faster and needs less memory.
UNDESCRIBED = ("SecretStore", "ClusterSecretStore", "Issuer", "ClusterIssuer", "Challenge", "RabbitmqCluster")


def load(*files: Path) -> list[dict[str, Any]]:
    """All objects in these YAML files, in order."""
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    return [found for file in files for found in yaml.load_all(file.read_text(), loader) if found]


def _served(spec: dict[str, Any]) -> bool:
    return spec["group"] not in ONLY or spec["names"]["kind"] in ONLY[spec["group"]].split()


def with_crds_of(korc: GivenKorc, crds: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Replaces the pinned K-ORC's CRDs by all of the given one's, because its program exits if a kind is missing."""
    kept = [crd for crd in crds if crd["spec"]["group"] != GROUP]
    if not korc.has_role_assignment:
        kept += [crd for crd in crds if crd["spec"]["names"]["kind"] == "RoleAssignment"]  # the stand-in's
    return [*kept, *deepcopy(korc.crds)]


def _undescribed(node: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in node.items() if key != "description" or not isinstance(value, str)}


class Crds(Part):
    """Applies the CRDs. They are cached as one JSON file in the home, because parsing the YAML takes seconds."""

    name = "crds"
    needs = ("management",)

    async def prepare(self, stack: Stack) -> None:
        file = self._file(stack)
        if file.exists():
            return
        folders = [await programs.module_folder(stack.home, "operators", module) / sub for module, sub in SOURCES]
        say("reading")
        files = [f for folder in (*folders, *OURS) for f in sorted(folder.glob("*.yaml"))]
        found = await asyncio.to_thread(load, *files)
        crds = [one for one in found if one.get("kind") == "CustomResourceDefinition" and _served(one["spec"])]
        if korc := given_korc(stack):
            crds = with_crds_of(korc, crds)
        digest = self._digest(stack)
        for crd in crds:
            if crd["spec"]["names"]["kind"] in UNDESCRIBED:
                crd["spec"] = json.loads(json.dumps(crd["spec"]), object_hook=_undescribed)
            crd["metadata"].setdefault("labels", {})[LABEL] = digest
        write_secret(file, json.dumps(crds).encode())

    async def bootstrap(self, stack: Stack) -> None:
        crds = json.loads(self._file(stack).read_text())
        path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions?labelSelector="
        selector = f"{LABEL}%3D{self._digest(stack)}"
        there = await kube.call(stack, "management", "GET", path + selector, accept=NAMES_ONLY)
        if len(there["items"] or ()) < len(crds):
            say(f"installing {len(crds)} CRDs")
            await kube.apply(stack, "management", crds)
        policies = load(*(file for folder in OURS for file in folder.glob("*-policy.yaml")))
        await kube.apply(stack, "management", policies)
        # A client that runs discovery only once, like kopf, misses a kind that appears later.
        await kube.served(stack, "management", [crd["metadata"]["name"] for crd in crds])

    def _digest(self, stack: Stack) -> str:
        pinned = programs.MODULES / "operators" / "go.mod"
        digest = hashlib.sha256(repr((SOURCES, LABEL, ONLY, UNDESCRIBED)).encode())
        for file in (pinned, *(f for folder in OURS for f in sorted(folder.glob("*.yaml")))):
            digest.update(file.read_bytes())
        if korc := given_korc(stack):
            digest.update(repr(korc.crds).encode())
        return digest.hexdigest()[:12]

    def _file(self, stack: Stack) -> Path:
        return stack.home / "programs" / f"crds-{self._digest(stack)}.json"


PARTS = (Crds(),)
