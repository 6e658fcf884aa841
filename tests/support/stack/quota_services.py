"""The API servers of Nova, Cinder and Neutron, and a tenant's requests to them."""

import json
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager

import aiohttp
import psutil

from deploy.local import processes
from deploy.local.parts import keystone, kubelet
from tests.support.stack.api_servers import Service
from tests.support.stack.people import editor

_NAMES = {"compute": "nova", "volume": "cinder", "network": "neutron"}
_RESOURCES = {
    "compute": ("/os-server-groups", {"server_group": {"name": "one", "policy": "affinity"}}),
    "volume": ("/volumes", {"volume": {"size": 1}}),
    "network": ("/v2.0/networks", {"network": {}}),
}
"""A request to each service that needs no hypervisor and no storage backend."""


async def assign(site, *quotas, entry="team-a"):
    options = " ".join(f"--quota {quota}" for quota in quotas)
    return await site.shell.run(f"c5c3-orders plane assign {site.key} {entry} {options}")


class QuotaServices:
    """The three services, by their names in a ControlPlane's `quotas`."""

    def __init__(self, stage, folder, login):
        self.stage = stage
        self.services = {service: Service(stage, name, folder, login) for service, name in _NAMES.items()}
        self.nova = self.services["compute"]
        self.urls = {
            "compute": f"http://{self.nova.address}/v2.1",
            "volume": f"http://{self.services['volume'].address}/v3",
            "network": f"http://{self.services['network'].address}",
        }

    async def request(self, tenant, service, method, path, body=None):
        """Returns status and body of a request with the tenant's delivered application credential."""
        values = await tenant.credential.delivered()
        token, _ = await self.stage.keystone.token(
            values["application_credential_id"], values["application_credential_secret"]
        )
        return await self.request_with(token, service, method, path, body)

    async def request_with(self, token, service, method, path, body=None):
        headers = {"X-Auth-Token": token, "OpenStack-API-Version": "compute 2.69, volume 3.0"}
        async with aiohttp.request(method, self.urls[service] + path, headers=headers, json=body) as response:
            return response.status, json.loads(await response.text() or "null")

    async def create(self, tenant, service):
        """Creates a server group, a volume or a network, and returns the response's status."""
        status, _ = await self.request(tenant, service, "POST", *_RESOURCES[service])
        return status

    def quota_updates(self):
        """Returns how many requests to set quotas Nova has logged."""
        return self.nova.log.read_text().count('"PUT /v2.1/os-quota-sets/')

    async def limits(self, tenant, service):
        """Returns the limits of the tenant's project, as the tenant reads them."""
        project = (await tenant.project.status())["projectID"]
        path = "v2.0/quotas" if service == "network" else "os-quota-sets"
        status, body = await self.request(tenant, service, "GET", f"/{path}/{project}")
        assert status == 200, body
        return body["quota" if service == "network" else "quota_set"]

    def _nova_processes(self):
        found = []
        for process in processes.marked(self.stage.stack.folder, kubelet.POD):
            if any("nova" in value for value in process.environ().values()):
                found.append(process)
        assert found
        return found

    @contextmanager
    def nova_suspended(self):
        """Nova accepts connections during the block, and does not respond. Yields a function that resumes it."""
        suspended = self._nova_processes()

        def resume():
            for process in suspended:
                process.resume()

        for process in suspended:
            process.suspend()
        try:
            yield resume
        finally:
            resume()

    def kill_nova(self):
        killed = self._nova_processes()
        for process in killed:
            process.kill()
        psutil.wait_procs(killed, 10)

    @asynccontextmanager
    async def nova_with_unified_limits(self):
        (entry,) = await self.stage.keystone.services(name="nova")
        (endpoint,) = await self.stage.keystone.endpoints(entry["id"])
        config = self.nova.image.file("/etc/nova/nova.conf")
        original = config.read_text()
        config.write_text(
            "[quota]\ndriver = nova.quota.UnifiedLimitsDriver\n"
            f"[oslo_limit]\nendpoint_id = {endpoint['id']}\nauth_type = password\nsystem_scope = all\n"
            f"auth_url = {keystone.auth_url(self.stage.stack)}\nusername = admin\nuser_domain_id = default\n"
            f"password = {keystone.admin_password(self.stage.stack)}\ninsecure = true\n"
        )
        self.kill_nova()
        await self.nova.start_api()
        try:
            yield
        finally:
            config.write_text(original)
            self.kill_nova()
            await self.nova.start_api()


@asynccontextmanager
async def quota_services(stage, folder):
    async with editor(stage, "team-b", services=True) as login, AsyncExitStack() as orders:
        cloud = QuotaServices(stage, folder, login)
        for service in cloud.services.values():
            await orders.enter_async_context(service.ordered())
            await service.migrate()
        with cloud.services["network"].image.file("/etc/neutron/neutron.conf").open("a") as config:
            config.write("service_plugins = router\n")
        try:
            for service in cloud.services.values():
                await service.script(*service.settings.before_start)
                await service.start_api()
            yield cloud
        finally:
            await processes.end(stage.stack, kubelet.POD)
