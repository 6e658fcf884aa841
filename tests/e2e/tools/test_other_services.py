"""Glance, and Placement with a password, configured by `new service` and the delivered Secrets."""

import os
from contextlib import asynccontextmanager

import pytest

from deploy.local import processes
from deploy.local.demo.orders import PROJECT, TENANT
from deploy.local.parts import kubelet
from tests.support.stack.api_servers import Service, needs_linux, running, set_region
from tests.support.stack.people import editor
from tests.support.stack.samples import placed
from tests.support.stack.shell import Shell

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]


class Owner:
    """The owner of a service, who is also in the demonstration's team. All commands run in the owner's folder."""

    def __init__(self, stage, folder, login):
        self.stage = stage
        self.address = kubelet.placement_address(stage.stack)
        self._shell = Shell(stage, folder, **login)

    async def run(self, *commands):
        return await self._shell.run("\n".join(("cd", *commands)))

    async def in_pod(self, command):
        return await self.run(f"in-pod -n team-b pod.yaml {command}")

    async def as_team(self, words):
        return await self.run(
            "c5c3-orders credentials ksappcred/shop-app -n team-ext > shop.yaml",
            "c5c3-orders credentials ksappcred/shop-app -n team-ext cacert > cacert",
            f"OS_CLIENT_CONFIG_FILE=shop.yaml OS_CACERT=cacert openstack --os-cloud admin {words}",
        )

    @asynccontextmanager
    async def service(self, name, options):
        new = (
            f"c5c3-orders new service {name} -n team-b --url http://{self.address} --plane openstack-ext/cp-ext"
            f' --database --infrastructure-plane openstack/cp --mount-path "$PWD/secrets" {options}'
        )
        await self.run(f"{new} | sed s/Retain/Delete/ > orders.yaml", f"{new} --env > pod.yaml")
        try:
            await self.run("kubectl apply -f orders.yaml", "c5c3-orders wait -f orders.yaml --timeout 2m")
            await set_region(self.stage, name)
            yield
        finally:
            await self.run("kubectl delete -f orders.yaml")

    @asynccontextmanager
    async def serving(self, module):
        await self.in_pod(f"gunicorn --no-control-socket --bind {self.address} {module} >> service.log 2>&1 &")
        try:
            await self.run(
                f"curl -s --retry 60 --retry-delay 1 --retry-connrefused {self.address} || ! cat service.log"
            )
            yield
        finally:
            await processes.end(self.stage.stack, kubelet.POD)


@pytest.fixture
async def owner(real_stack, tmp_path):
    async with placed(real_stack, TENANT), editor(real_stack, "team-b", "team-ext", services=True) as login:
        yield Owner(real_stack, tmp_path, login)


@needs_linux
async def test_team_downloads_its_image_from_a_new_pod_after_it_and_glance_have_rotated(real_stack, owner, tmp_path):
    """The client uploads in chunks, which Glance reads through uWSGI's own API."""
    (tmp_path / "uploaded").write_bytes(os.urandom(8 << 20))

    async with Service(real_stack, "glance", tmp_path, {}).ordered() as glance:
        await glance.migrate()
        async with running(glance):
            await owner.as_team("image create disk --file uploaded <&-")
        await owner.run("c5c3-orders rotate --now ksappcred/shop-app -n team-ext")
        await glance.rotate_now()
        async with running(glance):
            await owner.as_team("image save disk --file downloaded")

    await owner.run("cmp uploaded downloaded")


async def test_placement_runs_with_a_password_before_and_after_its_rotation(real_stack, owner):
    project = (await PROJECT.read(real_stack.stack))["status"]["projectID"]

    async def usage():
        async with owner.serving("placement.wsgi.api"):
            command = f"--os-placement-api-version=1.29 resource usage show {project} -f json"
            return (await owner.as_team(command)).strip()

    async with owner.service("placement", "--type placement --credential-type Password"):
        await owner.in_pod("placement-manage db sync")
        assert await usage() == "[]"
        assert "generation 2" in await owner.run("c5c3-orders rotate kssvc/placement -n team-b")
        assert await usage() == "[]"
