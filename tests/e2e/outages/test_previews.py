"""Follows the page on preview environments, which assigns a prefix on the stack's ControlPlane."""

from functools import partial

import pytest

from deploy.local import kube
from deploy.local.parts import openbao
from tests import ROOT
from tests.support.command_line import run
from tests.support.pages import blocks_under
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders, working_throughout
from tests.support.stack.databases import Database, Estate
from tests.support.stack.kinds import delivered_to, keystone_ids
from tests.support.stack.people import editor
from tests.support.stack.previews import namespaces, restoring_assignments
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.upgrades.installing import RELEASE_0_6, installed
from tests.support.upgrades.proof import patch

pytestmark = pytest.mark.timeout(600)

PAGE = ROOT / "docs" / "how-to" / "previews.md"


@pytest.fixture
async def admin(real_stack, other_tenant, tmp_path):
    shell = Shell(real_stack, tmp_path)
    async with restoring_assignments(real_stack), working_throughout(other_tenant):
        await shell.follow(blocks_under(PAGE, "Assign a namespace prefix", "sh"))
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


async def test_rollback_with_a_prefix_and_secret_labels_in_use_deletes_nothing(real_stack, admin, tmp_path_factory):
    metadata = {"spec": {"secret": {"labels": {"tier": "preview"}, "annotations": {"example.com/team": "web"}}}}
    preview, named = (tenant_orders(real_stack, unique("kept"), namespace) for namespace in ("pr-19", "pr-20"))
    await admin.run("c5c3-orders plane assign openstack/cp 'pr-*' pr-20=member --catalog-entries")

    async def secret_of(order):
        return await kube.get(real_stack.stack, "management", "secrets", order.namespace, f"{order.name}-credentials")

    async def add_metadata():
        for order, _ in delivered:
            await patch(order, metadata)
        for order, _ in delivered:
            await until(partial(secret_of, order), lambda live: "tier" in live["metadata"]["labels"])

    async def state():
        uids = [(await secret_of(order))["metadata"]["uid"] for order, _ in delivered]
        return await keystone_ids(real_stack), uids, await accepted(delivered)

    async with namespaces(real_stack, "pr-19", "pr-20"):
        delivered = await credentials_when_ready([*preview, *named])
        await add_metadata()
        before = await state()
        assert len(before[-1]) == len(delivered)

        async with installed(real_stack, RELEASE_0_6, tmp_path_factory.mktemp("previous")):
            for order in preview:
                await until(order.status, lambda status: "NamespaceNotAssigned" in str(status), 120)
            for order in named:
                assert (await order.resync())["ready"]
            assert await state() == before
            rejected = await run(real_stack.stack, "plane", "assign", "openstack/cp", "qa-*")
            assert "the installed ControlPlane CRD rejects the prefix" in rejected.err

        for order in preview:
            await order.is_ready(120)
        await add_metadata()
        assert await state() == before
