"""A simulated workload, in simulated time. `tests/e2e/outages/test_workloads.py` runs the real controllers."""

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count

from activities.workloads.consumers import Consumer, Owner, Pod, ReplacedSecret
from activities.workloads.decide import Check, Wait
from activities.workloads.replacements import Progress

DELIVERED = datetime(2027, 1, 1, tzinfo=UTC)
SECRET = ReplacedSecret("app-credentials", (), DELIVERED)
SECOND = timedelta(seconds=1)
_BEFORE = DELIVERED - timedelta(days=1)


@dataclass
class Workload:
    """Each of its `size` slots has a pod, or waits for one. A Rollout has a ReplicaSet for each slot.

    starts, stops  the seconds that a pod needs
    is_staged      a StatefulSet or DaemonSet has a newer template than its pods
    budget         the minAvailable of its PodDisruptionBudget
    initializing   the slot whose pod runs an init container forever
    dead           the slot whose node is dead
    is_stuck       a Deployment has a second ReplicaSet, whose pod never starts
    replacement    "fails" if new pods never become Ready, and "missing" if they cannot be created
    needs_login    a pod is not Ready once its credential has ended
    """

    kind: str
    size: int
    starts: int = 30
    stops: int = 0
    is_parallel: bool = False
    is_staged: bool = False
    budget: int = 0
    initializing: int | None = None
    dead: int | None = None
    is_stuck: bool = False
    replacement: str = ""
    needs_login: bool = False
    evicted: list[int] = field(default_factory=list)

    def __post_init__(self):
        self._numbers = count()
        self.slots = {slot: self._pod(slot, _BEFORE, _BEFORE) for slot in range(self.size)}
        self._others = []
        if self.dead is not None:
            self.slots[self.dead] = replace(self.slots[self.dead], ready_since=None)
        if self.initializing is not None:
            pod = self.slots[self.initializing]
            self.slots[self.initializing] = replace(pod, ready_since=None, is_initializing=True)
        if self.is_stuck:
            new = Owner("apps/v1", "ReplicaSet", "web-new")
            self._others.append(replace(self._pod(0, _BEFORE, None), controller=new, consumers=()))
        self.controllers = self._controllers()

    @property
    def pods(self):
        return [*filter(None, self.slots.values()), *self._others]

    @property
    def stale(self):
        return [pod for pod in self.pods if SECRET.stale_consumer(pod)]

    def _controller_of(self, slot):
        if self.kind in ("Deployment", "Rollout"):
            return Owner("apps/v1", "ReplicaSet", f"web-{slot if self.kind == 'Rollout' else 'old'}")
        return Owner("apps/v1", self.kind, "web")

    def _pod(self, slot, created, ready_since):
        number, controller = next(self._numbers), self._controller_of(slot)
        return Pod(
            name=f"web-{slot}" if self.kind == "StatefulSet" else f"web-{slot}-{number}x",
            uid=str(number),
            controller=controller,
            owner=Owner("apps/v1", "Deployment", "web") if self.kind == "Deployment" else controller,
            revision="1",
            created=created,
            deleted=None,
            has_opted_out=False,
            is_initializing=False,
            ready_since=ready_since,
            consumers=(Consumer(SECRET.name, created),),
        )

    def _controllers(self):
        revision = "2" if self.is_staged else "1"
        meta = {"annotations": {"deprecated.daemonset.template.generation": revision}}
        if self.kind in ("Deployment", "Rollout"):
            top = {"apiVersion": "apps/v1", "kind": self.kind, "name": "web", "controller": True}
            meta["ownerReferences"] = [top]
        spec = {} if self.kind == "DaemonSet" else {"replicas": 1 if self.kind == "Rollout" else self.size}
        spec["podManagementPolicy"] = "Parallel" if self.is_parallel else "OrderedReady"
        status = {"updateRevision": revision, "updatedNumberScheduled": 0 if self.is_staged else self.size}
        status |= dict.fromkeys(("desiredNumberScheduled", "currentNumberScheduled"), self.size)
        found = {self._controller_of(slot): {"metadata": meta, "spec": spec, "status": status} for slot in self.slots}
        found[Owner("apps/v1", "ReplicaSet", "web-new")] = {"metadata": meta, "spec": {"replicas": int(self.is_stuck)}}
        return {Owner("apps/v1", "Deployment", "web"): {"metadata": {}, "spec": spec}, **found}

    def advance(self, now, credential_ends):
        """Does what the controller and the kubelet have done by now."""
        self._others = [pod for pod in self._others if not (pod.deleted and pod.ready_since and pod.deleted <= now)]
        are_lower_ready = True
        for slot in self.slots:
            may_create = are_lower_ready or self.kind != "StatefulSet" or self.is_parallel
            self.slots[slot] = self._next_state(slot, now, may_create=may_create, has_ended=credential_ends <= now)
            are_lower_ready = are_lower_ready and _is_ready(self.slots[slot])

    def _next_state(self, slot, now, *, may_create, has_ended):
        pod = self.slots[slot]
        if pod and pod.deleted and pod.controller.kind == "ReplicaSet":
            # `ready_since` tells the pods that terminate from the one on the dead node.
            self._others.append(replace(pod, ready_since=None if slot == self.dead else _BEFORE))
            pod = None
        if pod is None or (pod.deleted and pod.deleted <= now and slot != self.dead):
            return self._pod(slot, now, None) if may_create and self.replacement != "missing" else None
        if pod.created < DELIVERED:
            return replace(pod, ready_since=None) if self.needs_login and has_ended else pod
        if pod.ready_since or self.replacement or (ready_at := pod.created + self.starts * SECOND) > now:
            return pod
        return replace(pod, ready_since=ready_at)

    def evict(self, pod, now):
        """Returns a Wait if the budget forbids the eviction, as the API server does by default."""
        ready = sum(map(_is_ready, self.slots.values()))
        if ready - _is_ready(pod) < self.budget:
            return Wait("the request failed: it would violate the budget")
        slot = next(slot for slot, each in self.slots.items() if each is pod)
        assert slot not in self.evicted, "a pod is evicted twice"
        assert not self.is_staged, "a held-back template is rolled out"
        assert not pod.is_initializing, "an init container is interrupted"
        if _is_ready(pod):
            down = [each for each in self.slots if not _is_ready(self.slots[each])]
            # A DaemonSet's pod on a dead node is never replaced.
            ours = [each for each in down if each in self.evicted and (each, self.kind) != (self.dead, "DaemonSet")]
            assert (down if self.kind == "StatefulSet" else ours) == [], "a second Ready pod is lost"
        self.evicted.append(slot)
        self.slots[slot] = replace(pod, deleted=now + self.stops * SECOND)
        return None


def _is_ready(pod):
    return bool(pod and pod.ready_since and not pod.deleted)


def rotate(workload, *, begins, credential_ends, until):
    """Runs the checks as the workflow does. Returns the time, and the last condition if a stale pod is left."""
    progress = Progress(credential="2", delivered_at=DELIVERED, stale_before=DELIVERED, evict_at=begins)
    now, verdict = begins, None
    while now <= until:
        workload.advance(now, credential_ends)
        if not workload.stale:
            return now, None
        check = Check(progress, workload.pods, workload.controllers, now)
        waits = {pod: wait or workload.evict(pod, now) for pod, wait in check.decide(workload.stale).items()}
        result = check.report(waits)
        # The controllers react before the next check.
        workload.advance(now + SECOND, credential_ends)
        progress, verdict, now = Progress.read(result.fields), result.verdict, result.again_at
    return now, verdict
