"""An undo does not report an order as restored while the lockout's effects remain."""

from __future__ import annotations

from tests.support.things import NOW
from tests.unit.workflows.guards.test_lockout import LOCKOUT, UNDO, report, tenant_order
from workflows.api.lockout import LockoutPhase
from workflows.lockout import decide


def phase_of_undo(before: decide.TenantOrder, after: decide.TenantOrder, age: float = 120) -> LockoutPhase:
    undo = UNDO.model_copy(update={"unready": decide.unready(LOCKOUT, decide.Tenant(orders=(before,)))})
    return decide.after_restoring(undo, report(LockoutPhase.RESTORING, age), decide.Tenant(orders=(after,)), NOW).phase


def test_undo_excuses_only_the_fault_from_before_the_lockout() -> None:
    failed = tenant_order("False", "Collision")
    assert phase_of_undo(failed, failed) is LockoutPhase.RESTORED
    assert phase_of_undo(failed, tenant_order("False", "Waiting")) is LockoutPhase.RESTORING
    assert phase_of_undo(tenant_order(), tenant_order("False")) is LockoutPhase.RESTORING


def test_undo_gives_an_order_time_to_recover_from_an_earlier_fault() -> None:
    waiting = tenant_order("False", "Waiting")
    assert phase_of_undo(waiting, waiting, age=0) is LockoutPhase.RESTORING
