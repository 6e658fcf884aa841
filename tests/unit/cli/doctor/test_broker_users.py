"""The doctor's checks of a broker's users and nodes, against local servers that answer like its management API."""

import asyncio
import shlex
from base64 import b64encode
from contextlib import AsyncExitStack
from dataclasses import dataclass, field

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server

from activities.api.children.manifests import REVOKED, ChildManifests
from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST, RABBITMQ_CLUSTER, SECRET
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.clients.errors import ClusterError
from activities.kinds.rabbitmqvhost.bus import MANAGEMENT_URL
from activities.kinds.rabbitmqvhost.topology import STRAY, TAG, USER, Topology, marks
from tests.support.command_line import closed_port
from tests.support.fakes.apiserver import FakeApiServer, plural_of
from worker.cli.doctor import planes
from worker.cli.doctor.brokers import BrokerRef
from worker.cli.output import show


@dataclass
class Broker:
    """`later` has the permissions from the second request on, if they differ. `garbage` replaces every answer."""

    vhosts: dict[str, list[str]] = field(default_factory=dict)
    permissions: list[tuple[str, str]] = field(default_factory=list)
    later: list[tuple[str, str]] | None = None
    nodes: dict[str, bool] = field(default_factory=lambda: {"rabbit@bus-0": True})
    garbage: object = None

    def issue(self, vhost, *generations):
        self.vhosts[vhost] = [TAG]
        self.permissions += [(f"{vhost}-v{number}", vhost) for number in generations]

    async def answer(self, request):
        documents = {
            "global-parameters/internal_cluster_id": {"value": "copied by an import"},
            "nodes": [{"name": name, "running": running} for name, running in self.nodes.items()],
            "vhosts": [{"name": name, "tags": tags} for name, tags in self.vhosts.items()],
            "permissions": [{"user": user, "vhost": vhost} for user, vhost in self.permissions],
        }
        if request.match_info["path"] == "permissions" and self.later is not None:
            self.permissions = self.later
        return web.json_response(self.garbage or documents[request.match_info["path"]])


class Cloud:
    """A management cluster. Each of its namespaces has a ControlPlane and the RabbitmqCluster `bus`."""

    def __init__(self, servers):
        self.servers = servers
        self.cluster = FakeApiServer()
        self.planes = {}

    def put(self, kind, namespace, name, metadata=None, **body):
        metadata = {**(metadata or {}), "namespace": namespace, "name": name, "resourceVersion": "1"}
        self.cluster.objects[plural_of(kind), namespace, name] = {**body, "metadata": metadata}

    async def serve(self, broker):
        app = web.Application()
        app.router.add_get("/api/{path:.*}", broker.answer)
        return str((await self.servers.enter_async_context(Server(app))).make_url("/"))

    def plane(self, namespace, url, broker="bus", **spec):
        infrastructure = {"messaging": {"clusterRef": {"name": broker}}}
        plane = {"metadata": {"namespace": namespace, "name": "cp"}, "spec": {"infrastructure": infrastructure}}
        self.planes[namespace] = ControlPlane.model_validate(plane)
        metadata = {"annotations": {MANAGEMENT_URL: url} if url else {}}
        self.put(RABBITMQ_CLUSTER, namespace, "bus", metadata, spec=spec, status={"binding": {"name": "admin"}})
        self.put(SECRET, namespace, "admin", data=dict.fromkeys(("username", "password"), b64encode(b"a").decode()))

    def order(self, *generations, namespace="openstack", cluster="", stem=USER, revoked=0):
        """Creates the Vhost and these User objects of the order `team-a/jobs`, and returns the name of its vhost."""
        ref = OrderRef(kind="RabbitMQVhost", cluster=cluster, namespace="team-a", name="jobs")
        topology = Topology(ChildManifests(marks(ref, "uid"), self.planes[namespace]), "bus", ref)
        for body in (topology.vhost(), *(topology.user(number, stem) for number in generations)):
            metadata = {**body["metadata"], "annotations": {REVOKED: str(revoked)}}
            self.put(body["kind"], namespace, metadata["name"], metadata, spec=body["spec"])
        return topology.vhost_name

    async def checks(self):
        return await planes._check_brokers(self.cluster, list(self.planes.values()))

    async def problems(self):
        problems = [check for check in await self.checks() if check.state.value != "ok" or check.skipped]
        assert "fail" not in [check.state.value for check in problems]
        return problems

    async def users_to_delete(self):
        scripts = [shlex.split(check.remedy.partition(": ")[2])[-1] for check in await self.problems()]
        return [user for script in scripts for user in script.partition(" | ")[0].split()[1:]]


