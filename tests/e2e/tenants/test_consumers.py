"""Real consumers read the delivered Secrets, with names that need quoting."""

import asyncio
import json
import sys

import pytest
import sqlalchemy
import yaml

from deploy.local import kube
from tests.support.stack.admins import ODD
from tests.support.stack.databases import ORDERS as DATABASES
from tests.support.stack.services import account
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CHILDREN, Plane, unique, until

pytestmark = pytest.mark.timeout(900)
EXTERNAL = Plane("cp-ext", "openstack-ext")
SDK = "import openstack, sys; c = openstack.connect(cloud=sys.argv[1]); print(c.current_project_id, c.current_user_id)"


async def logins(order, values, folder):
    """Project and user, as openstacksdk gets them by the mounted file and `openstack` by the variables."""
    for key, value in values.items():
        (folder / key).write_text(value)
    mounted = Shell(order.stage, folder, OS_CLIENT_CONFIG_FILE=str(folder / "clouds.yaml"), CLOUD=f"my{ODD}")
    by_file = await mounted.run(f'{sys.executable} -c "{SDK}" "$CLOUD"')
    variables = {key: value for key, value in values.items() if key.startswith("OS_")}
    token = json.loads(await Shell(order.stage, folder, **variables).run("openstack token issue -f json"))
    return {tuple(by_file.split()), (token["project_id"], token["user_id"])}


def block(folder):
    return {"cloudName": f"my{ODD}", "formats": ["Env", "CloudConf"], "caFile": str(folder / "cacert")}


async def test_the_sdk_the_client_and_korc_log_in_with_a_tenants_secrets(tenants, tmp_path):
    tenant = tenants(namespace="team-ext", plane=EXTERNAL)
    here = tenant.stage.stack
    tenant.project.spec["projectName"] = tenant.name + ODD
    tenant.user.spec |= {
        "userName": tenant.name + ODD,
        "secret": {**block(tmp_path), "projectRef": {"name": tenant.name}},
    }
    tenant.credential.spec["secret"] = block(tmp_path)
    await tenant.ready()
    status = await tenant.role.status()
    for order in (tenant.user, tenant.credential):
        assert await logins(order, await order.delivered(), tmp_path) == {(status["projectID"], status["userID"])}

        # K-ORC's pod has no such file, and takes the CA from the Secret.
        await order.edit(secret={"caFile": "/no/such/file"})
        await until(order.delivered, lambda values: values["OS_CACERT"] == "/no/such/file")
        login = {"secretName": f"{order.name}-credentials", "cloudName": f"my{ODD}"}
        spec = {"cloudCredentialsRef": login, "managementPolicy": "unmanaged", "import": {"id": status["projectID"]}}
        meta = {"name": order.name, "namespace": tenant.namespace}
        where = ("management", CHILDREN, tenant.namespace, order.name)
        await kube.apply(
            here,
            "management",
            [{"apiVersion": "openstack.k-orc.cloud/v1alpha1", "kind": "Project", "metadata": meta, "spec": spec}],
        )
        try:
            await kube.wait(here, *where, kube.condition("Available"), 60)
        finally:
            await tenant.stage.delete(*where)


async def test_the_sdk_and_the_client_log_in_with_a_services_secret(register, tmp_path):
    service = register(namespace="team-ext", plane=EXTERNAL, account=lambda name: account(name + ODD, "member"))
    body = service.body
    body["spec"]["secret"] = block(tmp_path)
    await kube.apply(service.stage.stack, "management", [body])
    status = (await service.is_ready())["status"]["account"]
    assert await logins(service, await service.credentials(), tmp_path) == {(status["projectID"], status["userID"])}


async def test_clouds_yaml_uses_the_public_interface_only_on_a_target_cluster(tenants):
    near, far = tenants(), tenants(cluster="target")
    await asyncio.gather(near.ready(near.user), far.ready(far.user))
    documents = [yaml.safe_load((await each.user.delivered())["clouds.yaml"]) for each in (near, far)]
    assert [each["clouds"]["admin"]["endpoint_type"] for each in documents] == ["internal", "public"]


async def test_sqlalchemy_connects_with_the_delivered_url(ground):
    """On the target cluster, because its address is one that this machine reaches."""
    order = await ground.database(unique("url"), cluster="target", policy="Delete").place()
    await kube.patch(
        order.stage.stack, "target", DATABASES, order.namespace, order.name, {"spec": {"secret": {"formats": ["URL"]}}}
    )
    await order.settles()

    def schema(url):
        with sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool).connect() as connection:
            return connection.scalar(sqlalchemy.text("SELECT DATABASE()"))

    assert await asyncio.to_thread(schema, (await order.delivered())["url"]) == order.effective
