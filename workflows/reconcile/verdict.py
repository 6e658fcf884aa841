"""Verdicts, writes and decisions. A verdict is the content of one condition; it is returned, never raised."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from enum import Enum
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

    fields  the status fields to set; all others keep their values
    """

    verdicts: tuple[Verdict, ...]
    fields: dict[str, Any] = Field(default_factory=dict)

    @classmethod
    def merged(cls, outcomes: Iterable[Outcome]) -> Outcome:
        """Merges the outcomes. A later verdict or field replaces an earlier one."""
        every = list(outcomes)
        return cls(
            verdicts=tuple({verdict.type: verdict for each in every for verdict in each.verdicts}.values()),
            fields={name: value for each in every for name, value in each.fields.items()},
        )


class Act(Enum):
    """The operation of a write."""

    CREATE = "create, unless an object has the name"
    APPLY = "apply"
    PATCH = "change"
    DELETE = "delete"
    CLAIM = "claim the identity"
    UNLATCH = "clear a latched transport error"
    DETACH = "let go of what was made of it"


class Write(Model):
    """A write that a decision requests. `namespace` and `name` identify the child; a claim has the Lease's name.

    exact  the write is refused if the object has changed since it was read
    log    a line to log after the write
    doing  introduces the error if the write fails
    """

    act: Act
    kind: str
    name: str
    namespace: str = ""
    body: dict[str, Any] = Field(default_factory=dict)
    exact: bool = False
    log: str = ""
    doing: str = ""


class Decision(Model):
    """A verdict and the next writes. The step decides again after these writes.

    do     the writes in order; those with the same act and kind may run side by side
    stays  K-ORC may respond within seconds, so a step that has just written waits for it
    """

    verdict: Verdict
    do: tuple[Write, ...] = ()
    fields: dict[str, Any] = Field(default_factory=dict)
    stays: bool = False

    @property
    def outcome(self) -> Outcome:
        return Outcome(verdicts=(self.verdict,), fields=self.fields)


def false(type_: str, reason: str, message: str, requeue_after: float | None = WAIT_SECONDS) -> Verdict:
    """A False verdict with its requeue delay."""
    return Verdict(type=type_, status=False, reason=reason, message=message, requeue_after=requeue_after)


def cut(message: str) -> str:
    """Truncates the message to `MESSAGE_LIMIT` bytes on a character boundary, and marks the cut."""
    raw = message.encode()
    if len(raw) <= MESSAGE_LIMIT:
        return message
    return raw[: MESSAGE_LIMIT - len(_CUT.encode())].decode(errors="ignore") + _CUT
