"""Decides whether a project is in use, from the usage that Nova, Cinder and Neutron report with its quotas.

Keystone deletes a project without its resources, and cannot restore it. So an order without a `deletionPolicy` retains
a project that is in use, or whose usage stays unknown.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from activities.api.child import Child
from activities.api.decision import annotate, reference_to
from activities.api.plane_spec import SERVICE_NAMES, QuotaUsage
from activities.api.removal import RemovalDecision
from activities.api.times import parse_rfc3339, rfc3339

PATIENCE = timedelta(minutes=2)
_UNKNOWN_SINCE = "c5c3.io/usage-unknown-since"
"""Annotation of a K-ORC Project: when its teardown first failed to read the usage."""

_RESOURCES = {
    "compute": {"instances": "servers"},
    "volume": {"volumes": "volumes", "snapshots": "snapshots", "backups": "backups"},
    "network": {"network": "networks", "router": "routers", "floatingip": "floating IPs", "port": "ports"},
}
"""The quota keys that count, with their names in messages. Every project gets a security group, so that does not."""


@dataclass(frozen=True)
class ProjectUsage:
    """What the services have reported. `responses` has the quotas of each, or the error that replaced them."""

    responses: Mapping[str, Mapping[str, QuotaUsage] | str]

    def why_kept(self, project: Child, now: datetime) -> str:
        """Returns why the project must not be deleted, or an empty string."""
        if counts := [f"{name}: {used}" for _, name, used in self._counts if used > 0]:
            return f"it is in use ({', '.join(counts)})"
        since = parse_rfc3339(project.metadata.annotations.get(_UNKNOWN_SINCE, ""))
        if self._errors and since and now - since >= PATIENCE:
            return f"it may be in use, which could not be checked for two minutes ({self._errors})"
        return ""

    def wait(self, project: Child, now: datetime) -> RemovalDecision | None:
        """Delays the deletion while a service has not reported the usage. Returns None once all have."""
        if not self._errors:
            return None
        since = parse_rfc3339(project.metadata.annotations.get(_UNKNOWN_SINCE, ""))
        remaining = (
            f"the project's usage ({self._errors}). The project is retained if that is still unknown at"
            f" {rfc3339((since or now) + PATIENCE)}"
        )
        writes = () if since else (annotate(reference_to(project), _UNKNOWN_SINCE, rfc3339(now)),)
        return RemovalDecision(writes=writes, remaining=(remaining,))

    @property
    def _counts(self) -> list[tuple[str, str, int]]:
        """Lists service, name and number of each type of resource."""
        return [
            (service, name, quotas[key].used)
            for service, quotas in self.responses.items()
            for key, name in _RESOURCES[service].items()
            if not isinstance(quotas, str) and key in quotas
        ]

    @property
    def _errors(self) -> str:
        errors = {service: error for service, error in self.responses.items() if isinstance(error, str)}
        # A service whose quotas are turned off reports -1, or nothing at all.
        counting = {service for service, _, used in self._counts if used >= 0}
        errors |= dict.fromkeys(self.responses.keys() - errors.keys() - counting, "it does not count resources")
        return "; ".join(f"{SERVICE_NAMES[service]}: {error}" for service, error in sorted(errors.items()))
