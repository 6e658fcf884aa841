"""A verdict is the content of one condition; it is returned, never raised."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Any

from pydantic import Field

from workflows.api.meta import Model

MESSAGE_LIMIT = 32768
"""Bytes a condition's message may have (metav1.Condition)."""
_CUT = " […truncated]"

WAIT_SECONDS = 10.0
"""First poll interval while waiting for K-ORC, a store or a credential. `pace` lengthens these intervals."""
FROZEN_SECONDS = 60.0
"""Marks a wait that only an event ends: for an assignment, or for the references that hold a deletion."""
REFRESH_SECONDS = 600.0
"""Poll interval of an order on a target cluster, and of a refusal that only an edit elsewhere resolves."""
UNREADY_REFRESH_SECONDS = 12 * 3600.0
"""Reconciliation interval of a waiting order. It can need a step that polls omit, such as writing an OpenBao role."""


class Verdict(Model):
    """The result for one condition.

    type           the condition type
    requeue_after  seconds until the next poll at the earliest; None waits for a signal
    trouble        the step failed, so a reconciliation follows after `requeue_after` instead of a poll
    until          when the verdict expires without any event; the order is reconciled then
    """

    type: str
    status: bool
    reason: str
    message: str
    requeue_after: float | None = Field(None, alias="again")
    trouble: bool = False
    until: datetime | None = None

    @property
    def again(self) -> float | None:
        """`requeue_after` under the name that histories and clients of `describe` use."""
        return self.requeue_after


class Outcome(Model):
    """The result of one or more steps.

    fields            the status fields to set; all others keep their values
    retried           a child is failing, and the order has its controller try again about once a minute
    needs_inspection  a child has a finding or is a probe of the kind's inspection
    """

    verdicts: tuple[Verdict, ...]
    fields: dict[str, Any] = Field(default_factory=dict)
    retried: bool = False
    needs_inspection: bool = False

    @classmethod
    def merged(cls, outcomes: Iterable[Outcome]) -> Outcome:
        """Merges the outcomes. A later verdict or field replaces an earlier one."""
        every = list(outcomes)
        return cls(
            verdicts=tuple({verdict.type: verdict for each in every for verdict in each.verdicts}.values()),
            fields={name: value for each in every for name, value in each.fields.items()},
            retried=any(each.retried for each in every),
            needs_inspection=any(each.needs_inspection for each in every),
        )


def not_ready(type_: str, reason: str, message: str, requeue_after: float | None = WAIT_SECONDS) -> Verdict:
    """A False verdict with its requeue delay."""
    return Verdict(type=type_, status=False, reason=reason, message=message, requeue_after=requeue_after)


def cut(message: str) -> str:
    """Truncates the message to `MESSAGE_LIMIT` bytes on a character boundary, and marks the cut."""
    raw = message.encode()
    if len(raw) <= MESSAGE_LIMIT:
        return message
    return raw[: MESSAGE_LIMIT - len(_CUT.encode())].decode(errors="ignore") + _CUT
