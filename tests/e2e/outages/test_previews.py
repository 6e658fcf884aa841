"""Follows the page on preview environments, which assigns a prefix on the stack's ControlPlane."""

from __future__ import annotations

import pytest

from deploy.local.parts import openbao
from tests import ROOT
from tests.support.command_line import run
from tests.support.pages import blocks_under
from tests.support.stack.bystander import accepted, working_throughout
from tests.support.stack.databases import Database, Estate
from tests.support.stack.kinds import delivered_to
from tests.support.stack.people import editor
from tests.support.stack.previews import namespaces, restoring_assignments
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(600)

PAGE = ROOT / "docs" / "how-to" / "previews.md"


@pytest.fixture
async def admin(real_stack, other_tenant, tmp_path):
    shell = Shell(real_stack, tmp_path)
    async with restoring_assignments(real_stack), working_throughout(other_tenant):
        await shell.follow(blocks_under(PAGE, "Assign a prefix", "sh"))
        yield shell


async def test_tenant_orders_in_a_preview_and_deleting_the_namespace_revokes_everything(real_stack, admin, tmp_path):
    estate = Estate(real_stack, CP.namespace, openbao.connection(real_stack.stack).client())
    database = Database(estate, "app", "pr-17", schema="app_pr_17")
    credential = Tenant(real_stack, "pr-17", "pr-17").order("KeystoneApplicationCredential", "pr-17")
    async with namespaces(real_stack, "pr-17"), editor(real_stack, "pr-17") as login:
        await Shell(real_stack, tmp_path, **login).follow(blocks_under(PAGE, "Create a preview", "sh"))
        delivered = [(order, await delivered_to(order)) for order in (credential, database)]
        assert await accepted(delivered) == [credential.workflow_id, database.workflow_id]
        assert await database.has_schema()
        for command in ("doctor", "audit"):
            report = await run(real_stack.stack, command)
            assert report.out
            assert "pr-17" not in report.out + report.err

        await admin.follow(blocks_under(PAGE, "Delete a preview", "sh"))
    assert await accepted(delivered) == []
    assert not await database.has_schema()
    assert await real_stack.keystone.projects(name="pr-17") == []


async def test_similar_names_stay_frozen_and_an_exact_entry_overrides_the_prefix(real_stack, admin):
    async with namespaces(real_stack, "pr", "prod-1", "pr-18"):
        for namespace in ("pr", "prod-1"):
            project = await Tenant(real_stack, "outsider", namespace).project.place()
            await project.reads("ProjectReady", "NamespaceNotAssigned")

        await admin.follow(blocks_under(PAGE, "Restrict one namespace", "sh"))
        team = Tenant(real_stack, "restricted", "pr-18")
        await team.ready(team.user, team.project)
        await team.role.place()
        await team.role.reads("AssignmentReady", "RoleNotAllowed")

        await admin.run("c5c3-orders plane unassign openstack/cp pr-18 --fall-back-to-prefix")
        await team.ready()

        assert (await run(real_stack.stack, "revoke", "pr-81", "--yes")).code == 1
        delivered = await team.credential.delivered()
        assert "any other namespace that matches pr-*" in await admin.run("c5c3-orders revoke pr-18 --yes")
        assert not await team.credential.logs_in(delivered)
        await admin.run("c5c3-orders revoke pr-18 --undo --yes")
