"""A ControlPlane whose admin credential is restricted."""

import pytest
import yaml

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack.admins import administrator, saved
from tests.support.stack.stage import Plane, unique


@pytest.fixture
async def plane(real_stack, tmp_path):
    here, plane = real_stack.stack, Plane(unique("mine"), "my-cloud")
    async with administrator(real_stack) as admin, real_stack.served_namespace(plane):
        clouds = saved(tmp_path, mine=await admin.cloud_with_credential())
        words = ("plane", "init", plane.name, "-n", plane.namespace, "--assign", "team-a=member")
        printed = await run(here, *words, OS_CLIENT_CONFIG_FILE=clouds)
        assert printed.code == 0, printed.err
        await kube.apply(here, "management", list(yaml.safe_load_all(printed.out)))
        yield plane
