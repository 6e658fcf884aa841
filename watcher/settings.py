"""The watcher's settings, in addition to those that it shares with the worker."""

from pydantic import Field

from worker.settings import ConnectionSettings


class WatcherSettings(ConnectionSettings):
    operator_namespace: str = Field("c5c3-system", min_length=1, description="the namespace of the watcher's Lease")
    leader_election: bool = Field(True, description="whether to use a Lease to elect one replica as the leader")
    rings_per_second: float = Field(
        50.0, ge=1, le=1000, description="the maximum number of signals sent to Temporal per second"
    )
    cold_rings_per_second: float = Field(
        10.0, ge=0.1, le=1000, description="the number of Ready orders signaled per second after startup"
    )
    ring_concurrency: int = Field(10, ge=1, le=200, description="the maximum number of signals in flight")
    resync_seconds: int = Field(
        86400,
        ge=0,
        description="the interval at which each Ready order is resynced to detect drift; 0 disables periodic resyncs",
    )
    orphan_seconds: int = Field(
        600, ge=5, description="how long an order's child objects may be without it before their access is revoked"
    )
    evict_pods: bool = Field(
        True, description="whether pods with a replaced credential are evicted; use the same value as for the worker"
    )
    backup: bool = Field(
        True,
        description=(
            "whether credentials are backed up to OpenBao; use the same value as for the worker, so that the"
            " watcher has every order reconciled after a change"
        ),
    )
    planes_openbao_url: str | None = Field(
        None,
        description=(
            "the OpenBao URL for the secret stores; use the same value as for the worker, so that the watcher"
            " has every order reconciled after a change"
        ),
    )
