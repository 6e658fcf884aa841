"""Deletion on real parts: what holds it, in which order children go, and what it never touches."""

import asyncio
import itertools
from collections.abc import Callable

import pytest
from temporalio.client import WorkflowExecutionStatus

from deploy.local import kube
from tests.support.stack.stage import Object, Order, Stage, condition, until
from tests.support.waiting import next_second

pytestmark = pytest.mark.timeout(1800)
Place = Callable[..., Order]

ASSIGNMENTS, CREDENTIALS = "keystoneroleassignments.c5c3.io", "keystoneapplicationcredentials.c5c3.io"


def naming(order: Order, kind: str, name: str, **spec: object) -> Object:
    """An object beside the order that names it as its project. Each has its own user, so none holds another."""
    plane = {"name": order.plane.name, "namespace": order.plane.namespace}
    return {
        "apiVersion": "c5c3.io/v1alpha1",
        "kind": kind,
        "metadata": {"name": name, "namespace": order.namespace},
        "spec": {
            "controlPlaneRef": plane, "userRef": {"name": name}, "projectRef": {"name": order.name}, **spec,
        },
    }  # fmt: skip


async def test_order_replaced_with_kubectl_gets_its_finalizer_back_and_leaves_nothing(
    real_stack: Stage, place: Place
) -> None:
    """As `kubectl replace -f` with the order's own file does it; then its status is wiped, too."""
    order = await place("replaced").place()
    live = await order.is_ready()
    here, path = real_stack.stack, f"/apis/c5c3.io/v1alpha1/namespaces/{order.namespace}/keystoneprojects/{order.name}"
    read = {"resourceVersion": live["metadata"]["resourceVersion"]}
    replaced = {**order.body, "metadata": {**order.body["metadata"], **read}}
    assert "finalizers" not in (await kube.call(here, "management", "PUT", path, replaced))["metadata"]
    await until(order.live, lambda found: bool(found and found["metadata"].get("finalizers")))
    await kube.patch(here, "management", order.resource, order.namespace, order.name, {"status": None}, "status")
    assert (await order.is_ready())["status"]["projectID"] == live["status"]["projectID"]
    await order.delete()
    await order.gone()
    await order.left_nothing()


@pytest.mark.row("P08")
@pytest.mark.row("T11")
async def test_deletion_waits_for_referring_orders_and_resumes_when_they_are_deleted(
    real_stack: Stage, place: Place
) -> None:
    order = await place("held").place()
    live = await order.is_ready()
    project, (served,) = live["status"]["projectID"], await order.open_runs()
    here = real_stack.stack
    await kube.apply(here, "management", [
        naming(order, "KeystoneRoleAssignment", f"{order.name}-b", role="member"),
        naming(order, "KeystoneRoleAssignment", f"{order.name}-a", role="member"),
        naming(order, "KeystoneApplicationCredential", f"{order.name}-c"),
    ])  # fmt: skip
    await next_second()
    await order.delete()

    said = await order.reads("ReferencedByRoleAssignments")
    assert f"'{order.name}-a', '{order.name}-b'" in said["message"]
    held = await order.managed()
    assert held is not None
    assert "deletionTimestamp" not in held["metadata"]
    assert [row["id"] for row in await order.rows()] == [project]

    # Teardown is a type of its own under the same id; the provisioning run ended before it began.
    (teardown,) = await until(order.open_runs, lambda runs: len(runs) == 1)
    assert (teardown.id, teardown.workflow_type) == (order.workflow_id, "KeystoneProjectTeardown")
    (before,) = [run for run in await order.runs() if run.run_id == served.run_id]
    assert before.workflow_type == "KeystoneProject"
    assert before.status is WorkflowExecutionStatus.CONTINUED_AS_NEW
    assert before.close_time is not None
    assert before.close_time <= teardown.start_time

    await real_stack.delete("management", ASSIGNMENTS, order.namespace, f"{order.name}-a")
    await until(order.live, lambda live: "-a'" not in condition(live, "ProjectReady")["message"])
    await real_stack.delete("management", ASSIGNMENTS, order.namespace, f"{order.name}-b")
    said = await order.reads("ReferencedByApplicationCredentials")
    assert f"'{order.name}-c'" in said["message"]
    assert [row["id"] for row in await order.rows()] == [project]

    await real_stack.delete("management", CREDENTIALS, order.namespace, f"{order.name}-c")
    await order.gone()
    await order.left_nothing()
    spans = sorted((run.start_time, run.close_time) for run in await order.runs() if run.close_time)
    assert all(earlier[1] <= later[0] for earlier, later in itertools.pairwise(spans)), "runs overlapped"


async def test_order_deleted_during_provisioning_leaves_nothing(place: Place) -> None:
    """The deletion arrives during provisioning, slightly later for each order."""
    orders = [place("brief") for _ in range(6)]

    async def brief(order: Order, pause: float) -> None:
        await order.place()
        await asyncio.sleep(pause)
        await order.delete()
        await order.gone(90)
        await order.left_nothing()

    await asyncio.gather(*(brief(order, 0.25 * number) for number, order in enumerate(orders)))
