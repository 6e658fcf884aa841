"""Decides on a KeystoneProject's condition and next writes, from its observed children."""

from dataclasses import replace

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.children.state import ChildState, Phase
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import FROZEN_SECONDS, REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import AllowedProject
from activities.api.specs.keystoneproject import KeystoneProjectSpec, KeystoneProjectStatus
from activities.api.steps.decision import Decision, Observed, WriteOperation, mention, reference_to, write
from activities.keystone import korc, projects
from activities.keystone.children import provisioning, updates
from activities.keystone.children.lifecycle import (
    blocked_decision,
    decide_child,
    force_korc_retry,
    reasons_by_phase,
    retry_terminal_error,
    set_deletion_policy,
)
from activities.keystone.deletion import retention
from activities.keystone.lookups import collisions, findings
from activities.kinds.keystoneproject import manifests, reasons, tags

# -- condition ---------------------------------------------------------------------------------------------------------
# Turns the state of a KeystoneProject's child into the order's False condition.

_REASONS = reasons_by_phase(
    error=reasons.ERROR, collision=reasons.COLLISION, failed_reason=reasons.FAILED, waiting_reason=reasons.WAITING
)


def blocked_project_decision(plane: ControlPlane, state: ChildState, note: str = "") -> Decision:
    """Returns the condition for a child that is not ready, with the child's writes. `note` ends the message."""
    return replace(blocked_decision(reasons.PROJECT_READY, plane, state, _REASONS, note=note), writes=state.writes)


# -- retention ---------------------------------------------------------------------------------------------------------
# Decides whether the namespace assignment retains a project, whatever the order's `deletionPolicy` is.
#
# The assignment or its ControlPlane may be gone when the order is deleted, so the K-ORC Project records the setting.


# -- existing projects -------------------------------------------------------------------------------------------------
# Decides on a KeystoneProject with `existing: true`. The project is imported by the id in the plane's consent.
#
# The child is created only after a probe has shown that this id has the name and the domain of the order. So a mistake
# in the consent grants nothing, and an edit of the consent mends it. Once the child exists, role assignments may refer
# to it, and it is never replaced. K-ORC reports only the id of a project's domain, so a second import finds that by
# name.

_RECREATE = "Delete this order and create it again."


def decide_existing(
    order: OrderRef, spec_project: AllowedProject, children: ChildManifests, observed: Observed
) -> Decision:
    """Returns the order's condition, status and next writes. `spec_project` has the name and the domain of its spec."""
    live = manifests.live_project(children, observed)
    allowed_project = _find_allowed_project(order, spec_project, children, live)
    if refusal := _check_child(allowed_project, live):
        verdict = not_ready(reasons.PROJECT_READY, reasons.ERROR, refusal, REFRESH_SECONDS)
        return with_values_to_restore(verdict, order, spec_project, children.plane, live)
    if allowed_project is None:
        verdict = _not_allowed_verdict(order, spec_project, children)
        return with_values_to_restore(verdict, order, spec_project, children.plane, live)

    resource = collisions.ManagedResource(
        child=manifests.imported_project(children, allowed_project.id),
        probe=manifests.probe_by_id(children, allowed_project.id),
        claim="",
        marks=children.marks,
        wording=collisions.MessageParts(title=str(allowed_project), scope="Keystone"),
    )
    domain_resource = replace(resource, probe=manifests.domain(children, allowed_project.domain_name))
    if observed.get(resource.child) is None:
        return blocked_project_decision(
            children.plane, _import_once_checked(resource, domain_resource, allowed_project, observed)
        )

    state = _decide_import(resource, allowed_project, observed)
    if not state.ready or live is None:
        return blocked_project_decision(children.plane, state)
    if waiting := collisions.wait_for_probe(domain_resource, observed, collisions.BEFORE_WRITE):
        return blocked_project_decision(children.plane, waiting)
    decision = _report_imported_project(live, domain_resource, allowed_project, observed)
    return replace(decision, writes=(*decision.writes, *updates.with_probe_deletion(resource, observed, state).writes))


def with_values_to_restore(
    rejection: Verdict, order: OrderRef, spec_project: AllowedProject, plane: ControlPlane, live: Child | None
) -> Decision:
    """Begins the message with the name and domain of the project that the child imports, if the spec has others.

    They come from the ControlPlane's entry for that id, so the message reveals nothing that the namespace may not use.
    """
    imported_id = projects.imported_id(live) if live is not None else ""
    entry = next((each for each in projects.allowed_existing_projects(plane, order) if each.id == imported_id), None)
    if entry is None:
        return Decision(verdict=rejection)
    to_restore = []
    if not _is_same_name(entry.name, spec_project.name):
        to_restore.append(f"spec.projectName to {entry.name!r}")
    if not _is_same_name(entry.domain_name, spec_project.domain_name):
        to_restore.append(f"spec.domainName to {entry.domain_name!r}")
    if not to_restore:
        return Decision(verdict=rejection)
    advice = f"This order uses the {entry}. Restore {' and '.join(to_restore)} if the order was edited."
    return Decision(verdict=rejection.model_copy(update={"message": f"{advice} {rejection.message}"}))


