"""Fixtures for the tests on the whole stack."""

import pytest

from tests.support.stack.bystander import bystander
from tests.support.stack.databases import estate
from tests.support.stack.entries import catalog_entries
from tests.support.stack.plane_sites import site_with
from tests.support.stack.quota_services import quota_services
from tests.support.stack.scene import staged
from tests.support.stack.vhosts import bus_of


@pytest.fixture
async def ground(real_stack):
    """A plane for the test's databases. They are deleted afterwards, so OpenBao's log shows only one test's orders."""
    async with estate(real_stack) as made:
        yield made


@pytest.fixture
async def bus(real_stack):
    """A plane for the test's vhosts, which are deleted afterwards."""
    async with bus_of(real_stack) as made:
        yield made


@pytest.fixture
async def entries(real_stack):
    """A factory of unplaced KeystoneCatalogEntries, which are deleted afterwards."""
    async with catalog_entries(real_stack) as factory:
        yield factory


@pytest.fixture(scope="module")
async def cloud(real_stack, tmp_path_factory):
    """Nova, Cinder and Neutron."""
    async with quota_services(real_stack, tmp_path_factory.mktemp("cloud")) as services:
        yield services


@pytest.fixture
async def site(request, real_stack, cloud, tmp_path):
    """A ControlPlane for `cloud`, with a Ready team in team-a. A parameter selects the type of its admin credential."""
    async with site_with(real_stack, tmp_path, getattr(request, "param", "password")) as made:
        yield made


@pytest.fixture(scope="module")
async def scene(real_stack):
    async with staged(real_stack) as made:
        yield made


@pytest.fixture(scope="module")
async def other_tenant(real_stack):
    """The credentials of a second tenant, which a procedure must leave working."""
    async with bystander(real_stack) as credentials:
        yield credentials
