"""Login plugins, an ended token and a rotated CA, on API servers of their own."""

import asyncio
import base64
import json
import os
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest
import pytest_asyncio
from temporalio.client import Client

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.orders.identity import OrderRef
from activities.clients.kube import kubeconfig
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, connect_management
from deploy.local import kube, pki, stack
from deploy.local.api import Api, ApiError
from deploy.local.part import Stack
from deploy.local.parts import operator, temporal
from tests import ROOT
from tests.prove.conftest import INSTANCE
from tests.support.plugins import PROMPT, Plugin, in_terminal
from tests.support.temporal import temporal_program
from tests.support.waiting import until
from tests.support.watcher.forwarder import Forwarder, forwarding
from tests.support.worker.program import Program, free_port
from worker.cli.cluster import kubeconfig as persons
from worker.settings import WorkerSettings


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def servers() -> AsyncIterator[Stack]:
    name = f"{INSTANCE}-logins"
    yield await stack.up(name, ("crds", "operator", "temporal"))
    if not os.environ.get("C5C3_PROVE_KEEP"):
        await stack.down(name, forget=True)


@asynccontextmanager
async def closed(client: Cluster | Clusters) -> AsyncIterator[None]:
    try:
        yield
    finally:
        await client.close()


async def new_token(here: Stack, cluster: str = "management") -> tuple[str, str]:
    """A token of the operator, and the path of the Secret with which it ends."""
    namespace = f"/api/v1/namespaces/{operator.SYSTEM}"
    name = f"bound-{secrets.token_hex(4)}"
    await kube.call(here, cluster, "POST", f"{namespace}/secrets", {"metadata": {"name": name}})
    request = {"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": name}}}
    answer = await kube.call(here, cluster, "POST", f"{namespace}/serviceaccounts/{operator.ACCOUNT}/token", request)
    return answer["status"]["token"], f"{namespace}/secrets/{name}"


def content(here: Stack, user: Object, cluster: str = "management", **fields: object) -> str:
    """A kubeconfig with the cluster's present CA."""
    config = json.loads(kube.kubeconfig(here, cluster).read_text())
    config["clusters"][0]["cluster"] |= fields
    config["users"][0]["user"] = user
    return json.dumps(config)


async def rotate_authority(here: Stack, cluster: str) -> None:
    """Restarts the API server with a certificate of a new CA. Tokens stay valid."""
    await stack.kill_part(here, cluster)
    pki.authority(here, cluster).certificate.unlink()
    await stack.start_part(here, cluster)


async def rotate_authority_while_serving(here: Stack, forwarder: Forwarder) -> None:
    """The API server loads a certificate of a new CA without a restart. Then its clients have to connect again."""
    pki.authority(here, "management").certificate.unlink()
    pki.serving(here, "management")
    admin = kube.kubeconfig(here, "management")
    pki.client_kubeconfig(here, "management", "admin", admin, groups=("system:masters",))
    await until(partial(stack.find(here, "management").ready, here), seconds=120)
    forwarder.cut()


@pytest.fixture
async def forwarder(servers: Stack) -> AsyncIterator[Forwarder]:
    async with forwarding("127.0.0.1", servers.ports["management"]) as started:
        yield started


def worker_settings(here: Stack, config: Path) -> dict[str, str]:
    return {
        "C5C3_KUBECONFIG": str(config),
        "C5C3_TEMPORAL_ADDRESS": temporal.address(here),
        "C5C3_HTTP_ADDRESS": f"127.0.0.1:{free_port()}",
    }


async def test_login_plugin_gets_the_cluster_info_and_can_prompt_a_person(servers: Stack, tmp_path: Path) -> None:
    plugin = Plugin(tmp_path)
    plugin.returns(token=(await new_token(servers))[0])
    extensions = [{"name": "client.authentication.k8s.io/exec", "extension": {"shootRef": {"name": "one"}}}]
    user = plugin.user(provideClusterInfo=True, interactiveMode="Always")
    (tmp_path / "config").write_text(content(servers, user, extensions=extensions))
    environment = {"PATH": os.defpath, "PYTHONPATH": str(ROOT), "KUBECONFIG": str(tmp_path / "config")}
    environment["TEMPORAL_ADDRESS"] = temporal.address(servers)
    async with in_terminal("-m", "worker.cli", "list", env=environment) as terminal:
        await terminal.shows(PROMPT)
        terminal.type("1234")
        assert await terminal.process.wait() == 0, await terminal.screen()
    assert plugin.typed == "1234"
    authority = base64.b64encode(pki.authority(servers, "management").certificate.read_bytes()).decode()
    cluster = {
        "server": pki.server(servers, "management"),
        "certificate-authority-data": authority,
        "config": {"shootRef": {"name": "one"}},
    }
    assert plugin.runs == [{"interactive": True, "cluster": cluster}]


async def test_login_plugin_prompts_on_the_workers_terminal_and_not_in_its_log(servers: Stack, tmp_path: Path) -> None:
    plugin = Plugin(tmp_path)
    plugin.returns(token=(await new_token(servers))[0])
    (tmp_path / "config").write_text(content(servers, plugin.user()))
    worker = Program(tmp_path, worker_settings(servers, tmp_path / "config"))
    environment = {"PATH": os.defpath, "PYTHONPATH": str(ROOT), **worker.settings}
    async with in_terminal("-m", "worker", env=environment, log=tmp_path / "log") as terminal:
        await terminal.shows(PROMPT)
        terminal.type("1234")
        await worker.logs("serving orders")
    assert PROMPT not in worker.log()


