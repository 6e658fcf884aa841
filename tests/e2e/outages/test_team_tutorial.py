"""Follows the tutorial about a team's whole life, with the real Nova, Cinder and Neutron."""

import pytest
import yaml

from tests import ROOT
from tests.support.pages import blocks, commands_under
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.stage import unique
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]
PAGE = ROOT / "docs" / "tutorials" / "team.md"


async def test_team_is_onboarded_reported_given_an_end_date_and_offboarded(cloud, site):
    async def follow(heading):
        commands = "".join(commands_under(PAGE, heading)).replace("my-cloud/mine", site.key)
        return await site.shell.run(f"cd\n{commands}", seconds=400)

    keystone, password = site.stage.keystone, unique("of-alice")
    alice = await keystone.create("users", name="alice", domain_id="default", password=password)
    await follow("1. Onboard the team")
    (fragment,) = blocks(PAGE, "yaml")
    in_git, spec = yaml.safe_load(fragment.text)["spec"], (await site.live())["spec"]
    assert in_git == {"quotaClasses": spec["quotaClasses"], "namespaceAssignments": spec["namespaceAssignments"][1:]}
    assert await keystone.login("alice", password, project="bio")

    (row,) = (line.split() for line in (await follow("2. See who has what")).splitlines() if line.startswith("bio "))
    assert row[:7] == ["bio", "project", "bio", "active", "small", "0/20", "0/200"]
    assert "alice@Default=member,,c5c3-namespace=bio; cost-center=4700" in await site.shell.run(
        "c5c3-orders report -o csv"
    )

    assert "2099-0" in await follow("3. Set an end date")
    dry_run, delete = commands_under(PAGE, "4. Offboard the team")
    swift = await keystone.create("services", name=unique("swift"), type="object-store")
    plan = await site.shell.run(dry_run)
    await keystone.delete("services", swift["id"])
    assert "not counted here, but deleted: object-store." in plan
    await site.shell.run(f"{delete.strip()} --yes", seconds=400)
    assert (await keystone.projects(name="bio"), await keystone.users(name="alice")) == ([], [alice])
    await site.shell.run("c5c3-orders revoke bio --undo --yes")
    await keystone.delete("users", alice["id"])
