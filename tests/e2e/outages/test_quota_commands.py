"""`plane assign --quota` with the real catalog. It adds services of reserved types, so it needs the stack to itself."""

import shlex
from contextlib import AsyncExitStack

import pytest

from deploy.local import kube
from deploy.local.parts import keystone
from tests.support.command_line import found, run
from tests.support.stack.admins import administrator, saved
from tests.support.stack.shell import Shell
from tests.support.stack.stage import PLANES, Plane, condition, unique, until

pytestmark = pytest.mark.timeout(900)

NOVA = "http://nova.example.com:8774/v2.1"
CINDER = "https://cinder.example.com:8776"
NEUTRON = "https://neutron.example.com:9696"


async def test_urls_come_from_the_catalog_never_from_a_tenant_and_survive_plane_init(real_stack, entries, tmp_path):
    here, api, plane = real_stack.stack, real_stack.keystone, Plane(unique("mine"), "my-cloud")
    key = f"{plane.namespace}/{plane.name}"

    async def live():
        return await kube.get(here, "management", PLANES, plane.namespace, plane.name)

    async def register(type_, url):
        service = await api.create("services", name=unique(type_), type=type_)
        cleanup.push_async_callback(api.delete, "services", service["id"])
        await api.create("endpoints", service_id=service["id"], interface="public", region_id=keystone.REGION, url=url)

    async def assign(words):
        return await run(here, "plane", "assign", key, *shlex.split(words))

    async with administrator(real_stack) as admin, real_stack.served_namespace(plane), AsyncExitStack() as cleanup:
        shell = Shell(real_stack, tmp_path, OS_CLIENT_CONFIG_FILE=saved(tmp_path, mine=admin.cloud()))
        init = f"c5c3-orders plane init {plane.name} -n {plane.namespace} --assign books=member"
        await shell.run(f"{init} | kubectl apply -f -")
        await until(live, lambda now: condition(now, "AdminCredentialReady").get("status") == "True")

        await register("compute", NOVA)
        await register("volumev2", f"{CINDER}/v2/%(project_id)s")
        await register("volumev3", f"{CINDER}/v3/%(project_id)s")
        printed = await assign("books --quota compute.cores=100 --quota 'volume.gigabytes_ssd.fast a=b=10'")
        assert printed.code == 0, printed
        assert f"sent unencrypted to {NOVA}" in printed.err
        spec = (await live())["spec"]
        assert spec["quotaEndpoints"] == {"compute": NOVA, "volume": f"{CINDER}/v3"}
        limits = {"compute": {"cores": 100}, "volume": {"gigabytes_ssd.fast a=b": 10}}
        assert spec["namespaceAssignments"] == [{"namespace": "books", "allowedRoles": ["member"], "quotas": limits}]

        # The entry belongs to another ControlPlane. It gets its type afterward, because the type is now reserved.
        entry = await entries("public").place()
        status = (await entry.is_ready())["status"]
        await api.request("PATCH", f"/services/{status['serviceID']}", {"service": {"type": "network"}})
        for endpoint in status["endpoints"]:
            await api.request("PATCH", f"/endpoints/{endpoint['id']}", {"endpoint": {"region_id": keystone.REGION}})
        printed = await assign("books --quota network.router=2")
        assert (printed.code, "belongs to a KeystoneCatalogEntry" in printed.err) == (1, True), printed
        assert (await live())["spec"] == spec
        manually = printed.err.partition("admin's token: ")[2]
        await shell.run(manually.replace('"URL"', f'"{NEUTRON}"'))
        assert (await assign("books --quota network.router=2")).code == 0
        spec = (await live())["spec"]
        assert spec["quotaEndpoints"]["network"] == NEUTRON

        # The second apply would remove a field that only the first one had.
        for _ in range(2):
            await shell.run(f"{init} --keep-assigned | kubectl apply -f -")
        await shell.run(f"c5c3-orders plane update {key} --credential")
        assert (await live())["spec"] == spec
        assert "can remove the quotas of books" in await shell.run(f"{init} 2>&1 >/dev/null")

        await shell.run(manually.replace('"network":"URL"', '"compute":null'))
        check = found(await run(here, "doctor", "-o", "json"), key, "has no URL for compute")
        await shell.run(check["remedy"].partition(": ")[2])
        assert (await live())["spec"] == spec

        printed = await run(here, "plane", "unassign", key, "books", "--quota", "network.router")
        assert "Existing projects keep their current limits" in printed.err
        assert (await live())["spec"]["namespaceAssignments"][0]["quotas"] == limits
