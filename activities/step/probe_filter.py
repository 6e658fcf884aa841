"""Hides the probes of a kind's inspection from its steps, which would delete them as undeclared children."""

from __future__ import annotations

from dataclasses import dataclass

from workflows.api.child import Child
from workflows.declaration.inspection import Inspection
from workflows.reconcile.decision import Decision
from workflows.reconcile.ownership import OwnershipMarks
from workflows.reconcile.verdict import Outcome


@dataclass
class ProbeFilter:
    """Keeps the probes of a `resync` out of an ordinary step's view, because the step would delete them.

    An *inspection* is the check of an order's resources in Keystone that `resync` requests, and a *finding* is a
    difference that it has recorded on a child. If the step comes across either, the inspection must run afterwards.
    """

    inspection: Inspection | None
    marks: OwnershipMarks
    needs_inspection: bool = False

    def admit(self, child: Child) -> bool:
        """Returns False for a probe of the inspection, which the step must not receive.

        It sets `needs_inspection` if the child is such a probe, or has a finding.
        """
        if self.inspection is None or not self.marks.owns(child.metadata):
            return True
        inspector = self.inspection.inspector
        if inspector.is_probe(child) or inspector.has_finding(child):
            self.needs_inspection = True
        return not inspector.is_probe(child)

    def outcome(self, decision: Decision) -> Outcome:
        """Returns the decision's outcome, with `needs_inspection` set."""
        # Request the inspection if the resource stays in use despite a False condition. Otherwise the workflow would
        # skip the resync of an order that has no True condition.
        stays_in_use = (
            self.inspection is not None and decision.verdict.reason in self.inspection.inspector.inspected_reasons
        )
        return decision.outcome.model_copy(update={"needs_inspection": self.needs_inspection or stays_in_use})
