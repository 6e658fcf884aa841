"""The condition of a block whose children are being removed. Shared by catalog and account."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from workflows.children.removal import Removing
from workflows.keystoneservice.gates import undeclared
from workflows.reconcile.decision import Decision
from workflows.reconcile.verdict import not_ready


def held(swept: Removing, type_: str, reason: str) -> Decision | None:
    """The block waits while undeclared children are being removed."""
    if not swept.left:
        return None
    message = f"{len(swept.left)} children that are not declared any more are being removed: {swept.left[0]}"
    return Decision(verdict=not_ready(type_, reason, message), writes=swept.writes, linger=swept.linger)


def replaced(swept: Removing, was: str, type_: str, reason: str, fields: dict[str, Any]) -> Decision:
    """The block waits until the children of its former identity are gone."""
    message = (
        f"The order declared {was} before, which is removed first:"
        f" {'; '.join(swept.left) or 'its children are being read'}"
    )
    return Decision(verdict=not_ready(type_, reason, message), writes=swept.writes, fields=fields, linger=swept.linger)


def left_out(block: str, sweeping: Decision | None) -> Decision:
    """A block that the spec does not declare has no status field, and is True once its children are gone."""
    return replace(sweeping or Decision(verdict=undeclared(block)), fields={block: None})
