"""The policies for the children of External Secrets.

A PushSecret's deletion waits until its copy in the store is deleted. If the store is gone, that never happens, so the
PushSecret is detached. `activities.delivery.stores` reads the store, because External Secrets' report is unreliable.
"""

from __future__ import annotations

from datetime import timedelta

from workflows.api.child import Child
from workflows.api.kinds import PUSH_SECRET
from workflows.children.controller import Retrying, Sweep
from workflows.children.declared import Children
from workflows.reconcile.decision import Act, Write, patch
from workflows.reconcile.observed import Key, Seen, reference_to
from workflows.reconcile.ownership import Marks

STORE_GRACE = timedelta(seconds=30)
"""How long a PushSecret's deletion may take before its store is checked. A missing store may be recreated by then."""


class _Pushes(Retrying):
    def while_deleting(self, child: Child, sweep: Sweep) -> tuple[Write, ...]:
        body = reference_to(child)
        if not (_deletes_copy(child) and Key.of(body) in sweep.seen.stranded):
            return ()
        log = "detached a PushSecret whose store is gone: its data stays in OpenBao"
        return (patch(body, {"spec": {"deletionPolicy": "None"}}, act=Act.DETACH, log=log),)


EXTERNAL_SECRETS = Retrying("External Secrets")
PUSHES = _Pushes(EXTERNAL_SECRETS.name, outlasts_plane=True)
BACKUPS = Children(PUSH_SECRET, controller=PUSHES, optional=True)
"""The PushSecret of `workflows.delivery.backup`."""


def overdue_pushes(marks: Marks, seen: Seen, grace: timedelta = STORE_GRACE) -> list[Child]:
    """The order's PushSecrets that have been waiting to delete their copy for at least `grace`."""
    overdue = []
    for child in seen.of_kind(PUSH_SECRET):
        deleted = child.metadata.deletion_timestamp
        waits = deleted is not None and seen.now - deleted >= grace
        if waits and _deletes_copy(child) and marks.sweeps(PUSH_SECRET, child.metadata):
            overdue.append(child)
    return overdue


def _deletes_copy(push: Child) -> bool:
    return push.spec.get("deletionPolicy") == "Delete"
