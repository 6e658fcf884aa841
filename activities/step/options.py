"""The worker's settings that steps read."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from workflows.reconcile.verdict import REFRESH_SECONDS


@dataclass(frozen=True, kw_only=True)
class StepOptions:
    """The settings that steps read. `worker.settings` has their variables.

    backup                credentials are copied to OpenBao before they are delivered
    reference_namespace   where CobaltCore would hold its Lease
    openbao_url           the address in the stores of served planes; empty if they get no stores
    shared_types          the service types of which the catalog may have several
    vhost_limits          `spec.limits` of new Vhosts
    database_connections  the most connections of one SQL login; 0 sets no limit
    target_check          the seconds between two checks of an order on a target cluster
    """

    backup: bool = True
    reference_namespace: str = "c5c3-system"
    openbao_url: str = ""
    shared_types: frozenset[str] = frozenset()
    vhost_limits: Mapping[str, int] = field(default_factory=dict)
    database_connections: int = 0
    target_check: float = REFRESH_SECONDS
