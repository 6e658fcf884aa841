"""Decides on an order's endpoints during a lockout. Keystone leaves a disabled endpoint out of the catalog."""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT
from workflows.api.lockout import Lockout
from workflows.children.manifests import ChildManifests
from workflows.children.progress import LockoutProgress, merge_progress
from workflows.keystone import korc
from workflows.keystone.provision import adoption
from workflows.lockout import disabling
from workflows.reconcile.observed import Observed


def decide_endpoints(children: ChildManifests, lockout: Lockout, observed: Observed) -> LockoutProgress:
    """Disables each of the order's endpoints, or enables it again for an undo."""
    parts = []
    for endpoint in sorted(observed.of_kind(KORC_ENDPOINT), key=lambda child: child.metadata.name):
        if not children.marks.may_sweep(KORC_ENDPOINT, endpoint.metadata) or not _has_resource(endpoint):
            continue
        resource = endpoint.spec["resource"]
        title = f"{resource['interface']} endpoint {resource['url']}"
        if not lockout.undo:
            parts.append(disabling.decide_disabled(title, endpoint, children, lockout, observed))
        elif not endpoint.deleting:
            parts.append(disabling.decide_enabled(title, endpoint, children, observed))
    return disabling.with_probe_cleanup(merge_progress(parts), children, observed)


def _has_resource(endpoint: Child) -> bool:
    """True for a managed child whose endpoint exists, or may still be made."""
    if adoption.keeps_resource_on_delete(endpoint):
        # Skip imports and detached Endpoints, because they do not manage a Keystone endpoint.
        return False
    return bool(endpoint.status.id) or korc.may_recover(endpoint)
