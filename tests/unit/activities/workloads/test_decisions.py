"""When pods are evicted, and which."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from random import Random

import pytest

from activities.api.kinds import POD, POD_CONTROLLERS
from activities.api.payloads import ObservedOrder
from activities.api.times import rfc3339
from activities.clients.kube.target import validated_object
from activities.workloads import decide, replacements
from activities.workloads.consumers import EVICT, ReplacedSecret, _parse
from activities.workloads.replacements import Replacement, pending_replacement, unevicted_pod
from tests.support import pods
from tests.support.arbitrary_json import distorted
from tests.support.registry import REGISTRY

T0 = datetime(2027, 1, 1, tzinfo=UTC)
HOUR, MINUTE = timedelta(hours=1), timedelta(minutes=1)
NOW = T0 + 12 * HOUR
SECRET = ReplacedSecret("app-credentials", (), T0, T0)


def at(hours):
    return rfc3339(T0 + hours * HOUR)


def checked(hours, reason=replacements.CURRENT):
    verdict = Replacement(T0 + hours * HOUR, None).verdict(reason, "{}")
    return {"type": verdict.type, "status": str(verdict.status), "reason": reason, "message": verdict.message}


def due(kind, status, *conditions, created=-100, evicts=True):
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": at(created)}
    status = {**status, "conditions": [*conditions] if "Ready" in str(conditions) else [*conditions, ready]}
    order = ObservedOrder(status=status, created=T0 + created * HOUR, evicts=evicts)
    replacement = pending_replacement(REGISTRY[kind], order, T0)
    return replacement and replacement.due_at() - T0


CREDENTIAL, DATABASE = "KeystoneApplicationCredential", "MariaDBDatabase"
ROTATED = {"credentialGeneration": 2, "lastRotation": at(0)}
IN_GRACE = {**ROTATED, "previousCredentialDeleteAt": at(24)}
REFRESHED = {"credentialsRefreshedAt": at(0)}


@pytest.mark.parametrize(
    ("kind", "status", "conditions", "expected"),
    [
        (CREDENTIAL, {**ROTATED, "credentialGeneration": 1}, (), None),
        (CREDENTIAL, IN_GRACE, (), 12 * HOUR),
        (CREDENTIAL, {**IN_GRACE, "olderCredentialDeleteAt": at(2)}, (), HOUR),
        (CREDENTIAL, {**ROTATED, "previousCredentialDeleteAt": at(0)}, (), 5 * MINUTE),
        (CREDENTIAL, IN_GRACE, (checked(0),), None),
        (CREDENTIAL, IN_GRACE, (checked(-720),), 12 * HOUR),
        (CREDENTIAL, ROTATED, (checked(0, replacements.EVICTING),), timedelta()),
        (CREDENTIAL, ROTATED, (checked(-1, replacements.EVICTING),), 5 * MINUTE),
        ("RabbitMQVhost", IN_GRACE, (), 12 * HOUR),
        ("RabbitMQVhost", {**IN_GRACE, **REFRESHED}, (), 12 * HOUR),
        (DATABASE, ROTATED, (), None),
        (DATABASE, REFRESHED, ({**checked(0), "message": "a credential from before 9999-12-31T23:59:59Z"},), 12 * HOUR),
        ("KeystoneUser", {"passwordGeneration": 2, "lastPasswordRotation": at(0)}, (), 5 * MINUTE),
        (DATABASE, REFRESHED, (checked(-24),), 12 * HOUR),
        (DATABASE, REFRESHED, (checked(-44),), 2 * HOUR),
        (DATABASE, {**REFRESHED, "credentialsRevokedUpTo": at(-24)}, (checked(-24),), 5 * MINUTE),
        (DATABASE, {**REFRESHED, "credentialsRevokedUpTo": at(-25)}, (checked(-24),), 12 * HOUR),
        (DATABASE, REFRESHED, ({"type": "Ready", "status": "False"},), 5 * MINUTE),
    ],
)
def test_evictions_begin_halfway_through_the_grace_period_or_after_five_minutes(kind, status, conditions, expected):
    assert due(kind, status, *conditions) == expected
    assert due(kind, status, *conditions, evicts=False) is None


def test_first_database_credential_replaces_nothing_and_the_second_does():
    assert [due(DATABASE, REFRESHED, created=hours) for hours in (0, -24)] == [None, 12 * HOUR]


def test_five_minutes_count_from_the_delivery():
    assert Replacement(T0, None).due_at(T0 + HOUR) == T0 + 65 * MINUTE


def pod(name, hours=-1, *, kind="StatefulSet", ready=True, secret=SECRET.name, annotations=None, **changes):
    owner = {"apiVersion": "batch/v1" if kind == "Job" else "apps/v1", "kind": kind}
    body = pods.pod(
        name, {**owner, "metadata": {"name": "web", "namespace": "a", "uid": "1"}}, secret, annotations=annotations
    )
    body["metadata"] |= {"uid": name, "resourceVersion": "1", "creationTimestamp": at(hours)}
    body["status"] = pods.running(T0 + hours * HOUR, ready=ready)
    parsed = _parse(body)
    assert _parse(validated_object(POD, body)) == parsed, "a target cluster's pod keeps every field that is used"
    return replace(parsed, **changes)


def next_step(*own, **spec):
    """Returns the name of the pod to evict, or why there is none."""
    (workload,) = decide.stale_workloads(own, SECRET)
    wait = workload.obstacle or workload.wait({"metadata": {}, "spec": {"replicas": 2, **spec}}, NOW)
    return wait.cause if wait else workload.stale[0].name


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ([pod("a"), pod("b", -2)], "b"),
        ([pod("a", ready=False), pod("b", -2)], "a"),
        ([pod("a", ready=False), pod("b", ready=False)], "a"),
        ([pod("a"), pod("new", 1)], "a"),
        ([pod("a"), pod("new", 1, ready=False)], "pod new of StatefulSet web is not available"),
        ([pod("a"), pod("b", deleted=NOW), pod("new", 1)], "pod b of StatefulSet web is terminating"),
        ([pod("a")], "StatefulSet web has only 1 of its 2 pods"),
        ([pod("a", kind="Job")], "it belongs to a Job"),
        ([pod("a", annotations={EVICT: "False"}), pod("b")], "b"),
        ([pod("a", annotations={EVICT: "no"}), pod("new", 1)], f"it has the annotation {EVICT}"),
    ],
)
def test_one_pod_is_evicted_and_only_from_a_complete_workload(own, expected):
    assert next_step(*own) == expected


def test_replacement_has_to_be_ready_for_min_ready_seconds():
    assert "is not available" in next_step(pod("a"), pod("new", 11.99), minReadySeconds=60)


@pytest.mark.parametrize(
    "own", [pod("restarted", 1), pod("other", secret="other-credentials"), pod("slow-clock", created=NOW)]
)
def test_pod_without_the_replaced_credential_is_left_alone(own):
    assert decide.stale_workloads([own], SECRET) == []


@pytest.mark.parametrize(("since", "named"), [(NOW - MINUTE, None), (NOW - 6 * MINUTE, "a"), (None, "a")])
def test_status_names_a_pod_once_waiting_has_not_helped(since, named):
    (workload,) = decide.stale_workloads([pod("a"), pod("b")], SECRET)
    result = decide.report(Replacement(T0, None), [(workload, decide.Wait("of {} this", since))], NOW, NOW)
    assert unevicted_pod({"conditions": [result.verdict.model_dump()]}) == named
    assert (result.verdict.status, result.again_at > NOW) == (False, True)


def test_evictions_that_never_finish_slow_down_and_are_reported():
    (workload,) = decide.stale_workloads([pod("a")], SECRET)
    result = decide.report(Replacement(T0, None), [(workload, decide.Wait("it is starting", NOW))], T0, NOW)
    assert (result.verdict.reason, result.again_at) == (replacements.NOT_EVICTED, NOW + 10 * MINUTE)


def test_pod_with_many_containers_and_mounts_has_a_limited_summary():
    items = [{"key": "password", "path": f"file{number}"} for number in range(50)]
    mounts = [{"name": "all", "subPathExpr": "$(ANY)"}] * 50
    names = list(map(str, range(500)))
    containers = [
        {"name": name, "volumeMounts": mounts, "envFrom": [{"secretRef": {"name": SECRET.name}}]} for name in names
    ]
    spec = {
        "containers": containers,
        "volumes": [{"name": "all", "secret": {"secretName": SECRET.name, "items": items}}],
    }
    status = {"containerStatuses": [{"name": name, "state": {"running": {"startedAt": at(-1)}}} for name in names]}
    assert len(_parse({"metadata": {"name": "a", "uid": "a"}, "spec": spec, "status": status}).consumers) == 100


def test_pod_that_only_mounts_the_whole_secret_is_left_alone_and_a_sub_path_is_not():
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "web", "namespace": "a", "uid": "1"}}
    body = {**pods.pod("a", owner), "status": pods.running(T0 - HOUR)}
    body["metadata"] |= {"uid": "a", "creationTimestamp": at(-1)}
    body["spec"]["volumes"] = [{"name": "credentials", "secret": {"secretName": SECRET.name}}]
    body["spec"]["containers"][0]["volumeMounts"] = [mount := {"name": "credentials", "mountPath": "/etc/openstack"}]
    assert decide.stale_workloads([_parse(body)], SECRET) == []
    mount["subPath"] = "clouds.yaml"
    assert len(decide.stale_workloads([_parse(body)], SECRET)) == 1


def test_arbitrary_pods_and_controllers_of_a_target_cluster_give_a_short_report():
    dice, controller = Random(133), pods.controller("StatefulSet", "web", "a", 1)
    controller["metadata"] |= {"uid": "1", "resourceVersion": "1"}
    controller["spec"]["minReadySeconds"] = 5
    body = {**pods.pod("a", controller, SECRET.name, annotations={EVICT: "true"}), "status": pods.running(T0 - HOUR)}
    body["metadata"] |= {"uid": "a", "resourceVersion": "1", "creationTimestamp": at(-1), "deletionTimestamp": None}
    items = [{"key": "clouds.yaml", "path": "clouds.yaml"}]
    sources = [{"secret": {"name": SECRET.name, "items": items}}]
    body["spec"]["volumes"] = [{"name": "credentials", "projected": {"sources": sources}}]
    body["spec"]["containers"][0] |= {
        "env": [{"name": "FILE", "value": "clouds.yaml", "valueFrom": {"secretKeyRef": {"name": "x", "key": "url"}}}],
        "volumeMounts": [{"name": "credentials", "subPathExpr": "$(FILE)"}],
    }
    reports = 0
    for _ in range(1500):
        returned = filter(None, (validated_object(POD, distorted(dice, body, 0.03)) for _ in range(2)))
        owner = validated_object(POD_CONTROLLERS[2], distorted(dice, controller, 0.05))
        workloads = decide.stale_workloads(list(map(_parse, returned)), SECRET)
        waits = [(each, wait) for each in workloads if (wait := each.obstacle or each.wait(owner, NOW))]
        assert len(decide.report(Replacement(T0, None), waits, T0, NOW).verdict.message) < 3000
        reports += bool(waits)
    assert reports > 100
