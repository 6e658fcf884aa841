"""Decides on a KeystoneProject with `existing: true`. The project is imported by the id in the plane's consent.

The child is created only after a probe has shown that this id has the name and the domain of the order. So a mistake in
the consent grants nothing, and an edit of the consent mends it. Once the child exists, role assignments may refer to
it, and it is never replaced. K-ORC reports only the id of a project's domain, so a second import finds that by name.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.api.plane_spec import AllowedProject
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase
from workflows.keystone import findings, korc, projects
from workflows.keystone.child import decide_child, force_korc_retry, retry_terminal_error
from workflows.keystone.provision import probing, updates
from workflows.keystoneproject import manifests, reasons
from workflows.keystoneproject.condition import blocked
from workflows.reconcile.decision import Decision, WriteOperation, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Observed, mention, reference_to
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import FROZEN_SECONDS, REFRESH_SECONDS, Verdict, not_ready

_RECREATE = "Delete this order and create it again."


def decide(order: OrderRef, named: AllowedProject, children: Manifests, seen: Observed) -> Decision:
    """Returns the order's condition, status and next writes. `named` has the name and the domain of its spec."""
    live = manifests.live_project(children, seen)
    consent = _find_allowed_project(order, named, children, live)
    if refusal := _check_child(consent, live):
        return Decision(verdict=not_ready(reasons.PROJECT_READY, reasons.ERROR, refusal, REFRESH_SECONDS))
    if consent is None:
        return Decision(verdict=_not_allowed_verdict(order, named, children))

    probed = probing.ManagedResource(
        child=manifests.imported_project(children, consent.id),
        probe=manifests.probe_by_id(children, consent.id),
        claim="",
        marks=children.marks,
        wording=probing.MessageParts(named=str(consent), where="Keystone"),
    )
    of_domain = replace(probed, probe=manifests.domain(children, consent.domain_name))
    if seen.of(probed.child) is None:
        return blocked(children.plane, _import_once_checked(probed, of_domain, consent, seen))

    state = _decide_import(probed, consent, seen)
    if not state.ready or live is None:
        return blocked(children.plane, state)
    if waiting := probing.wait_for_probe(of_domain, seen, probing.BEFORE_WRITE):
        return blocked(children.plane, waiting)
    decision = _report_imported_project(live, of_domain, consent, seen)
    return replace(decision, writes=(*decision.writes, *updates.with_probe_deletion(probed, seen, state).writes))


def _find_allowed_project(
    order: OrderRef, named: AllowedProject, children: Manifests, live: Child | None
) -> AllowedProject | None:
    """Returns the plane's entry for this name and domain. Of several, the entry with the child's id is preferred."""
    matches = [
        entry
        for entry in projects.allowed_existing_projects(children.plane, order)
        if _is_same_name(entry.name, named.name) and _is_same_name(entry.domain_name, named.domain_name)
    ]
    in_use = [entry for entry in matches if live is not None and entry.id == projects.imported_id(live)]
    return next(iter(in_use or matches), None)


def _check_child(consent: AllowedProject | None, live: Child | None) -> str:
    """Returns why the order's child cannot serve it, or an empty string."""
    if live is None or live.deleting:
        return ""
    child = mention(reference_to(live))
    if not projects.is_import(live):
        return (
            f"This order created its project ({child}), so it cannot switch to existing: true. Remove the field, and"
            " set deletionPolicy: Retain to keep the project. While the field is set, deleting this order leaves the"
            " project in Keystone."
        )
    if consent is not None and consent.id != projects.imported_id(live):
        return (
            f"{child} uses the project {projects.imported_id(live)}, but the ControlPlane allows {consent} with ID"
            f" {consent.id}. An order cannot switch to another project. {_RECREATE} Both projects stay in Keystone."
        )
    return ""


def _not_allowed_verdict(order: OrderRef, named: AllowedProject, children: Manifests) -> Verdict:
    plane = children.plane
    message = (
        f'ControlPlane {plane.key} does not allow the {named} for namespace "{order.namespace}" on {order.location}.'
        " The order is frozen until the project is added to the namespace's allowedProjects in"
        " spec.namespaceAssignments. The platform team can allow it with"
        f" `{projects.assign_command(order, plane, named.name, named.domain_name)}`."
    )
    return not_ready(reasons.PROJECT_READY, reasons.NOT_ALLOWED, message, FROZEN_SECONDS)


