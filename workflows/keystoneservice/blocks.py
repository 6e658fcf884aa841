"""Builds the condition of the `catalog` or `account` block while children of that block are being removed."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from workflows.children.removal import RemovalDecision
from workflows.keystoneservice import reasons
from workflows.keystoneservice.declared_blocks import undeclared_block_verdict
from workflows.reconcile.decision import Decision
from workflows.reconcile.verdict import not_ready


@dataclass(frozen=True)
class BlockCondition:
    """A block's field in spec and status, the type of its condition, and that condition's reason while it waits."""

    field: str
    type: str
    waiting: str

    def while_sweeping(self, removal: RemovalDecision) -> Decision | None:
        """Returns the False condition while children that the spec no longer declares are being removed, or None."""
        if not removal.remaining:
            return None
        message = (
            f"Removing resources that are no longer in the order's spec ({len(removal.remaining)} remaining). Waiting"
            f" for {removal.remaining[0]}"
        )
        return self._wait(message, removal)

    def while_replacing(self, removal: RemovalDecision, former_children: str, status: dict[str, Any]) -> Decision:
        """Returns the False condition while the children of an earlier spec, which had other names, are removed.

        former_children  names those children in the message
        status           the block's status meanwhile
        """
        left = ". Also waiting for ".join(removal.remaining) or "the operator to read the order's objects"
        message = f"The order previously declared {former_children}, which must be removed first. Waiting for {left}"
        return replace(self._wait(message, removal), fields={self.field: status})

    def when_undeclared(self, removal: RemovalDecision) -> Decision:
        """Removes the status of a block that the spec lacks. Its condition is True once its children are gone."""
        decision = self.while_sweeping(removal) or Decision(verdict=undeclared_block_verdict(self.field))
        return replace(decision, fields={self.field: None})

    def _wait(self, message: str, removal: RemovalDecision) -> Decision:
        return Decision(
            verdict=not_ready(self.type, self.waiting, message), writes=removal.writes, linger=removal.linger
        )


CATALOG_CONDITION = BlockCondition("catalog", reasons.CATALOG_READY, reasons.WAITING_FOR_CATALOG)
ACCOUNT_CONDITION = BlockCondition("account", reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT)
