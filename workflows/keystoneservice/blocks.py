"""The condition of a block whose children are being removed. Shared by catalog and account."""

from __future__ import annotations

from typing import Any

from workflows.keystone.removal import Removing
from workflows.keystoneservice.gates import undeclared
from workflows.reconcile.verdict import Decision, false


def held(swept: Removing, type_: str, reason: str) -> Decision | None:
    """The block waits while undeclared children are being removed."""
    if not swept.left:
        return None
    message = f"{len(swept.left)} children that are not declared any more are being removed: {swept.left[0]}"
    return Decision(verdict=false(type_, reason, message), do=swept.do, stays=swept.stays)


def replaced(swept: Removing, was: str, type_: str, reason: str, fields: dict[str, Any]) -> Decision:
    """The block waits until the children of its former identity are gone."""
    message = f"The order declared {was} before, which goes first: {'; '.join(swept.left) or 'it is being looked at'}"
    return Decision(verdict=false(type_, reason, message), do=swept.do, fields=fields, stays=swept.stays)


def left_out(block: str, sweeping: Decision | None) -> Decision:
    """A block that the spec does not declare has no status field, and is True once its children are gone."""
    return (sweeping or Decision(verdict=undeclared(block))).model_copy(update={"fields": {block: None}})