def _find_allowed_project(
    order: OrderRef, spec_project: AllowedProject, children: ChildManifests, live: Child | None
) -> AllowedProject | None:
    """Returns the plane's entry for this name and domain. Of several, the entry with the child's id is preferred."""
    matches = [
        entry
        for entry in projects.allowed_existing_projects(children.plane, order)
        if _is_same_name(entry.name, spec_project.name) and _is_same_name(entry.domain_name, spec_project.domain_name)
    ]
    in_use = [entry for entry in matches if live is not None and entry.id == projects.imported_id(live)]
    return next(iter(in_use or matches), None)


def _check_child(allowed_project: AllowedProject | None, live: Child | None) -> str:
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
    if allowed_project is not None and allowed_project.id != projects.imported_id(live):
        return (
            f"{child} uses the project {projects.imported_id(live)}, but the ControlPlane allows {allowed_project} with"
            f" ID {allowed_project.id}. An order cannot switch to another project. {_RECREATE} Both projects stay in"
            " Keystone."
        )
    return ""


def _not_allowed_verdict(order: OrderRef, spec_project: AllowedProject, children: ChildManifests) -> Verdict:
    plane = children.plane
    message = (
        f'ControlPlane {plane.key} does not allow the {spec_project} for namespace "{order.namespace}" on'
        f" {order.location}."
        " The order is frozen until the project is added to the namespace's allowedProjects in"
        " spec.namespaceAssignments. The platform team can allow it with"
        f" `{projects.assign_command(order, plane, spec_project.name, spec_project.domain_name)}`."
    )
    return not_ready(reasons.PROJECT_READY, reasons.NOT_ALLOWED, message, FROZEN_SECONDS)


def _import_once_checked(
    resource: collisions.ManagedResource,
    domain_resource: collisions.ManagedResource,
    allowed_project: AllowedProject,
    observed: Observed,
) -> ChildState:
    """Creates the child once Keystone has shown that the allowed id has the allowed name and domain."""
    waits = [collisions.wait_for_probe(each, observed, collisions.BEFORE_WRITE) for each in (domain_resource, resource)]
    if pending := [wait for wait in waits if wait is not None]:
        return replace(pending[0], writes=tuple(next_write for wait in pending for next_write in wait.writes))
    probe = resource.live_probe(observed)
    domain = domain_resource.live_probe(observed)

    if not probe.status.id:
        problem = (
            f"Keystone has no project with ID {allowed_project.id}, or a gateway in front of Keystone returned 404."
        )
    elif not korc.is_up_to_date(probe):
        message = f"{resource.wording.subject} is being read from Keystone. {korc.quote_latest_message(probe)}"
        return ChildState(phase=Phase.WAITING, message=message, child=probe)
    else:
        problem = _describe_mismatch(probe, domain, allowed_project)
    if problem:
        repeats = (
            *collisions.delete_stale_probe(resource.probe, probe, observed),
            *collisions.delete_stale_probe(domain_resource.probe, domain, observed),
        )
        message = (
            f"{problem} Ask the platform team to correct the entry for {allowed_project} in the ControlPlane's"
            " allowedProjects."
        )
        return ChildState(phase=Phase.FAILED, message=message, writes=repeats)

    writes = (write(WriteOperation.APPLY, resource.child), resource.probe_deletion)
    return ChildState(
        phase=Phase.WAITING, message=f"{resource.wording.subject} is about to be imported.", writes=writes
    )


def _decide_import(
    resource: collisions.ManagedResource, allowed_project: AllowedProject, observed: Observed
) -> ChildState:
    """Returns the child's state. K-ORC stops after a 404, which a gateway may have sent, so it is made to try again."""
    state = decide_child(resource.child, resource.marks, observed)
    if state.phase is not Phase.FAILED or state.child is None:
        return state
    retry = retry_terminal_error(state.child, observed)
    return replace(
        retry, message=f"{resource.wording.subject} ({allowed_project.id}) was not found in Keystone. {retry.message}"
    )


