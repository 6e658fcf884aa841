"""An order without a `deletionPolicy` retains a project that is in use."""

from datetime import timedelta

import pytest

from activities.api.kubernetes.kinds import EVENT, KEYSTONE_PROJECT
from activities.keystone.deletion import retention

pytestmark = pytest.mark.usefixtures("short_lingering")


async def events(world):
    return {each["reason"]: each["message"] for each in (await world.admin.list(EVENT, world.plane_ns))["items"]}


@pytest.mark.parametrize(
    ("key", "policy", "cause"),
    [
        (("compute", "instances"), None, "in use (servers: 1)"),
        (("volume", "backups"), None, "in use (backups: 1)"),
        (("network", "floatingip"), None, "in use (floating IPs: 1)"),
        (("network", "security_group"), None, ""),
        (("compute", "instances"), "Delete", ""),
    ],
)
async def test_project_is_retained_by_default_if_it_is_in_use(world, cloud, key, policy, cause):
    ref = await world.ready()
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"spec": {"deletionPolicy": policy}})
    cloud.usage[key] = 1
    await world.removed(ref)
    assert ("reporting" in world.keystone.names("Project")) is bool(cause)
    assert cause in (await events(world))["RetainingProject" if cause else "DeletingProject"]
    assert bool(cloud.paths) is (policy is None)


@pytest.mark.parametrize("recovers", [False, True])
@pytest.mark.parametrize("answer", [(503, {}, {}), (200, {"quota": {"network": {"limit": -1, "used": -1}}}, {})])
async def test_project_is_retained_if_its_usage_stays_unknown(world, cloud, monkeypatch, answer, recovers):
    ref = await world.ready()
    cloud.answers["network"] = answer
    await world.delete(ref)
    async with world.korc.playing():
        while "Neutron" not in str((await world.torn_down(ref)).remaining):
            pass
        assert "The project is retained if" in str((await world.torn_down(ref)).remaining)
    if recovers:
        cloud.answers.clear()
    monkeypatch.setattr(retention, "PATIENCE", timedelta())
    await world.removed(ref)
    assert ("reporting" in world.keystone.names("Project")) is not recovers
