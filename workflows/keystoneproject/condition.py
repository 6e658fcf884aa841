"""Turns the state of a KeystoneProject's child into the order's False condition."""

from __future__ import annotations

from dataclasses import replace

from workflows.api.controlplane import ControlPlane
from workflows.children.state import ChildState
from workflows.keystone import child
from workflows.keystoneproject import reasons
from workflows.reconcile.decision import Decision

_REASONS = child.reasons_by_phase(
    error=reasons.ERROR, collision=reasons.COLLISION, failed_reason=reasons.FAILED, waiting_reason=reasons.WAITING
)


def blocked_project_decision(plane: ControlPlane, state: ChildState, note: str = "") -> Decision:
    """Returns the condition for a child that is not ready, with the child's writes. `note` ends the message."""
    return replace(
        child.blocked_decision(reasons.PROJECT_READY, plane, state, _REASONS, note=note), writes=state.writes
    )
