"""Decides which stale pods to evict now, and what the condition `WorkloadsCurrent` reports.

A workload is all pods of one top controller. A stale pod that is not Ready goes at once. A Ready one goes only while
no pod of its workload is missing, terminating or unavailable, which also holds across orders. Such a pod that is older
than the evictions delays them for five minutes, because it has a fault of its own. A newer one stops them.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from activities.api.kubernetes.kinds import POD, POD_CONTROLLERS
from activities.workloads import replacements
from activities.workloads.consumers import EVICT, Owner, Pod
from activities.workloads.replacements import EvictionResult, Progress

KINDS = {(kind.api_version, kind.kind): kind for kind in POD_CONTROLLERS}
"""The controllers that replace an evicted pod."""
SHORTEST_PAUSE = timedelta(seconds=3)
_LONGEST_PAUSE = timedelta(minutes=10)
_PATIENCE = timedelta(minutes=5)
_MOST_RECORDED = 25
_MOST_NAMED = 10
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"


class Wait(NamedTuple):
    """Why a pod is not evicted now. `since` is None if waiting does not help. The wait is over at `until`."""

    cause: str
    since: datetime | None = None
    until: datetime | None = None


class Check:
    """One look at the pods of a namespace. `controllers` has those that were read, and None for an absent one."""

    def __init__(
        self, progress: Progress, pods: Sequence[Pod], controllers: Mapping[Owner, Any], now: datetime
    ) -> None:
        self._progress, self._controllers, self._now = progress, controllers, now
        self._began = progress.evict_at or now
        self._last_progress = progress.last_progress_at or self._began
        self._waiting = {pod.name: since for pod in pods if (since := progress.waiting_since.get(pod.name))}
        self._workloads = defaultdict[Owner, list[Pod]](list)
        for pod in pods:
            self._workloads[self._top(pod.owner)].append(pod)

    def decide(self, stale: Sequence[Pod]) -> dict[Pod, Wait | None]:
        """Returns what each stale pod waits for, or None if it is evicted now."""
        waits = {pod: self._obstacle(pod) for pod in stale}
        candidates = defaultdict[Owner, list[Pod]](list)
        for pod in sorted(stale, key=lambda pod: (_ordinal(pod), pod.created, pod.name)):
            if waits[pod] is None:
                candidates[self._top(pod.owner)].append(pod)
        for top, own in candidates.items():
            unavailable = self._unavailable(self._workloads[top])
            lowest = {pod.controller: pod for pod in sorted(unavailable, key=_ordinal, reverse=True)}
            wait = min(self._delays(top, unavailable), key=lambda each: each.since or self._now, default=None)
            for pod in own:
                if pod.ready_since:
                    waits[pod], wait = wait, wait or self.later()
                elif _ordinal(first := lowest[pod.controller]) < _ordinal(pod) and not self._is_parallel(pod):
                    # The StatefulSet would not recreate this pod before that one is available.
                    waits[pod] = Wait(f"pod {first.name} is not available", self._last_progress)
        return waits

    def later(self) -> Wait:
        return Wait("other pods go first", self._now)

    def _top(self, owner: Owner) -> Owner:
        # A pod's ReplicaSet may belong to a Deployment, and that to a custom resource.
        for _ in range(2):
            controller = self._controllers.get(owner)
            owner = (controller and Owner.of(controller["metadata"])) or owner
        return owner

    def _spec(self, owner: Owner) -> Any:
        return (self._controllers.get(owner) or {}).get("spec", {})

    def _is_parallel(self, pod: Pod) -> bool:
        return bool(self._spec(pod.controller).get("podManagementPolicy") == "Parallel")

    def _obstacle(self, pod: Pod) -> Wait | None:
        """Returns why the pod must stay whatever the other pods do, or None."""
        kind, title = pod.controller.kind, _title(pod.owner)
        if (pod.controller.api_version, kind) not in KINDS:
            return Wait("it has no controller that would replace it" if kind == POD.kind else f"it belongs to {title}")
        if pod.has_opted_out:
            return Wait(f"it has the annotation {EVICT}")
        if pod.is_initializing:
            return Wait("its init containers have not finished")
        if not {pod.controller, pod.owner} <= self._controllers.keys():
            return self.later()
        controller = self._controllers[pod.controller]
        if controller is None or "deletionTimestamp" in controller["metadata"]:
            return Wait(f"its {_title(pod.controller)} does not exist")
        return None if _keeps_template(pod, controller) else Wait(f"{title} would recreate it with another template")

    def _unavailable(self, pods: Sequence[Pod]) -> list[Pod]:
        # In a rollout, wait a moment longer, so that its controller takes the next step first.
        least = SHORTEST_PAUSE.seconds if len({pod.controller for pod in pods}) > 1 else 0

        def is_available(pod: Pod) -> bool:
            seconds = max(least, self._spec(pod.owner).get("minReadySeconds", 0))
            # Without a minimum, do not compare the node's clock with ours.
            return bool(pod.ready_since and (not seconds or (self._now - pod.ready_since).total_seconds() >= seconds))

        return [pod for pod in pods if pod.deleted or not is_available(pod)]

    def _delays(self, top: Owner, unavailable: Sequence[Pod]) -> Iterator[Wait]:
        """Yields each reason why no Ready pod of the workload is evicted now."""
        for pod in unavailable:
            cause = f"pod {pod.name} of {_title(pod.owner)} is {'terminating' if pod.deleted else 'not available'}"
            if pod.created >= self._began:
                yield Wait(cause, pod.created)
            elif pod.controller.kind == "StatefulSet":
                yield Wait(cause, self._last_progress)
            else:
                if len(self._waiting) < _MOST_RECORDED:
                    self._waiting.setdefault(pod.name, self._now)
                if (until := self._waiting.get(pod.name, self._began) + _PATIENCE) > self._now:
                    yield Wait(cause, self._now, until)
        counts = Counter({owner: 0 for owner in recorded_owners(self._progress) if self._top(owner) == top})
        for pod in self._workloads[top]:
            # A DaemonSet never replaces a pod that cannot terminate because its node is dead.
            counts[pod.controller] += not pod.deleted or (
                pod.controller.kind == "DaemonSet" and pod.deleted < self._now
            )
        for owner, count in counts.items():
            scheduled = (self._controllers.get(owner) or {}).get("status", {}).get("desiredNumberScheduled", 0)
            if count < (wanted := self._spec(owner).get("replicas", scheduled)):
                yield Wait(f"{_title(owner)} has only {count} of its {wanted} pods", self._last_progress)

    def report(self, waits: Mapping[Pod, Wait | None]) -> EvictionResult:
        """Returns the record, the condition and the next check. Pods without a wait have been evicted."""
        now, before = self._now, self._progress
        left = {pod: wait for pod, wait in sorted(waits.items(), key=lambda each: each[0].name) if wait}
        has_progressed = len(left) < max(len(waits), before.stale_pods or 0)
        last_progress = now if has_progressed else self._last_progress
        blocked = [pod for pod, wait in left.items() if wait.since is None or now - wait.since > _PATIENCE]
        evicted_from = [pod.controller.name for pod in waits if pod not in left and pod.controller.kind == "ReplicaSet"]
        progress = before.changed(
            stale_pods=len(left),
            last_progress_at=last_progress,
            not_evicted_pod=blocked[0].name if blocked else "",
            waiting_since=self._waiting,
            replica_sets=tuple(dict.fromkeys((*evicted_from, *before.replica_sets)))[:_MOST_RECORDED],
        )
        reason, message = replacements.EVICTING, "The pods that use {} are being evicted."
        if blocked:
            reason = replacements.NOT_EVICTED
            message = (
                f"Pod {blocked[0].name} still uses {{}}, and is not evicted, because"
                f" {left[blocked[0]].cause.rstrip('.')}. It fails once that credential has expired or is revoked,"
                " unless it is restarted."
            )
        if others := [pod.name for pod in dict.fromkeys((*blocked, *left))][bool(blocked) :]:
            more = f", and {len(others) - _MOST_NAMED} more" if len(others) > _MOST_NAMED else ""
            message += f" {'Also affected' if blocked else 'Waiting'}: {', '.join(others[:_MOST_NAMED])}{more}."
        pause = min(max(SHORTEST_PAUSE, (now - last_progress) / 5), _LONGEST_PAUSE)
        again_at = min([now + pause, *(wait.until for wait in left.values() if wait.until)])
        return EvictionResult(progress=progress, verdict=progress.verdict(reason, message), again_at=again_at)


def recorded_owners(progress: Progress) -> list[Owner]:
    """Returns the ReplicaSets that have lost a pod. No pod leads to one that cannot replace its only pod."""
    return [Owner("apps/v1", "ReplicaSet", name) for name in progress.replica_sets]


def _title(owner: Owner) -> str:
    return f"{owner.kind[:63]} {owner.name[:253]}"


def _ordinal(pod: Pod) -> int:
    suffix = pod.name.rpartition("-")[2]
    return int(suffix) if pod.controller.kind == "StatefulSet" and suffix.isdecimal() else 0


def _keeps_template(pod: Pod, controller: Mapping[str, Any]) -> bool:
    """True if the pod's replacement would have the same template. A ReplicaSet's is never updated by a rollout."""
    meta, spec, status = controller["metadata"], controller.get("spec", {}), controller.get("status", {})
    if pod.controller.kind == "ReplicaSet":
        return True
    if status.get("observedGeneration") not in (None, meta.get("generation")):
        return False
    if pod.controller.kind == "DaemonSet":
        # After a rollback, only the counts show that a pod has the current template.
        are_updated = status.get("updatedNumberScheduled", 0) >= status.get("currentNumberScheduled", 0)
        return bool(are_updated or pod.revision == meta.get("annotations", {}).get(_TEMPLATE_GENERATION))
    partition = spec.get("updateStrategy", {}).get("rollingUpdate", {}).get("partition", 0)
    is_held_back = _ordinal(pod) < spec.get("ordinals", {}).get("start", 0) + partition
    return bool(pod.revision == status.get("currentRevision" if is_held_back else "updateRevision"))
