"""The worker's startup checks on real API servers. Each failure is one sentence with a remedy."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import connect_management
from deploy.local import kube, pki
from deploy.local.part import Stack
from tests.support.registry import REGISTRY
from worker import checks
from worker.checks import REFERENCE_LEASE, check_cluster
from worker.runtime.startup import CannotStart
from worker.settings import WorkerSettings

NAMESPACE = "c5c3-system"
LEASES = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases"


@asynccontextmanager
async def cluster_of(kubeconfig: Path) -> AsyncIterator[Cluster]:
    cluster = await connect_management(kubeconfig)
    try:
        yield cluster
    finally:
        await cluster.close()


async def refusal(kubeconfig: Path, settings: WorkerSettings | None = None) -> str:
    async with cluster_of(kubeconfig) as cluster:
        with pytest.raises(CannotStart) as error:
            await check_cluster(cluster, settings or WorkerSettings(kubeconfig=kubeconfig), REGISTRY, timeout=1)
    assert "\n" not in str(error.value)
    return str(error.value)


@pytest.fixture
async def lease(api_stack: Stack, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Lease]:
    monkeypatch.setattr(checks, "_RENEWED_WITHIN", 3.0)
    yield Lease(api_stack)
    await kube.call(api_stack, "management", "DELETE", f"{LEASES}/{REFERENCE_LEASE}")


class Lease:
    """CobaltCore's Lease, as its leader writes it."""

    def __init__(self, stack: Stack) -> None:
        self._stack = stack

    async def renew(self, holder: str = "c5c3-operator-0_1") -> None:
        spec: dict[str, object] = {"leaseDurationSeconds": 15, "leaseTransitions": 0}
        if holder:
            spec |= {"holderIdentity": holder, "renewTime": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")}
        meta = {"name": REFERENCE_LEASE, "namespace": NAMESPACE}
        body = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}
        await kube.apply(self._stack, "management", [body])

    @asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        async def go_on() -> None:
            while True:
                await self.renew()
                await asyncio.sleep(0.5)

        await self.renew()
        renewing = asyncio.create_task(go_on())
        try:
            yield
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])


async def test_startup_checks_pass_with_the_operators_rights(api_stack: Stack) -> None:
    async with cluster_of(kube.kubeconfig(api_stack, "management", "operator")) as cluster:
        await check_cluster(cluster, WorkerSettings(), REGISTRY)


async def test_worker_refuses_to_start_while_cobaltcore_renews_its_lease(api_stack: Stack, lease: Lease) -> None:
    operator = kube.kubeconfig(api_stack, "management", "operator")
    async with lease.held():
        said = await refusal(operator)
        async with cluster_of(operator) as cluster:
            await check_cluster(cluster, WorkerSettings(serve_beside_reference=True), REGISTRY)
    assert said.startswith(
        "CobaltCore is running: c5c3-operator-0_1 is renewing the Lease c5c3-system/c5c3.openstack.c5c3.io"
    )
    assert "C5C3_SERVE_BESIDE_REFERENCE=true" in said


async def test_cobaltcores_lease_is_searched_in_its_configured_namespace_and_not_in_ours(
    api_stack: Stack, lease: Lease
) -> None:
    operator = kube.kubeconfig(api_stack, "management", "operator")
    async with lease.held():
        said = await refusal(operator, WorkerSettings(operator_namespace="elsewhere"))
        async with cluster_of(operator) as cluster:
            await check_cluster(cluster, WorkerSettings(reference_namespace="elsewhere"), REGISTRY)
    assert f"is renewing the Lease {NAMESPACE}/{REFERENCE_LEASE}" in said


async def test_worker_starts_if_cobaltcores_lease_exists_but_is_no_longer_renewed(
    api_stack: Stack, lease: Lease
) -> None:
    """The Lease is watched for renewals. Its timestamp is not compared with a clock."""
    await lease.renew()
    async with cluster_of(kube.kubeconfig(api_stack, "management", "operator")) as cluster:
        await check_cluster(cluster, WorkerSettings(), REGISTRY)


async def test_released_cobaltcore_lease_does_not_block_the_start(
    api_stack: Stack, lease: Lease, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checks, "_RENEWED_WITHIN", 600.0)
    await lease.renew(holder="")
    async with cluster_of(kube.kubeconfig(api_stack, "management", "operator")) as cluster:
        await asyncio.wait_for(check_cluster(cluster, WorkerSettings(), REGISTRY), 120)


async def test_missing_crds_are_named_with_a_remedy(api_stack: Stack) -> None:
    """The target cluster serves the order kinds that live there and nothing of the plane's."""
    said = await refusal(kube.kubeconfig(api_stack, "target"))
    assert said.startswith(
        "the management cluster has no CRD for KeystoneService (c5c3.io/v1alpha1), CredentialRotation"
        " (c5c3.io/v1alpha1), ControlPlane (c5c3.io/v1alpha1), Project (openstack."
    )
    assert "install the order CRDs" in said


async def test_missing_permission_is_named_with_a_remedy(api_stack: Stack, tmp_path: Path) -> None:
    pki.client_kubeconfig(api_stack, "management", "nobody", tmp_path / "nobody")
    said = await refusal(tmp_path / "nobody")
    assert said.startswith("no permission to read leases.coordination.k8s.io: bind the roles in deploy/rbac")


async def test_rejected_login_names_the_kubeconfig(api_stack: Stack, tmp_path: Path) -> None:
    config = kube.kubeconfig(api_stack, "management", "operator").read_text()
    token = (api_stack.folder / "kube" / "operator.token").read_text()
    broken = tmp_path / "broken"
    broken.write_text(config.replace(token, "no-such-token"))
    said = await refusal(broken)
    assert said == f"the management cluster rejected the worker's credentials (401): check the kubeconfig {broken}"


async def test_unreachable_cluster_names_the_kubeconfig(api_stack: Stack, tmp_path: Path) -> None:
    config = kube.kubeconfig(api_stack, "management", "operator").read_text()
    absent = tmp_path / "absent"
    absent.write_text(config.replace(str(api_stack.ports["management"]), "9"))
    said = await refusal(absent)
    assert said.startswith("the management cluster cannot be used: reading Lease")
    assert said.endswith(f"check the kubeconfig {absent}")
