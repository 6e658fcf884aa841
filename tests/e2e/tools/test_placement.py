"""The real Placement and oslo.messaging, configured by `new service --env` and the delivered Secrets alone."""

import asyncio
import json

import pytest

from deploy.local import processes
from deploy.local.demo import placement, proofs
from deploy.local.demo.orders import ACCOUNT, CREDENTIAL, DATABASE, PROJECT, TENANT, WHOLE_SERVICE
from deploy.local.parts import kubelet, mariadb
from tests import ROOT
from tests.support.pages import steps
from tests.support.stack.people import editor
from tests.support.stack.samples import placed
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Plane, unique
from tests.support.stack.tenants import Ordered
from tests.support.stack.vhosts import call_from_pod, needs_broker

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]

TWO_CORES = (200, json.dumps({"usages": {"VCPU": 2}}))


@pytest.fixture(scope="module")
async def project(real_stack):
    """Places the demonstration's team, and yields the id of its project."""
    async with placed(real_stack, TENANT):
        yield (await PROJECT.read(real_stack.stack))["status"]["projectID"]


@pytest.fixture(scope="module")
async def owner(real_stack, tmp_path_factory):
    """The shell of the service's owner, who is also in the team."""
    async with editor(real_stack, "team-b", "team-ext", services=True) as login:
        yield Shell(real_stack, tmp_path_factory.mktemp("owner"), **login)


@pytest.fixture(scope="class")
async def service(real_stack):
    """Placement's orders and tables."""
    await placement.order(real_stack.stack, vhost=True)
    async with placed(real_stack, WHOLE_SERVICE, apply=False):
        await placement.prepare(real_stack.stack)
        yield


async def usage(here, project):
    return await placement.request(
        here, await proofs.delivered(here, CREDENTIAL), "GET", f"/usages?project_id={project}"
    )


async def connected_sql_users(here):
    query = "SELECT user FROM information_schema.processlist WHERE db = 'placement_db'"
    return {user for (user,) in await asyncio.to_thread(mariadb.execute, here, (query, ()))}


@needs_broker
@pytest.mark.usefixtures("service")
class TestPrintedService:
    async def test_placement_answers_before_during_and_after_a_rotation_of_both_logins(
        self, real_stack, project, owner
    ):
        here = real_stack.stack
        old_account = await proofs.delivered(here, ACCOUNT)
        old_user = (await proofs.delivered(here, DATABASE))["username"]
        rotate_both = "c5c3-orders rotate kssvc/placement -n team-b; c5c3-orders refresh mdbdb/placement-db -n team-b"

        async with placement.serving(here):
            await placement.allocate(here, project, cores=2)
            assert await usage(here, project) == TWO_CORES

            async with asyncio.TaskGroup() as tasks:
                rotation = tasks.create_task(owner.run(rotate_both))
                while not rotation.done():
                    assert await usage(here, project) == TWO_CORES
                    await asyncio.sleep(0.2)

            # An open connection would hide that the old SQL login has ended.
            await asyncio.to_thread(mariadb.execute, here, ("KILL USER %s", (old_user,)))
            assert await usage(here, project) == TWO_CORES
            assert await connected_sql_users(here) == {old_user}

        async with placement.serving(here):
            # The grace period lasts a day, so end the old credential by hand.
            user = (await ACCOUNT.read(here))["status"]["account"]["userID"]
            await real_stack.keystone.delete(
                f"users/{user}/application_credentials", old_account["application_credential_id"]
            )
            assert await real_stack.keystone.login_with(old_account["clouds.yaml"]) is None

            assert await usage(here, project) == TWO_CORES
            # External Secrets may fetch twice, so the Secret may have a later user than Placement has read.
            (new_user,) = await connected_sql_users(here)
            assert new_user != old_user

    async def test_credential_with_access_rules_gets_200_and_401_as_they_say(self, real_stack, project):
        here = real_stack.stack
        spec = {
            "userRef": {"name": "shop-owner"},
            "projectRef": {"name": "shop"},
            "roles": ["reader"],
            "accessRules": [{"service": "placement", "method": "GET", "path": "/usages"}],
        }
        plane = Plane("cp-ext", "openstack-ext")
        exporter = Ordered(real_stack, CREDENTIAL.kind, unique("exporter"), "team-ext", "management", plane, spec)
        requests = (("GET", f"/usages?project_id={project}"), ("GET", "/resource_providers"), ("DELETE", "/usages"))

        async def statuses(login):
            return [(await placement.request(here, login, method, path))[0] for method, path in requests]

        await exporter.place()
        try:
            async with placement.serving(here):
                await exporter.is_ready()
                assert await statuses(await exporter.delivered()) == [200, 401, 401]
                # Without rules, the same requests pass the middleware, and Placement itself answers.
                assert await statuses(await proofs.delivered(here, CREDENTIAL)) == [200, 403, 405]
        finally:
            await exporter.delete()
            await exporter.gone()

    async def test_oslo_messaging_serves_a_call(self, real_stack, owner):
        assert await call_from_pod(real_stack, owner, "team-b", placement.pod_file(real_stack.stack))

    async def test_in_pod_writes_no_secret_outside_the_folder_of_its_file(self, real_stack, owner, tmp_path):
        printed = placement.pod_file(real_stack.stack)
        moved = tmp_path / "work" / "pod.yaml"
        moved.parent.mkdir()
        moved.write_text(printed.read_text().replace(str(printed.parent), str(tmp_path)))
        assert "--mount-path" in await owner.run(f"! in-pod -n team-b {moved} true")
        assert not (tmp_path / "secrets").exists()

    @pytest.mark.prove
    async def test_placement_fails_after_rotate_now_until_its_restart(self, real_stack, project, owner):
        here = real_stack.stack
        async with placement.serving(here):
            await placement.allocate(here, project, cores=2)
            await owner.run("c5c3-orders rotate --now mdbdb/placement-db -n team-b")
            assert (await usage(here, project))[0] == 500
            await owner.run("c5c3-orders rotate --now kssvc/placement -n team-b")
            # Keystone answers 404 for a deleted credential, which the middleware blames on the caller's token.
            assert (await usage(here, project))[0] == 401
        async with placement.serving(here):
            assert await usage(here, project) == TWO_CORES


async def test_the_services_tutorial_runs_in_one_shell_and_leaves_nothing(real_stack, project, owner):
    here = real_stack.stack
    async with placed(real_stack, (ACCOUNT, DATABASE)):
        try:
            await owner.follow(steps(ROOT / "docs" / "tutorials" / "service.md"), seconds=600)
        finally:
            was_running = await processes.end(here, kubelet.POD)
        assert not was_running
        assert await real_stack.keystone.services(type="placement") == []
        assert await real_stack.keystone.users(name="placement") == []
        assert await real_stack.keystone.projects(name="service-placement") == []
        assert ("placement_db",) not in await asyncio.to_thread(mariadb.execute, here, ("SHOW DATABASES", ()))
