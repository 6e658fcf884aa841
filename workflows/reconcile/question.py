"""The input and result of an inspection (`workflows.declaration.inspection`), and the state that its run keeps."""

from __future__ import annotations

from datetime import datetime
from typing import Self

from workflows.api.meta import Model
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Outcome, Verdict


class Question(Model):
    """An order's question to the external system. The findings are on the children, and outlast a loss of this state.

    wanted    a resync has arrived since the last question began
    id        identifies the open question; empty if there is none
    asked_at  when the last question began
    failure   why the last question was not answered
    refused   that was a refused login, which only a resync tries again
    """

    wanted: bool = False
    id: str = ""
    asked_at: datetime | None = None
    failure: str = ""
    failing_since: datetime | None = None
    refused: bool = False

    @property
    def is_pending(self) -> bool:
        return self.wanted or bool(self.id)

    def needs_inspection(self, outcome: Outcome) -> bool:
        """True if an inspection has work after steps with this outcome. It asks only about True conditions."""
        can_ask = any(verdict.status for verdict in outcome.verdicts)
        return outcome.needs_inspection or bool(self.id) or (can_ask and (self.wanted or bool(self.failure)))

    def dropped(self) -> Self:
        """Without a pending question, for an order that cannot ask."""
        return self.model_copy(update={"wanted": False, "id": ""})


class Inspecting(Model):
    """`inputs` has the status fields of the steps, and `verdicts` their verdicts."""

    inputs: StepInput
    verdicts: tuple[Verdict, ...]
    question: Question


class Inspected(Model):
    """`verdicts` replace those of the steps."""

    verdicts: tuple[Verdict, ...]
    question: Question
