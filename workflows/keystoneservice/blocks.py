"""Selects and formats the condition of a block. Shared by catalog and account."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from workflows.api.controlplane import ControlPlane
from workflows.keystoneservice.gates import undeclared
from workflows.reconcile import korc
from workflows.reconcile.child import ChildState, Phase
from workflows.reconcile.removal import Removing
from workflows.reconcile.verdict import Act, Decision, Write, false


def blocking(states: Sequence[ChildState]) -> ChildState | None:
    """The first child in the worst phase, so that a terminal error is reported before a wait."""
    worst_first = list(Phase)
    unready = [each for each in states if not each.ready]
    return min(unready, key=lambda each: worst_first.index(each.phase), default=None)


def said(
    plane: ControlPlane, blocker: ChildState, reasons: Mapping[Phase, str], waited_on: Sequence[ChildState]
) -> tuple[str, str, bool]:
    """The blocker's reason and message, and whether K-ORC may resolve it within seconds.

    On an External plane, a wait or a temporary failure is classified by the cause that K-ORC reports.
    """
    outage = blocker.phase is Phase.FAILED and korc.temporary(blocker.child)
    if blocker.phase not in (Phase.PROBING, Phase.WAITING) and not outage:
        return reasons[blocker.phase], blocker.message, False
    classified = korc.classify_wait(plane, [each.child for each in waited_on if each.child is not None])
    if classified is not None:
        return (*classified, False)
    return reasons[blocker.phase], blocker.message, not outage


def writes(states: Sequence[ChildState]) -> tuple[Write, ...]:
    return tuple(write for each in states for write in each.do)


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


def applies(state: ChildState) -> bool:
    return any(each.act is Act.APPLY for each in state.do)
