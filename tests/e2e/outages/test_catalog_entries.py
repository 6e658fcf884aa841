"""A catalog entry that Keystone refuses."""

import pytest

from tests.support.stack.entries import endpoints

pytestmark = pytest.mark.timeout(900)


@pytest.mark.row("CE07")
async def test_entry_is_not_ready_while_keystone_refuses_its_url(real_stack, entries, tmp_path):
    """Admission refuses every URL that Keystone's own checks would, so a policy refuses this one."""
    entry = await entries("public").place()
    await entry.is_ready()
    (tmp_path / "policy.yaml").write_text('"identity:update_endpoint": "!"\n')
    async with real_stack.keystone_rules(oslo_policy={"policy_file": str(tmp_path / "policy.yaml")}):
        await entry.edit(endpoints=endpoints("public", host="moved.example.com"))
        await entry.wait_for_message("CatalogReady", "identity:update_endpoint")
        await entry.reads("Ready", "NotAllReady")
        assert await entry.urls() == {"public": "https://dns.example.com/public"}