@pytest.fixture
def broker():
    return Broker()


@pytest.fixture
async def cloud(broker):
    async with AsyncExitStack() as servers:
        cloud = Cloud(servers)
        cloud.plane("openstack", await cloud.serve(broker))
        yield cloud


async def test_printed_command_deletes_the_users_of_a_deleted_order(cloud, broker, tmp_path):
    broker.issue("jobs-0123abcd", 1, 2)
    (warning,) = await cloud.problems()
    command = warning.remedy.partition(": ")[2]
    for name, script in (("kubectl", 'echo "$2 $4"; shift 5; exec "$@"'), ("rabbitmqctl", 'echo "$@"')):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o700)
    shell = await asyncio.create_subprocess_shell(
        command, env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, stdout=asyncio.subprocess.PIPE
    )
    output, _ = await shell.communicate()
    assert output.decode().splitlines() == [
        "openstack bus-server-0",
        "delete_user jobs-0123abcd-v1",
        "delete_user jobs-0123abcd-v2",
    ]
    assert command in [line.plain for line in show.wrap_lines(show.styled(warning.remedy), 60)]


def test_broker_name_is_quoted_in_commands():
    assert shlex.split(BrokerRef("openstack", "a b;c").command("true"))[4] == "a b;c-server-0"


@pytest.mark.parametrize("cluster", ["", "edge-1"])
async def test_only_the_generation_without_a_user_object_is_reported(cloud, broker, cluster):
    vhost = cloud.order(2, 3, 4, cluster=cluster)
    broker.issue(vhost, 1, 2, 3)
    assert await cloud.users_to_delete() == [f"{vhost}-v1"]


async def test_user_of_a_revoked_namespace_is_reported(cloud, broker):
    vhost = cloud.order(revoked=2)
    broker.issue(vhost, 2)
    assert await cloud.users_to_delete() == [f"{vhost}-v2"]


async def test_user_that_its_order_is_already_removing_is_not_reported(cloud, broker):
    broker.issue(cloud.order(1, stem=STRAY), 1)
    assert await cloud.problems() == []


async def test_user_that_is_created_or_deleted_during_the_check_is_not_reported(cloud, broker):
    vhost = cloud.order(2)
    broker.issue(vhost, 1, 2)
    broker.later = [(f"{vhost}-v{number}", vhost) for number in (2, 3)]
    assert await cloud.problems() == []


async def test_newest_user_of_a_live_order_gets_a_resync_first(cloud, broker):
    broker.issue(cloud.order(1, cluster="edge-1"), 1, 2)
    (warning,) = await cloud.problems()
    assert "may still be in use" in warning.text
    assert warning.remedy.split("`")[1] == "c5c3-orders resync RabbitMQVhost:team-a/jobs@edge-1"


@pytest.mark.parametrize(
    ("user", "vhost", "tags"),
    [
        ("jobs-0123abcd-v1", "jobs-0123abcd", []),
        ("jobs-0123abcd-v1", "jobs-0123abcd", [f"not-{TAG}"]),
        ("jobs-0123abcd-v1", "nova", [TAG]),
        ("jobs-0123abcd-v01", "jobs-0123abcd", [TAG]),
        ("jobs-0123abcd-v1\n", "jobs-0123abcd", [TAG]),
        ("monitoring", "jobs-0123abcd", [TAG]),
        ("nova-v1", "nova", [TAG]),
        ("$(id)-0123abcd-v1", "$(id)-0123abcd", [TAG]),
    ],
)
async def test_foreign_user_is_not_reported(cloud, broker, user, vhost, tags):
    broker.vhosts = {"jobs-0123abcd": [TAG], vhost: tags}
    broker.permissions = [(user, vhost)]
    assert await cloud.problems() == []


async def test_user_with_permissions_on_other_vhosts_gets_no_delete_command(cloud, broker):
    broker.issue("jobs-0123abcd", 1)
    broker.permissions.append(("jobs-0123abcd-v1", "nova"))
    (warning,) = await cloud.problems()
    assert warning.remedy.endswith("rabbitmqctl list_user_permissions jobs-0123abcd-v1")


async def test_untagged_vhost_of_a_live_order_is_checked(cloud, broker):
    vhost = cloud.order(2)
    broker.issue(vhost, 1, 2)
    broker.vhosts[vhost] = []
    assert await cloud.users_to_delete() == [f"{vhost}-v1"]