def _import_once_checked(
    probed: probing.ManagedResource, of_domain: probing.ManagedResource, consent: AllowedProject, seen: Observed
) -> ChildState:
    """Creates the child once Keystone has shown that the allowed id has the allowed name and domain."""
    waits = [probing.wait_for_probe(each, seen, probing.BEFORE_WRITE) for each in (of_domain, probed)]
    if pending := [wait for wait in waits if wait is not None]:
        return replace(pending[0], writes=tuple(due for wait in pending for due in wait.writes))
    probe = probed.live_probe(seen)
    domain = of_domain.live_probe(seen)

    if not probe.status.id:
        problem = f"Keystone has no project with ID {consent.id}, or a gateway in front of Keystone returned 404."
    elif not korc.up_to_date(probe):
        message = f"{probed.wording.subject} is being read from Keystone. {korc.quote_latest_message(probe)}"
        return ChildState(phase=Phase.WAITING, message=message, child=probe)
    else:
        problem = _describe_mismatch(probe, domain, consent)
    if problem:
        repeats = (
            *probing.repeat_if_stale(probed.probe, probe, seen),
            *probing.repeat_if_stale(of_domain.probe, domain, seen),
        )
        message = (
            f"{problem} Ask the platform team to correct the entry for {consent} in the ControlPlane's allowedProjects."
        )
        return ChildState(phase=Phase.FAILED, message=message, writes=repeats)

    writes = (write(WriteOperation.APPLY, probed.child), probed.probe_deletion)
    return ChildState(phase=Phase.WAITING, message=f"{probed.wording.subject} is about to be imported.", writes=writes)


def _decide_import(probed: probing.ManagedResource, consent: AllowedProject, seen: Observed) -> ChildState:
    """Returns the child's state. K-ORC stops after a 404, which a gateway may have sent, so it is made to try again."""
    state = decide_child(probed.child, probed.marks, seen)
    if state.phase is not Phase.FAILED or state.child is None:
        return state
    retry = retry_terminal_error(state.child, seen)
    return replace(retry, message=f"{probed.wording.subject} ({consent.id}) was not found in Keystone. {retry.message}")


def _report_imported_project(
    live: Child, of_domain: probing.ManagedResource, consent: AllowedProject, seen: Observed
) -> Decision:
    """Reports the project as K-ORC has last read it. While it cannot be used, K-ORC is made to read it again."""
    domain = of_domain.live_probe(seen)
    difference = _describe_mismatch(live, domain, consent)
    # Report the name as Keystone spells it, because some Keystone databases compare names exactly.
    name = consent.name if difference else str(live.status.resource["name"])
    status = KeystoneProjectStatus(project_id=consent.id, project_name=name, domain_name=consent.domain_name)
    fields = status.model_dump(by_alias=True)

    # Report a disabled project ahead of a rename, because dependent orders keep using a project that is reported as
    # renamed.
    if live.status.resource.get("enabled") is not True:
        reason = findings.DISABLED
        message = (
            f"Project {name!r} ({consent.id}) is disabled in Keystone. The order resumes once an administrator has run"
            f" `openstack project set --enable {consent.id}`. {difference}"
        ).rstrip()
    elif difference:
        reason = findings.CHANGED
        has_its_name = _is_same_name(str(live.status.resource.get("name")), consent.name)
        remedy = projects.ACCEPT_DOMAIN_RENAME if has_its_name else projects.ACCEPT_RENAME
        message = (
            f"{difference} If the project or its domain was renamed, the order resumes once the old name is restored."
            f" {remedy}"
        )
    else:
        message = (
            f"Project {name!r} exists in domain {consent.domain_name!r}. This order uses it, and never changes or"
            " deletes it."
        )
        verdict = Verdict(type=reasons.PROJECT_READY, status=True, reason=reasons.PROVISIONED, message=message)
        return Decision(verdict=verdict, fields=fields)

    writes = probing.repeat_if_stale(of_domain.probe, domain, seen) if difference else ()
    if korc.is_idle(live) and korc.is_forced_retry_due(live, seen):
        writes += (force_korc_retry(live, seen.now),)
    verdict = not_ready(reasons.PROJECT_READY, reason, message)
    return Decision(verdict=verdict, writes=writes, fields=fields, linger=not korc.is_idle(live))


def _describe_mismatch(project: Child, domain: Child, consent: AllowedProject) -> str:
    """Describes how an imported project differs from the consent in name or domain. Empty if it does not."""
    name = str(project.status.resource.get("name"))
    if not _is_same_name(name, consent.name):
        # Do not reveal the actual name, because the ID may belong to another tenant's project.
        return f"The project {consent.id} is not named {consent.name!r} in Keystone."
    if not domain.status.id:
        return f"Keystone has no domain {consent.domain_name!r}."
    if project.status.resource.get("domainID") != domain.status.id:
        return f"The project {consent.id} is not in domain {consent.domain_name!r}."
    return ""


def _is_same_name(name: str, other: str) -> bool:
    return keystone_name_key(name) == keystone_name_key(other)
