"""Decides which pod of a workload to evict next, and what the condition `WorkloadsCurrent` reports.

The rule needs no memory: a pod is evicted only while its workload has all of its pods, none is terminating, and each
one with the new credential is available. So it holds across orders and restarts, and a replacement that never becomes
Ready stops the evictions.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from activities.api.kinds import POD, POD_CONTROLLERS, Kind
from activities.workloads import replacements
from activities.workloads.consumers import EVICT, Owner, Pod, ReplacedSecret
from activities.workloads.replacements import EvictionResult, Replacement

_PATIENCE = timedelta(minutes=5)
"""After this time, a replacement that is not available counts as an obstacle."""
_TOTAL_PATIENCE = timedelta(hours=2)
_SHORTEST_PAUSE = timedelta(seconds=3)
_LONGEST_PAUSE = timedelta(minutes=10)
_MOST_NAMED = 5


class Wait(NamedTuple):
    """Why a workload's next pod is not evicted now. `since` is None if waiting does not help."""

    cause: str
    since: datetime | None = None


@dataclass(frozen=True)
class Workload:
    """All pods of one owner. `stale` has those with a replaced credential, in the order of their eviction."""

    owner: Owner
    pods: Sequence[Pod]
    stale: Sequence[Pod]

    @property
    def controller_kind(self) -> Kind | None:
        """The kind of the owner, if that replaces an evicted pod."""
        owner = self.owner
        return next((k for k in POD_CONTROLLERS if (k.api_version, k.kind) == (owner.api_version, owner.kind)), None)

    @property
    def obstacle(self) -> Wait | None:
        """Returns why none of the pods may ever be evicted, or None."""
        if self.controller_kind is None:
            if self.owner.kind == POD.kind:
                return Wait("it has no controller that would replace it")
            return Wait(f"it belongs to a {self.owner.kind[:63]}")
        return Wait(f"it has the annotation {EVICT}") if self.stale[0].has_opted_out else None

    def wait(self, controller: Mapping[str, Any] | None, now: datetime) -> Wait | None:
        """Returns None if the first stale pod may be evicted now."""
        title = f"{self.owner.kind} {self.owner.name[:253]}"
        if controller is None or "deletionTimestamp" in controller["metadata"]:
            return Wait(f"its {title} does not exist")
        spec = controller.get("spec", {})
        stale = {pod.uid for pod in self.stale}
        for pod in self.pods:
            if not (pod.uid in stale or pod.deleted or pod.is_available(now, spec.get("minReadySeconds", 0))):
                return Wait(f"pod {pod.name} of {title} is not available", pod.created)
        for pod in self.pods:
            if pod.deleted:
                return Wait(f"pod {pod.name} of {title} is terminating", pod.deleted)
        wanted = spec.get("replicas", controller.get("status", {}).get("desiredNumberScheduled", 0))
        if len(self.pods) < wanted:
            return Wait(f"{title} has only {len(self.pods)} of its {wanted} pods")
        return None


def stale_workloads(pods: Sequence[Pod], secret: ReplacedSecret) -> list[Workload]:
    """Returns the workloads that have a pod with a replaced credential."""
    by_owner = defaultdict[Owner, list[Pod]](list)
    for pod in pods:
        by_owner[pod.owner].append(pod)
    workloads = []
    for owner, own in by_owner.items():
        # Check the pod's creation too, or a node with a slow clock would have each replacement evicted again.
        stale = [
            pod for pod in own if pod.created <= (secret.written or secret.replaced) and secret.stale_consumer(pod)
        ]
        # Evict a pod that is not Ready first, because that costs no capacity.
        stale.sort(key=lambda pod: (pod.has_opted_out, pod.ready_since is not None, pod.created, pod.name))
        if stale:
            workloads.append(Workload(owner, own, stale))
    return workloads


def report(
    replacement: Replacement, waits: Sequence[tuple[Workload, Wait]], due: datetime, now: datetime
) -> EvictionResult:
    """Returns the condition and the next check, given what each workload with a stale pod now waits for."""
    if not waits:
        return EvictionResult(verdict=replacement.verdict(replacements.CURRENT, "No running pod uses {}."))
    latest_progress = max(due, *(wait.since or due for _, wait in waits))
    # The pause also grows with the total time, because a cluster can report progress forever.
    again_at = now + min(max(_SHORTEST_PAUSE, (now - latest_progress) / 4, (now - due) / 30), _LONGEST_PAUSE)
    blocked = [(workload, wait) for workload, wait in waits if wait.since is None or now - wait.since > _PATIENCE]
    if not blocked and now - due > _TOTAL_PATIENCE:
        blocked = list(waits)
    if not blocked:
        verdict = replacement.verdict(replacements.EVICTING, "The pods that use {} are being evicted, one at a time.")
        return EvictionResult(verdict=verdict, again_at=again_at)
    blocked.sort(key=lambda each: each[0].stale[0].name)
    first, wait = blocked[0]
    message = (
        f"Pod {first.stale[0].name} still uses {{}}, and is not evicted, because {wait.cause.rstrip('.')}. It fails"
        " once that credential has expired or is revoked, unless it is restarted."
    )
    if others := [pod.name for workload, _ in blocked for pod in workload.stale][1:]:
        more = f", and {len(others) - _MOST_NAMED} more" if len(others) > _MOST_NAMED else ""
        message += f" Also affected: {', '.join(others[:_MOST_NAMED])}{more}."
    return EvictionResult(verdict=replacement.verdict(replacements.NOT_EVICTED, message), again_at=again_at)
