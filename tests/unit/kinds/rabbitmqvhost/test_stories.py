"""A RabbitMQVhost's steps in memory, with the fake broker and topology operator on the virtual clock."""

import asyncio
from unittest import mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST, RABBITMQ_CLUSTER, SECRET
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError, NotServed
from tests.support.fakes.rabbitmq import ADMIN
from tests.support.kinds import KINDS
from tests.support.registry import REGISTRY
from tests.support.runner import Runner
from tests.support.stories.known import in_memory
from tests.support.stories.leaks import rotate_now
from tests.support.stories.ready_vhost import reasons, served
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.story import RESTORES, ready
from tests.support.stories.tenants import reported
from tests.support.stories.vhosts import Vhosts
from tests.support.vhosts import tags_of, vanish
from tests.support.world import run

story_test = in_memory(Vhosts)


def refusing(story, error, when):
    """Makes the product's requests fail for which `when(method, kind)` is True."""
    send = story.admin._request

    async def request(method, kind, *args, **kwargs):
        if when(method, kind):
            raise error
        return await send(method, kind, *args, **kwargs)

    return mock.patch.object(story.admin, "_request", request)


@story_test
async def test_order_on_a_plane_with_an_external_keystone_is_sent_to_another_plane(story):
    await story.edit_plane(infrastructure=None, services={"keystone": {"mode": "External"}})
    await story.is_placed("one")
    await story.turns(1)
    assert await reasons(story) == ("MessagingNotDeclared", "MessagingNotDeclared")
    assert "which ControlPlane offers them" in (await story.find("one"))["status"]["conditions"][0]["message"]


@pytest.mark.row("Q03", "Q25")
@story_test
async def test_each_missing_broker_prerequisite_is_reported_on_both_conditions_and_recovers(story):
    async def reads(reason):
        await story.turns(1)
        assert await reasons(story) == (reason, reason)
        assert await story.child("Vhost") is None

    await story.world.assign()
    await story.is_placed("one")
    await reads("NamespaceNotAssigned")
    assert "finalizers" not in (await story.find("one"))["metadata"]
    await story.world.assign("")
    await story.edit_plane(infrastructure={"messaging": None})
    await reads("MessagingNotDeclared")
    await story.edit_plane(infrastructure={"messaging": {"secretRef": {"name": "foreign"}}})
    await reads("MessagingNotManaged")
    await story.edit_plane(infrastructure={"messaging": {"clusterRef": {"name": "rabbitmq"}}})
    await story.admin_secret_is_lost()
    await reads("WaitingForMessagingCredentials")
    await story.admin_secret_returns()
    await story.report(False)
    await reads("WaitingForMessaging")
    await story.report(True, whole=False)
    await served(story)
    before = story.admin.version
    await story.world.reconcile(story.one)
    assert story.admin.version == before
    assert ADMIN["password"] not in str(story.admin.objects[("rabbitmqvhosts", story.tenant, "one")])


@pytest.mark.row("Q05")
@story_test
async def test_a_missing_topology_operator_is_reported_until_it_is_installed(story):
    kinds = (BROKER_VHOST, BROKER_USER, BROKER_PERMISSION)
    await story.is_placed("one")
    with refusing(story, NotServed("listing", 404, "NotServed", "no such kind"), lambda _, kind: kind in kinds):
        await story.world.reconcile(story.one)
    reason, message = await reported(story, story.one)
    assert (reason, "Install the RabbitMQ Messaging Topology Operator" in message) == (
        "TopologyOperatorNotInstalled",
        True,
    )
    await served(story)


@pytest.mark.row("Q06")
@pytest.mark.parametrize("kind", ["Vhost", "Secret", "BrokerUser", "Permission"])
@story_test
async def test_a_foreign_object_of_a_childs_name_is_never_written_or_deleted(story, kind):
    elsewhere = {"rabbitmqClusterReference": {"name": "another"}}
    specs = {
        "Vhost": {"name": "theirs"},
        "BrokerUser": {},
        "Permission": {"vhost": "/", "user": "a", "permissions": {}},
    }
    body = {"metadata": {"name": story.child_name(kind), "namespace": story.plane}}
    theirs = await story.admin.create(
        KINDS[kind], {**body, "spec": {**specs[kind], **elsewhere}} if kind in specs else body
    )
    await story.is_placed("one")
    await story.turns(6)
    reason, message = await reported(story, story.one)
    assert (reason, "refusing to adopt pre-existing" in message) == ("VhostError", True)
    await story.delete("one")
    await story.turns(8, 20)
    assert await story.find("one") is None
    assert (await story.child(kind))["metadata"]["resourceVersion"] == theirs["metadata"]["resourceVersion"]


