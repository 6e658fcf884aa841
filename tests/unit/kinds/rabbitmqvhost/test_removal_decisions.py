"""A vhost follows its deletion policy, and a broker user is deleted once it is revoked or provably unused."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.manifests import REVOKED, ChildManifests
from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST, RABBITMQ_CLUSTER, SECRET, Kind
from activities.api.orders.rotation import CredentialStatus, Schedule
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, Decision, WriteOperation, fingerprint, reference
from activities.kinds.rabbitmqvhost import provision, reasons, removal, topology
from activities.kinds.rabbitmqvhost import users as repair
from activities.kinds.rabbitmqvhost.bus import BrokerCluster, BrokerReport, LoginResult, LoginState, cluster_name
from activities.kinds.rabbitmqvhost.kind import KIND
from activities.kinds.rabbitmqvhost.topology import MADE_FOR, STRAY, TAG, IssuedUser, Topology
from activities.kinds.rabbitmqvhost.users import UNUSED_SINCE, UserGenerations, UserTerms
from tests.support.decisions.objects import (
    CHILDREN,
    ORDER,
    PLANE,
    ago,
    annotated,
    created,
    deleted,
    deleting,
    foreign,
    inputs,
    live,
    reporting,
    secret,
    seen,
    synced,
    unreported,
    with_meta,
    with_spec,
    with_status,
    writes,
)
from tests.support.things import NOW, condition

TOPOLOGY = Topology(CHILDREN, "rabbitmq", ORDER)
VHOST = synced(TOPOLOGY.new_vhost({}))
DROPPING = with_spec(VHOST, deletionPolicy="delete")
USER = {number: synced(TOPOLOGY.user(number)) for number in (1, 2, 3)}
PERMISSION = {number: synced(TOPOLOGY.permission(number)) for number in USER}
PASSWORD = {number: secret(f"password-v{number}", {"password": "x"}) for number in USER}
TAGS = [TAG, TOPOLOGY.owner_tag]
ANSWERS = BrokerReport(tags=frozenset(TAGS), logins=dict.fromkeys(USER, LoginResult(LoginState.OPEN)))
UNTAGGED = BrokerReport(tags=frozenset())
NONE = CredentialStatus()
SECOND = CredentialStatus(generation=2, id=TOPOLOGY.user_name(2))
UNUSED = annotated(PERMISSION[1], {UNUSED_SINCE: ago(700).isoformat()})


def generation(number: int) -> tuple[Child, ...]:
    return USER[number], PERMISSION[number], PASSWORD[number]


def delivered(number: int) -> Child:
    return secret("delivered", {"username": fingerprint(TOPOLOGY.user_name(number).encode())})


def terms(*, ready_for: float = 900, replicas: int = 1, declared: int = 1, **answers: Any) -> UserTerms:
    ready = (condition("AllReplicasReady", "True", since=ago(ready_for)),)
    cluster = with_spec(reporting(live(reference(RABBITMQ_CLUSTER, "openstack", "rabbitmq")), ready), replicas=replicas)
    return UserTerms(
        children=CHILDREN,
        delivered_secret=CHILDREN.child(SECRET, "delivered"),
        schedule=Schedule(),
        spec_generation=declared,
        topology=TOPOLOGY,
        broker=BrokerCluster(cluster, Address(host="rabbitmq.openstack.svc", port=5672)),
        report=replace(ANSWERS, **answers),
    )


def users(*children: Child, status: CredentialStatus = SECOND, **more: Any) -> UserGenerations:
    return UserGenerations(terms(**more), status, seen(VHOST, *generation(2), *children))


def decide(status: CredentialStatus, *children: Child, retains: bool = False, **more: Any) -> Decision:
    return provision.decide(terms(**more), status, seen(*children), retain=retains)


def remove(
    *children: Child, drop: bool, answers: BrokerReport | None = ANSWERS, served: bool = True, **more: Any
) -> RemovalDecision:
    return removal.decide_vhost(TOPOLOGY, answers, seen(*children, **more), drop=drop, was_provisioned=served)


def test_untagged_vhost_is_adopted_only_if_it_has_a_user_of_the_order() -> None:
    assert decide(NONE, tags=frozenset()).verdict.reason == reasons.COLLISION
    assert writes(decide(NONE, tags=frozenset(), permitted_users=frozenset({1}))) == [(WriteOperation.CREATE, "vhost")]
    assert writes(decide(NONE, VHOST, tags=frozenset())) == [(WriteOperation.CREATE, "password-v1")]


def test_vhost_is_retained_until_its_order_is_deleted() -> None:
    assert created(decide(NONE))[0].spec == VHOST.spec
    assert created(decide(NONE, DROPPING, retains=True))[0].spec["deletionPolicy"] == "retain"


@pytest.mark.parametrize("outage", [{"error": "timeout"}, {"replicas": 0}])
def test_nothing_is_created_or_deleted_while_the_broker_cannot_answer(outage: Body) -> None:
    children = VHOST, *generation(2), USER[1]
    assert deleted(decide(SECOND, *children)) == ["user-v1"]
    assert not decide(SECOND, *children, declared=3, **outage).writes
    assert not decide(NONE, **outage).writes


def test_users_are_not_touched_beside_a_foreign_vhost_and_not_created_before_their_own() -> None:
    assert not decide(SECOND, foreign(VHOST), *generation(2), USER[1]).writes
    assert not decide(SECOND, unreported(VHOST), *generation(2), declared=3).writes


def test_generation_without_its_password_is_deleted_and_not_refilled() -> None:
    assert writes(decide(NONE, VHOST, USER[1])) == [(WriteOperation.DELETE, "user-v1")]
    assert writes(decide(NONE, VHOST, secret("password-v1"))) == [(WriteOperation.DELETE, "password-v1")]
    assert not decide(NONE, VHOST, foreign(PASSWORD[1])).writes


def test_edited_permission_is_restored() -> None:
    edited = with_spec(PERMISSION[2], vhost="another")
    assert writes(decide(SECOND, VHOST, *generation(2), edited)) == [(WriteOperation.APPLY, "permission-v2")]


def test_damaged_or_restored_generation_is_replaced() -> None:
    assert users().desired == 2
    for damaged in (deleting(USER[2]), deleting(PERMISSION[2]), secret("password-v2")):
        assert users(damaged).desired == 3
        assert not decide(SECOND, VHOST, *generation(2), damaged).verdict.status
    assert users(annotated(USER[2], {MADE_FOR: "uid-0"})).desired == 3
    assert users(declared=3, permitted_users=frozenset({3})).desired == 4


def test_users_without_children_are_kept_only_between_a_restore_and_the_next_delivery() -> None:
    from_backup, permitted = annotated(USER[2], {MADE_FOR: "uid-0"}), frozenset({1, 2, 4})
    assert users(from_backup, permitted_users=permitted).newer_than_backup == {4}
    assert not users(permitted_users=permitted).newer_than_backup
    assert not users(from_backup, *generation(3), delivered(3), permitted_users=permitted).newer_than_backup
    assert users(from_backup).deserves_grace(2)
    assert users(from_backup, *generation(3), permitted_users=permitted).deserves_grace(3)


def test_old_user_is_deleted_only_after_two_reliable_checks_without_a_connection() -> None:
    assert not users(USER[1], UNUSED).old_users[1].keep
    for doubt in ({"connected_users": frozenset({1})}, {"error": "timeout"}, {"ready_for": 60}):
        assert users(USER[1], UNUSED, **doubt).old_users[1].keep
    assert not users(*generation(1), ready_for=10).old_users[1].writes
    assert not users(*generation(1), *generation(3), delivered(1)).old_users
    without_grace = replace(terms(), schedule=Schedule(grace_period=timedelta()))
    assert not UserGenerations(without_grace, SECOND, seen(*generation(1))).old_users[1].keep


def test_connected_user_is_deleted_if_it_is_revoked_or_cut_off() -> None:
    def keeps(*children: Child, **more: Any) -> bool:
        return users(*generation(1), *children, connected_users=frozenset({1}), **more).old_users[1].keep

    assert keeps(declared=3)
    assert keeps(declared=2, status=CredentialStatus(generation=3, previous_generation=2, previous_delete_at=ago(-60)))
    assert not keeps(declared=2)
    assert not keeps(annotated(VHOST, {REVOKED: "1"}))
    assert not keeps(deleting(PERMISSION[1]))


def test_revocation_is_reported_only_once_the_broker_confirms_it() -> None:
    revoking = annotated(VHOST, {REVOKED: "1"})
    assert users(revoking).with_revocation_confirmed().status.revoked_generation == 1
    for doubt in ({"error": "timeout"}, {"replicas": 0}, {"permitted_users": frozenset({1})}):
        assert not users(revoking, **doubt).with_revocation_confirmed().status.revoked_generation


def test_lost_permission_is_granted_again_only_to_an_intact_older_user() -> None:
    assert repair.broken_older_users(users(*generation(1)), {1, 2}) == [1]
    for state in (
        users(*generation(1), error="timeout"),
        users(*generation(1), deleting(USER[1])),
        users(USER[1], PERMISSION[1]),
    ):
        assert not repair.broken_older_users(state, {1, 2})


def test_another_orders_user_and_vhost_are_not_taken_for_the_orders_own() -> None:
    assert TOPOLOGY.generation_of(TOPOLOGY.user_name(2)) == 2
    assert TOPOLOGY.generation_of("other-0123abcd-v2") == 0
    order = ORDER.model_copy(update={"kind": "RabbitMQVhost"})
    own = Topology(ChildManifests(topology.marks(order, ""), PLANE), "rabbitmq", order)
    assert not removal.belongs_to_another_order(own, live(own.vhost()))


def test_stray_user_is_deleted_once_it_is_declared_and_before_its_secret() -> None:
    def deletes(*children: Child) -> list[Kind]:
        return [
            write.kind
            for write in removal.decide_users(TOPOLOGY, (), ANSWERS, seen(secret("stray-v1"), *children)).writes
        ]

    stray = synced(TOPOLOGY.user(1, STRAY))
    assert deletes(unreported(stray)) == deletes(with_status(stray, observed_generation=2)) == []
    assert deletes(stray) == [BROKER_USER]
    assert deletes() == [SECRET]


def test_vhost_without_its_child_is_dropped_only_if_it_is_the_orders_and_the_policy_is_delete() -> None:
    assert created(remove(drop=True))[0].spec == DROPPING.spec
    assert not remove(drop=False).writes
    assert not remove(drop=True, served=False).writes
    assert not remove(drop=True, answers=UNTAGGED).writes
    assert not remove(drop=True, answers=None).writes
    assert not remove(drop=True, missing_crds={BROKER_VHOST}).writes
    assert not remove(foreign(VHOST), drop=True).writes


def test_lost_child_is_recreated_only_while_a_user_shows_that_the_vhost_is_the_orders() -> None:
    in_use = replace(ANSWERS, permitted_users=frozenset({1}))
    assert removal.decide_lost_vhost(TOPOLOGY, in_use, seen())
    assert not removal.decide_lost_vhost(TOPOLOGY, ANSWERS, seen())
    assert not removal.decide_lost_vhost(TOPOLOGY, in_use, seen(missing_crds={BROKER_VHOST}))


def test_child_is_deleted_only_once_the_operator_will_apply_the_policy() -> None:
    assert deleted(remove(DROPPING, drop=True, answers=replace(ANSWERS, is_protected=True)))
    assert not remove(with_meta(DROPPING, finalizers=()), drop=True).writes
    assert deleted(remove(VHOST, drop=False, answers=UNTAGGED))
    assert not remove(unreported(VHOST), drop=False, answers=UNTAGGED).writes
    for answers in (ANSWERS, None):
        assert deleted(remove(with_spec(unreported(VHOST), tags=[]), drop=False, answers=answers))


def test_child_that_is_being_deleted_can_only_be_changed_to_retain() -> None:
    assert not remove(deleting(VHOST), drop=True).writes
    (change,) = remove(deleting(with_spec(DROPPING, tags=[])), drop=False, answers=UNTAGGED).writes
    assert change.body == {"spec": {"deletionPolicy": "retain"}}


def test_previous_user_stays_after_its_grace_period_while_it_is_delivered() -> None:
    over = SECOND.model_copy(update={"previous_generation": 1, "previous_delete_at": ago(1)})
    assert users(*generation(1), delivered(1), status=over).with_recovered_status().previous == 1
    assert users(*generation(1), delivered(2), status=over).with_recovered_status().previous == 0


def test_order_is_requeued_and_confirms_no_revocation_while_work_is_left() -> None:
    children = VHOST, *generation(2)
    assert decide(SECOND, *children).verdict.requeue_after is None
    assert decide(SECOND, *children, declared=3).verdict.requeue_after
    assert decide(SECOND, *children, USER[1], error="timeout").verdict.requeue_after
    revoking = decide(SECOND, *children, annotated(VHOST, {REVOKED: "1"}), PERMISSION[1])
    assert revoking.verdict.requeue_after
    assert not revoking.fields["revokedGeneration"]


def test_vhost_is_changed_to_retain_even_while_the_broker_cannot_answer() -> None:
    decision = decide(NONE, DROPPING, retains=True, error="timeout")
    assert [child.spec["deletionPolicy"] for child in created(decision)] == ["retain"]


def test_foreign_vhost_is_reported_even_while_the_broker_cannot_answer() -> None:
    assert decide(SECOND, foreign(VHOST), *generation(2), error="timeout").verdict.reason == reasons.ERROR


def test_order_stays_ready_during_a_rotation_unless_the_broker_rejects_the_next_user() -> None:
    for message, expected in (("timeout", True), ("Error 400", False)):
        successor = synced(TOPOLOGY.user(3), "False", message)
        assert decide(SECOND, VHOST, *generation(2), PASSWORD[3], successor, declared=3).verdict.status is expected


def test_paused_order_reports_a_lost_user_and_does_not_replace_it() -> None:
    paused, state = replace(terms(), paused=True), seen(VHOST, *generation(2), deleting(USER[2]))
    decision = provision.decide(paused, SECOND, state, retain=False)
    assert not decision.verdict.status
    assert not created(decision)


def test_order_is_requeued_once_the_previous_users_grace_period_is_over() -> None:
    for end, expected in ((ago(-60), False), (ago(1), True)):
        status = SECOND.model_copy(update={"previous_generation": 1, "previous_delete_at": end})
        decision = decide(
            status, VHOST, *generation(1), *generation(2), delivered(1), permitted_users=frozenset({1, 2})
        )
        assert bool(decision.verdict.requeue_after) is expected


def test_new_connection_restarts_the_checks_before_an_old_user_is_deleted() -> None:
    (reset,) = users(USER[1], UNUSED, connected_users=frozenset({1})).old_users[1].writes
    permission = annotated(UNUSED, reset.body["metadata"]["annotations"])
    assert users(USER[1], permission).old_users[1].keep
    assert not users(USER[1], permission, connected_users=frozenset({1})).old_users[1].writes


def test_loss_of_the_vhost_is_recorded_and_its_repair_is_repeated_after_a_pause() -> None:
    lost = terms(logins={2: LoginResult(LoginState.NO_VHOST)})
    (request,) = provision.decide(lost, SECOND, seen(VHOST, *generation(2)), retain=False).writes
    vhost = annotated(VHOST, request.body["metadata"]["annotations"])
    assert repair.lost_at(vhost) == NOW
    assert repair.lost_at(None) is None
    for now, expected in ((NOW, []), (ago(-60), [(WriteOperation.PATCH, "vhost")])):
        assert writes(provision.decide(lost, SECOND, seen(vhost, *generation(2), now=now), retain=False)) == expected


def test_only_names_that_an_order_generates_are_traced_back_to_a_vhost() -> None:
    vhost = "shop-0123abcd"
    user = with_meta(USER[2], name=f"{vhost}-vhost-user-v2")
    assert IssuedUser.parse(f"{vhost}-v2") == IssuedUser.from_child(user) == IssuedUser(vhost, 2)
    assert IssuedUser.parse("nova-v2") is IssuedUser.from_child(with_meta(user, name="nova")) is None
    assert topology.vhost_of(with_meta(VHOST, name=f"{vhost}-vhost-vhost")) == vhost
    assert topology.vhost_of(with_meta(VHOST, name="nova")) == ""


def test_user_of_a_generation_that_the_status_lacks_counts_as_a_leftover() -> None:
    keeps = KIND.identity.children_to_keep(ORDER, inputs(status={"passwordGeneration": 2}).order)
    prefix = topology.marks(ORDER, "").prefix
    assert [suffix for suffix in ("vhost", "user-v1", "user-v2") if not keeps(prefix + suffix)] == ["user-v1"]


def test_deleted_plane_names_no_broker() -> None:
    assert cluster_name(None) == ""


def test_planes_broker_is_watched() -> None:
    spec = {"infrastructure": {"messaging": {"clusterRef": {"name": "rabbitmq"}}}}
    watched = KIND.plane.follows[RABBITMQ_CLUSTER]
    assert list(watched(ControlPlane(metadata=PLANE.metadata, spec=spec))) == [("", "openstack", "rabbitmq")]
    assert not list(watched(PLANE))
