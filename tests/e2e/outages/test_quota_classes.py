"""Quota classes, with the real Nova, Cinder and Neutron."""

import pytest

from tests.e2e.outages.test_teams import fails, rejection
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.vhosts import needs_broker

pytestmark = pytest.mark.timeout(900)


@needs_broker
@needs_linux
async def test_edit_of_a_class_updates_its_projects_in_each_service(cloud, site):
    update = f"c5c3-orders plane update {site.key} --quota-class small"
    await site.shell.run(f"{update} --quota compute.cores=7 --quota volume.gigabytes=7 --quota network.router=7")
    await site.shell.run(f"c5c3-orders plane assign {site.key} team-a --quota-class small --quota network.router=1")
    await site.tenant.project.ready_with(
        quotas={"compute": {"cores": 7}, "volume": {"gigabytes": 7}, "network": {"router": 1}}
    )
    passes = await site.tenant.user.passes()
    await site.shell.run(f"{update} --quota compute.cores=8 --remove-quota volume.gigabytes")
    await site.tenant.project.ready_with(quotas={"compute": {"cores": 8}, "network": {"router": 1}})
    project = (await site.tenant.project.status())["projectID"]
    _, body = await cloud.request(site.tenant, "compute", "GET", f"/os-quota-sets/{project}")
    assert (body["quota_set"]["cores"], await site.tenant.user.passes()) == (8, passes)

    assert "in use by team-a" in await fails(site, f"{update} --remove-class")
    assert "quotaClass small" in await rejection(site, '{"quotaClasses": null}')
    await site.shell.run(f"c5c3-orders plane unassign {site.key} team-a --quota-class\n{update} --remove-class")