@pytest.mark.row("Q07", "Q08")
@story_test
async def test_each_wait_has_its_reason_and_the_permission_is_created_after_the_user(story):
    async def reads(reason, words):
        await story.world.reconcile(story.one)
        found, message = await reported(story, story.one)
        assert (found, words in message) == (reason, True), message
        assert (await reasons(story))[1] == "WaitingForPassword"

    await story.is_placed("one")
    await story.registered.store(False, story.plane)
    await reads("SecretStoreNotReady", "sealed")
    await story.registered.store(True, story.plane)
    await reads("WaitingForVhost", "has not reconciled Vhost")
    story.broker.refuses = "Vhost"
    await story.operator.turn()
    await reads("VhostFailed", "the limit is reached")
    story.broker.refuses = ""
    await story.operator.turn()
    await reads("WaitingForUser", "has not reconciled User")
    assert await story.child("Permission") is None
    await story.operator.turn()
    await reads("WaitingForUser", "has not reconciled Permission")
    await story.operator.turn()
    story.broker.permissions.clear()
    await reads("LoginRefused", "refused for user")
    assert "passwordGeneration" not in await story.status()
    await served(story)


@pytest.mark.row("Q12")
@story_test
async def test_rotation_waits_for_the_grace_period_and_a_higher_generation_replaces_a_failed_user(story):
    await served(story)
    await story.is_rotated()
    await story.turns(6, 1)
    await story.is_rotated()
    await story.turns(3, 1)
    assert story.users() == [1, 2]
    story.broker.refuses = "User"
    await story.turns(6, 100)
    assert (await reasons(story), story.users()) == (("VhostFailed", "Delivered"), [2])
    assert story.broker.opens(await story.login())
    await story.edit(story.one, passwordGeneration=5)
    await story.world.reconcile(story.one)
    story.broker.refuses = ""
    await story.turns(6, 1)
    assert ((await story.status())["passwordGeneration"], story.users()) == (5, [2, 5])


@pytest.mark.row("Q09")
@story_test
async def test_old_user_is_deleted_after_two_empty_connection_lists_with_all_replicas_ready(story):
    await story.client_connects()
    await story.is_due()
    await story.turns(6, 1)
    await story.turns(3, 300)
    assert (await story.status())["connectedUsers"] == [f"{story.vhost()}-v1"]
    await story.clients_disconnect()
    await story.report(True, whole=False)
    await story.turns(3, 600)
    await story.report(True)
    await story.turns(3, 200)
    assert story.users() == [1, 2]
    await story.turns(4, 200)
    assert (story.users(), "connectedUsers" in await story.status()) == ([2], False)


@pytest.mark.row("Q14")
@story_test
async def test_after_a_lost_status_the_delivered_user_is_kept_and_a_stray_user_is_deleted(story):
    await served(story)
    await story.is_due()
    await story.turns(8, 100)
    login, stray = await story.login(), f"{story.vhost()}-v7"
    story.broker.users[stray] = "forgotten"
    story.broker.permissions.add((story.vhost(), stray))
    await story.status_is_lost()
    await story.turns(8, 1)
    assert ((await story.status())["passwordGeneration"], story.users(), await story.login()) == (2, [2], login)
    assert not [name for _, _, name in story.admin.objects if "stray" in name]


@pytest.mark.row("Q18")
@story_test
async def test_failed_policy_write_blocks_only_the_vhosts_deletion(story):
    await served(story)
    await story.delete("one")
    with refusing(
        story, ClusterError("patching Vhost", 403, "Forbidden", "no"), lambda *call: call == ("PATCH", BROKER_VHOST)
    ):
        await story.turns(6)
        with pytest.raises(ApplicationError, match="patching Vhost"):
            await story.world.torn_down(story.one)
    left = [name for _, _, name in story.admin.objects if name.startswith("one-")]
    assert (left, story.users(), story.backups.bao) == ([story.child_name("Vhost")], [], {})
    await story.turns(3)
    await story.nothing_is_left()


