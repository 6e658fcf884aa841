"""A second problem neither hides the first one, nor turns it into a loss."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice.v1 import DeleteWorkflowExecutionRequest

from deploy.local import kube
from tests.support.stack.bystander import working_throughout
from tests.support.stack.databases import sealed
from tests.support.stack.services import RESOURCES, account
from tests.support.stack.stage import CP, condition, unique, until
from tests.support.stack.tenants import allowing
from tests.support.stack.workers import watcher_with

pytestmark = pytest.mark.timeout(600)


@asynccontextmanager
async def store_outage(stage):
    """Seals OpenBao, and has External Secrets notice the start and the end of the outage at once."""
    store = (stage.stack, "management", "secretstores.external-secrets.io", CP.namespace, "openbao-tenant-store")

    async def recheck(expected):
        await kube.patch(*store, {"metadata": {"annotations": {"example.org/check": unique("at")}}})
        await until(lambda: kube.get(*store), lambda live: condition(live, "Ready")["status"] == expected)

    try:
        async with sealed(stage):
            await recheck("False")
            yield
    finally:
        await recheck("True")


async def reason_after_resync(order, type_):
    await order.resync()
    return condition(await order.live(), type_)["reason"]


async def test_order_without_a_workflow_does_not_stop_the_periodic_resyncs(real_stack, tenants):
    tenant = tenants()

    async def resyncs():
        events = (await tenant.user.handle.fetch_history()).events
        return sum(event.workflow_execution_signaled_event_attributes.signal_name == "resync" for event in events)

    async with watcher_with(real_stack, C5C3_RESYNC_SECONDS="5"):
        await tenant.ready(tenant.user, tenant.project)
        await until(resyncs, bool)
        await tenant.project.quiet()
        client = real_stack.temporal
        execution = WorkflowExecution(workflow_id=tenant.project.workflow_id)
        await client.workflow_service.delete_workflow_execution(
            DeleteWorkflowExecutionRequest(namespace=client.namespace, workflow_execution=execution)
        )
        skipped = f"skipping the periodic resync of {tenant.project.workflow_id}"
        await until(lambda: asyncio.to_thread(real_stack.log, "watcher"), lambda log: skipped in log, 45)
        before = await resyncs()
        await until(resyncs, lambda count: count > before)


async def test_openbao_outage_does_not_make_the_orders_of_an_unusable_user_ready(real_stack, tenants, other_tenant):
    teams = {name: tenants(name) for name in ("disabled", "rotated", "late")}
    await asyncio.gather(*(team.ready() for team in teams.values()))

    async def set_enabled(team, enabled):
        path = f"/users/{(await team.user.status())['userID']}"
        await real_stack.keystone.request("PATCH", path, {"user": {"enabled": enabled}})

    async def reasons(team):
        types = ((team.user, "UserReady"), (team.role, "AssignmentReady"), (team.credential, "CredentialReady"))
        return [await reason_after_resync(order, type_) for order, type_ in types]

    for team in teams.values():
        await set_enabled(team, False)
    await teams["disabled"].user.resync()
    await teams["rotated"].user.edit(passwordGeneration=2)
    await teams["rotated"].user.reads("UserReady", "ServiceAccountsFailed")
    async with working_throughout(other_tenant), store_outage(real_stack):
        reported = {name: await reasons(team) for name, team in teams.items()}
        message = condition(await teams["disabled"].user.live(), "UserReady")["message"]

    waiting = ["WaitingForUser"] * 2
    assert reported == {
        "disabled": ["DisabledInKeystone", *waiting],
        "rotated": ["ServiceAccountsFailed", *waiting],
        "late": ["DisabledInKeystone", *waiting],
    }
    assert "openbao-tenant-store is not ready" in message


async def test_freezing_a_role_that_keystone_has_lost_does_not_make_its_credential_ready(real_stack, tenants):
    tenant = tenants()
    await tenant.ready()
    path = "/projects/{projectID}/users/{userID}/roles/{roleID}".format_map(await tenant.role.status())
    await real_stack.keystone.request("DELETE", path)
    await tenant.role.resync()
    await tenant.credential.reads("CredentialReady", "NoRoleOnProject")
    async with allowing(real_stack, "reader"):
        await tenant.role.reads("AssignmentReady", "RoleNotAllowed")
        await tenant.credential.quiet()
        assert condition(await tenant.credential.live(), "CredentialReady")["reason"] == "NoRoleOnProject"


async def test_service_keeps_an_edited_user_whose_lease_is_lost(real_stack, register):
    service = await register("unclaimed", account=lambda name: account(name, "member")).place()
    user_id = (await service.is_ready())["status"]["account"]["userID"]
    cluster = (real_stack.stack, "management")
    selector = ",".join(f"{key}={value}" for key, value in {**service.labels, "c5c3.io/claims": "user"}.items())

    async def leases():
        found = await kube.items(*cluster, RESOURCES["Lease"], CP.namespace, selector)
        return [lease["metadata"]["name"] for lease in found]

    (lease,) = await leases()
    async with real_stack.without("watcher"):
        await service.quiet()
        await real_stack.delete("management", RESOURCES["Lease"], CP.namespace, lease)
        renamed = {"spec": {"resource": {"name": unique("edited")}}}
        await kube.patch(*cluster, RESOURCES["User"], CP.namespace, f"{service.prefix}user", renamed)
        await service.edit(account={"roles": ["member", "reader"]})
    assert (await service.is_ready())["status"]["account"]["userID"] == user_id
    assert await service.logs_in()

    await service.resync()
    assert await leases() == [lease]
