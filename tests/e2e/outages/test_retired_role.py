"""What happens to application credentials when a role is removed from their user, or deleted in Keystone."""

import re

import pytest

from deploy.local.keystone_api import KeystoneError
from deploy.local.parts.keystone import auth_url, authority_pair
from tests import ROOT
from tests.support.pages import commands_under
from tests.support.stack.services import account
from tests.support.stack.shell import Shell
from tests.support.stack.stage import condition, unique, until
from tests.support.stack.tenants import allowing
from tests.support.upgrades.installing import CHECKOUT, RELEASE_0_8, install, installed

pytestmark = pytest.mark.timeout(1200)
PAGE = ROOT / "docs" / "how-to" / "retire-a-role.md"
NEXT_KEYSTONE_CHECK = 100
"""An order asks Keystone at most once a minute."""


@pytest.fixture
async def role(real_stack):
    """The name of a new role that team-a may order."""
    name = unique("legacy")
    await real_stack.keystone.ensure_role(name)
    async with allowing(real_stack, "member", "reader", name):
        yield name
    await delete_role(real_stack, name)


@pytest.fixture
def shell(real_stack, tmp_path):
    stack = real_stack.stack
    return Shell(real_stack, tmp_path, KEYSTONE=auth_url(stack), CURL_CA_BUNDLE=str(authority_pair(stack).certificate))


async def delete_role(stage, name):
    for row in await stage.keystone.roles(name):
        await stage.keystone.delete("roles", row["id"])


async def working(stage, *secrets):
    """Empties Keystone's cache, and returns for each delivered Secret whether its credential gets a token."""
    async with stage.without("keystone"):
        pass
    results = []
    for values in secrets:
        try:
            results.append(await stage.keystone.login_with(values["clouds.yaml"]) is not None)
        except KeystoneError as error:
            if error.status != 404:
                raise
            results.append(False)
    return results


async def team_with(tenants, role):
    """Returns a Ready team with the roles `member` and `role`, and the assignment of the second."""
    team = tenants()
    assignment = team.order("KeystoneRoleAssignment", f"{team.name}-legacy", **team.pair, role=role)
    await team.ready(team.user, team.project, team.role, assignment)
    await team.ready(team.credential)
    return team, assignment


async def service_with(register, role):
    service = register(
        "legacy", account=lambda name: account(name, "member", role, credentialType="ApplicationCredential")
    )
    await (await service.place()).is_ready()
    return service


async def service_credential(service):
    return (await service.status())["account"]["applicationCredential"]


def suggested(message):
    return re.findall("`([^`]+)`", message)[0]


async def test_procedure_keeps_the_delivered_credentials_working(real_stack, role, tenants, register, shell):
    team, assignment = await team_with(tenants, role)
    service = await service_with(register, role)
    loaded = [await team.credential.delivered(), await service.credentials()]

    async def follow(heading):
        (commands,) = commands_under(PAGE, heading)
        return await shell.run(f"role={role}\n" + commands.replace("role=_member_\n", ""))

    async def listed():
        return {line.split()[1] for line in (await follow("3. Find the credentials that still list it")).splitlines()}

    holders = await follow("1. Find who has the role")
    assert team.name in holders
    assert service.name in holders

    async with real_stack.without("korc", "standin-roleassignment"):
        await assignment.delete()
        await service.edit(account={"roles": ["member"]})
        await assignment.wait_for_message("Ready", "Deletion waits")
        await team.credential.resync()
        assert not await team.credential.child("Secret", "secret-v2")
    await team.credential.ready_with(120, credentialGeneration=2, previousCredentialGeneration=1)
    await until(lambda: service_credential(service), lambda status: status["credentialGeneration"] == 2, 120)
    await service.is_ready()
    current = [await team.credential.delivered(), await service.credentials()]
    assert await working(real_stack, *loaded, *current) == [True] * 4
    assert await listed() == {values["application_credential_id"] for values in loaded}

    await team.credential.edit(rotation={"gracePeriod": "0s"})
    await service.edit(account={"rotation": {"gracePeriod": "0s"}})
    await until(listed, set().__eq__)
    assert role not in await follow("1. Find who has the role")
    await follow("4. Delete the role")
    assert await working(real_stack, *current) == [True, True]
    assert [row["id"] for row in await team.credentials()] == [current[0]["application_credential_id"]]
    assert "unusable" not in condition(await team.credential.live(), "CredentialReady")["message"]


