"""A Keystone that locks a user out for a while, just when the user's application credential has to be replaced."""

import asyncio
from datetime import UTC, datetime

import pytest

from tests.support.stack.failed_logins import failures
from tests.support.stack.shell import Shell
from tests.support.stack.stage import until

pytestmark = pytest.mark.timeout(900)


def rules(stage, attempts):
    return stage.keystone_rules(security_compliance={"lockout_failure_attempts": attempts, "lockout_duration": 50})


async def test_credential_is_replaced_before_it_expires_although_its_user_was_locked_out(real_stack, tenants):
    tenant = tenants()
    tenant.credential.spec["rotation"] = {"interval": "150s", "gracePeriod": "2m"}
    async with rules(real_stack, 5):
        await tenant.ready()
        outdated = await tenant.user.delivered()
        await tenant.user.handle.execute_update("rotate")
        await tenant.user.ready_with(passwordGeneration=2)
        due = datetime.fromisoformat((await tenant.credential.status())["nextRotation"])
        await asyncio.sleep((due - datetime.now(UTC)).total_seconds() - 15)
        for _ in range(5):
            assert not await tenant.user.logs_in(outdated)
        await tenant.credential.reads("CredentialReady", "CredentialFailed")

        async def generation():
            assert await tenant.credential.logs_in()
            return (await tenant.credential.status())["credentialGeneration"]

        await until(generation, (2).__eq__, 150, 2)
        await tenant.credential.is_ready()
        assert await tenant.credential.logs_in()


@pytest.mark.prove
async def test_wrong_password_causes_a_bounded_number_of_logins(real_stack, tenants, tmp_path):
    tenant = tenants()
    tenant.credential.spec["rotation"] = {"gracePeriod": "0s"}
    async with rules(real_stack, 1000):  # Keystone then counts every wrong password
        await tenant.ready()
        user = (await tenant.user.status())["userID"]
        await real_stack.keystone.request("PATCH", f"/users/{user}", {"user": {"password": "set by an administrator"}})
        await tenant.credential.edit(credentialGeneration=2)
        await tenant.credential.wait_for_message("CredentialReady", "The operator has retried 3 times", 240)
        await tenant.credential.quiet()
        logins = await failures(tenant)
        assert 4 <= logins <= 4 * 5

        (delivered,) = await tenant.credentials()
        await real_stack.keystone.request("DELETE", f"/users/{user}/application_credentials/{delivered['id']}")
        findings = await Shell(real_stack, tmp_path).run("! c5c3-orders audit --resync")
        assert tenant.credential.workflow_id in findings
        await asyncio.sleep(70)  # longer than the pause between two tries
        assert await failures(tenant) == logins

        await tenant.credential.resync()
        await until(lambda: failures(tenant), logins.__lt__)
