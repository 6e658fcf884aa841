"""Turns the states of an order's children into its condition."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from workflows.api.controlplane import ControlPlane
from workflows.keystone import korc
from workflows.keystone.child import ChildState, Phase
from workflows.reconcile.verdict import Act, Decision, Write, false


def blocking(states: Sequence[ChildState]) -> ChildState | None:
    """The first child in the worst phase, so that a terminal error is reported before a wait."""
    worst_first = list(Phase)
    unready = [each for each in states if not each.ready]
    return min(unready, key=lambda each: worst_first.index(each.phase), default=None)


def blocked(
    type_: str,
    plane: ControlPlane,
    blocker: ChildState,
    reasons: Mapping[Phase, str],
    waited_on: Sequence[ChildState] = (),
    note: str = "",
) -> Decision:
    """The False condition for this blocker, without writes.

    On an External plane, a wait or a temporary failure is classified by the cause that K-ORC reports.

    waited_on  the states to classify, by default the blocker
    note       is appended to the message
    """
    waits = blocker.phase in (Phase.PROBING, Phase.WAITING)
    outage = blocker.phase is Phase.FAILED and korc.temporary(blocker.child)
    children = [each.child for each in waited_on or [blocker] if each.child is not None]
    classified = korc.classify_wait(plane, children) if waits or outage else None
    reason, message = classified or (reasons[blocker.phase], blocker.message)
    return Decision(verdict=false(type_, reason, message + note), stays=waits and classified is None)


def writes(states: Sequence[ChildState]) -> tuple[Write, ...]:
    return tuple(write for each in states for write in each.do)


def applies(state: ChildState) -> bool:
    return any(each.act is Act.APPLY for each in state.do)
