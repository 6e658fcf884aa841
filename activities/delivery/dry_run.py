"""Finds out whether a Secret could take a new password, before a rotation ends the current one.

The write is sent as a dry run, so the API server checks permissions, quotas and admission policies, but stores nothing.
`apply` and `patch` return why the write would fail, or an empty string.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from activities.clients.errors import ClusterError, error_context
from activities.clients.kube.cluster import ClusterReader, Object
from activities.delivery import passwords
from activities.delivery.backup import Values
from workflows.api.kinds import SECRET
from workflows.reconcile.observed import Body, ObjectKey, Observed, mention
from workflows.reconcile.ownership import OwnershipMarks


def with_next_password(values: Values) -> Values:
    """Returns the values with another password, because a policy may deny only changes."""
    return {**values, "password": passwords.generate()}


async def apply(
    cluster: ClusterReader, secret: Object, marks: OwnershipMarks, observed: Observed, denial_hint: str = ""
) -> str:
    """Tries to apply the manifest of an order's Secret, which may be missing."""
    live = observed.get(secret)
    if live is not None and not marks.owns(live.metadata):
        return describe_foreign(secret)
    return await _attempt(
        lambda: cluster.apply(SECRET, secret, force=True, dry_run=True), secret, observed, denial_hint
    )


async def patch(cluster: ClusterReader, secret: Object, observed: Observed, denial_hint: str) -> str:
    """Tries to merge the manifest into an existing Secret. Unlike an apply, that can remove another manager's keys."""
    change = {"metadata": secret["metadata"], "data": secret["data"]}
    return await _attempt(
        lambda: cluster.patch(*ObjectKey.of(secret), change, dry_run=True), secret, observed, denial_hint
    )


def describe_foreign(secret: Body) -> str:
    return f"{mention(secret)} is not owned by this order"


async def _attempt(request: Callable[[], Awaitable[Object]], secret: Body, observed: Observed, denial_hint: str) -> str:
    live = observed.get(secret)
    if live is not None and live.immutable:
        return f"{mention(secret)} is immutable; delete it, and the operator will recreate it"
    try:
        with error_context(f"A dry-run write of {mention(secret)} failed", denial_hint):
            await request()
    except ClusterError as error:
        if error.transient:
            raise
        return str(error)
    return ""
