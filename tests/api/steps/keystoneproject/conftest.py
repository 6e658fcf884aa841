"""A ControlPlane with the URLs of fake OpenStack services."""

import pytest

from tests.support.fakes import openstack


@pytest.fixture
async def cloud(world, tmp_path):
    with openstack.serving(tmp_path) as fake:
        await world.plane(quotaEndpoints=fake.urls)
        await openstack.store_credential(world, fake.clouds_yaml(), fake.ca)
        yield fake
