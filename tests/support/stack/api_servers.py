"""Runs real OpenStack services as processes, from the output of `new service --deployment` and the manual.

Nothing here configures a service. If one needs a setting, `new service` has to print it, or the manual has to list it.
"""

import json
import re
import shlex
import sys
from contextlib import asynccontextmanager
from dataclasses import dataclass

import aiohttp
import pytest
import yaml

from deploy.local import processes
from deploy.local.demo import proofs
from deploy.local.demo.orders import CREDENTIAL
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.parts import keystone, kubelet
from tests import ROOT
from tests.support.stack.images import Image
from tests.support.stack.shell import Shell
from worker.cli.manifests.service import settings_for

needs_linux = pytest.mark.skipif(
    sys.platform != "linux", reason="only Linux has user namespaces and several loopback addresses"
)


@dataclass(frozen=True)
class Project:
    """An OpenStack project. `daemons` are the processes beside its API server."""

    service_type: str
    url_path: str = ""
    daemons: tuple[str, ...] = ()


IMAGES = {
    "placement": Project("placement"),
    "glance": Project("image"),
    "barbican": Project("key-manager"),
    "neutron": Project("network"),
    "cinder": Project("block-storage", "/v3"),
    "nova": Project("compute", "/v2.1", daemons=("nova-conductor", "nova-scheduler")),
}


class Service:
    """One service in `team-b`. Everything that its containers print is appended to `log`.

    pod  the spec of the printed Deployment's pods, once the service is ordered
    """

    def __init__(self, stage, name, folder, login):
        self.stage = stage
        self.name = name
        self.project = IMAGES[name]
        self.settings = settings_for(self.project.service_type)
        self.address = f"127.0.1.{list(IMAGES).index(name) + 1}:{stage.stack.ports['placement']}"
        self.folder = folder / name
        self.folder.mkdir()
        self.image = Image(stage.stack.home, name, self.folder)
        self.pod = {}
        self.log = self.folder / "container.log"
        self._database_service = ""
        self._shell = Shell(stage, self.folder, **login)

    async def run(self, *commands):
        """Runs commands as the service's owner."""
        return await self._shell.run("\n".join(("cd", *commands)), seconds=600)

    @asynccontextmanager
    async def ordered(self, infrastructure="openstack"):
        """Applies its orders. `infrastructure` is the namespace of the ControlPlane with MariaDB and RabbitMQ."""
        await self.image.build()
        new = (
            f"c5c3-orders new service {self.name} -n team-b {self.image.recipe.options}"
            f" --url http://{self.address}{self.project.url_path} --plane openstack-ext/cp-ext"
            f' --infrastructure-plane {infrastructure}/cp --mount-path "$PWD/secrets"'
        )
        command = shlex.quote(self.image.recipe.command(self.address))
        assert await self.run(f"{new} | sed s/Retain/Delete/ > orders.yaml") == ""
        await self.run(f"{new} --deployment --image {self.name} --command {command} > deployment.yaml")
        deployment, *_ = yaml.safe_load_all((self.folder / "deployment.yaml").read_text())
        self.pod = deployment["spec"]["template"]["spec"]
        (self.folder / "pod.yaml").write_text(yaml.safe_dump(self.pod))
        (self.folder / "secrets").mkdir()
        self._database_service = f"mariadb.{infrastructure}.svc:3306"
        try:
            await self.run("kubectl apply -f orders.yaml", "c5c3-orders wait -f orders.yaml --timeout 3m")
            await set_region(self.stage, self.name)
            yield self
        finally:
            await self.run("kubectl delete -f orders.yaml")

    async def rotate_now(self):
        for order in (await self.run("kubectl get -f orders.yaml -o name")).split():
            await self.run(f"c5c3-orders rotate --now {order} -n team-b")

    async def script(self, *lines):
        """Runs the lines as a Job or an init container does, and returns their output."""
        command = self._in_pod("sh", "-ec", "\n".join(lines))
        return await self.run(f"{command} 2>&1 | tee -a container.log")

    async def migrate(self):
        await self.script(*self.settings.migrate)

    async def start(self):
        await self.script(*self.settings.before_start)
        for daemon in self.project.daemons:
            await self.run(f"{self._in_pod(daemon)} >> container.log 2>&1 &")
        await self.start_api()

    async def start_api(self):
        await self.run(
            f"{self._in_pod(*self.pod['containers'][0]['command'])} >> container.log 2>&1 &",
            f"curl -s --retry 60 --retry-delay 1 --retry-connrefused {self.address} || ! tail -60 container.log",
        )

    async def request(self, method, path, body=None, **more_headers):
        """Calls the catalog's endpoint as the demo's tenant, and returns the answer. A new token avoids any cache.

        `path` can also be a whole URL that the service has returned.
        """
        login = await proofs.delivered(self.stage.stack, CREDENTIAL)
        async with KeystoneAPI(self.stage.stack) as api:
            token, details = await api.token(login["application_credential_id"], login["application_credential_secret"])
        (entry,) = [entry for entry in details["catalog"] if entry["type"] == self.project.service_type]
        headers = {
            "X-Auth-Token": token,
            "Accept": "application/json",
            "OpenStack-API-Version": "compute 2.69, placement 1.27, volume 3.0",
            **more_headers,
        }
        content = {"data": body} if isinstance(body, bytes) else {"json": body}
        url = entry["endpoints"][0]["url"] + path if path.startswith("/") else path
        async with aiohttp.request(method, url, headers=headers, **content) as response:
            text = await response.text()
        assert response.ok, f"{method} {path}: {response.status} {text}\n{self.log.read_text()[-4000:]}"
        return json.loads(text or "null")

    def passwords(self):
        """Returns the passwords that its latest container got."""
        files = self.folder.glob("secrets/*/*")
        return {file.read_text() for file in files if file.name in ("password", "application_credential_secret")}

    def _in_pod(self, *command):
        container = self.image.container(self.pod["securityContext"]["runAsUser"], self.folder / "secrets", command)
        options = (f"--database-service={self._database_service}", "-n", "team-b")
        return shlex.join(["in-pod", *options, "pod.yaml", *container])


async def set_region(stage, name):
    """Sets the region of a service's endpoint, because K-ORC 2.6 cannot."""
    (service,) = await stage.keystone.services(name=name)
    (endpoint,) = await stage.keystone.endpoints(service["id"])
    await stage.keystone.request("PATCH", f"/endpoints/{endpoint['id']}", {"endpoint": {"region_id": keystone.REGION}})


@asynccontextmanager
async def running(*services):
    """Starts the services in order. Nova's conductor and scheduler need a running Placement."""
    try:
        for service in services:
            await service.start()
        yield
    finally:
        await processes.end(services[0].stage.stack, kubelet.POD)


async def own_call(service, target):
    """Makes one of the calls in own_calls.py from the service's container, and returns its result."""
    program = shlex.quote((ROOT / "tests/support/stack/own_calls.py").read_text())
    output = await service.script(f"python -c {program} {service.name}_to_{target}")
    return re.search("^result: (.*)", output, re.M)[1]
