"""Verdicts and outcomes, and a guide to all types of results. Results are returned, never raised.

type             made by                     contains
---------------  --------------------------  ------------------------------------------------------------------
ChildState       the decision on one child   its phase and next writes (`activities.api.children.state`)
Verdict          a gate or a decision        the content of one condition
Decision         the decision of one step    a verdict, status fields and next writes. It stays in the activity
Outcome          one or more steps           the verdicts and status fields that the workflow receives
RemovalDecision  a compensation              next writes, and what is left. It is a removal's `Decision`
RemovalOutcome   a compensation's activity   what is left, for the workflow. It is a removal's `Outcome`
ReconcileResult  the workflow                a whole reconciliation, from which the next wait is planned
"""

from collections.abc import Iterable
from datetime import datetime
from typing import Any

from pydantic import Field

from ..kubernetes.meta import Model
from ..text.commands import shorten

DELETING = "Deleting"
"""The reason that replaces the cause of a False condition once the order is deleted."""
MESSAGE_LIMIT = 32768
"""Bytes a condition's message may have (metav1.Condition)."""
_CUT = " […truncated]"

WAIT_SECONDS = 10.0
"""First poll interval while waiting for K-ORC, a store or a credential. `poll_intervals` lengthens it over time."""
FROZEN_SECONDS = 60.0
"""The interval of a wait that an event will end, such as a frozen order's. Such a wait is polled rarely."""
REFRESH_SECONDS = 600.0
"""Poll interval of an order on a target cluster, and of a rejection that only an edit elsewhere resolves."""
UNREADY_REFRESH_SECONDS = 12 * 3600.0
"""Reconciliation interval of a waiting order. It can need a step that polls omit, such as writing an OpenBao role."""


class Verdict(Model):
    """The content of one condition of an order's status, and when to check it again.

    type           the condition type
    requeue_after  seconds until the next poll at the earliest; None waits for a signal
    trouble        the step failed, so a reconciliation follows after `requeue_after` instead of a poll
    needs_resync   the step has work at a manual resync, although its check has found none
    until          when the verdict expires without any event; the order is reconciled then
    """

    type: str
    status: bool
    reason: str
    message: str
    requeue_after: float | None = Field(None, alias="again")
    trouble: bool = False
    needs_resync: bool = Field(False, exclude_if=lambda needs: not needs)
    until: datetime | None = None

    @property
    def again(self) -> float | None:
        """An alias of `requeue_after`. It is the name in the result of the query `describe`."""
        return self.requeue_after


class Outcome(Model):
    """The result of one or more steps.

    fields            the status fields to set; all others keep their values
    retried           a child is failing, and the order has its controller try again about once a minute
    needs_inspection  the kind's inspection may have work to do, for example on a child that the step has read
    """

    verdicts: tuple[Verdict, ...]
    fields: dict[str, Any] = Field(default_factory=dict)
    retried: bool = False
    needs_inspection: bool = False

    @classmethod
    def merged(cls, outcomes: Iterable[Outcome]) -> Outcome:
        """Merges the outcomes. A later verdict or field replaces an earlier one."""
        parts = list(outcomes)
        return cls(
            verdicts=tuple({verdict.type: verdict for part in parts for verdict in part.verdicts}.values()),
            fields={name: value for part in parts for name, value in part.fields.items()},
            retried=any(part.retried for part in parts),
            needs_inspection=any(part.needs_inspection for part in parts),
        )


def not_ready(type_: str, reason: str, message: str, requeue_after: float | None = WAIT_SECONDS) -> Verdict:
    """Returns a False verdict. With `requeue_after=None`, the order waits for a signal and is not polled."""
    return Verdict(type=type_, status=False, reason=reason, message=message, requeue_after=requeue_after)


def cut(message: str) -> str:
    """Shortens the message to the size that a condition may have."""
    return shorten(message, MESSAGE_LIMIT, _CUT)