@pytest.mark.row("Q24", "Q27")
@pytest.mark.parametrize("how", ["frozen", "paused"])
@story_test
async def test_a_frozen_or_paused_order_changes_nothing_and_keeps_its_status(story, how):
    await served(story)
    await story.is_rotated()
    await story.turns(6, 1)
    await (story.world.assign() if how == "frozen" else story.pause("one"))
    await story.is_due()
    before = await story.status()
    story.broker.permissions.discard((story.vhost(), f"{story.vhost()}-v2"))
    await story.turns(3, 600)
    after = await story.status()
    assert (story.users(), story.broker.opens(await story.login())) == ([1, 2], False)
    assert {key: after.get(key) for key in ("vhost", "username", "host", "secretName")}.items() <= before.items()
    await (story.world.assign("") if how == "frozen" else story.go_on("one"))
    await story.turns(10, 1)
    assert (story.users(), story.broker.opens(await story.login())) == ([2, 3], True)


@pytest.mark.row("Q28")
@story_test
async def test_order_from_cobaltcore_is_taken_over_without_a_write(story):
    """CobaltCore's children have no tag, no annotation and no immutable Secret, and the order's policy."""
    await served(story)
    await story.admin.patch(
        BROKER_VHOST, story.plane, story.child_name("Vhost"), {"spec": {"tags": None, "deletionPolicy": "delete"}}
    )
    await story.admin.patch(
        BROKER_USER, story.plane, story.child_name("BrokerUser"), {"metadata": {"annotations": None}}
    )
    secret = await story.child("Secret")
    await story.admin.delete(SECRET, story.plane, story.child_name("Secret"), secret["metadata"]["uid"])
    meta = {key: secret["metadata"][key] for key in ("name", "namespace", "labels")}
    await story.admin.create(SECRET, {"metadata": meta, "data": secret["data"]})
    await story.operator.turn()
    story.world.use(Runner(story.world.clusters, vhost_limits={"queues": 100}))
    before = story.admin.version
    await story.world.reconcile(story.one)
    assert (story.admin.version, ready(await story.find("one"))) == (before, True)

    await story.edit(story.one, deletionPolicy="Retain")
    await story.delete("one")
    await story.turns(8)
    assert (await story.find("one"), story.broker.vhosts) == (None, {story.vhost(): tags_of(story.one)})
    await served(story)
    assert (await story.child("Vhost"))["spec"]["limits"] == {"queues": 100}


@pytest.mark.parametrize("how", RESTORES)
@story_test
async def test_a_restored_user_that_was_revoked_is_replaced_without_a_grace_period(story, how):
    await served(story)
    revoked = await story.login()
    await story.backup_is_made()
    await story.is_rotated()
    await story.turns(8, 100)
    current = await story.login()
    await story.is_restored(how)
    for _ in range(16):
        await story.turns(1, 5)
        assert story.broker.opens(current) or await story.login() not in (revoked, current)
    await asyncio.sleep(30)
    await story.turns(3, 1)
    assert (story.users(), story.broker.opens(await story.login())) == ([3], True)


@pytest.mark.row("Q09")
@story_test
async def test_a_client_that_reconnects_at_the_end_of_the_grace_period_keeps_its_user(story):
    await story.client_connects()
    await story.edit(story.one, rotation={"gracePeriod": "1h"})
    await story.is_due()
    await story.turns(6, 1)
    await story.clients_disconnect()
    await asyncio.sleep(3600)
    await story.turns(3, 150)
    assert (story.users(), "connectedUsers" in await story.status()) == ([1, 2], False)
    story.broker.connected.add(f"{story.vhost()}-v1")
    await story.turns(3, 150)
    assert (story.users(), (await story.status())["connectedUsers"]) == ([1, 2], [f"{story.vhost()}-v1"])


