"""A team's orders wait for each other without a report, unless one of them cannot be served."""

import pytest

from deploy.local import kube
from tests.support.stack.stage import SLACK

pytestmark = pytest.mark.timeout(600)
BEFORE_THE_LIMIT = 55 / SLACK


@pytest.mark.parametrize("user_is", ["paused", "refused"])
async def test_role_and_credential_report_their_wait_for_a_user_that_cannot_be_served(real_stack, tenants, user_is):
    tenant = tenants("turns")
    user, *others = [order.body for order in tenant.orders]
    if user_is == "paused":
        user["metadata"]["annotations"] = {"c5c3.io/paused": "true"}
    else:
        user["spec"]["userName"] = "admin"
    await kube.apply(real_stack.stack, "management", [user, *others])
    try:
        await tenant.credential.reads("CredentialReady", "WaitingForUser", seconds=BEFORE_THE_LIMIT)
        await tenant.role.reads("AssignmentReady", "WaitingForUser", seconds=BEFORE_THE_LIMIT)
        if user_is == "paused":
            await tenant.role.wait_for_message("AssignmentReady", "it is paused")
    finally:
        where = (tenant.user.resource, tenant.namespace, tenant.name)
        await kube.patch(real_stack.stack, "management", *where, {"metadata": {"annotations": None}})
    if user_is == "paused":
        await tenant.credential.is_ready()
        assert await tenant.credential.logs_in()


async def test_user_that_is_deleted_alone_names_its_holders_and_they_name_the_deletion(tenants):
    tenant = tenants("held")
    await tenant.ready()
    await tenant.user.delete()
    await tenant.user.reads("UserReady", "ReferencedByRoleAssignments", seconds=BEFORE_THE_LIMIT)
    await tenant.role.quiet()
    await tenant.role.wait_for_message("AssignmentReady", "it is being deleted")
