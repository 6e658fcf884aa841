"""Gives K-ORC objects that log in with the delivered Secret time to go before its credential is revoked.

K-ORC holds a Secret by a finalizer while an object uses it, and needs that login to delete the object. It releases the
Secret only once that is being deleted. So the Secret is deleted first, and the revocation waits for the release. The
wait is short, because a tenant has no veto against a revocation.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from workflows.api.kinds import KORC_GROUP
from workflows.children.removal import Removing
from workflows.declaration.steps import Stage
from workflows.reconcile.decision import Act, write
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.ownership import Marks
from workflows.reconcile.times import rfc3339
from workflows.reconcile.verdict import FROZEN_SECONDS, Verdict

SECRET_IN_USE = "SecretInUse"  # noqa: S105

PATIENCE = timedelta(minutes=10)
AWAIT_CONSUMERS = Stage("wait for the K-ORC objects that log in with the delivered Secret")
"""The first stage of a kind that delivers a Keystone login."""


def decide_consumers(type_: str, secret: Body, marks: Marks, deleted: datetime, seen: Seen) -> Removing:
    """Holds the removal while K-ORC holds the Secret.

    type_    the condition to report on
    deleted  when the order was deleted
    """
    live, until = seen.of(secret), deleted + PATIENCE
    if live is None or not marks.own(live.metadata) or until <= seen.now:
        return Removing()
    holders = [each for each in live.metadata.finalizers if each.startswith(f"{KORC_GROUP}/")]
    if not holders:
        return Removing()
    message = (
        f"Deletion waits: K-ORC holds {mention(secret)} by {', '.join(sorted(holders))}, for objects that log in with"
        f" it. Delete them now, because its credential is revoked at {rfc3339(until)} at the latest."
    )
    verdict = Verdict(
        type=type_, status=False, reason=SECRET_IN_USE, message=message, requeue_after=FROZEN_SECONDS, until=until
    )
    return Removing(writes=() if live.deleting else (write(Act.DELETE, secret),), held=(verdict,))
