"""Runs the real Placement on the output of `c5c3-orders new service`, as docs/tutorials/service.md does."""

import asyncio
import os
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import yaml
from rich.console import Console

from deploy.local import kube, ports, processes
from deploy.local.commands import run
from deploy.local.demo.orders import ACCOUNT, CREDENTIAL, PROJECT, WHOLE_SERVICE
from deploy.local.demo.proofs import PATIENCE, Surprise, delivered, openstack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Process, Stack
from deploy.local.parts import keystone, kubelet

Object = dict[str, Any]

NEW_SERVICE = (
    *("new", "service", "placement", "-n", "team-b", "--type", "placement"),
    *("--plane", "openstack-ext/cp-ext", "--database", "--infrastructure-plane", "openstack/cp"),
)
_REPOSITORY = Path(__file__).parents[3]
_HOST_ID = "11111111-1111-4111-8111-111111111111"
_SERVER_ID = "22222222-2222-4222-8222-222222222222"


def pod_file(here: Stack) -> Path:
    return here.folder / "placement" / "pod.yaml"


async def order(here: Stack, *, vhost: bool) -> None:
    """Applies the sample's orders with this instance's URL and folder, and saves the pod's spec."""
    file = pod_file(here)
    command = [sys.executable, "-m", "worker.cli", *NEW_SERVICE]
    command += [f"--url=http://{kubelet.placement_address(here)}", f"--mount-path={file.parent / 'secrets'}"]
    if vhost:
        command.append("--vhost")

    async def printed(*more: str) -> str:
        return await run(*command, *more, env=_kubectl_variables(here), cwd=_REPOSITORY, remedy="see its --help")

    orders, pod = await asyncio.gather(printed(), printed("--env"))
    file.parent.mkdir(exist_ok=True)
    file.write_text(pod)
    for sample, body in zip(WHOLE_SERVICE, yaml.safe_load_all(orders), strict=False):
        await sample.place(here, body)


async def prepare(here: Stack) -> None:
    """Creates Placement's tables, and gives its endpoint the region that K-ORC 2.6 cannot set."""
    sync = _in_pod(here, "placement-manage", "db", "sync")
    await run(*sync, env=_kubectl_variables(here), remedy="see `make logs PART=mariadb`")
    (endpoint,) = (await ACCOUNT.read(here))["status"]["catalog"]["endpoints"]
    async with KeystoneAPI(here) as api:
        await api.request("PATCH", f"/endpoints/{endpoint['id']}", {"endpoint": {"region_id": keystone.REGION}})


@asynccontextmanager
async def serving(here: Stack) -> AsyncIterator[None]:
    """Runs Placement with the Secrets of this moment."""
    await processes.end(here, kubelet.POD)  # an interrupted run or the tutorial may have left one
    port = here.ports["placement"]
    if not ports.is_free(port):
        raise Surprise(f"Placement's port {port} is in use by {ports.holder(port)}")

    address = kubelet.placement_address(here)
    server = _in_pod(here, "gunicorn", "--no-control-socket", f"--bind={address}", "placement.wsgi.api")
    processes.start(here, kubelet.POD, Process(server, _kubectl_variables(here)))
    try:
        deadline = time.monotonic() + PATIENCE
        while not await kube.answers(f"http://{address}/"):
            if time.monotonic() > deadline:
                raise Surprise(f"Placement did not respond:\n{processes.last_words(here, kubelet.POD)}")
            await asyncio.sleep(0.1)
        yield
    finally:
        await processes.end(here, kubelet.POD)


async def request(here: Stack, login: dict[str, str], method: str, path: str, body: object = None) -> tuple[int, str]:
    """Calls the catalog's Placement, and returns status and text. `login` is a delivered Secret.

    Each call has a new token, so Placement has to ask Keystone instead of its cache.
    """
    async with KeystoneAPI(here) as api:
        token, details = await api.token(login["application_credential_id"], login["application_credential_secret"])
    (service,) = [entry for entry in details["catalog"] if entry["type"] == "placement"]
    url = service["endpoints"][0]["url"] + path
    # From 1.28 on, an allocation would need its consumer's generation.
    headers = {"X-Auth-Token": token, "OpenStack-API-Version": "placement 1.27"}
    async with aiohttp.request(method, url, json=body, headers=headers) as response:
        return response.status, await response.text()


async def allocate(here: Stack, project: str, cores: int) -> None:
    """Reports a host, and a server of the project on it. As for Nova, the role `service` allows that."""
    login = await delivered(here, ACCOUNT)
    allocation = {"allocations": {_HOST_ID: {"resources": {"VCPU": cores}}}, "project_id": project, "user_id": "demo"}
    for method, path, body in (
        ("POST", "/resource_providers", {"name": "demo-host", "uuid": _HOST_ID}),
        ("POST", f"/resource_providers/{_HOST_ID}/inventories", {"resource_class": "VCPU", "total": 64}),
        ("PUT", f"/allocations/{_SERVER_ID}", allocation),
    ):
        status, text = await request(here, login, method, path, body)
        made_by_an_earlier_run = method == "POST" and status == 409
        if status >= 400 and not made_by_an_earlier_run:
            raise Surprise(f"Placement returned {status} for {method} {path}: {text}")


async def answer_the_team(console: Console, here: Stack) -> None:
    """Starts Placement, and has the OpenStack client ask it for the usage of the tenant's project."""
    project = (await PROJECT.read(here))["status"]["projectID"]
    clouds = (await delivered(here, CREDENTIAL))["clouds.yaml"]
    await prepare(here)
    async with serving(here):
        console.print("  Placement created its tables and started, configured only by the delivered Secrets")
        await allocate(here, project, cores=2)
        console.print(f"  its account allocated 2 cores for the project {PROJECT.name}, as Nova would")
        # From 1.38 on, Placement groups the usage by consumer type.
        usage = await openstack(here, clouds, f"--os-placement-api-version=1.29 resource usage show {project}")
    if usage != "VCPU 2":
        raise Surprise(f"Placement reports the usage {usage!r} instead of 2 cores")
    console.print(f"  as {CREDENTIAL.name}, through the catalog, `openstack resource usage show`: {usage}")


def _in_pod(here: Stack, *command: str) -> tuple[str, ...]:
    return (str(kubelet.command(here)), "-n", ACCOUNT.namespace, str(pod_file(here)), *command)


def _kubectl_variables(here: Stack) -> dict[str, str]:
    search = os.pathsep.join([str(here.folder / "bin"), *os.get_exec_path()])
    return {"PATH": search, "KUBECONFIG": str(kube.kubeconfig(here, "management"))}