async def test_broker_that_two_namespaces_share_is_checked_once_against_both(cloud, broker):
    cloud.plane("second", await cloud.serve(broker))
    vhost = cloud.order(2, namespace="second")
    broker.issue(vhost, 1, 2)
    assert await cloud.users_to_delete() == [f"{vhost}-v1"]


async def test_user_object_for_another_broker_does_not_hide_a_revoked_user(cloud, broker):
    second = Broker(nodes={"rabbit@second-0": True})
    cloud.plane("second", await cloud.serve(second))
    vhost = cloud.order(1, namespace="second")
    for each in (broker, second):
        each.issue(vhost, 1)
    (warning,) = await cloud.problems()
    assert warning.text.startswith("RabbitmqCluster openstack/bus has revoked users")


async def test_user_object_counts_if_its_rabbitmqcluster_cannot_be_compared(cloud, broker):
    cloud.plane("second", await cloud.serve(Broker(garbage="not RabbitMQ")))
    broker.issue(cloud.order(1, namespace="second"), 1)
    assert all(check.skipped for check in await cloud.problems())


async def test_previous_broker_of_a_plane_is_checked_while_it_has_an_order(cloud, broker):
    cloud.plane("openstack", await cloud.serve(broker), broker="new")
    vhost = cloud.order(2)
    broker.issue(vhost, 1, 2)
    assert await cloud.users_to_delete() == [f"{vhost}-v1"]


async def test_broker_outside_the_planes_namespaces_is_not_contacted(cloud):
    cloud.plane("tenant", await cloud.serve(Broker()))
    cloud.order(1, namespace="tenant")
    del cloud.planes["tenant"]
    assert [check for check in await cloud.checks() if "tenant" in check.text] == []


async def test_users_are_reported_after_the_topology_operator_was_uninstalled(cloud, broker):
    cloud.cluster.lacks |= {BROKER_USER, BROKER_VHOST}
    broker.issue("jobs-0123abcd", 1)
    assert await cloud.users_to_delete() == ["jobs-0123abcd-v1"]


async def test_commands_cover_thousands_of_users_in_batches(cloud, broker):
    for number in range(5001):
        broker.issue(f"jobs-{number:08x}", 1)
    assert await cloud.users_to_delete() == [user for user, _ in broker.permissions]
    assert max(len(check.remedy) for check in await cloud.problems()) < 2000


@pytest.mark.parametrize("fault", ["closed port", "only for pods", "no list", "no columns"])
async def test_unreachable_broker_is_skipped_with_rabbitmqctl_commands(cloud, broker, monkeypatch, fault):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    broker.garbage = {"no list": {"hello": "world"}, "no columns": [{}]}.get(fault)
    with closed_port() as address:
        if fault == "closed port":
            cloud.plane("openstack", address)
        elif fault == "only for pods":
            monkeypatch.setattr("activities.clients.rabbitmq.management", lambda *_: pytest.fail("it was contacted"))
            cloud.plane("openstack", "")
        nodes, users = await cloud.problems()
    assert (nodes.skipped, users.skipped) == (True, True)
    assert nodes.text.endswith(": kubectl -n openstack exec bus-server-0 -- rabbitmqctl cluster_status")
    assert users.text.endswith(": kubectl -n openstack exec bus-server-0 -- rabbitmqctl list_users")


@pytest.mark.parametrize(
    ("spec", "running", "commands"),
    [
        ({}, [True], 0),
        ({"replicas": 3}, [True, True, True], 0),
        ({"replicas": 3}, [True], 3),
        ({"replicas": 3}, [True, True, False], 3),
        ({"replicas": 1}, [True, True], 1),
    ],
)
async def test_running_nodes_are_compared_with_the_replicas(cloud, broker, spec, running, commands):
    broker.nodes = {f"rabbit@bus-{number}": is_running for number, is_running in enumerate(running)}
    cloud.plane("openstack", await cloud.serve(broker), **spec)
    assert sum(check.remedy.count("rabbitmqctl cluster_status") for check in await cloud.problems()) == commands


async def test_broker_that_cannot_be_looked_up_hides_no_revoked_user_of_another(cloud, broker):
    vhost = cloud.order(2)
    broker.issue(vhost, 1, 2)
    cloud.plane("other", "")
    request = cloud.cluster._request

    async def failing(method, kind, namespace, *more, **options):
        if namespace == "other":
            raise ClusterError("reading", 403, "Forbidden", "")
        return await request(method, kind, namespace, *more, **options)

    cloud.cluster._request = failing
    problems = await cloud.problems()
    assert any(f"{vhost}-v1" in check.remedy for check in problems)
    assert any("other/bus" in check.text for check in problems)
