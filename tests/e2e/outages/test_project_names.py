"""`plane assign --project` with the names that a real Keystone allows."""

import re

import pytest

from deploy.local.part import PartError
from tests.support.command_line import run
from tests.support.stack.plane_sites import site_with
from tests.support.stack.stage import unique

pytestmark = pytest.mark.timeout(900)


async def test_suggested_command_allows_a_project_that_the_order_spells_in_another_case(real_stack, tmp_path):
    project = await real_stack.keystone.create("projects", name=f"Data Science {unique('x')}", domain_id="default")
    try:
        async with site_with(real_stack, tmp_path, "password") as site, site.team() as team:
            team.project.spec |= {"projectName": project["name"].lower(), "existing": True, "domainName": "default"}
            await team.project.place()
            rejected = await team.project.reads("ProjectReady", "ProjectNotAllowed")
            await site.shell.run(re.search("`(c5c3-orders plane assign .*)`", rejected["message"])[1])
            await team.project.is_ready()
            status = await team.project.status()
            assert (status["projectID"], status["projectName"]) == (project["id"], project["name"])
    finally:
        await real_stack.keystone.delete("projects", project["id"])


async def test_project_with_a_comma_is_rejected_by_the_crd_and_by_plane_assign(real_stack, tmp_path):
    project = await real_stack.keystone.create("projects", name=f"Physics, {unique('x')}", domain_id="default")
    try:
        async with site_with(real_stack, tmp_path, "password") as site, site.team() as team:
            team.project.spec |= {"projectName": project["name"], "existing": True}
            with pytest.raises(PartError, match=r"spec\.projectName"):
                await team.project.place()
            printed = await run(real_stack.stack, "plane", "assign", site.key, "team-a", "--project", project["name"])
            assert (printed.code, "cannot contain a comma" in printed.err) == (2, True)
    finally:
        await real_stack.keystone.delete("projects", project["id"])
