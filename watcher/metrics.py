"""The watcher's metrics. Gauges read a snapshot of the running engine. docs/metrics.md lists all names.

No label names an order, so cardinality is bounded by the numbers of clusters, kinds and reasons.
"""

import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from opentelemetry import metrics
from opentelemetry.metrics import CallbackOptions, Observation

from activities.api.temporal.search import MANAGEMENT

_meter = metrics.get_meter("c5c3.watcher")

RECONNECTS = _meter.create_counter("c5c3_watcher_reconnects", description="Watches restarted")
RELISTS = _meter.create_counter("c5c3_watcher_relists", description="Lists completed, including initial ones")
SIGNALS = _meter.create_counter("c5c3_watcher_rings", description="Signals to workflows, by outcome")
RESTARTS = _meter.create_counter("c5c3_watcher_restarts", description="Stuck workflow runs terminated, by kind")
EVENTS = _meter.create_counter("c5c3_watcher_events", description="Objects received, by kind and outcome")
SIGNAL_LATENCY = _meter.create_histogram(
    "c5c3_watcher_ring_latency_seconds",
    description="Time from an event until Temporal accepts its signal, including the time in the queue",
    explicit_bucket_boundaries_advisory=(0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300),
)
TIME_TO_READY = _meter.create_histogram(
    "c5c3_order_time_to_ready_seconds",
    description="Time from the creation of an order to its first Ready",
    explicit_bucket_boundaries_advisory=(1, 2, 3, 5, 7.5, 10, 15, 20, 30, 60, 120, 300, 600, 1800, 3600),
)

_ONE_SCRAPE_SECONDS = 0.1


@dataclass
class GaugeValues:
    """The values of the gauges. A standby reports the defaults."""

    stream_ages: dict[tuple[str, str], float] = field(default_factory=dict)
    clusters: dict[str, bool] = field(default_factory=dict)
    duplicate_orders: Mapping[tuple[str, str], int] = field(default_factory=dict)
    orders: Mapping[tuple[str, bool, str], int] = field(default_factory=dict)
    unready: dict[tuple[str, str], float] = field(default_factory=dict)
    deletions: dict[tuple[str, str], float] = field(default_factory=dict)
    rotations: dict[tuple[str, str], float] = field(default_factory=dict)
    unfinished: dict[str, int] = field(default_factory=dict)
    expiries: dict[tuple[str, str], float] = field(default_factory=dict)
    expiring: dict[tuple[str, str], int] = field(default_factory=dict)
    orphans: dict[str, int] = field(default_factory=dict)
    unrevoked_orphans: Mapping[str, int] = field(default_factory=dict)
    pending_orphans: Mapping[str, int] = field(default_factory=dict)
    end_dates: Mapping[str, float] = field(default_factory=dict)
    unevicted_pods: Mapping[str, str] = field(default_factory=dict)
    unanswered_probe: float = 0.0
    unserved_planes: int = 0
    unready_stores: int = 0
    pending: int = 0
    backlog: int = 0
    oldest_pending: float = 0.0
    leading: bool = False


_observe: Callable[[], GaugeValues] = GaugeValues
_latest = GaugeValues()
_latest_at = 0.0


def expose(query: Callable[[], GaugeValues]) -> None:
    """Makes `query` the source of the gauges."""
    global _observe, _latest_at
    _observe = query
    _latest_at = 0.0


def cluster_label(name: str) -> str:
    """Returns the label `cluster`. The management cluster gets a name, because Prometheus drops an empty label."""
    return name or MANAGEMENT


def _snapshot() -> GaugeValues:
    """Returns the same values to all gauges of one scrape, because computing them may count thousands of objects."""
    global _latest, _latest_at
    if time.monotonic() - _latest_at > _ONE_SCRAPE_SECONDS:
        _latest = _observe()
        # Take the time after `_observe`, because that call can itself take longer than `_ONE_SCRAPE_SECONDS`.
        _latest_at = time.monotonic()
    return _latest


def _gauge(name: str, description: str, values: Callable[[GaugeValues], Iterable[Observation]]) -> None:
    def observe(_: CallbackOptions) -> Iterable[Observation]:
        return list(values(_snapshot()))

    _meter.create_observable_gauge(name, [observe], description=description)


