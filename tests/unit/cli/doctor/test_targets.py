"""The doctor's checks of a target cluster that is registered for single namespaces."""

import base64

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.errors import ClusterError
from activities.clients.kube import clusters as registrations
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.steps import admission
from worker.cli.cluster.orders import OrderList, order_of
from worker.cli.doctor import targets
from worker.cli.doctor.check import CheckState


class Target(FakeApiServer):
    """A cluster that has only the namespace `live`. An older chart grants nothing outside that namespace."""

    def __init__(self, is_older):
        super().__init__("edge-1")
        self.is_older = is_older

    async def server_version(self):
        return "v1.34.1"

    async def schemas(self, _kind):
        return {}

    async def get(self, _kind, _namespace, name):
        if name == "live":
            return {"metadata": {"name": name}}
        if self.is_older:
            raise ClusterError("reading Namespace", 403, "Forbidden", "")
        return None

    async def create(self, _kind, body):
        asked = body.get("spec", {}).get("resourceAttributes", {})
        allowed = asked.get("namespace") == "live" or ("name" in asked and not self.is_older)
        return {"status": {"allowed": allowed, "userInfo": {"username": "operator"}}}


class Registered:
    """The clients of an installation with one target cluster."""

    def __init__(self, target, namespaces):
        self.management = FakeApiServer()
        self.server = target
        self.namespaces = namespaces

    async def registered(self):
        return [self.server.name]

    async def get(self, _name):
        return self.server

    async def target(self, name):
        return registrations.Target(name)

    async def registration(self, _name):
        return {"data": {"namespaces": base64.b64encode(self.namespaces.encode()).decode()}}


async def problems(namespaces, *, is_older=False):
    checks = await targets.checks(Registered(Target(is_older), namespaces), REGISTRY, None)
    return [check for check in checks if check.state in (CheckState.WARN, CheckState.FAIL)]


@pytest.mark.parametrize("namespaces", ["deleted", "deleted,live"])
async def test_deleted_namespace_is_one_warning(namespaces):
    (check,) = await problems(namespaces)
    assert check.state is CheckState.WARN
    assert "remove deleted from the registration Secret edge-1" in check.remedy
    assert "helm upgrade" in check.remedy


async def test_namespace_that_cannot_be_read_is_a_failure():
    checks = await problems("deleted,live", is_older=True)
    assert {check.state for check in checks} == {CheckState.FAIL}
    assert "If the namespace was deleted" in checks[0].remedy


async def test_only_an_older_chart_gets_a_warning_about_deleting_namespaces():
    assert await problems("live") == []
    (check,) = await problems("live", is_older=True)
    assert check.state is CheckState.WARN
    assert "upgrade the chart" in check.remedy


@pytest.mark.parametrize(
    ("has_evidence", "kept", "words"),
    [(True, ["old"], "new and old are the same cluster"), (False, ["new", "old"], "seem to be the same cluster")],
)
async def test_orders_with_one_uid_are_duplicates_only_with_evidence(has_evidence, kept, words):
    server = FakeApiServer()
    clusters = admission.Registered(old=server, new=server if has_evidence else FakeApiServer())
    raw = {"metadata": {"name": "app", "namespace": "team-a", "uid": "same"}, "spec": {}}
    listed = OrderList(
        orders=tuple(order_of(KEYSTONE_PROJECT, name, raw) for name in ("new", "old")), unread=(), answered=True
    )
    remaining, (check,) = await targets.deduplicate_orders(clusters, REGISTRY, listed)
    assert [order.cluster for order in remaining.orders] == kept
    assert words in check.text
    assert "previousNames" in check.remedy


async def test_rename_in_progress_is_not_reported_as_a_second_registration():
    server = FakeApiServer()
    clusters = admission.Registered(old=server, new=server).renamed("new", "old")
    raw = {"metadata": {"name": "app", "namespace": "team-a", "uid": "same"}, "spec": {}}
    orders = tuple(order_of(KEYSTONE_PROJECT, name, raw) for name in ("new", "old"))
    remaining, checks = await targets.deduplicate_orders(
        clusters, REGISTRY, OrderList(orders=orders, unread=(), answered=True)
    )
    assert ([order.cluster for order in remaining.orders], checks) == (["old"], [])


@pytest.mark.parametrize(
    ("previous", "expected"),
    [
        ({"a": "gone"}, []),
        ({"a": "b,gone", "b": "gone"}, ["b is still registered, although a lists it under previousNames"]),
        ({"a": "gone", "b": "gone"}, ["a and b both list gone under previousNames, so neither inherits from it"]),
    ],
)
async def test_previous_name_that_is_registered_or_listed_twice_is_reported(previous, expected):
    clusters = admission.Registered(a=FakeApiServer(), b=FakeApiServer())
    for name, names in previous.items():
        clusters.renamed(name, names)
    assert [check.text for check in await targets._check_previous_names(clusters, ["a", "b"])] == expected
