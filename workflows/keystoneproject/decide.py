"""Decides on a KeystoneProject's condition and next writes, as a pure function of its observed children.

`decide` is called again after every write, until it returns no more writes.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_PROJECT
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.children.manifests import Manifests
from workflows.keystone import probing, projects, provisioning
from workflows.keystone.child import blocked, reasons_by_phase
from workflows.keystoneproject import manifests, reasons
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

_REASONS = reasons_by_phase(
    error=reasons.ERROR, collision=reasons.COLLISION, failed=reasons.FAILED, waiting=reasons.WAITING
)


def decide(order: OrderRef, name: str, plane: ControlPlane, seen: Seen) -> Decision:
    """Returns the order's condition, status and next writes. `name` is the project's name in Keystone."""
    children = Manifests(manifests.marks(order), plane)
    live = children.own(KORC_PROJECT, "project", seen)
    if projects.is_reserved(plane, name):
        return Decision(verdict=_reserved_verdict(plane, name, is_own=live is not None))
    state = provisioning.decide_probed(order, _project(children, name), seen)
    if not state.ready or live is None:
        return replace(blocked(reasons.PROJECT_READY, plane, state, _REASONS), writes=state.writes)
    message = f"Project {name!r} exists in domain {plane.admin_domain!r}."
    verdict = Verdict(type=reasons.PROJECT_READY, status=True, reason=reasons.PROVISIONED, message=message)
    status = KeystoneProjectStatus(project_id=live.status.id, project_name=name, domain_name=plane.admin_domain)
    return Decision(verdict=verdict, writes=state.writes, fields=status.model_dump(by_alias=True))


def _project(children: Manifests, name: str) -> probing.Probed:
    """Describes the Project, the probe that searches for its name first, and the claim on that name."""
    return probing.Probed(
        child=manifests.project(children, name),
        probe=manifests.probe(children, name),
        claim=manifests.claim(children.plane, name),
        marks=children.marks,
        wording=probing.Wording(
            named=f"project {name!r}",
            where=f"domain {children.plane.admin_domain!r}",
            remedy="It is never taken over: order under another projectName, or delete that project in Keystone if"
            " it is not needed.",
            recreate="Delete this order and create it again.",
        ),
    )


def _reserved_verdict(plane: ControlPlane, name: str, *, is_own: bool) -> Verdict:
    remedy = "delete this order and create one with another projectName."
    if is_own:  # the project has become the plane's admin project since
        remedy = (
            "this order has made the project, and deleting the order would delete it: give the plane's"
            " spec.korc.adminCredential another projectName first."
        )
    message = f"ControlPlane {plane.key} reserves the project name {name!r} for itself; {remedy}"
    return not_ready(reasons.PROJECT_READY, reasons.COLLISION, message, REFRESH_SECONDS)
