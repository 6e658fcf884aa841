"""The input, result and workflow state of an inspection, which checks for drift at a resync.

`workflows.declaration.inspection` explains how a kind declares one.
"""

from __future__ import annotations

from datetime import datetime
from typing import Self

from pydantic import Field

from workflows.api.meta import Model
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Outcome, Verdict


class InspectionState(Model):
    """The state of an order's inspections. One inspection may take several runs of its activity.

    The findings are stored on the children, so they outlast a loss of this state. Payloads have it under the key
    `question`, which a worker of 0.9.0 requires.

    wanted         a resync has arrived since the last inspection began
    id             identifies the open inspection; empty between inspections
    asked_at       when the last inspection began
    failure        why the last inspection failed
    failing_since  since when inspections have failed
    refused        authentication has failed. It is retried only at a resync, or after a gate has stopped the order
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
        """True if the activity has to run after steps with this outcome."""
        if outcome.needs_inspection or self.id:
            # An earlier inspection has found drift that must be checked again, or is still in progress.
            return True
        if not any(verdict.status for verdict in outcome.verdicts):
            # All conditions are False, and such conditions are inspected only if their step requests it.
            return False
        return self.wanted or bool(self.failure)

    def dropped(self) -> Self:
        """Returns the state without its pending inspection, for an order that cannot be inspected now."""
        return self.model_copy(update={"wanted": False, "id": ""})


class InspectionInput(Model):
    """The input of an inspection. `inputs` includes the status fields that the steps have just returned."""

    inputs: StepInput
    verdicts: tuple[Verdict, ...]
    state: InspectionState = Field(alias="question")


class InspectionResult(Model):
    """The result of an inspection. Its `verdicts` replace those of the steps."""

    verdicts: tuple[Verdict, ...]
    state: InspectionState = Field(alias="question")
