"""Decides on an order's endpoints during a lockout. Keystone leaves a disabled endpoint out of the catalog."""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT
from workflows.api.lockout import Lockout
from workflows.children.manifests import Manifests
from workflows.children.progress import LockoutProgress, merge_progress
from workflows.keystone import korc
from workflows.keystone.provision import adoption
from workflows.lockout import disabling
from workflows.reconcile.observed import Observed


def decide_endpoints(children: Manifests, lockout: Lockout, seen: Observed) -> LockoutProgress:
    """Disables each of the order's endpoints, or enables it again for an undo."""
    parts = []
    for endpoint in sorted(seen.of_kind(KORC_ENDPOINT), key=lambda child: child.metadata.name):
        if not children.marks.sweeps(KORC_ENDPOINT, endpoint.metadata) or not _has_resource(endpoint):
            continue
        resource = endpoint.spec["resource"]
        what = f"{resource['interface']} endpoint {resource['url']}"
        if not lockout.undo:
            parts.append(disabling.decide_disabled(what, endpoint, children, lockout, seen))
        elif not endpoint.deleting:
            parts.append(disabling.decide_enabled(what, endpoint, children, seen))
    return disabling.with_probe_cleanup(merge_progress(parts), children, seen)


def _has_resource(endpoint: Child) -> bool:
    """True for a managed child whose endpoint exists, or may still be made."""
    if adoption.keeps_resource_on_delete(endpoint):
        # Skip imports and detached Endpoints, because they do not manage a Keystone endpoint.
        return False
    return bool(endpoint.status.id) or korc.may_recover(endpoint)
