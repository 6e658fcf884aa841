"""A team that a GitOps tool applies again during its deletion, and a team whose Secret is in use at its deletion."""

import pytest

from deploy.local import kube
from tests.support.stack.stage import CHILDREN, condition, until

pytestmark = pytest.mark.timeout(900)


@pytest.mark.parametrize("rounds", [2, pytest.param(10, marks=pytest.mark.prove)])
async def test_team_that_is_deleted_and_applied_every_second_ends_ready_with_other_logins(real_stack, tenants, rounds):
    team = tenants()
    team.project.spec["deletionPolicy"] = "Delete"
    await team.ready()

    async def unready_after_an_apply():
        await kube.apply(real_stack.stack, team.cluster, [order.body for order in team.orders])
        orders = [await order.live() for order in team.orders]
        return [
            condition(live, "Ready")
            for live in orders
            if condition(live, "Ready").get("status") != "True" or "deletionTimestamp" in live["metadata"]
        ]

    for _ in range(rounds):
        former = [await team.user.delivered(), await team.credential.delivered()]
        for order in team.orders:
            await order.delete()
        await until(unready_after_an_apply, [].__eq__, 60, 1)
        assert [await team.user.logs_in(login) for login in former] == [None, None]
        assert all([await team.user.logs_in(), await team.credential.logs_in()])


async def test_consumer_of_a_deleted_teams_credential_keeps_all_its_roles(real_stack, tenants):
    team = tenants()
    reader = team.order("KeystoneRoleAssignment", f"{team.name}-reader", **team.pair, role="reader")
    await team.ready()
    spec = {
        "cloudCredentialsRef": {"secretName": f"{team.credential.name}-credentials", "cloudName": "admin"},
        "managementPolicy": "unmanaged",
        "import": {"id": (await team.project.status())["projectID"]},
    }
    meta = {"name": team.name, "namespace": team.namespace}
    consumer = {"apiVersion": "openstack.k-orc.cloud/v1alpha1", "kind": "Project", "metadata": meta, "spec": spec}
    place = (team.cluster, CHILDREN, team.namespace, team.name)
    await kube.apply(real_stack.stack, team.cluster, [consumer])
    try:
        await kube.wait(real_stack.stack, *place, kube.condition("Available"), 120)
        for order in (team.user, team.project, team.role, reader, team.credential):
            await order.delete()
        await team.credential.reads("DeliveryReady", "SecretInUse")
        for role in (team.role, reader):
            await role.reads("AssignmentReady", "ReferencedByApplicationCredentials", seconds=20)
        assert {role["name"] for role in (await team.credential.logs_in())["roles"]} == {"member", "reader"}
    finally:
        await real_stack.delete(*place)
    await team.remove()
