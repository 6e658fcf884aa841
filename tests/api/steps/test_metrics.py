"""Which outcomes of a real step count as errors."""

from pathlib import Path

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.clients.kube.clusters import Clusters, connect_management
from deploy.local import kube, pki
from deploy.local.part import Stack
from tests.support.metrics import DURATION, ERRORS, Change
from tests.support.runner import Runner
from tests.support.telemetry import Told

pytestmark = pytest.mark.real_server

REF = OrderRef(kind="KeystoneProject", cluster="", namespace="team-a", name="measured")
PLANE = ControlPlane.model_validate({
    "metadata": {"name": "cp", "namespace": "openstack", "uid": "u"},
    "spec": {"namespaceAssignments": [{"namespace": "team-a"}]},
})  # fmt: skip


def task_of(order: kube.Object) -> StepInput:
    meta = order["metadata"]
    seen = ObservedOrder(
        uid=meta["uid"], generation=1, resource_version=meta["resourceVersion"], plane_key="openstack/cp",
        finalized=True, spec=order["spec"], status={},
    )  # fmt: skip
    return StepInput(ref=REF, order=seen, plane=PLANE)


async def order_with(stack: Stack, project: str) -> kube.Object:
    spec = {"controlPlaneRef": {"name": "cp", "namespace": "openstack"}, "projectName": project}
    path = "/apis/c5c3.io/v1alpha1/namespaces/team-a/keystoneprojects"
    body = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneProject",
            "metadata": {"name": REF.name, "namespace": REF.namespace}, "spec": spec}  # fmt: skip
    await kube.apply(stack, "management", [body])
    return await kube.call(stack, "management", "GET", f"{path}/{REF.name}")


@pytest.mark.row("O01")
async def test_error_metric_counts_a_403_but_not_refusals_or_waits(
    api_stack: Stack, told: Told, tmp_path: Path
) -> None:
    clusters = Clusters(await connect_management(kube.kubeconfig(api_stack, "management", "operator")), "c5c3-clusters")
    try:
        change = Change(told)
        steps = Runner(clusters)
        # A step reads the plane again before it writes.
        await kube.apply(api_stack, "management", [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "openstack"}},
            {"apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane",
             "metadata": {"name": "cp", "namespace": "openstack"},
             "spec": {"openStackRelease": "2025.2", "services": {"keystone": {"mode": "Managed"}},
                      "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
                      "namespaceAssignments": [{"namespace": "team-a"}]}},
        ])  # fmt: skip
        waiting = await steps.provision_project(task_of(await order_with(api_stack, "measured")))
        assert not waiting.verdicts[0].status
        refused = await steps.provision_project(task_of({**await order_with(api_stack, "measured"), "spec": {
            "controlPlaneRef": {"name": "cp", "namespace": "openstack"}, "projectName": "service-glance",
        }}))  # fmt: skip
        assert refused.verdicts[0].reason == "ProjectCollision"
        assert change.errors == 0
        assert change(f"{DURATION}_count", sub_reconciler="KeystoneProjectProvision") == 2
    finally:
        path = "/apis/c5c3.io/v1alpha1/namespaces/openstack/controlplanes/cp"
        await kube.call(api_stack, "management", "DELETE", path)
        await clusters.close()

    nobody = tmp_path / "nobody"
    pki.client_kubeconfig(api_stack, "management", "nobody", nobody)
    clusters = Clusters(await connect_management(nobody), "c5c3-clusters")
    try:
        with pytest.raises(ApplicationError, match="403"):
            await Runner(clusters).provision_project(task_of(await order_with(api_stack, "measured")))
        assert change.errors == 1
        labels = {"sub_reconciler": "KeystoneProjectProvision", "condition_type": "ProjectReady"}
        assert change(f"{ERRORS}_total", **labels) == 1
    finally:
        await clusters.close()