_gauge(
    "c5c3_watcher_stream_age_seconds", "Seconds since the stalest watch of a cluster and kind received data",
    lambda s: (Observation(age, {"cluster": cluster_label(c), "kind": k}) for (c, k), age in s.stream_ages.items()),
)  # fmt: skip
_gauge(
    "c5c3_watcher_cluster_engaged", "Whether a registered target cluster is watched",
    lambda snapshot: (Observation(int(engaged), {"cluster": name}) for name, engaged in snapshot.clusters.items()),
)  # fmt: skip
_gauge(
    "c5c3_watcher_cluster_duplicate_orders",
    "Orders on a cluster that is registered twice, by duplicate name and name in use",
    lambda snapshot: (
        Observation(count, {"cluster": name, "served_as": served})
        for (name, served), count in snapshot.duplicate_orders.items()
    ),
)  # fmt: skip
_gauge("c5c3_watcher_pending_rings", "Signals not yet accepted by Temporal", lambda s: [Observation(s.pending)])
_gauge("c5c3_watcher_backlog_rings", "Orders not yet signaled after a cold start", lambda s: [Observation(s.backlog)])
_gauge(
    "c5c3_watcher_oldest_pending_ring_age_seconds", "Age of the oldest signal not yet accepted by Temporal",
    lambda snapshot: [Observation(snapshot.oldest_pending)],
)  # fmt: skip
_gauge("c5c3_watcher_leading", "Whether this replica is the leader", lambda s: [Observation(int(s.leading))])
_gauge(
    "c5c3_orders", "Orders by kind, readiness, and the reason of the first unmet condition",
    lambda snapshot: (
        Observation(count, {"kind": kind, "ready": str(ready), "reason": reason})
        for (kind, ready, reason), count in snapshot.orders.items()
    ),
)  # fmt: skip
_gauge(
    "c5c3_oldest_unready_order_age_seconds", "Longest time that an order has been unready, by kind and reason",
    lambda s: (Observation(age, {"kind": kind, "reason": reason}) for (kind, reason), age in s.unready.items()),
)  # fmt: skip
_gauge(
    "c5c3_oldest_deletion_age_seconds", "Age of the oldest unfinished deletion, by kind and reason",
    lambda s: (Observation(age, {"kind": kind, "reason": reason}) for (kind, reason), age in s.deletions.items()),
)  # fmt: skip
_gauge(
    "c5c3_oldest_due_rotation_age_seconds", "Longest time that a rotation has been due, by kind and reason",
    lambda s: (Observation(age, {"kind": kind, "reason": reason}) for (kind, reason), age in s.rotations.items()),
)  # fmt: skip
_gauge(
    "c5c3_unfinished_rotations", "Orders whose clients still use a credential after its grace period, by kind",
    lambda snapshot: (Observation(count, {"kind": kind}) for kind, count in snapshot.unfinished.items()),
)  # fmt: skip
_gauge(
    "c5c3_earliest_credential_expiry_seconds", "Time until the first delivered credential expires, by kind and reason",
    lambda s: (Observation(left, {"kind": kind, "reason": reason}) for (kind, reason), left in s.expiries.items()),
)  # fmt: skip
_gauge(
    "c5c3_expiring_credentials", "Delivered credentials that are near or past their expiry and have not been replaced",
    lambda s: (Observation(count, {"kind": kind, "reason": reason}) for (kind, reason), count in s.expiring.items()),
)  # fmt: skip
_gauge(
    "c5c3_children_without_order", "Child objects whose labels or owner refer to an order that no longer exists",
    lambda snapshot: (Observation(count, {"kind": kind}) for kind, count in snapshot.orphans.items()),
)  # fmt: skip
_gauge(
    "c5c3_namespaces_with_unrevoked_orphans", "Namespaces whose orphaned access is not revoked, as there are too many",
    lambda s: (Observation(count, {"cluster": cluster_label(name)}) for name, count in s.unrevoked_orphans.items()),
)  # fmt: skip
_gauge(
    "c5c3_namespaces_with_pending_orphans", "Namespaces whose orphaned access is about to be revoked",
    lambda s: (Observation(count, {"cluster": cluster_label(name)}) for name, count in s.pending_orphans.items()),
)  # fmt: skip
_gauge(
    "c5c3_assignment_end_timestamp_seconds", "End date of each namespace assignment that expires within 14 days",
    lambda snapshot: (Observation(date, {"assignment": name}) for name, date in snapshot.end_dates.items()),
)  # fmt: skip
_gauge(
    "c5c3_unevicted_pod", "1 for each order that names a pod which uses a replaced credential and is not evicted",
    lambda s: (Observation(1, {"order": order, "workload_pod": pod}) for order, pod in s.unevicted_pods.items()),
)  # fmt: skip
_gauge(
    "c5c3_oldest_unanswered_probe_age_seconds", "Longest time that K-ORC has not answered a ControlPlane's probe",
    lambda snapshot: [Observation(snapshot.unanswered_probe)],
)  # fmt: skip
_gauge(
    "c5c3_unserved_control_planes", "ControlPlanes that the operator has reconciled and no longer manages",
    lambda snapshot: [Observation(snapshot.unserved_planes)],
)  # fmt: skip
_gauge(
    "c5c3_unready_secret_stores", "Secret stores of ControlPlanes that External Secrets reports as not Ready",
    lambda snapshot: [Observation(snapshot.unready_stores)],
)  # fmt: skip
