"""Which pods are stale, and which of them is evicted next."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from random import Random

import pytest

from activities.api.kubernetes.kinds import POD, POD_CONTROLLERS
from activities.api.text.times import rfc3339
from activities.clients.kube.target import validated_object
from activities.workloads import replacements
from activities.workloads.consumers import EVICT, Owner, ReplacedSecret, _parse
from activities.workloads.decide import Check, Wait
from activities.workloads.replacements import Progress, unevicted_pod
from tests.support import pods
from tests.support.arbitrary_json import distorted

T0 = datetime(2027, 1, 1, tzinfo=UTC)
HOUR, MINUTE = timedelta(hours=1), timedelta(minutes=1)
NOW = T0 + 12 * HOUR
SECRET = ReplacedSecret("app-credentials", (), T0)
PROGRESS = Progress(credential="2", delivered_at=T0, stale_before=T0, evict_at=T0 + 11 * HOUR, last_progress_at=NOW)
OPTED_OUT = {EVICT: "false"}


def at(hours):
    return rfc3339(T0 + hours * HOUR)


def pod(name, hours=-1, *, kind="ReplicaSet", ready=True, annotations=None, spec=None, status=None, **changes):
    owner = {"apiVersion": "batch/v1" if kind == "Job" else "apps/v1", "kind": kind}
    owner["metadata"] = {"name": "web", "namespace": "a", "uid": "1"}
    body = pods.pod(name, owner, SECRET.name, annotations=annotations)
    body["metadata"] |= {"uid": name, "resourceVersion": "1", "creationTimestamp": at(hours)}
    body["metadata"]["labels"] |= {"controller-revision-hash": "old", "pod-template-generation": "1"}
    body["spec"] = spec or body["spec"]
    body["status"] = status or pods.running(T0 + hours * HOUR, ready=ready, init="initContainers" in body["spec"])
    parsed = _parse(body)
    assert vars(_parse(validated_object(POD, body))) == vars(parsed), "a target cluster's pod keeps the used fields"
    return replace(parsed, **changes)


def next_step(*own, progress=PROGRESS, meta=None, status=None, **spec):
    """Returns the names of the pods to evict, or why the first stale pod waits."""
    owner = own[0].controller
    meta = {"name": "web", "namespace": "a", "uid": "1", "resourceVersion": "1", "generation": 2, **(meta or {})}
    body = {"metadata": meta, "spec": {"replicas": 2, **spec}, "status": {"updateRevision": "old", **(status or {})}}
    controllers = {owner: validated_object(POD_CONTROLLERS[2], body)}
    waits = Check(progress, own, controllers, NOW).decide([each for each in own if SECRET.stale_consumer(each)])
    return " ".join(each.name for each, wait in waits.items() if wait is None) or next(iter(waits.values())).cause


def member(ordinal, hours=-1, **options):
    return pod(f"web-{ordinal}", hours, kind="StatefulSet", **options)


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ([pod("a"), pod("b", -2)], "b"),
        ([pod("a", ready=False), pod("b", -2)], "a"),
        ([pod("a", ready=False), pod("b", ready=False), pod("new", 11.5, ready=False)], "a b"),
        ([pod("a"), pod("new", 1)], "a"),
        ([pod("a"), pod("new", 1, ready=False)], "pod new of ReplicaSet web is not available"),
        ([pod("a"), pod("b", deleted=NOW), pod("new", 1)], "pod b of ReplicaSet web is terminating"),
        ([pod("a")], "ReplicaSet web has only 1 of its 2 pods"),
        ([pod("a", kind="Job")], "it belongs to Job web"),
        ([pod("a", annotations={EVICT: "False"}), pod("b")], "b"),
        ([pod("a", annotations={EVICT: "no"}), pod("new", 1)], f"it has the annotation {EVICT}"),
        ([pod("a", spec=pods.with_init(SECRET.name), status=pods.initializing(T0 - HOUR))], "its init containers"),
        ([member(10, -2), member(9)], "web-9"),
        ([member(1, ready=False), member(0, ready=False)], "web-0"),
        ([member(1, ready=False), member(0, 11.5, ready=False)], "pod web-0 is not available"),
    ],
)
def test_ready_pod_is_evicted_only_from_a_complete_workload(own, expected):
    assert next_step(*own).removesuffix(" have not finished") == expected


def test_parallel_stateful_set_loses_each_pod_that_is_not_ready():
    assert next_step(member(1, ready=False), member(0, 11.5, ready=False), podManagementPolicy="Parallel") == "web-1"


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (pod("other", 1, ready=False), "a"),
        (pod("other", 11.5, ready=False), "pod other of ReplicaSet web is not available"),
        (member(1, 1, ready=False), "pod web-1 of StatefulSet web is not available"),
    ],
)
def test_after_five_minutes_only_a_replacement_or_a_stateful_sets_pod_is_still_waited_for(other, expected):
    waited = PROGRESS.changed(waiting_since={other.name: NOW - 5 * MINUTE})
    assert next_step(pod("a", kind=other.controller.kind), other, progress=waited) == expected


def test_replacement_has_to_be_ready_for_min_ready_seconds():
    assert "is not available" in next_step(pod("a"), pod("new", 11.99), minReadySeconds=60)


def test_rollout_takes_its_next_step_before_a_pod_is_evicted():
    old, deployment = pod("a"), Owner("apps/v1", "Deployment", "web")
    old = replace(old, owner=deployment)
    new = replace(pod("new", 12), owner=deployment, controller=Owner("apps/v1", "ReplicaSet", "next"))
    controllers = {old.controller: {"metadata": {}}, deployment: {"metadata": {}}}
    waits = [Check(PROGRESS, [old, new], controllers, now).decide([old])[old] for now in (NOW, NOW + MINUTE)]
    assert list(map(bool, waits)) == [True, False]


NEWER = {"currentRevision": "old", "updateRevision": "new"}
STAGED = {"annotations": {"deprecated.daemonset.template.generation": "2"}}


@pytest.mark.parametrize(
    ("kind", "controller", "is_evicted"),
    [
        ("StatefulSet", {"status": NEWER}, False),
        ("StatefulSet", {"status": {"observedGeneration": 1}}, False),
        ("StatefulSet", {"status": NEWER, "updateStrategy": {"rollingUpdate": {"partition": 5}}}, False),
        ("StatefulSet", {"status": NEWER, "updateStrategy": {"rollingUpdate": {"partition": 6}}}, True),
        (
            "StatefulSet",
            {"status": NEWER, "updateStrategy": {"rollingUpdate": {"partition": 1}}, "ordinals": {"start": 5}},
            True,
        ),
        ("DaemonSet", {"meta": STAGED, "status": {"currentNumberScheduled": 1}}, False),
        ("DaemonSet", {"meta": STAGED, "status": {"currentNumberScheduled": 1, "updatedNumberScheduled": 1}}, True),
        ("ReplicaSet", {"status": {"observedGeneration": 1}}, True),
        ("ReplicaSet", {"meta": {"deletionTimestamp": at(0)}}, False),
    ],
)
def test_pod_stays_unless_it_returns_with_its_own_template(kind, controller, is_evicted):
    assert (next_step(pod("web-5", kind=kind), replicas=1, **controller) == "web-5") == is_evicted


@pytest.mark.parametrize(
    ("own", "is_stale"),
    [
        (pod("restarted", 1), False),
        (pod("other", spec={"containers": [pods.container("other-credentials")]}), False),
        (pod("mount", spec=pods.mounting(SECRET.name)), True),
        (pod("reloads", spec=pods.mounting(SECRET.name), annotations=OPTED_OUT), False),
        (pod("file", spec=pods.mounting(SECRET.name, subPath="clouds.yaml"), annotations=OPTED_OUT), True),
        (pod("ca", spec=pods.mounting(SECRET.name, subPath="cacert")), False),
        (pod("migrated", spec=pods.with_init(SECRET.name)), False),
        (pod("copied", spec=pods.with_init(SECRET.name, volume={"emptyDir": {}})), True),
        (pod("read", spec=pods.with_init(SECRET.name, volume={"emptyDir": {}}, readOnly=True)), False),
        (pod("configured", spec=pods.with_init(SECRET.name, volume={"configMap": {"name": "x"}})), False),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_pod_is_stale_if_it_has_or_may_have_copied_the_replaced_credential(own, is_stale):
    assert bool(SECRET.stale_consumer(own)) == is_stale


@pytest.mark.parametrize(("since", "named"), [(NOW - MINUTE, None), (NOW - 6 * MINUTE, "a"), (None, "a")])
def test_status_names_each_pod_and_alerts_once_waiting_has_not_helped(since, named):
    waits = dict.fromkeys((pod("a"), pod("b")), Wait("of {} this", since))
    result = Check(PROGRESS, list(waits), {}, NOW).report(waits)
    assert unevicted_pod({"conditions": [result.verdict.model_dump()], **result.fields}) == named
    assert result.verdict.message.endswith("Also affected: b." if named else "Waiting: a, b.")


@pytest.mark.parametrize(("before", "pause"), [(1, 10 * MINUTE), (2, timedelta(seconds=3))])
def test_pause_grows_only_without_progress(before, pause):
    waits = {pod("a"): Wait("it is starting", NOW)}
    result = Check(PROGRESS.changed(last_progress_at=T0, stale_pods=before), list(waits), {}, NOW).report(waits)
    assert (result.verdict.reason, result.again_at) == (replacements.EVICTING, NOW + pause)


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
        own = list(map(_parse, returned))
        check = Check(PROGRESS, own, {each.controller: owner for each in own}, NOW)
        waits = check.decide([each for each in own if SECRET.stale_consumer(each)])
        assert len(check.report(waits).verdict.message) < 3000
        reports += bool(waits)
    assert reports > 100
