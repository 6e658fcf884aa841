"""A RabbitMQVhost revokes all of its users, and checks the address that it delivers."""

from dataclasses import replace
from types import SimpleNamespace
from unittest import mock
from unittest.mock import AsyncMock

import pytest

from activities.api.kubernetes.kinds import (
    BROKER_PERMISSION,
    BROKER_USER,
    BROKER_VHOST,
    PUSH_SECRET,
    RABBITMQ_CLUSTER,
    RABBITMQ_VHOST,
    SECRET,
)
from activities.api.steps.decision import Body, reference
from activities.clients import rabbitmq
from activities.kinds.rabbitmqvhost.bus import BrokerReport
from activities.kinds.rabbitmqvhost.steps import broker, children
from activities.kinds.rabbitmqvhost.teardown import delete_broker_users
from tests.support import clock
from tests.support.decisions.objects import foreign, live, seen, with_spec
from tests.support.steps.contexts import context
from tests.support.stories.first_order import lose, provisioned
from tests.support.stories.story import ready
from tests.support.stories.vhosts import Vhosts


async def edit_broker(story: Vhosts, **change: Body) -> None:
    await story.admin.patch(RABBITMQ_CLUSTER, story.plane, "rabbitmq", change)


async def lose_children(story: Vhosts) -> None:
    await story.child_is_deleted("Secret")
    await lose(story, BROKER_PERMISSION, BROKER_USER, BROKER_VHOST, PUSH_SECRET)
    for secret in (await story.admin.list(SECRET, story.plane))["items"]:
        meta = secret["metadata"]
        if meta["name"].startswith(story.vhost()):
            await story.admin.delete(SECRET, story.plane, meta["name"], meta["uid"])


@clock.virtual
async def test_own_user_with_a_permission_in_another_vhost_is_still_repaired() -> None:
    async with provisioned(Vhosts) as story:
        user = (await story.login())["username"]
        story.broker.permissions.add(("another", user))
        story.broker.narrowed.add(user)
        await story.is_resynced()
        await story.turns(4)
        assert not story.broker.narrowed
        assert story.users() == [1]


@clock.virtual
async def test_deletion_without_children_waits_for_the_broker_if_the_status_names_a_vhost() -> None:
    async with provisioned(Vhosts) as story:
        await lose_children(story)
        await story.broker_stops()
        await story.delete("one")
        await story.turns(3, 3600)
        assert await story.find("one")
        await story.broker_is_back()
        await story.rests()
        assert not story.users()


@pytest.mark.parametrize(
    ("vhost", "has_status", "waits"),
    [("tagged", False, True), ("untagged", True, True), ("untagged", False, False), ("missing", True, False)],
)
@clock.virtual
async def test_deletion_waits_for_all_replicas_only_if_the_vhost_may_have_had_users(
    vhost: str, has_status: bool, waits: bool
) -> None:
    async with provisioned(Vhosts) as story:
        await story.edit(story.one, deletionPolicy="Retain")
        await lose_children(story)
        story.broker.delete_user((await story.login())["username"])
        if vhost == "untagged":
            story.broker.vhosts[story.vhost()] = []
        elif vhost == "missing":
            story.broker.vhosts.clear()
        if not has_status:
            await story.status_is_lost()
        await edit_broker(story, spec={"replicas": 3})
        await story.report(True, whole=False)
        await story.delete("one")
        await story.turns(4)
        assert bool(await story.find("one")) is waits


@clock.virtual
async def test_plain_address_is_checked_and_delivered_although_the_tls_secret_is_missing() -> None:
    async with provisioned(Vhosts) as story:
        await edit_broker(story, spec={"tls": {"secretName": "missing"}})
        await story.is_rotated()
        await story.turns(8)
        assert (await story.login())["username"].endswith("-v2")
        assert story.broker.logins[-1] == (f"rabbitmq.{story.plane}.svc:5672", None)


@clock.virtual
async def test_tls_address_is_not_delivered_while_the_secret_with_the_ca_is_missing() -> None:
    async with provisioned(Vhosts) as story:
        delivered = await story.login()
        await story.admin.create(SECRET, reference(SECRET, story.plane, "tls"))
        await edit_broker(
            story, spec={"tls": {"secretName": "tls", "caSecretName": "ca", "disableNonTLSListeners": True}}
        )
        await story.turns(4)
        assert await story.login() == delivered
        assert not ready(await story.find("one"))


@clock.virtual
async def test_delivery_keeps_the_broker_of_the_vhost_when_the_plane_names_another() -> None:
    async with provisioned(Vhosts) as story:
        await story.edit_plane(infrastructure={"messaging": {"clusterRef": {"name": "another"}}})
        await story.is_rotated()
        await story.turns(8)
        assert (await story.login())["username"].endswith("-v2")


@pytest.mark.parametrize("url", ["", "https://management.example.org"])
@clock.virtual
async def test_management_api_is_verified_against_the_host_of_its_own_url(url: str) -> None:
    async with provisioned(Vhosts) as story:
        await edit_broker(story, metadata={"annotations": {broker.MANAGEMENT_URL: url}})
        rabbit = await broker.find(story.admin, story.plane, "rabbitmq")
        with mock.patch.object(rabbitmq, "management") as management:
            rabbit.api()
        assert management.call_args.args[-1] == rabbitmq.TlsVerification("", "" if url else rabbit.cluster.server_name)


@clock.virtual
async def test_password_is_written_only_into_secrets() -> None:
    async with provisioned(Vhosts) as story:
        assert {each["kind"] for each in story.admin.objects.values() if "data" in each} == {"Secret"}


def answer(monkeypatch: pytest.MonkeyPatch, answers: BrokerReport, *, lacks_replica: bool) -> None:
    bus = SimpleNamespace(unavailable="", lacks_replica=lacks_replica, management_url="http://broker")
    rabbit = SimpleNamespace(cluster=bus, fetch_report=AsyncMock(return_value=answers))
    monkeypatch.setattr(broker, "find", AsyncMock(return_value=rabbit))


@clock.virtual
async def test_users_of_an_untagged_vhost_are_gone_only_once_all_replicas_are_ready(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for lacks_replica in (True, False):
        answer(monkeypatch, BrokerReport(tags=frozenset()), lacks_replica=lacks_replica)
        removing = await delete_broker_users(context(RABBITMQ_VHOST, status={"vhost": "shop"}), is_teardown=False)
        assert bool(removing.remaining) is lacks_replica


@clock.virtual
async def test_remaining_broker_user_blocks_the_removal_although_all_replicas_are_ready(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answer(monkeypatch, BrokerReport(tags=frozenset(), permitted_users=frozenset({1})), lacks_replica=False)
    ctx = replace(context(RABBITMQ_VHOST, status={"vhost": "shop"}), guard=None)
    assert (await delete_broker_users(ctx, is_teardown=False)).remaining


@clock.virtual
async def test_foreign_child_does_not_choose_the_broker() -> None:
    ctx = context()
    own = with_spec(
        live(ctx.children.child(next(iter(children.KINDS)), "vhost")), rabbitmqClusterReference={"name": "old"}
    )
    assert (await children.read(ctx, AsyncMock(observed=seen(own)))).cluster == "old"
    assert (await children.read(ctx, AsyncMock(observed=seen(foreign(own))))).cluster != "old"