@pytest.mark.row("Q30")
@story_test
async def test_order_is_not_ready_until_its_restricted_broker_permission_is_restored(story):
    await served(story)
    story.broker.narrowed.add(f"{story.vhost()}-v1")
    await story.world.reconcile(story.one)
    assert await reasons(story) == ("LoginRefused", "Delivered")
    await story.turns(2, 1)
    assert (ready(await story.find("one")), story.broker.narrowed, story.users()) == (True, set(), [1])


@pytest.mark.row("Q09")
@story_test
async def test_a_connected_user_outlives_its_grace_period(story):
    await story.client_connects()
    login = await story.login()
    await story.is_due()
    await story.turns(12, 300)
    assert (story.users(), story.broker.opens(login)) == ([1, 2], True)


@story_test
async def test_a_foreign_vhost_of_the_orders_name_is_neither_taken_over_nor_deleted(story):
    story.broker.vhosts[story.vhost()] = []
    await story.is_placed("one")
    await story.turns(8)
    assert ((await reasons(story))[0], await story.child("Vhost"), story.users()) == ("VhostCollision", None, [])
    await story.delete("one")
    await story.turns(8)
    assert (await story.find("one"), story.broker.vhosts) == (None, {story.vhost(): []})


@pytest.mark.row("Q19")
@pytest.mark.parametrize("lost", ["Vhost", "Vhost BrokerUser Permission", "Vhost BrokerUser Permission Secret"])
@story_test
async def test_deletion_asks_the_broker_although_children_and_status_are_lost(story, lost):
    await served(story)
    await vanish(story, *lost.split())
    await story.broker_stops()
    await story.delete("one")
    await story.turns(3)
    await story.broker_is_back()
    await story.rests()
    await story.nothing_is_left()


@pytest.mark.row("Q19")
def test_vhost_without_a_user_of_the_order_is_kept_and_named_in_the_log(caplog):
    @story_test
    async def play(story):
        await served(story)
        await vanish(story, "Vhost", "BrokerUser", "Permission")
        story.broker.delete_user(f"{story.vhost()}-v1")
        await story.delete("one")
        await story.rests()
        assert (await story.find("one"), list(story.broker.vhosts)) == (None, [story.vhost()])
        assert any(
            f"vhost {story.vhost()!r} and its messages were kept in the broker" in line for line in caplog.messages
        )

    play()


@story_test
async def test_order_that_has_left_no_trace_waits_only_five_minutes_for_the_broker(story):
    await story.broker_stops()
    await story.is_placed("one")
    await story.turns(2)
    await story.delete("one")
    await story.turns(2, 160)
    assert await story.find("one") is not None
    await story.turns(1)
    assert await story.find("one") is None


@pytest.mark.parametrize("act", ["rotate --now", "revoke", "delete"])
@story_test
async def test_end_of_a_user_is_not_confirmed_while_a_node_may_keep_its_connection(story, act):
    await served(story)
    user = f"{story.vhost()}-v1"
    story.broker.connected.add(user)
    await story.report(True, whole=False)
    revoke_request = Revoked(story)
    if act == "rotate --now":
        await rotate_now(story, story.one)
    elif act == "revoke":
        await revoke_request.take(1)
    else:
        await story.delete("one")

    async def obstacle():
        """Empty once the end is confirmed."""
        if act == "revoke":
            return "".join(access.message for access in await revoke_request.passes(8) if not access.done)
        await story.turns(10)
        if act == "delete":
            return "".join((await story.world.torn_down(story.one)).remaining) if await story.find("one") else ""
        message = (await story.world.conditions(story.one))["VhostReady"]["message"]
        return "" if (await story.status()).get("revokedGeneration") else message

    assert "all replicas" in await obstacle()
    assert user not in story.broker.users
    await story.report(True)
    assert await obstacle() == ""


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
@story_test
async def test_deleting_a_refused_order_with_the_same_hash_leaves_the_other_orders_user(story, policy):
    namespaces = ("shop-58402", "shop-158204")
    owner, refused = (OrderRef(kind="RabbitMQVhost", cluster="", namespace=each, name="jobs") for each in namespaces)
    story.all_refs = lambda: [owner, refused]
    await story.edit_plane(namespaceAssignments=[{"namespace": each} for each in namespaces])
    for ref in (owner, refused):
        await story.order(ref, deletionPolicy=policy)
        await story.turns(7, 1)
    assert (await reported(story, refused))[0] == "VhostCollision"
    (user,) = story.broker.users
    story.broker.connected.add(user)
    await story.delete_order(refused)
    await story.turns(7, 1)
    assert (await story.world.find(refused), story.broker.connected) == (None, {user})