async def test_recreated_role_leaves_no_dead_credential_ready_during_a_grace_period(real_stack, role, tenants, shell):
    team, assignment = await team_with(tenants, role)
    reader = team.order("KeystoneApplicationCredential", f"{team.name}-reader", **team.pair, roles=["reader"])
    await team.ready(reader)
    for order in (team.credential, reader):
        await order.edit(credentialGeneration=2)
        await order.ready_with(previousCredentialGeneration=1)

    await delete_role(real_stack, role)
    await real_stack.keystone.ensure_role(role)
    await assignment.resync()
    missing = await assignment.reads("AssignmentReady", "MissingInKeystone")
    await team.credential.reads("CredentialReady", "MissingInKeystone")
    await reader.ready_with(credentialGeneration=3)

    await shell.run(suggested(missing["message"]))
    await team.credential.ready_with(NEXT_KEYSTONE_CHECK, credentialGeneration=3, previousCredentialGeneration=None)
    assert await working(real_stack, await team.credential.delivered(), await reader.delivered()) == [True, True]
    assert role in [each["name"] for each in (await team.credential.logs_in())["roles"]]
    await until(team.credential.live, lambda live: "unusable" not in condition(live, "CredentialReady")["message"])


async def test_credentials_are_replaced_when_the_orders_drop_a_deleted_role(real_stack, role, tenants, register):
    team, assignment = await team_with(tenants, role)
    await team.credential.edit(credentialGeneration=2)
    await team.credential.ready_with(previousCredentialGeneration=1)
    service = await service_with(register, role)

    await delete_role(real_stack, role)
    await assignment.delete()
    await service.edit(account={"roles": ["member"]})
    await team.credential.ready_with(NEXT_KEYSTONE_CHECK, credentialGeneration=3)
    await until(lambda: service_credential(service), lambda status: status["credentialGeneration"] == 2)
    await service.is_ready()
    assert await working(real_stack, await team.credential.delivered(), await service.credentials()) == [True, True]


async def test_service_gets_a_credential_with_its_recreated_role(real_stack, role, register, shell):
    service = await service_with(register, role)
    await delete_role(real_stack, role)
    await real_stack.keystone.ensure_role(role)
    await service.resync()
    missing = await until(service.conditions, lambda each: each["AccountReady"]["reason"] == "MissingInKeystone")

    await shell.run(suggested(missing["AccountReady"]["message"]))
    await until(lambda: service_credential(service), lambda status: status["credentialGeneration"] == 2, 120)
    await service.is_ready(NEXT_KEYSTONE_CHECK)
    assert await working(real_stack, await service.credentials()) == [True]
    assert role in [each["name"] for each in (await service.logs_in())["roles"]]


async def test_rotate_now_reports_the_new_credential_of_a_service_with_a_deleted_role(
    real_stack, role, register, shell
):
    service = await service_with(register, role)
    await delete_role(real_stack, role)
    await service.resync()
    missing = await until(service.conditions, lambda each: each["AccountReady"]["reason"] == "MissingInKeystone")

    output = await shell.run(f"! c5c3-orders rotate --now {service.workflow_id} --timeout 45s")
    assert (await service_credential(service))["credentialGeneration"] == 2
    assert await working(real_stack, await service.credentials()) == [True]
    assert "rotated to credential generation 2" in output
    assert "remains pending" not in output
    assert "remove it from `spec.account.roles`" in missing["AccountReady"]["message"]


async def test_rotate_now_reports_a_credential_that_lists_a_deleted_role(real_stack, role, tenants, shell):
    team = tenants()
    await team.ready(team.user, team.project, team.role)
    (row,) = await real_stack.keystone.roles(role)
    status = await team.role.status()
    await real_stack.keystone.assign(status["userID"], status["projectID"], row["id"])
    await team.ready(team.credential)
    grant = f"/projects/{status['projectID']}/users/{status['userID']}/roles/{row['id']}"
    await real_stack.keystone.request("DELETE", grant)
    await delete_role(real_stack, role)
    assert await working(real_stack, await team.credential.delivered()) == [False]

    rotate_now = f"c5c3-orders rotate --now {team.credential.workflow_id} --timeout 2m"
    for _ in range(2):
        output = await shell.run(rotate_now)
        assert "all older credentials are revoked" not in output
    assert await working(real_stack, await team.credential.delivered()) == [True]
    with pytest.raises(KeystoneError):
        await team.credentials()
    await team.credential.resync()
    await team.ready(team.credential)
    await shell.run(suggested(output[output.index("unusable") :]))
    assert len(await team.credentials()) == 1

    assert "all older credentials are revoked" in await shell.run(rotate_now)


async def test_upgrade_from_0_8_rotates_only_a_credential_that_records_a_removed_role(
    real_stack, role, tenants, register, tmp_path
):
    async with installed(real_stack, RELEASE_0_8, tmp_path):
        (changed, assignment), (unchanged, _) = await team_with(tenants, role), await team_with(tenants, role)
        service = await service_with(register, role)
        await assignment.delete()
        await assignment.gone()
        await changed.credential.resync()
        await changed.credential.ready_with(credentialGeneration=1)

        await install(real_stack, CHECKOUT)
        for order in (changed.credential, unchanged.credential, service):
            await order.resync()
        await changed.credential.ready_with(credentialGeneration=2, previousCredentialGeneration=1)
        assert len(await unchanged.credentials()) == 1
        assert (await service_credential(service))["credentialGeneration"] == 1
