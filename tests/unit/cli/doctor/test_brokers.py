"""The doctor's question for an alarm, put to a local server that answers as RabbitMQ's management API does."""

from base64 import b64encode

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server

from activities.api.kubernetes.kinds import RABBITMQ_VHOST, SECRET
from activities.api.planes.controlplane import ControlPlane
from activities.kinds.rabbitmqvhost.bus import MANAGEMENT_URL
from worker.cli.cluster.orders import order_of
from worker.cli.doctor import brokers

PLANE = ControlPlane.model_validate(
    {
        "metadata": {"namespace": "openstack", "name": "cp"},
        "spec": {"infrastructure": {"messaging": {"clusterRef": {"name": "bus"}}}},
    }
)
VHOST = order_of(
    RABBITMQ_VHOST,
    "management",
    {"metadata": {"namespace": "openstack", "name": "nova"}, "spec": {"controlPlaneRef": {"name": "cp"}}},
)


class WithBroker:
    """A management cluster that has a RabbitmqCluster with these annotations, and its default user."""

    def __init__(self, annotations):
        self.annotations = annotations

    async def get(self, kind, namespace, name):
        if kind is SECRET:
            return {"data": dict.fromkeys(("username", "password"), b64encode(b"admin").decode())}
        meta = {"namespace": namespace, "name": name, "annotations": self.annotations}
        return {"metadata": meta, "spec": {}, "status": {"binding": {"name": "bus-default-user"}}}


@pytest.mark.parametrize(
    ("status", "body", "state", "text"),
    [
        (200, {"status": "ok"}, "ok", "has no alarm"),
        (503, {"status": "failed"}, "fail", "has a memory or disk alarm"),
        (503, {"message": "no upstream"}, "ok", "was not checked"),
        (401, {}, "ok", "was not checked"),
    ],
)
async def test_doctor_reports_a_broker_alarm_only_if_the_broker_itself_reports_one(status, body, state, text):
    async def alarms(_):
        return web.json_response(body, status=status)

    app = web.Application()
    app.router.add_get("/api/health/checks/alarms", alarms)
    async with Server(app) as server:
        (check,) = await brokers.check_alarms(WithBroker({MANAGEMENT_URL: str(server.make_url("/"))}), PLANE, [VHOST])
    assert check.state.value == state
    assert text in check.text


async def test_outside_the_cluster_doctor_sends_no_password_to_the_brokers_in_cluster_address(monkeypatch):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setattr("activities.clients.rabbitmq.management", lambda *_: pytest.fail("the broker was asked"))
    (check,) = await brokers.check_alarms(WithBroker({}), PLANE, [VHOST])
    assert check.skipped
    assert "rabbitmq-diagnostics" in check.text


async def test_a_broker_without_ordered_vhosts_is_not_asked_for_alarms():
    assert await brokers.check_alarms(WithBroker({}), PLANE, []) == []
