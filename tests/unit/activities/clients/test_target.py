"""A target cluster's client returns only validated objects."""

from random import Random
from unittest.mock import AsyncMock

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, MARIADB, NAMESPACE, SECRET
from activities.clients.errors import ClusterError
from activities.clients.kube import transport
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.target import TargetCluster
from tests.support import clock, kubeconfigs
from tests.support.arbitrary_json import distorted
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.hooks import Validated
from tests.support.watcher.objects import order

META = {"namespace": "team-a", "name": "one", "uid": "1", "resourceVersion": "5"}
IMPOSTORS = [
    {"metadata": {**META, "namespace": "openstack"}},
    {"metadata": {**META, "name": "../other"}},
    {"metadata": {**META, "resourceVersion": "x"}},
    {"metadata": {**META, "uid": []}},
    {"metadata": "text"},
    {},
]


def answering(answer, *events):
    async def watch(*_args, **_options):
        for event in events:
            yield event

    server = FakeApiServer("edge-1")
    server._request = AsyncMock(return_value=answer)
    server.watch = watch
    return Validated(server)


async def test_registration_gets_the_validating_client():
    config = {
        "current-context": "one",
        "contexts": [{"name": "one", "context": {"cluster": "one", "user": "one"}}],
        "clusters": [{"name": "one", "cluster": {"server": "https://edge.invalid"}}],
        "users": [{"name": "one", "user": {"token": "t"}}],
    }
    assert isinstance(await kubeconfigs.target(config), TargetCluster)


def test_only_two_methods_use_the_connection_and_both_are_validated():
    members = vars(Cluster).items()
    senders = {name for name, member in members if {"call", "stream"} & {*_names_in(member)}}
    assert senders <= vars(TargetCluster).keys()
    assert len(senders) == 2


def _names_in(member):
    return member.__code__.co_names if hasattr(member, "__code__") else ()


@pytest.mark.parametrize("answer", [*IMPOSTORS, {"metadata": {**META, "name": "other"}}])
@clock.virtual
async def test_request_for_one_object_fails_if_another_is_returned(answer):
    cluster = answering(answer)
    body = {"metadata": {"namespace": "team-a", "name": "one"}}
    for request in (
        cluster.get(SECRET, "team-a", "one"),
        cluster.create(SECRET, body),
        cluster.apply(SECRET, body, force=True),
        cluster.patch(SECRET, "team-a", "one", body),
    ):
        with pytest.raises(ClusterError, match=r"on cluster edge-1.*not from a Kubernetes API server"):
            await request


@clock.virtual
async def test_list_and_watch_skip_objects_without_the_requested_identity():
    items = [*IMPOSTORS, None, {"metadata": META}]
    events = [{"type": "ADDED", "object": item} for item in items] + [{"type": [], "object": {"metadata": META}}]
    cluster = answering({"metadata": {"resourceVersion": "5"}, "items": items}, *events)
    expected = {"apiVersion": "v1", "kind": "Secret", "metadata": META}
    assert (await cluster.list(SECRET, "team-a"))["items"] == [expected]
    assert [event["object"] async for event in cluster.watch(SECRET, "team-a", "1", seconds=1)] == [expected]


@pytest.mark.parametrize("answer", [{"metadata": {}}, {"metadata": {"resourceVersion": "5"}, "items": "text"}])
@clock.virtual
async def test_malformed_list_is_not_an_empty_list(answer):
    with pytest.raises(ClusterError, match="not from a Kubernetes API server"):
        await answering(answer).list(SECRET, "team-a")


@pytest.mark.parametrize(
    ("kind", "fields", "valid"),
    [
        (SECRET, {"data": {"a": "YQ==", "b": "YQ", "c": 5, "d": "é"}, "more": 1}, {"data": {"a": "YQ=="}}),
        (MARIADB, {"spec": {"replicas": 10**9, "galera": "x", "port": 3307}}, {"spec": {"port": 3307}}),
        (NAMESPACE, {"status": {"phase": "Active", "conditions": 5}, "spec": {}}, {"status": {"phase": "Active"}}),
    ],
)
@clock.virtual
async def test_unknown_fields_and_malformed_values_are_dropped(kind, fields, valid):
    live = await answering({"metadata": META, **fields}).get(kind, None, "one")
    assert live == {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": META, **valid}


@clock.virtual
async def test_update_of_an_invalid_order_changes_only_its_metadata():
    server = FakeApiServer("edge-1")
    spec = {**order()["spec"], "projectName": 5, "deletionPolicy": "Delete", "unknown": True}
    await server.create(KEYSTONE_PROJECT, {**order(), "spec": spec})
    cluster = Validated(server)
    live = await cluster.get(KEYSTONE_PROJECT, "team-a", "reporting")
    assert live["spec"] == {**order()["spec"], "deletionPolicy": "Retain"}

    await cluster.update_metadata(KEYSTONE_PROJECT, live, finalizers=["ours"])
    stored = await server.get(KEYSTONE_PROJECT, "team-a", "reporting")
    assert (stored["spec"], stored["metadata"]["finalizers"]) == (spec, ["ours"])


def test_arbitrary_status_becomes_an_error_with_a_short_text():
    dice = Random(1)
    details = {"name": "one", "retryAfterSeconds": 1, "causes": [{"field": "spec"}]}
    for _ in range(500):
        status = {"code": 403, "reason": "Forbidden", "message": "denied", "details": details}
        body = {key: distorted(dice, value, 0.3) for key, value in status.items()} | {"kind": "Status"}
        for error in (
            transport.error_from_response("", dice.choice([404, 409, 500]), body),
            transport.error_from_event("", body)[0],
        ):
            assert len(str(error)) < 2_100
