"""K-ORC releases an assignment without revoking it, and an import that the search for the grant needs is deleted."""

from datetime import UTC, datetime
from functools import partial

import pytest

from activities.api.text.times import rfc3339
from tests.support.stack.stage import until
from tests.support.stack.tenants import CHILD_RESOURCES

pytestmark = pytest.mark.timeout(900)


async def report_the_other_import_as_missing(order, kind):
    """Writes the status of a controller whose cache is behind. The teardown must not take it for a result."""
    search = partial(order.child, "RoleAssignment", "assignment-search-probe")
    await until(search, lambda live: live and "-probe" in str(live["spec"]))
    message = f"Waiting for {kind}/{order.prefix}{kind.lower()} to be created"
    waiting = {"reason": "Progressing", "message": message, "observedGeneration": 1}
    waiting["lastTransitionTime"] = rfc3339(datetime.now(UTC))
    conditions = [
        {"type": "Available", "status": "False", **waiting},
        {"type": "Progressing", "status": "True", **waiting},
    ]
    await order.patch_child(
        "RoleAssignment", "assignment-search-probe", {"status": {"conditions": conditions}}, "status"
    )
    await until(order.live, lambda live: live is None or message in str(live["status"]))


@pytest.mark.parametrize("kind", ["Role", "Group"])
@pytest.mark.korc_2_6("it stops only the simulator, and repeats its reaction to a failed list")
async def test_role_is_revoked_although_its_import_is_deleted_during_the_search(real_stack, tenants, kind):
    tenant = tenants()
    order, suffix = tenant.for_group(), kind.lower()
    await tenant.ready(tenant.project, order)
    project = (await order.status())["projectID"]

    async with real_stack.without("standin-roleassignment"):
        await order.delete()
        assignment = partial(order.child, "RoleAssignment", "assignment")
        await until(assignment, lambda live: "deletionTimestamp" in live["metadata"])
        # K-ORC does this after a failed list.
        await order.patch_child("RoleAssignment", "assignment", {"metadata": {"finalizers": None}})
        await until(partial(order.child, "RoleAssignment", "assignment-search-probe"), bool)
        await order.patch_child(kind, suffix, {"metadata": {"finalizers": None}})
        await real_stack.delete("management", CHILD_RESOURCES[kind], order.plane.namespace, order.prefix + suffix)
        await until(partial(order.child, kind, suffix), lambda live: live is None)
        await report_the_other_import_as_missing(order, "Group" if kind == "Role" else "Role")
        assert await real_stack.keystone.assignments(project=project)

    await order.gone(120)
    assert await real_stack.keystone.assignments(project=project) == []
