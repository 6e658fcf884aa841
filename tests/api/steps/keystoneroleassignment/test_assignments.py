"""KeystoneRoleAssignment: consent, references, duplicates and K-ORC's results."""

import uuid

import pytest

from activities.api.steps.payloads import FINISHED
from tests.support import reference_orders as given
from tests.support.fakes.korc_status import REFUSED
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, USER, Tenant
from tests.support.waiting import next_second
from tests.support.world import TARGET


@pytest.mark.row("R02")
async def test_role_that_the_plane_does_not_allow_is_refused(tenant: Tenant) -> None:
    await given.pair(tenant)
    order, world = await tenant.order(ROLE, role="service"), tenant.world
    place = (f"{world.plane_ns}/cp", world.order_ns, "the management cluster", "spec.namespaceAssignments")
    for allowed, shown in (((), "[]"), (("member",), '["member"]')):
        await tenant.allow(*allowed)
        with tenant.untouched():
            await order.reads("RoleNotAllowed", 600, f"allows roles {shown}", 'Role "service" is not allowed', *place)


@pytest.mark.row("R05", "AC03")
@pytest.mark.parametrize("kind", [ROLE, CREDENTIAL])
async def test_user_reference_is_checked_before_the_project_reference(tenant: Tenant, kind: str) -> None:
    order, world = await tenant.order(kind), tenant.world
    with tenant.untouched():
        for target, noun, name in ((USER, "User", "owner"), (PROJECT, "Project", "shop")):
            named = f"{target} {world.order_ns}/{name}"
            await order.reads(f"{noun}NotFound", 600, named, "the management cluster")
            other = await tenant.order(target, controlPlaneRef={"name": "cp"})
            await order.reads("ControlPlaneMismatch", 600, f"{world.order_ns}/cp", f"{world.plane_ns}/cp")
            await other.delete()
            other = await tenant.order(target)
            await order.reads(f"WaitingFor{noun}", 600, "not reconciled yet")
            await given.report(other, "ProbingForCollision")
            await order.reads(f"WaitingFor{noun}", 600, "ProbingForCollision")
            await given.report(other)
            assert order.reasons[1:] == (() if kind == ROLE else ("WaitingForCredential",))


@pytest.mark.row("R05", "R23")
async def test_refused_order_keeps_its_assignment_and_the_ids_in_its_status(tenant: Tenant) -> None:
    user, project = await given.pair(tenant)
    order = await given.recorded(await given.assignment(user, project))
    before = await order.status()
    assert set(before) == {"roleID", "userID", "projectID"}
    with tenant.untouched():
        await given.report(user, "WaitingForServiceAccounts")
        await order.reads("WaitingForUser", 600)
        await tenant.allow()
        await order.reads("RoleNotAllowed", 600)
    assert await order.status() == before


@pytest.mark.row("R07")
async def test_oldest_of_duplicate_role_assignments_is_served_and_the_others_are_refused(tenant: Tenant) -> None:
    await given.pair(tenant)
    await tenant.allow("member", "Member", "reader")
    await tenant.order(ROLE, "another-pair", projectRef={"name": "other"})
    await tenant.order(ROLE, "another-role", role="reader")
    oldest = await tenant.order(ROLE, "z")
    await next_second()
    second, third = await tenant.order(ROLE, "b"), await tenant.order(ROLE, "c", role="Member")
    await oldest.converge()
    await oldest.delete()
    with tenant.untouched():
        for order in (second, third):
            await order.reads("DuplicateRoleAssignment", 600, oldest.ref.key)
    await oldest.remove()
    await second.converge()
    await third.reads("DuplicateRoleAssignment", 600, second.ref.key)


@pytest.mark.row("R10")
async def test_korc_state_of_the_role_is_reported_before_that_of_the_assignment(tenant: Tenant) -> None:
    await given.pair(tenant)
    order = await tenant.order(ROLE)
    role, bound = order["role"], order["assignment"]
    await order.reads("WaitingForServiceAccounts", 10, f"{role.name} ")
    await tenant.korc.of("Role").available(role.name)
    await order.reads("WaitingForServiceAccounts", 10, bound.name)
    await bound.fail("no such grant")
    await order.reads("RoleAssignmentFailed", 10, "no such grant")
    await role.fail("two roles match")
    await order.reads("RoleAssignmentFailed", 10, "two roles match")
    await tenant.korc.of("Role").available(role.name)
    await tenant.korc.of("RoleAssignment").terminal(bound.name, REFUSED)
    with tenant.refusing("PATCH roleassignments/status"):
        await order.fails("RoleAssignmentError", "403")
    await order.reads("WaitingForServiceAccounts", 10, bound.name)
    await order.converge()
    await order.reads("RoleAssigned", None, "'member'", "'owner'", "'shop'")
    await tenant.allow("r" * 64, "r" * 65)
    await (await tenant.order(ROLE, "fits", role="r" * 64)).reads("WaitingForServiceAccounts", 10)
    with tenant.untouched():
        await (await tenant.order(ROLE, "long", role="r" * 65)).reads("RoleAssignmentError", 600, "spec.role", "64")


@pytest.mark.row("R16")
async def test_korc_without_role_assignments_is_reported_and_does_not_block_deletion(tenant: Tenant) -> None:
    await given.pair(tenant)
    order = await tenant.order(ROLE)
    with tenant.refusing("GET roleassignments", unserved=True):
        await order.reads("RoleAssignmentError", 10, "has no RoleAssignment CRD", "Install a K-ORC")
        await order.delete()
        assert await order.tear_down() == FINISHED


@pytest.mark.row("R17")
async def test_status_follows_a_new_id_of_the_user_project_or_role(tenant: Tenant) -> None:
    user, project = await given.pair(tenant)
    order = await given.assignment(user, project)
    for field, child in (("userID", user["user"]), ("projectID", project["project"]), ("roleID", order["role"])):
        await tenant.korc.of(child.kind.kind).available(child.name, id_ := uuid.uuid4().hex)
        assert (await order.converge())[field] == id_


@pytest.mark.row("R18")
async def test_order_on_a_target_cluster_ignores_same_named_orders_on_the_management_cluster(tenant: Tenant) -> None:
    await given.member(tenant)
    order = await tenant.order(ROLE, "later", cluster=TARGET)
    await order.reads("UserNotFound", 600, 'target cluster "edge-1"')
    user, project = await given.pair(tenant, TARGET)
    assert await order.converge() == {
        "roleID": tenant.keystone.id_of("Role", "member"),
        "userID": (await user.status())["userID"],
        "projectID": (await project.status())["projectID"],
    }
    await order.remove()
    assert await tenant.world.leases() == []
