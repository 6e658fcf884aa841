"""A retained project on the real K-ORC, which makes a project match the child's whole spec after any write."""

from collections.abc import Callable

import pytest

from deploy.local import kube
from tests.support.stack.stage import Order, Stage, condition, until

pytestmark = pytest.mark.timeout(600)


async def test_project_keeps_what_was_set_by_hand_through_retain_and_the_orders_deletion(
    real_stack: Stage, place: Callable[..., Order]
) -> None:
    keystone = real_stack.keystone
    order = await place("retained").place()
    project_id = (await order.is_ready())["status"]["projectID"]
    path = f"/projects/{project_id}"
    try:
        tags = sorted([*(await keystone.request("GET", path))["project"]["tags"], "billing"])
        await keystone.request("PATCH", path, {"project": {"tags": tags, "description": "Ours", "enabled": False}})

        retain = {"spec": {"deletionPolicy": "Retain"}}
        await kube.patch(real_stack.stack, "management", order.resource, order.namespace, order.name, retain)
        await until(order.live, lambda live: "The project is kept" in condition(live, "ProjectReady")["message"])
        await order.reads("ProjectFailed")  # K-ORC has acted on the write, and the project is still disabled
        await order.delete()
        await order.gone()

        left = (await keystone.request("GET", path))["project"]
        assert (sorted(left["tags"]), left["description"], left["enabled"]) == (tags, "Ours", False)
    finally:
        await keystone.delete("projects", project_id)
