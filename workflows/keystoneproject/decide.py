"""Decides on a KeystoneProject's condition and next writes, as a pure function of its observed children.

`decide` is called again after every write, until it returns no more writes.
"""

from __future__ import annotations

from collections.abc import Iterator

from workflows.api.controlplane import BUILT_IN_SERVICES, ControlPlane
from workflows.api.keystoneproject import KeystoneProjectSpec, KeystoneProjectStatus
from workflows.keystone import korc, probe
from workflows.keystone.child import Body, Phase, Seen
from workflows.keystone.states import blocked
from workflows.keystoneproject import manifests, reasons
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Decision, Verdict, false

_REASONS = {
    Phase.REFUSED: reasons.ERROR,
    Phase.COLLISION: reasons.COLLISION,
    Phase.PROBING: reasons.PROBING,
    Phase.FAILED: reasons.FAILED,
    Phase.WAITING: reasons.WAITING,
}


def reads(inputs: StepInput, seen: Seen) -> Iterator[Body]:
    """The managed Project, and then its probe if there may be one."""
    project = manifests.project(inputs.ref, inputs.admitted_plane, _name(inputs))
    yield project
    if not seen.has_read(project):
        return
    live = seen.of(project)
    undecided = live is None or (korc.terminal(live) is not None and not live.status.id)
    # A new order has a Project only if an earlier attempt was interrupted, and that may have left a probe.
    if undecided if inputs.order.status.get("conditions") else live is not None:
        yield manifests.probe(inputs.ref, inputs.admitted_plane, _name(inputs))


def decide_step(inputs: StepInput, seen: Seen) -> Decision:
    return decide(inputs.ref, _name(inputs), inputs.admitted_plane, seen)


def _name(inputs: StepInput) -> str:
    return KeystoneProjectSpec.model_validate(inputs.order.spec).effective_name(inputs.ref.name)


def decide(order: OrderRef, name: str, plane: ControlPlane, seen: Seen) -> Decision:
    """The order's condition, status and next writes. `name` is the project's effective name."""
    live = seen.of(manifests.project(order, plane, name))
    if _reserved(plane, name):
        remedy = (
            "delete this order and create one with another projectName."
            if live is None or not manifests.marks(order).own(live.metadata)
            # This project has become the plane's admin project. The other remedy would delete it.
            else "this order has made the project, and deleting the order would delete it: give the plane's"
            " spec.korc.adminCredential another projectName first."
        )
        message = f"ControlPlane {plane.key} reserves the project name {name!r} for itself; {remedy}"
        return Decision(verdict=false(reasons.PROJECT_READY, reasons.COLLISION, message, REFRESH_SECONDS))
    state = probe.decide_gated(order, _project(order, name, plane), seen)
    if state.ready and live is not None:
        message = f"Project {name!r} exists in domain {plane.admin_domain!r}."
        status = KeystoneProjectStatus(project_id=live.status.id, project_name=name, domain_name=plane.admin_domain)
        verdict = Verdict(type=reasons.PROJECT_READY, status=True, reason=reasons.PROVISIONED, message=message)
        return Decision(verdict=verdict, do=state.do, fields=status.model_dump(by_alias=True))
    return blocked(reasons.PROJECT_READY, plane, state, _REASONS).model_copy(update={"do": state.do})


def _project(order: OrderRef, name: str, plane: ControlPlane) -> probe.Gated:
    """The managed Project behind its probe."""
    return probe.Gated(
        child=manifests.project(order, plane, name),
        probe=manifests.probe(order, plane, name),
        claim=manifests.claim(plane, name),
        marks=manifests.marks(order),
        named=f"project {name!r}",
        where=f"domain {plane.admin_domain!r}",
        remedy="It is never taken over: order under another projectName, or delete that project in Keystone if nobody"
        " needs it.",
        recreate="Delete this order and create it anew.",
    )


def _reserved(plane: ControlPlane, name: str) -> bool:
    taken = (plane.admin_project, *(f"service-{service}" for service in BUILT_IN_SERVICES))
    return keystone_name_key(name) in {keystone_name_key(each) for each in taken}