async def test_parallel_requests_share_one_login_renewal(servers: Stack, tmp_path: Path) -> None:
    token, bound = await new_token(servers)
    plugin = Plugin(tmp_path)
    plugin.returns(token=token)
    (tmp_path / "config").write_text(content(servers, plugin.user(interactiveMode="Never")))
    (tmp_path / "first").write_text(content(servers, {"token": token}))

    async def has_ended() -> bool:
        try:
            await asyncio.to_thread(Api(tmp_path / "first").call, "GET", "/version")
        except ApiError as error:
            return error.code == 401
        return False

    cluster = await connect_management(tmp_path / "config")
    async with closed(cluster):
        await cluster.list(KEYSTONE_PROJECT)
        await kube.call(servers, "management", "DELETE", bound)
        await until(has_ended, bool, 60)
        plugin.returns(token=(await new_token(servers))[0])
        answers = await asyncio.gather(*(cluster.list(KEYSTONE_PROJECT) for _ in range(20)), return_exceptions=True)
    assert [each for each in answers if isinstance(each, Exception)] == []
    assert len(plugin.runs) == 2


@pytest.mark.parametrize("source", ["pod", "operator", "person"])
async def test_client_reloads_the_api_servers_ca_after_it_is_rotated(
    servers: Stack, source: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    token, _ = await new_token(servers)
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(servers.ports["management"]))

    def write() -> None:
        (tmp_path / "token").write_text(token)
        (tmp_path / "ca.crt").write_bytes(pki.authority(servers, "management").certificate.read_bytes())
        (tmp_path / "config").write_text(content(servers, {"token": token}))

    write()
    if source == "person":
        cluster = await persons.connect(tmp_path / "config", None)
    else:
        cluster = await connect_management(tmp_path / "config" if source == "operator" else None)
    async with closed(cluster):
        await cluster.list(KEYSTONE_PROJECT)
        await rotate_authority(servers, "management")
        write()
        await asyncio.gather(*(cluster.list(KEYSTONE_PROJECT) for _ in range(20)))


async def test_new_ca_in_a_cluster_registration_is_used_at_once(servers: Stack) -> None:
    token, _ = await new_token(servers, "target")

    async def register() -> None:
        change = {"stringData": {"kubeconfig": content(servers, {"token": token}, "target")}}
        await kube.patch(servers, "management", "secrets", operator.CLUSTERS, operator.TARGET, change)

    await register()
    clusters = Clusters(await connect_management(kube.kubeconfig(servers, "management")), operator.CLUSTERS)
    async with closed(clusters):
        target = await clusters.get(operator.TARGET)
        await target.list(KEYSTONE_PROJECT)
        await rotate_authority(servers, "target")
        await register()
        await target.list(KEYSTONE_PROJECT)


async def test_a_worker_is_not_ready_until_it_has_the_new_ca(servers: Stack, tmp_path: Path) -> None:
    token, _ = await new_token(servers)
    (tmp_path / "config").write_text(content(servers, {"token": token}))
    worker = Program(tmp_path, worker_settings(servers, tmp_path / "config"))
    await worker.start()
    try:
        await worker.wait_for_readyz(200, "ready")
        await rotate_authority(servers, "management")
        client = await Client.connect(temporal.address(servers))
        order = OrderRef(kind=KEYSTONE_PROJECT.kind, cluster="", namespace="team-a", name=secrets.token_hex(4))
        run = await client.start_workflow(order.kind, id=order.workflow_id, task_queue=WorkerSettings().task_queue)
        await until(worker.readyz, lambda answer: "certificate verification failed" in answer[1], 30)
        await run.terminate()
        (tmp_path / "config").write_text(content(servers, {"token": token}))
        await worker.wait_for_readyz(200, "ready")
    finally:
        await worker.kill()


async def test_run_prompts_for_the_login_once_and_survives_a_ca_rotation(servers, forwarder, tmp_path):
    """It has three clients. This test is the last, because the Lease of `run` keeps workers from starting.

    The API server is not restarted. That can take more than ten seconds, after which `run` has to exit.
    """
    plugin = Plugin(tmp_path)
    plugin.returns(token=(await new_token(servers))[0])
    server = f"https://127.0.0.1:{forwarder.port}"
    (tmp_path / "config").write_text(content(servers, plugin.user(), server=server))
    path = os.pathsep.join([str(Path(temporal_program()).parent), os.defpath])
    environment = {"PATH": path, "PYTHONPATH": str(ROOT), "KUBECONFIG": str(tmp_path / "config")}
    async with in_terminal("-m", "worker.cli", "run", env=environment) as terminal:
        await terminal.shows(PROMPT)
        terminal.type("1234")
        await terminal.shows("serving orders")
        await rotate_authority_while_serving(servers, forwarder)
        await terminal.shows("certificate verification failed")
        (tmp_path / "config").write_text(content(servers, plugin.user(), server=server))
        order = {
            "apiVersion": "c5c3.io/v1alpha1",
            "kind": "KeystoneProject",
            "metadata": {"namespace": "team-a", "name": "after"},
            "spec": {"controlPlaneRef": {"name": "cp", "namespace": "openstack"}},
        }
        await kube.apply(servers, "management", [order])
        read = partial(kube.get, servers, "management", "keystoneprojects.c5c3.io", "team-a", "after")
        await until(read, lambda found: len(found.get("status", {}).get("conditions", [])) > 1)
        assert terminal.process.returncode is None
    assert plugin.runs == [{"interactive": True}]