def _report_imported_project(
    live: Child, domain_resource: collisions.ManagedResource, allowed_project: AllowedProject, observed: Observed
) -> Decision:
    """Reports the project as K-ORC has last read it. While it cannot be used, K-ORC is made to read it again."""
    domain = domain_resource.live_probe(observed)
    difference = _describe_mismatch(live, domain, allowed_project)
    # Report the name as Keystone spells it, because some Keystone databases compare names exactly.
    name = allowed_project.name if difference else str(live.status.resource["name"])
    status = KeystoneProjectStatus(
        project_id=allowed_project.id, project_name=name, domain_name=allowed_project.domain_name
    )
    fields = status.model_dump(by_alias=True)

    # Report a disabled project ahead of a rename, because dependent orders keep using a project that is reported as
    # renamed.
    if live.status.resource.get("enabled") is not True:
        reason = findings.DISABLED
        message = (
            f"Project {name!r} ({allowed_project.id}) is disabled in Keystone. The order resumes once an administrator"
            f" has run `openstack project set --enable {allowed_project.id}`. {difference}"
        ).rstrip()
    elif difference:
        reason = findings.CHANGED
        has_its_name = _is_same_name(str(live.status.resource.get("name")), allowed_project.name)
        remedy = projects.ACCEPT_DOMAIN_RENAME if has_its_name else projects.ACCEPT_RENAME
        message = (
            f"{difference} If the project or its domain was renamed, the order resumes once the old name is restored."
            f" {remedy}"
        )
    else:
        message = (
            f"Project {name!r} exists in domain {allowed_project.domain_name!r}. This order uses it, and never changes"
            " or deletes it."
        )
        verdict = Verdict(type=reasons.PROJECT_READY, status=True, reason=reasons.PROVISIONED, message=message)
        return Decision(verdict=verdict, fields=fields)

    writes = collisions.delete_stale_probe(domain_resource.probe, domain, observed) if difference else ()
    if korc.is_idle(live) and korc.is_forced_retry_due(live, observed):
        writes += (force_korc_retry(live, observed.now),)
    verdict = not_ready(reasons.PROJECT_READY, reason, message)
    return Decision(verdict=verdict, writes=writes, fields=fields, linger=not korc.is_idle(live))


def _describe_mismatch(project: Child, domain: Child, allowed_project: AllowedProject) -> str:
    """Describes how an imported project differs from the consent in name or domain. Empty if it does not."""
    name = str(project.status.resource.get("name"))
    if not _is_same_name(name, allowed_project.name):
        # Do not reveal the actual name, because the ID may belong to another tenant's project.
        return f"The project {allowed_project.id} is not named {allowed_project.name!r} in Keystone."
    if not domain.status.id:
        return f"Keystone has no domain {allowed_project.domain_name!r}."
    if project.status.resource.get("domainID") != domain.status.id:
        return f"The project {allowed_project.id} is not in domain {allowed_project.domain_name!r}."
    return ""


def _is_same_name(name: str, other: str) -> bool:
    return keystone_name_key(name) == keystone_name_key(other)


# -- provisioning ------------------------------------------------------------------------------------------------------
# Decides on a KeystoneProject's condition and next writes, as a pure function of its observed children.
#
# `decide` is called again after every write, until it returns no more writes. It handles a project that the order
# makes, and leaves one with `existing: true` to `decide_existing`.

_RETAINS = {"Retain": True, "Delete": False}
"""Whether each `deletionPolicy` keeps the project. Without a policy, the child stays as it is."""


def decide(order: OrderRef, spec: KeystoneProjectSpec, plane: ControlPlane, observed: Observed) -> Decision:
    """Returns the order's condition, status and next writes."""
    children = ChildManifests(manifests.marks(order), plane)
    observed = tags.without_pending_update(children, observed)
    live = manifests.live_project(children, observed)
    retained = retention.is_retained_by_assignment(order, plane, live)
    if retained:
        spec = spec.model_copy(update={"deletion_policy": "Retain"})
    decision = _decide(order, spec, children, live, observed, retained=retained)
    if live is not None and live.deleting and spec.keeps_project and projects.deletes_keystone_project(live):
        # Someone else has deleted the Project object, so mark it as retained right away. No drift check is needed,
        # because K-ORC no longer updates the project.
        return replace(decision, writes=(set_deletion_policy(live, retain=True), *decision.writes))
    # Write the record in a round of its own, because the other writes may require an unchanged child.
    return replace(decision, writes=retention.record_writes(order, plane, live) or decision.writes)


