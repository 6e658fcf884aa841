"""The teardowns of a team's orders overlap, and an outage at any point of them leaves no access behind."""

import asyncio

import psutil
import pytest

from deploy.local import kube, processes
from tests.support.stack.stage import condition, until

pytestmark = pytest.mark.timeout(900)


async def test_keystone_outage_during_the_deletion_of_teams_leaves_no_access(real_stack, tenants, other_tenant):
    """The deletions start a second apart, so that the outage hits each team in a different stage."""
    teams = [tenants(f"stage-{number}") for number in range(4)]
    await asyncio.gather(*(team.ready() for team in teams))
    credentials = [await team.credential.delivered() for team in teams]
    # Deleting a user or a project makes Keystone remove its roles, which would hide a revocation that was skipped.
    keeping = teams[2]
    await keeping.project.edit(deletionPolicy="Retain")
    await keeping.project.judged()
    deleted = [[order for order in team.orders if order is not keeping.user] for team in teams]
    for orders in deleted:
        await asyncio.sleep(1)
        await asyncio.gather(*(order.delete() for order in orders))
    await real_stack.kill("keystone")

    async with real_stack.without("keystone"):
        for order in deleted[-1]:
            await until(order.live, lambda live: "Deletion waits" in condition(live, "Ready").get("message", ""))

    for team, orders, credential in zip(teams, deleted, credentials, strict=True):
        for order in reversed(orders):
            await order.gone(180)
            assert await order.children() == {}
        assert await team.credential.logs_in(credential) is None
        assert bool(await real_stack.keystone.users(name=team.name)) == (team is keeping)
        assert bool(await real_stack.keystone.projects(name=team.name)) == (team is keeping)
    assert await keeping.roles() == set()
    assert await keeping.credentials() == []
    (retained,) = await real_stack.keystone.projects(name=keeping.name)
    await real_stack.keystone.delete("projects", retained["id"])


async def test_access_is_revoked_while_the_backups_of_a_deleted_team_cannot_be_removed(real_stack, tenants):
    team = tenants("overlap")
    await team.ready()
    async with real_stack.without("external-secrets"):
        await asyncio.gather(*(order.delete() for order in team.orders))
        await team.role.gone()
        await team.project.gone()
        await until(lambda: real_stack.keystone.users(name=team.name), lambda users: not users)
        await team.credential.wait_for_message("Ready", "PushSecret")
    await team.remove()


@pytest.mark.parametrize("change", ["pause", "Retain"])
async def test_pause_or_retain_keeps_a_project_whose_teardown_waits_for_korc(real_stack, tenants, change):
    """K-ORC is suspended for less time than a step waits, so the same activity would go on to delete the project."""
    project = tenants("late").project
    await (await project.place()).is_ready()
    await project.quiet()
    where = (real_stack.stack, project.cluster, project.resource, project.namespace, project.name)
    korc = psutil.Process(processes.running(real_stack.stack, "korc").pid)
    korc.suspend()
    try:
        await project.delete()
        await until(lambda: project.child("Project", "project-deleted-probe"), bool)
        if change == "pause":
            await kube.patch(*where, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
        else:
            await project.edit(deletionPolicy="Retain")
        await asyncio.sleep(3)
    finally:
        korc.resume()

    if change == "pause":
        await project.wait_for_message("Ready", "paused")
        await project.quiet()
        assert "deletionTimestamp" not in (await project.child("Project", "project"))["metadata"]
        await project.edit(deletionPolicy="Retain")
        await kube.patch(*where, {"metadata": {"annotations": {"c5c3.io/paused": None}}})
    await project.gone()
    assert await project.children() == {}
    (kept,) = await real_stack.keystone.projects(name=project.name)
    await real_stack.keystone.delete("projects", kept["id"])
