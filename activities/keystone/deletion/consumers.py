"""Gives K-ORC objects that log in with the delivered Secret time to go before its credential is revoked.

K-ORC holds a Secret by a finalizer while an object uses it, and needs that login to delete the object. It releases
the Secret only once that is being deleted. So the Secret is deleted first, and the revocation waits for the release.
The wait is short, because a tenant has no veto against a revocation.
"""

from datetime import datetime, timedelta

from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_GROUP
from activities.api.orders.verdict import FROZEN_SECONDS, Verdict
from activities.api.steps.decision import Body, Observed, WriteOperation, mention, write
from activities.api.text.times import rfc3339

SECRET_IN_USE = "SecretInUse"  # noqa: S105

PATIENCE = timedelta(minutes=10)


def decide_consumers(
    type_: str, secret: Body, marks: OwnershipMarks, deleted_at: datetime, observed: Observed
) -> RemovalDecision:
    """Deletes the delivered Secret, and delays the teardown for up to ten minutes while K-ORC still uses it.

    type_       the condition to report on
    deleted_at  when the order was deleted
    """
    live = observed.get(secret)
    until = deleted_at + PATIENCE
    if live is None or not marks.owns(live.metadata) or until <= observed.now:
        return RemovalDecision()
    finalizers = [name for name in live.metadata.finalizers if name.startswith(f"{KORC_GROUP}/")]
    if not finalizers:
        return RemovalDecision()
    message = (
        f"Deletion waits: K-ORC objects still authenticate with {mention(secret)} (finalizers:"
        f" {', '.join(sorted(finalizers))}). Delete those objects now, because the credential will be revoked at"
        f" {rfc3339(until)} at the latest."
    )
    verdict = Verdict(
        type=type_, status=False, reason=SECRET_IN_USE, message=message, requeue_after=FROZEN_SECONDS, until=until
    )
    deletion = () if live.deleting else (write(WriteOperation.DELETE, secret),)
    return RemovalDecision(writes=deletion, blockers=(verdict,))
