"""Runs real OpenStack services as processes, with the output of `new service` and the scripts of their types."""

from __future__ import annotations

import base64
import json
import re
import shlex
import sys
from contextlib import asynccontextmanager
from dataclasses import dataclass

import aiohttp
import pytest

from deploy.local import processes
from deploy.local.demo import proofs
from deploy.local.demo.orders import CREDENTIAL
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.parts import keystone, kubelet
from deploy.local.provide import venvs
from tests import ROOT
from tests.support.stack.shell import Shell
from worker.cli.manifests.service_types import settings_for

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has more than one loopback address")


@dataclass(frozen=True)
class Image:
    """What a container image and its owner add to the printed settings.

    variables  no credential of an order is among them; `{etc}` is the package's folder of configuration files
    config     the text of its configuration file
    daemons    the processes beside the API server
    """

    service_type: str
    application: str
    url_path: str = ""
    variables: tuple[str, ...] = ()
    config: str = ""
    daemons: tuple[str, ...] = ()


IMAGES = {
    "placement": Image("placement", "placement.wsgi.api"),
    "glance": Image(
        "image",
        "glance.wsgi.api",
        variables=("OS_GLANCE_CONFIG_DIR={etc}", "OS_GLANCE_STORE__FILESYSTEM_STORE_DATADIR={folder}/images"),
    ),
    "barbican": Image(
        "key-manager",
        # barbican.wsgi.api makes the same call, with a fixed path in /etc.
        "paste.deploy:loadapp('config:{etc}/barbican-api-paste.ini')",
        # This option takes several values, which oslo.config cannot read from a variable.
        config=f"[simple_crypto_plugin]\nkek = {base64.b64encode(bytes(32)).decode()}\n",
    ),
    "neutron": Image(
        "network",
        "neutron.wsgi.api",
        variables=(
            "OS_NEUTRON_CONFIG_FILES={folder}/neutron.conf",
            "OS_DEFAULT__API_PASTE_CONFIG={etc}/api-paste.ini",
            "OS_DEFAULT__CORE_PLUGIN=ml2",
        ),
    ),
    "cinder": Image("block-storage", "cinder.wsgi.api", "/v3", ("OS_DEFAULT__API_PASTE_CONFIG={etc}/api-paste.ini",)),
    "nova": Image(
        "compute",
        "nova.wsgi.osapi_compute",
        "/v2.1",
        (
            "OS_NOVA_CONFIG_FILES={etc}/api-paste.ini;{folder}/nova.conf",
            "OS_CONDUCTOR__WORKERS=1",
            "OS_SCHEDULER__WORKERS=1",
        ),
        daemons=("nova-conductor", "nova-scheduler"),
    ),
}
_WRITABLE_FOLDERS = (
    "HOME={folder}",
    "TMPDIR={folder}",
    "OS_DEFAULT__STATE_PATH={folder}",
    "OS_OSLO_CONCURRENCY__LOCK_PATH={folder}",
)


class Service:
    """One service in `team-b`. Everything that its containers print is appended to `log`."""

    def __init__(self, stage, name, folder, login):
        self.stage = stage
        self.name = name
        self.image = IMAGES[name]
        self.settings = settings_for(self.image.service_type)
        self.address = f"127.0.1.{list(IMAGES).index(name) + 1}:{stage.stack.ports['placement']}"
        self.folder = folder / name
        self.folder.mkdir()
        (self.folder / f"{name}.conf").write_text(self.image.config)
        self.log = self.folder / "container.log"
        self._database_service = ""
        self._venv = venvs.path(stage.stack.home, name)
        self._shell = Shell(stage, self.folder, **login)

    async def run(self, *commands):
        """Runs commands as the service's owner."""
        return await self._shell.run("\n".join(("cd", *commands)), seconds=600)

    @asynccontextmanager
    async def ordered(self, infrastructure="openstack"):
        """Applies its orders. `infrastructure` is the namespace of the ControlPlane with MariaDB and RabbitMQ."""
        await venvs.provide(self.stage.stack.home, self.name)
        new = (
            f"c5c3-orders new service {self.name} -n team-b --type {self.image.service_type}"
            f" --url http://{self.address}{self.image.url_path} --plane openstack-ext/cp-ext"
            f' --database --infrastructure-plane {infrastructure}/cp --mount-path "$PWD/secrets"'
        )
        if self.settings.needs_vhost:
            new += " --vhost"
        assert await self.run(f"{new} | sed s/Retain/Delete/ > orders.yaml", f"{new} --env > pod.yaml") == ""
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
        for daemon in self.image.daemons:
            await self.run(f"{self._in_pod(daemon)} >> container.log 2>&1 &")
        await self.start_api()

    async def start_api(self):
        # Nova, Cinder and Neutron parse the server's arguments as their own, so gunicorn must have none.
        options = {
            "wsgi_app": self._filled(self.image.application),
            "bind": self.address,
            "threads": 4,
            "timeout": 0,
            "control_socket_disable": True,
        }
        (self.folder / "gunicorn.conf.py").write_text("".join(f"{key} = {value!r}\n" for key, value in options.items()))
        await self.run(
            f"{self._in_pod('gunicorn')} >> container.log 2>&1 &",
            f"curl -s --retry 60 --retry-delay 1 --retry-connrefused {self.address} || ! tail -60 container.log",
        )

    async def request(self, method, path, body=None):
        """Calls the catalog's endpoint as the demo's tenant, and returns the answer. A new token avoids any cache."""
        login = await proofs.delivered(self.stage.stack, CREDENTIAL)
        async with KeystoneAPI(self.stage.stack) as api:
            token, details = await api.token(login["application_credential_id"], login["application_credential_secret"])
        (entry,) = [entry for entry in details["catalog"] if entry["type"] == self.image.service_type]
        headers = {
            "X-Auth-Token": token,
            "Accept": "application/json",
            "OpenStack-API-Version": "compute 2.69, placement 1.27, volume 3.0",
        }
        content = {"data": body} if isinstance(body, bytes) else {"json": body}
        async with aiohttp.request(method, entry["endpoints"][0]["url"] + path, headers=headers, **content) as response:
            text = await response.text()
        assert response.ok, f"{method} {path}: {response.status} {text}\n{self.log.read_text()[-4000:]}"
        return json.loads(text or "null")

    def passwords(self):
        """Returns the passwords that its latest container got."""
        files = self.folder.glob("secrets/*/*")
        return {file.read_text() for file in files if file.name in ("password", "application_credential_secret")}

    def _filled(self, text):
        return text.format(etc=self._venv / "etc" / self.name, folder=self.folder)

    def _in_pod(self, *command):
        variables = [
            f"PATH={self._venv}/bin:/usr/bin:/bin",
            *map(self._filled, _WRITABLE_FOLDERS + self.image.variables),
        ]
        return shlex.join(
            [
                "in-pod",
                f"--database-service={self._database_service}",
                "-n",
                "team-b",
                "pod.yaml",
                "env",
                *variables,
                *command,
            ]
        )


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
    program = shlex.quote(str(ROOT / "tests/support/stack/own_calls.py"))
    output = await service.script(f"python -P {program} {service.name}_to_{target}")
    return re.search("^result: (.*)", output, re.M)[1]