def _decide(
    order: OrderRef,
    spec: KeystoneProjectSpec,
    children: ChildManifests,
    live: Child | None,
    observed: Observed,
    *,
    retained: bool,
) -> Decision:
    plane = children.plane
    name = spec.effective_name(order.name)
    resource = _managed_project(order, spec, children, observed)
    if edited := updates.check_not_edited(order, resource, observed):
        return blocked_project_decision(plane, edited)
    spec_project = AllowedProject(name=name, domain_name=spec.effective_domain(plane.admin_domain))
    if projects.is_reserved(plane, name):
        would_be_deleted = live is not None and projects.deletes_keystone_project(live) and not spec.keeps_project
        verdict = _reserved_verdict(plane, name, would_be_deleted=would_be_deleted)
        return with_values_to_restore(verdict, order, spec_project, plane, live)
    if spec.existing:
        return decide_existing(order, spec_project, children, observed)
    if live is not None and projects.is_import(live):
        return Decision(verdict=_imported_verdict(live))

    if live is None:
        resource = replace(resource, child=tags.with_first_tags(resource.child, order, plane))
    state = provisioning.decide_managed_resource(order, resource, observed)
    if live is None:
        return blocked_project_decision(plane, state)
    effect = _describe_deletion_effect(spec, live, plane)
    if retained:
        effect += f" {projects.RETAINED_BY_ASSIGNMENT}"
    if not state.ready:
        return blocked_project_decision(plane, state, f" {effect}" if spec.deletion_policy else "")
    message = f"Project {name!r} exists in domain {plane.admin_domain!r}. {effect}"
    verdict = Verdict(type=reasons.PROJECT_READY, status=True, reason=reasons.PROVISIONED, message=message)
    status = KeystoneProjectStatus(project_id=live.status.id, project_name=name, domain_name=plane.admin_domain)
    return Decision(verdict=verdict, writes=state.writes, fields=status.model_dump(by_alias=True))


def _describe_deletion_effect(spec: KeystoneProjectSpec, live: Child, plane: ControlPlane) -> str:
    """Returns the sentence that says whether the project outlives the order."""
    if projects.is_retained(live) and spec.deletion_policy != "Delete":
        return "The project is kept when this order is deleted."
    if spec.keeps_project:
        return (
            "Deleting this order leaves the project in Keystone. However, its K-ORC Project is not marked as retained"
            " yet, so deleting that object directly could still delete the project."
        )
    effect = "Deleting this order deletes the project, unless another order is using the project at that time."
    if not spec.deletion_policy and plane.spec.quota_endpoints.by_service:
        effect += " A project that still has servers, volumes or networks is kept."
    return effect


def _managed_project(
    order: OrderRef, spec: KeystoneProjectSpec, children: ChildManifests, observed: Observed
) -> collisions.ManagedResource:
    """Describes the Project, the probe that searches for its name first, and the claim on that name."""
    plane = children.plane
    name = spec.effective_name(order.name)
    command = projects.assign_command(order, plane, name, plane.admin_domain)
    remedy = (
        "Existing projects are never adopted. For a new project, order a different projectName. To use the"
        f" existing project, set existing: true and ask the platform team to run `{command}`."
    )
    probe = observed.get(manifests.probe(children, name))
    if probe and projects.owner_tag(order) in (probe.status.resource.get("tags") or ()):
        remedy = (
            "According to its tag, an earlier order of this namespace has left it. To recover it, set existing: true"
            f" and ask the platform team to run `{command}`. For a new project, order a different projectName."
        )
    return collisions.ManagedResource(
        child=manifests.project(children, name, spec.description),
        probe=manifests.probe(children, name),
        claim=manifests.claim(plane, name),
        immutable=collisions.ImmutableName("projectName", lambda _type, other: manifests.claim(plane, other)),
        marks=children.marks,
        wording=collisions.MessageParts(
            title=f"project {name!r}",
            scope=f"domain {plane.admin_domain!r}",
            remedy=remedy,
            remedy_if_claimed=(
                "This order resumes automatically if the other order and its project are deleted. For a new project,"
                " order a different projectName. If the project's owner agrees to share it, set existing: true and ask"
                f" the platform team to run `{command}`."
            ),
            remedy_if_renamed=projects.ACCEPT_RENAME,
            remedy_if_deleted="Delete this order and create it again.",
        ),
        retain=_RETAINS.get(spec.deletion_policy),
    )


def _imported_verdict(live: Child) -> Verdict:
    message = (
        f"This order uses the existing project {projects.imported_id(live)} ({mention(reference_to(live))}), but its"
        " spec lacks existing: true. Set that field again, with domainName if the project is in another domain. For a"
        " new project, delete this order, which keeps the existing project, and create it again."
    )
    return not_ready(reasons.PROJECT_READY, reasons.ERROR, message, REFRESH_SECONDS)


def _reserved_verdict(plane: ControlPlane, name: str, *, would_be_deleted: bool) -> Verdict:
    remedy = "delete this order and create one with another projectName."
    if would_be_deleted:
        # The order created this project before it became the ControlPlane's admin project, so warn against deleting the
        # order.
        remedy = (
            "this order created the project, and deleting the order would delete it. Either set deletionPolicy: Retain"
            " before you delete the order, or give the ControlPlane another admin project by changing"
            " projectName in the ControlPlane's spec.korc.adminCredential."
        )
    message = f"ControlPlane {plane.key} reserves the project name {name!r} for itself; {remedy}"
    return not_ready(reasons.PROJECT_READY, reasons.COLLISION, message, REFRESH_SECONDS)
