"""Parts of the charts on a real API server, without installing them."""

import asyncio
import base64
import os
import subprocess
import uuid
from pathlib import Path

import pytest

from activities.api.children.naming import CLAIMS
from deploy.local import kube
from deploy.local.api import ApiError
from deploy.local.part import Stack
from tests.support.deploy.helm import ACCESS, NEEDED, PRODUCT, Helm, named, notes
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(2400)
CRDS = [
    "mariadbdatabases.c5c3.io",
    "users.openstack.k-orc.cloud",
    "databases.k8s.mariadb.com",
    "controlplanes.c5c3.io",
    "vhosts.rabbitmq.com",
    "externalsecrets.external-secrets.io",
    "certificates.cert-manager.io",
]


async def test_rendered_admission_policies_equal_the_stored_ones_so_helm_sees_no_conflict(
    helm: Helm, api_stack: Stack
) -> None:
    """Helm 4 applies server-side. An atomic field that omits a default differs from the stored one, and conflicts."""
    rendered = helm.render(PRODUCT, {**NEEDED, "planes": {"serve": ["my-cloud"]}})
    # The stack does not protect the namespaces of ControlPlanes.
    installed = [one for one in rendered if one["metadata"]["name"] != "plane-namespaces.c5c3.io"]
    policies = [one for one in installed if one["kind"] == "ValidatingAdmissionPolicy"]
    assert policies
    for one in policies:
        path = f"/apis/{one['apiVersion']}/validatingadmissionpolicies/{one['metadata']['name']}"
        stored = await kube.call(api_stack, "management", "GET", path)
        assert stored["spec"] == one["spec"]


async def test_served_namespace_and_crds_cannot_be_deleted_while_there_are_claims(helm: Helm, api_stack: Stack) -> None:
    served, empty, unserved = (f"{stem}-{uuid.uuid4().hex[:6]}" for stem in ("served", "empty", "unserved"))

    def policies(**planes: object) -> list[dict]:
        rendered = helm.render(PRODUCT, {**NEEDED, "planes": {"serve": [served, empty], **planes}})
        return [one for one in rendered if one["metadata"]["name"].endswith("plane-namespaces.c5c3.io")]

    def lease(namespace: str, name: str, labels: dict[str, str]) -> dict:
        meta = {"name": name, "namespace": namespace, "labels": labels}
        spec = {"holderIdentity": "KeystoneUser:books/owner"}
        return {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}

    async def refusal(name: str, path: str = "/api/v1/namespaces/{}?dryRun=All") -> str:
        try:
            await kube.call(api_stack, "management", "DELETE", path.format(name))
        except ApiError as error:
            return str(error)
        return ""

    async def protected(*, as_collection: bool = False) -> list[str]:
        crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        path = crds + ("?dryRun=All&fieldSelector=metadata.name%3D{}" if as_collection else "/{}?dryRun=All")
        return [name for name in CRDS if f"deleting the CRD {name} would" in await refusal(name, path)]

    assert policies(protectNamespaces=False) == []
    objects = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": each}} for each in (served, empty, unserved)
    ]
    objects += [lease(each, "claim", {CLAIMS: "user"}) for each in (served, unserved)]
    await kube.apply(api_stack, "management", [*objects, lease(empty, "cp-probed-login", {}), *policies()])
    try:
        await until(lambda: refusal(served))
        assert "One of the remaining orders is KeystoneUser:books/owner" in await refusal(served)
        assert [await refusal(empty), await refusal(unserved)] == ["", ""]
        assert await protected(as_collection=True) == await protected() == [*CRDS[:2], *CRDS[3:-1]]

        await kube.call(api_stack, "management", "DELETE", f"/apis/coordination.k8s.io/v1/namespaces/{served}/leases")

        async def is_admitted() -> bool:
            return not await refusal(served)

        await until(is_admitted)
        assert await protected() == []

        await kube.apply(api_stack, "management", [lease(served, "schema", {"c5c3.io/mariadbdatabase-name": "db"})])
        await until(protected)
        assert (await protected(), await refusal(served)) == ([CRDS[0], *CRDS[2:-1]], "")
    finally:
        for one in policies():  # as `helm uninstall` does
            if "helm.sh/resource-policy" not in one["metadata"].get("annotations", {}):
                path = f"/apis/{one['apiVersion']}/validatingadmissionpolicybindings/{one['metadata']['name']}"
                await kube.call(api_stack, "management", "DELETE", path)


async def test_flow_schema_is_optional_and_covers_only_our_leases(helm: Helm, api_stack: Stack) -> None:
    key = "FlowSchema", "c5c3-orders-leader-election"
    assert key not in named(helm.render(PRODUCT, NEEDED))
    values = {**NEEDED, "leaderElection": {"flowSchema": {"enabled": True}}, "serviceAccount": {"name": "mine"}}
    schema = named(helm.render(PRODUCT, values, namespace="orders"))[key]
    path = f"/apis/{schema['apiVersion']}/flowschemas?dryRun=All&fieldValidation=Strict"
    (rule,) = (await kube.call(api_stack, "management", "POST", path, schema))["spec"]["rules"]
    assert [each["serviceAccount"] for each in rule["subjects"]] == [{"namespace": "orders", "name": "mine"}]
    assert [(each["namespaces"], each["resources"]) for each in rule["resourceRules"]] == [(["orders"], ["leases"])]


@pytest.mark.parametrize(
    ("before", "added"),
    [
        ({}, {"kubeconfig": "ours", "namespaces": "team-a,team-b"}),
        ({"kubeconfig": "theirs"}, {}),
        ({"kubeconfig": "theirs", "namespaces": "openstack"}, {"assignedNamespaces": "team-a,team-b"}),
        (
            {"kubeconfig": "theirs", "namespaces": "openstack, team-b", "assignedNamespaces": "team-ab\r\nteam-c\n"},
            {"assignedNamespaces": "team-ab,team-c,team-a"},
        ),
    ],
)
async def test_commands_in_the_chart_notes_create_or_extend_a_cluster_registration(
    helm: Helm, api_stack: Stack, tmp_path: Path, before: dict[str, str], added: dict[str, str]
) -> None:
    name, secrets = f"edge-{uuid.uuid4().hex[:6]}", "/api/v1/namespaces/default/secrets"
    values = {"assignedNamespaces": ["team-a", "team-b"], "clustersNamespace": "default"}
    text = notes(helm, values, tmp_path / "chart", ACCESS).partition("Then register it")[2]
    script = "\n".join(line for line in text.splitlines() if line.startswith("  "))
    (tmp_path / f"{name}.kubeconfig").write_text("ours")
    if before:
        await kube.call(api_stack, "management", "POST", secrets, {"metadata": {"name": name}, "stringData": before})
    environment = {
        "NAME": name,
        "HOME": str(tmp_path),
        "KUBECONFIG": str(kube.kubeconfig(api_stack, "management")),
        "PATH": f"{kube.tool('kubectl').parent}{os.pathsep}{os.defpath}",
    }
    await asyncio.to_thread(subprocess.run, ["sh", "-ec", script], cwd=tmp_path, env=environment, check=True)
    found = await kube.call(api_stack, "management", "GET", f"{secrets}/{name}")
    await kube.call(api_stack, "management", "DELETE", f"{secrets}/{name}")
    assert {key: base64.b64decode(value).decode() for key, value in found["data"].items()} == before | added