@pytest.mark.parametrize("kind", ["RabbitMQVhost", "MariaDBDatabase"])
def test_rotate_now_mentions_no_keystone_for_a_kind_without_tokens(kind):
    assert "Keystone" not in REGISTRY[kind].credential({}, {}).caveat


async def delete_broker(story):
    live = await story.admin.get(RABBITMQ_CLUSTER, story.plane, "rabbitmq")
    await story.admin.delete(RABBITMQ_CLUSTER, story.plane, "rabbitmq", live["metadata"]["uid"])


async def delete_admin_secret(story):
    live = await story.admin.get(SECRET, story.plane, "rabbitmq-default-user")
    await story.admin.delete(SECRET, story.plane, "rabbitmq-default-user", live["metadata"]["uid"])


@pytest.mark.parametrize(("is_gone", "names_another"), [(True, True), (True, False), (False, True)])
@story_test
async def test_children_are_replaced_only_if_their_broker_is_gone_and_the_plane_names_another(
    story, is_gone, names_another
):
    await served(story)
    await (delete_broker(story) if is_gone else delete_admin_secret(story))
    if names_another:
        await story.edit_plane(infrastructure={"messaging": {"clusterRef": {"name": "another"}}})
    await story.world.reconcile(story.one)
    assert ("deletionTimestamp" in (await story.child("BrokerUser"))["metadata"]) is (is_gone and names_another)


@pytest.mark.parametrize("outage", ["silent", "unavailable"])
@story_test
async def test_deletion_removes_no_user_for_as_long_as_the_broker_cannot_confirm_it(story, outage):
    await served(story)
    story.broker.up = outage != "silent"
    await story.report(outage != "unavailable")
    await story.status_is_lost()
    await story.delete("one")
    await story.turns(3, 400)
    assert await story.find("one")
    assert "deletionTimestamp" not in (await story.child("BrokerUser"))["metadata"]


@pytest.mark.parametrize("gone", ["broker", "plane", "plane and admin"])
@story_test
async def test_users_are_deleted_unconfirmed_once_the_broker_or_the_plane_is_gone(story, gone):
    await served(story)
    await story.broker_stops()
    await (delete_broker(story) if gone == "broker" else story.world.delete_plane())
    if gone == "plane and admin":
        await delete_admin_secret(story)
    await story.delete("one")
    await story.world.torn_down(story.one)
    assert "deletionTimestamp" in (await story.child("BrokerUser"))["metadata"]


@story_test
async def test_revoke_does_not_recreate_a_lost_vhost_child(story):
    await served(story)
    await story.child_is_deleted("Vhost")
    await story.operator.turn()
    await Revoked(story).take()
    assert (story.users(), await story.child("Vhost")) == ([], None)


@pytest.mark.parametrize("uses_the_vhost", [True, False])
@story_test
async def test_foreign_user_with_the_next_name_is_neither_overwritten_nor_deleted(story, uses_the_vhost):
    await served(story)
    name = f"{story.vhost()}-v2"
    story.broker.users[name] = "theirs"
    if uses_the_vhost:
        story.broker.permissions |= {("another", name), (story.vhost(), name)}
    await story.is_rotated()
    await story.turns(6, 1)
    assert (story.broker.users[name], (await story.status())["passwordGeneration"]) == ("theirs", 3)


@story_test
async def test_lost_password_is_not_delivered(story):
    await served(story)
    login = await story.login()
    await story.child_is_deleted("Secret")
    version = story.admin.version
    await run(story.world.steps.activities["deliver_vhost"], await story.world.inputs(story.one))
    assert (story.admin.version, await story.login()) == (version, login)


@story_test
async def test_deletion_of_an_untagged_vhost_waits_for_a_replica_that_may_have_connections(story):
    await served(story)
    story.broker.vhosts[story.vhost()] = []
    await story.report(True, whole=False)
    await story.delete("one")
    await story.turns(8, 1)
    assert (story.users(), story.broker.dropped) == ([], [])
