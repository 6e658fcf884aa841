"""The start checks of `run` during an outage of the API server, and beside an installation in another namespace."""

import asyncio
import time

import pytest

from activities.clients.errors import ClusterError
from tests.support import clock
from tests.support.registry import REGISTRY
from watcher.leader import NAME
from watcher.standalone.checks import OtherInstallations, check_prepared
from worker.checks import check_cluster
from worker.runtime.installation import RUN, Installation
from worker.runtime.startup import CannotStart
from worker.settings import WorkerSettings

CHECKS = {
    "prepared": lambda server: check_prepared(server, WorkerSettings(), REGISTRY, ()),
    "worker": lambda server: check_cluster(server, WorkerSettings(), REGISTRY),
    "others": lambda server: OtherInstallations(server, "c5c3-system").check(take_over=False),
}


class Server:
    """Has every kind and namespace. The requests named in `failing` fail with `status`."""

    def __init__(self, *failing: str) -> None:
        self.failing = failing
        self.status = 503
        self.lease = None

    def renew(self, seconds: int) -> None:
        now = str(time.monotonic())
        metadata = {"namespace": "elsewhere", "name": NAME, "resourceVersion": now}
        spec = {"holderIdentity": "other", "leaseDurationSeconds": seconds, "renewTime": now}
        self.lease = Installation(RUN).named_in({"metadata": metadata, "spec": spec})

    async def get(self, kind, namespace, name):
        self._fail("get")
        return self.lease if name == NAME else {}

    async def list(self, kind, namespace=None, **_):
        self._fail("list")
        return {"items": [self.lease] if self.lease else []}

    def _fail(self, verb: str) -> None:
        if verb in self.failing:
            raise ClusterError("reading", self.status, "", "")


@pytest.mark.parametrize("check", CHECKS)
@pytest.mark.parametrize("failing", [("get", "list"), ("list",)], ids=["from the start", "after the first request"])
@clock.virtual
async def test_start_check_in_a_pod_waits_until_the_api_server_is_back(check, failing, monkeypatch) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
    server = Server(*failing)
    checking = asyncio.create_task(CHECKS[check](server))
    await asyncio.sleep(600)
    assert not checking.done()
    server.failing = ()
    await checking


@pytest.mark.parametrize("check", ["prepared", "worker"])
@pytest.mark.parametrize(("in_pod", "status"), [(False, 503), (True, 403)])
@clock.virtual
async def test_start_check_gives_up_on_a_workstation_or_without_permission(check, in_pod, status, monkeypatch) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
    if not in_pod:
        monkeypatch.delenv("KUBERNETES_SERVICE_HOST")
    server = Server("get", "list")
    server.status = status
    with pytest.raises(CannotStart):
        await asyncio.wait_for(CHECKS[check](server), 35)


@clock.virtual
async def test_installation_in_another_namespace_counts_as_stopped_only_once_its_lease_has_expired() -> None:
    server = Server()
    server.renew(90)
    asyncio.get_running_loop().call_later(55, server.renew, 90)
    with pytest.raises(CannotStart, match="other is already reconciling"):
        await CHECKS["others"](server)
    await asyncio.wait_for(CHECKS["others"](server), 95)


@clock.virtual
async def test_new_installation_is_detected_after_a_restarting_api_server_has_denied_the_list() -> None:
    server = Server("list")
    server.status = 403
    watching = asyncio.create_task(OtherInstallations(server, "c5c3-system").started())
    await asyncio.sleep(30)
    server.failing = ()
    server.renew(15)
    assert "another installation has started" in await asyncio.wait_for(watching, 30)
